//! Updates of existing objects, as a Kubernetes API server makes them: read one, then write it if it is unchanged.

use super::fill;
use super::txn::{swap, swapped};
use crate::Result;
use crate::client::grpc;
use crate::client::grpc::method::{RANGE, TXN};
use crate::client::unary::{Plan, ResponseSummary};
use crate::keys::Keys;
use crate::load::runner::measure;
use crate::options::Options;
use crate::outcome::Outcome;
use model::pb::etcdserverpb::RangeRequest;
use prost::Message;
use std::collections::HashMap;

pub(super) fn run(options: &Options) -> Result<Outcome> {
    fill::filled(options)?;
    let keys = Keys::new(options);
    measure(options, &|_| {
        Box::new(Update {
            keys: keys.clone(),
            read: HashMap::new(),
        })
    })
}

struct Update {
    keys: Keys,
    /// Revision of the object, for each operation that has read it.
    read: HashMap<u64, i64>,
}

impl Plan for Update {
    fn request(&mut self, number: u64, _: usize, body: &mut Vec<u8>) -> &'static str {
        let index = self.keys.choose(number);
        let key = self.keys.key(index);
        if let Some(revision) = self.read.get(&number) {
            swap(key, *revision, self.keys.value(index), body);
            return TXN;
        }
        let request = RangeRequest {
            key: key.into(),
            ..RangeRequest::default()
        };
        // Encoding into a vector does not fail.
        let _ = request.encode(body);
        RANGE
    }

    fn on_response(&mut self, number: u64, _: usize, message: &[u8]) -> ResponseSummary {
        let (succeeded, revision) = match self.read.remove(&number) {
            Some(_) => swapped(message),
            // kvs -> mod_revision.
            None => (
                false,
                grpc::bytes(message, 2).map_or(0, |found| grpc::number(found, 3)),
            ),
        };
        if !succeeded {
            self.read.insert(number, revision);
        }
        ResponseSummary {
            hash: 0,
            items: u64::from(succeeded),
            more: !succeeded,
        }
    }
}
