//! Turns operations into requests, and tracks the revisions that they depend on. Does no I/O.

use super::event_lease::EventLease;
use super::ledger::Change;
use super::objects::{Object, Population, Resource, Values};
use super::requests;
use super::schedule::{Action, Operation};
use crate::client::grpc::method::{COMPACT, LEASE_GRANT, RANGE, TXN};
use crate::client::grpc::{self, Field};
use crate::clock::Nanos;
use model::pb::etcdserverpb::{CompactionRequest, LeaseGrantRequest};
use prost::Message;
use std::collections::{HashMap, VecDeque};

/// The revision of the empty store, which no key has. An update that expects it fails, and returns the real revision.
const UNKNOWN: i64 = 1;

/// What is known about an object.
#[derive(Clone, Copy)]
struct Cached {
    /// 0 if the object does not exist.
    revision: i64,
    generation: u32,
}

/// The effect of a response on its operation.
#[derive(PartialEq, Debug)]
pub(super) enum Progress {
    /// Another request is queued.
    Continues,
    Done,
    /// Done, and watchers must see this change.
    Changed(Resource, Change),
}

pub(super) struct ApiServer {
    population: Population,
    values: Values,
    cache: [Vec<Cached>; 3],
    ready: VecDeque<Operation>,
    /// Objects with a write in progress, and the writes that wait for it. Sending those would only add conflicts.
    busy: HashMap<Object, VecDeque<Operation>>,
    lease: EventLease,
    /// Events that wait for the lease grant in progress.
    without_lease: Vec<Operation>,
    /// Version of the compaction key, and the store's revision when it was last written.
    claimed_version: i64,
    claimed_revision: i64,
}

impl ApiServer {
    /// Takes the revisions of the objects in the order of [`Resource::WATCHED`].
    pub(super) fn new(
        population: Population,
        values: Values,
        revisions: [Vec<i64>; 3],
        event_ttl: u32,
    ) -> ApiServer {
        let cached = |revision| Cached {
            revision,
            generation: 0,
        };
        ApiServer {
            population,
            values,
            cache: revisions.map(|all| all.into_iter().map(cached).collect()),
            ready: VecDeque::new(),
            busy: HashMap::new(),
            lease: EventLease::new(event_ttl),
            without_lease: Vec::new(),
            claimed_version: 0,
            claimed_revision: 0,
        }
    }

    pub(super) fn submit(&mut self, operation: Operation) {
        if let Action::Put(object) | Action::Delete(object) = operation.action {
            if let Some(waiting) = self.busy.get_mut(&object) {
                return waiting.push_back(operation);
            }
            self.busy.insert(object, VecDeque::new());
        }
        self.ready.push_back(operation);
    }

    /// Takes back an operation whose request no server has processed.
    pub(super) fn requeue(&mut self, operation: Operation) {
        self.ready.push_front(operation);
    }

    /// Returns the operations that wait to be sent.
    pub(super) fn queued(&self) -> impl Iterator<Item = &Operation> {
        self.ready
            .iter()
            .chain(&self.without_lease)
            .chain(self.busy.values().flatten())
    }

    /// Encodes the next request into `body`, and returns its operation and method.
    pub(super) fn next_request(
        &mut self,
        now: Nanos,
        body: &mut Vec<u8>,
    ) -> Option<(Operation, &'static str)> {
        loop {
            let operation = self.ready.pop_front()?;
            if let Some(method) = self.encode(&operation, now, body) {
                return Some((operation, method));
            }
            if self.without_lease.is_empty() {
                self.requeue(Operation::new(Action::GrantLease, operation.due));
            }
            self.without_lease.push(operation);
        }
    }

    /// Returns `None` for an event that needs a new lease.
    fn encode(&mut self, operation: &Operation, now: Nanos, body: &mut Vec<u8>) -> Option<&'static str> {
        let population = self.population;
        Some(match operation.action {
            Action::Put(object) => {
                let cached = *self.cached(object);
                let key = population.key(object, cached.generation);
                let value = self.values.get(object.resource, operation.due);
                match cached.revision {
                    0 => encode(TXN, requests::create(key, value, 0), body),
                    revision => encode(TXN, requests::update(key, value, revision), body),
                }
            }
            Action::Delete(object) => {
                let cached = self.cached(object);
                let key = population.key(object, cached.generation);
                encode(TXN, requests::delete(key, cached.revision), body)
            }
            Action::Get(object) => {
                let key = population.key(object, self.cached(object).generation);
                encode(RANGE, requests::get(key), body)
            }
            Action::CreateEvent(event) => {
                let lease = self.lease.take(now)?;
                let value = self.values.get(event.resource, event.index);
                encode(
                    TXN,
                    requests::create(population.key(event, 0), value, lease),
                    body,
                )
            }
            Action::GrantLease => {
                let ttl = self.lease.ttl();
                encode(LEASE_GRANT, LeaseGrantRequest { ttl, id: 0 }, body)
            }
            Action::List {
                ref prefix,
                ref from,
                revision,
            } => encode(RANGE, requests::page(prefix, from.clone(), revision), body),
            Action::ClaimCompaction => {
                let claim = requests::claim_compaction(self.claimed_version, self.claimed_revision);
                encode(TXN, claim, body)
            }
            Action::Compact(revision) => encode(
                COMPACT,
                CompactionRequest {
                    revision,
                    physical: false,
                },
                body,
            ),
        })
    }

    pub(super) fn on_response(&mut self, operation: &Operation, response: &[u8], now: Nanos) -> Progress {
        let next = match operation.action {
            Action::Put(object) | Action::Delete(object) if has_succeeded(response) => {
                return self.on_write(&operation.action, object, grpc::revision(response));
            }
            Action::Put(object) | Action::Delete(object) => {
                let cached = self.cached(object);
                cached.revision = match cached.revision {
                    // A failed creation does not return the key that is in its way.
                    0 => UNKNOWN,
                    _ => grpc::number(conflicting_key(response), 3),
                };
                Some(operation.action.clone())
            }
            Action::GrantLease => {
                self.lease.on_grant(grpc::number(response, 2), now);
                self.release(&operation.action);
                None
            }
            Action::List {
                ref prefix, revision, ..
            } => next_page(prefix, revision, response),
            Action::ClaimCompaction => self.on_claim(response),
            Action::Get(_) | Action::CreateEvent(_) | Action::Compact(_) => None,
        };
        let Some(action) = next else { return Progress::Done };
        self.requeue(Operation::new(action, operation.due));
        Progress::Continues
    }

    /// Queues the operations that waited for an action. Must also be called when its request has failed.
    pub(super) fn release(&mut self, action: &Action) {
        match action {
            Action::Put(object) | Action::Delete(object) => {
                match self.busy.get_mut(object).and_then(VecDeque::pop_front) {
                    Some(next) => self.requeue(next),
                    None => drop(self.busy.remove(object)),
                }
            }
            Action::GrantLease => {
                while let Some(event) = self.without_lease.pop() {
                    self.requeue(event);
                }
            }
            _ => {}
        }
    }

    fn on_write(&mut self, action: &Action, object: Object, revision: i64) -> Progress {
        self.release(action);
        let cached = self.cached(object);
        let previous = std::mem::replace(&mut cached.revision, revision);
        if matches!(action, Action::Delete(_)) {
            cached.revision = 0;
            cached.generation += 1;
            if previous == 0 {
                return Progress::Done;
            }
        }
        Progress::Changed(object.resource, Change { revision, previous })
    }

    fn on_claim(&mut self, response: &[u8]) -> Option<Action> {
        let target = std::mem::replace(&mut self.claimed_revision, grpc::revision(response));
        if !has_succeeded(response) {
            self.claimed_version = grpc::number(conflicting_key(response), 4);
            return None;
        }
        self.claimed_version += 1;
        (target != 0).then_some(Action::Compact(target))
    }

    fn cached(&mut self, object: Object) -> &mut Cached {
        &mut self.cache[object.resource as usize][object.index as usize]
    }
}

fn encode(method: &'static str, request: impl Message, body: &mut Vec<u8>) -> &'static str {
    body.clear();
    // Encoding into a vector does not fail.
    let _ = request.encode(body);
    method
}

fn has_succeeded(txn: &[u8]) -> bool {
    grpc::number(txn, 2) == 1
}

/// Returns the `KeyValue` that a failed transaction has read, which is empty if the key does not exist.
fn conflicting_key(txn: &[u8]) -> &[u8] {
    // responses -> response_range -> kvs.
    [3, 1, 2]
        .into_iter()
        .try_fold(txn, grpc::bytes)
        .unwrap_or_default()
}

fn next_page(prefix: &str, revision: i64, page: &[u8]) -> Option<Action> {
    let has_more = grpc::number(page, 3) == 1;
    if !has_more {
        return None;
    }
    let keys = grpc::fields(page).filter_map(|field| match field {
        Field::Bytes(2, key_value) => grpc::bytes(key_value, 1),
        _ => None,
    });
    Some(Action::List {
        prefix: prefix.to_owned(),
        from: [keys.last()?, b"\0"].concat().into(),
        revision: if revision == 0 {
            grpc::revision(page)
        } else {
            revision
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::compare::TargetUnion;
    use model::pb::etcdserverpb::response_op::Response;
    use model::pb::etcdserverpb::{RangeResponse, ResponseHeader, ResponseOp, TxnRequest, TxnResponse};
    use model::pb::mvccpb::KeyValue;

    fn header(revision: i64) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            revision,
            ..Default::default()
        })
    }

    fn range(mod_revision: i64, more: bool) -> RangeResponse {
        let found = KeyValue {
            key: "p/a".into(),
            mod_revision,
            ..Default::default()
        };
        RangeResponse {
            header: header(9),
            kvs: vec![found.encode_to_vec().into()],
            more,
            ..Default::default()
        }
    }

    /// Answers a transaction like a store whose only key was last written at `stored`.
    fn execute(body: &[u8], stored: &mut i64) -> Vec<u8> {
        let request = TxnRequest::decode(body).unwrap();
        let succeeded = request.compare[0].target_union == Some(TargetUnion::ModRevision(*stored));
        let mut responses = Vec::new();
        if succeeded {
            *stored += 10;
        } else if !request.failure.is_empty() {
            responses.push(ResponseOp {
                response: Some(Response::ResponseRange(range(*stored, false))),
            });
        }
        TxnResponse {
            header: header(*stored),
            succeeded,
            responses,
        }
        .encode_to_vec()
    }

    /// Fault: after a lost response, all later writes of the object conflict.
    #[test]
    fn a_write_follows_a_creation_whose_response_was_lost() {
        let mut server = ApiServer::new(
            Population::new(1, 0),
            Values::new(),
            [vec![], vec![], vec![0]],
            20,
        );
        let put = Action::Put(Object {
            resource: Resource::Pod,
            index: 0,
        });
        server.submit(Operation::new(put.clone(), 1));
        server.submit(Operation::new(put.clone(), 2));
        let mut body = Vec::new();
        let mut stored = 0;
        server.next_request(5, &mut body).unwrap();
        execute(&body, &mut stored);
        assert!(server.next_request(5, &mut body).is_none(), "one write at a time");
        server.release(&put);
        let changed = Progress::Changed(
            Resource::Pod,
            Change {
                revision: 20,
                previous: 10,
            },
        );
        for expected in [Progress::Continues, Progress::Continues, changed] {
            let (operation, _) = server.next_request(5, &mut body).unwrap();
            assert_eq!(operation.due, 2, "retries keep the scheduled time");
            assert_eq!(
                server.on_response(&operation, &execute(&body, &mut stored), 5),
                expected
            );
        }
        assert_eq!(server.queued().count(), 0);
    }

    #[test]
    fn pages_continue_after_the_last_key_at_the_first_revision() {
        for (requested, revision) in [(0, 9), (4, 4)] {
            let expected = Action::List {
                prefix: "p/".into(),
                from: "p/a\0".into(),
                revision,
            };
            assert_eq!(
                next_page("p/", requested, &range(2, true).encode_to_vec()),
                Some(expected)
            );
        }
        assert_eq!(next_page("p/", 4, &range(2, false).encode_to_vec()), None);
    }
}
