//! Writes the objects that exist before the load begins.

use super::event_lease::EVENTS_PER_LEASE;
use super::objects::{Object, Population, REGISTRY, Resource, Values};
use super::requests;
use crate::client::caller::Caller;
use crate::client::grpc::method::{LEASE_GRANT, RANGE, TXN};
use crate::{Error, Result};
use model::pb::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use std::ops::Range;

const THREADS: u64 = 4;
/// Within etcd's default limits of 128 operations and 1.5 MiB.
const KEYS_PER_TXN: u64 = 100;
/// Preloaded events outlast any run, so that the store keeps its size.
const EVENT_TTL: i64 = 30 * 86_400;

/// Fails if the store has Kubernetes objects. They may belong to a real cluster, which the load would break.
pub(super) fn require_empty(endpoint: &str) -> Result<()> {
    let request = RangeRequest {
        count_only: true,
        ..requests::page(REGISTRY, REGISTRY.into(), 0)
    };
    let RangeResponse { count, .. } = Caller::connect(endpoint)?.call(RANGE, &request)?;
    if count > 0 {
        return Err(Error::Precondition(format!(
            "{endpoint} already has {count} keys under {REGISTRY}: start with an empty store"
        )));
    }
    Ok(())
}

pub(super) struct Preload<'a> {
    pub(super) endpoint: &'a str,
    pub(super) population: Population,
    pub(super) values: &'a Values,
}

impl Preload<'_> {
    /// Returns the revisions of the objects, in the order of [`Resource::WATCHED`].
    pub(super) fn run(&self) -> Result<[Vec<i64>; 3]> {
        // The busiest objects come last, because they are the newest ones in a real store.
        self.write_all(Resource::Event)?;
        let pods = self.write_all(Resource::Pod)?;
        let nodes = self.write_all(Resource::Node)?;
        Ok([self.write_all(Resource::NodeLease)?, nodes, pods])
    }

    fn write_all(&self, resource: Resource) -> Result<Vec<i64>> {
        let count = self.population.count(resource);
        std::thread::scope(|scope| {
            let shares = (0..THREADS).map(|thread| count * thread / THREADS..count * (thread + 1) / THREADS);
            let threads: Vec<_> = shares
                .map(|share| scope.spawn(move || self.write(resource, share)))
                .collect();
            let mut revisions = Vec::new();
            for thread in threads {
                revisions.extend(thread.join().map_err(|_| Error::Thread)??);
            }
            Ok(revisions)
        })
    }

    fn write(&self, resource: Resource, indexes: Range<u64>) -> Result<Vec<i64>> {
        let mut caller = Caller::connect(self.endpoint)?;
        let mut revisions = Vec::new();
        let mut lease = 0;
        for first in indexes.clone().step_by(KEYS_PER_TXN as usize) {
            if resource == Resource::Event && (first - indexes.start).is_multiple_of(EVENTS_PER_LEASE) {
                let grant = LeaseGrantRequest {
                    ttl: EVENT_TTL,
                    id: 0,
                };
                lease = caller.call::<LeaseGrantResponse>(LEASE_GRANT, &grant)?.id;
            }
            let puts = (first..indexes.end.min(first + KEYS_PER_TXN)).map(|index| {
                let key = self.population.key(Object { resource, index }, 0);
                requests::put(key, self.values.get(resource, index), lease)
            });
            let request = TxnRequest {
                success: puts.collect(),
                ..TxnRequest::default()
            };
            let response: TxnResponse = caller.call(TXN, &request)?;
            if resource != Resource::Event {
                let revision = response.header.unwrap_or_default().revision;
                revisions.resize(revisions.len() + request.success.len(), revision);
            }
        }
        Ok(revisions)
    }
}
