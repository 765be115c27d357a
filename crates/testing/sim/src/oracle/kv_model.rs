//! Reference model of the KV store: every version ever written, by key. Uses nothing of the product but its messages.

use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::etcdserverpb::response_op::Response;
use model::{KeyRange, Rejection, Request};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// Version of a key, or its tombstone.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Version {
    create: i64,
    modified: i64,
    version: i64,
    value: Bytes,
    lease: i64,
    deleted: bool,
}

/// Change as delivered to watchers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Event {
    /// Key.
    pub key: Bytes,
    /// Whether the key was deleted.
    pub delete: bool,
    /// Encoded key-value after the change. For a delete, key and revision only.
    pub kv: Bytes,
    /// Encoded key-value before the revision. Empty if the revision created the key.
    pub prev_kv: Bytes,
}

/// Write that created a revision.
#[derive(Debug)]
pub(crate) struct AppliedWrite {
    /// The request.
    pub request: Request,
    /// Expected response without headers. `None` for lease revocations, which may come from expiry.
    pub response: Option<Expected>,
    /// A client has received the response.
    pub acknowledged: bool,
}

/// Expected response without headers.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Expected {
    /// Response to a put.
    Put(pb::PutResponse),
    /// Response to a delete.
    Delete(pb::DeleteRangeResponse),
    /// Response to a transaction.
    Txn(pb::TxnResponse),
}

/// Keys attached to a lease.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lease {
    pub(super) keys: BTreeSet<Bytes>,
}

/// Reference model of the KV store.
#[derive(Debug)]
pub(crate) struct KvModel {
    keys: BTreeMap<Bytes, Vec<Version>>,
    /// Current revision.
    pub revision: i64,
    /// Compacted revision.
    pub compacted: i64,
    /// Changes by revision.
    pub events: BTreeMap<i64, Vec<Event>>,
    /// Writes by revision.
    pub written: BTreeMap<i64, AppliedWrite>,
    /// Existing leases.
    pub leases: BTreeMap<i64, Lease>,
}

impl Default for KvModel {
    fn default() -> KvModel {
        KvModel {
            keys: BTreeMap::new(),
            revision: 1,
            compacted: -1,
            events: BTreeMap::new(),
            written: BTreeMap::new(),
            leases: BTreeMap::new(),
        }
    }
}

impl KvModel {
    /// Adds a version that was written before the model began. Versions must come in their order, after the leases.
    pub(crate) fn load(&mut self, modified: i64, kv: model::pb::mvccpb::KeyValue, deleted: bool) {
        let (create, version, value, lease) = (kv.create_revision, kv.version, kv.value, kv.lease);
        let mut changes = Vec::new();
        self.revision = modified - 1;
        self.add(
            &kv.key,
            Version {
                create,
                modified,
                version,
                value,
                lease,
                deleted,
            },
            &mut changes,
        );
        self.events.entry(modified).or_default().extend(changes);
    }

    fn add(&mut self, key: &Bytes, version: Version, changes: &mut Vec<Event>) {
        let old_lease = self.current_version(key).map_or(0, |old| old.lease);
        self.leases
            .get_mut(&old_lease)
            .map(|lease| lease.keys.remove(key));
        self.leases
            .get_mut(&version.lease)
            .map(|lease| lease.keys.insert(key.clone()));
        changes.push(Event {
            key: key.clone(),
            delete: version.deleted,
            kv: version.encode(key),
            // A create event has no previous value, even if the same revision deleted one.
            prev_kv: match version.create == version.modified {
                true => Bytes::new(),
                false => self.prev_kv(key),
            },
        });
        self.keys.entry(key.clone()).or_default().push(version);
    }

    /// Returns whether a recovery has continued at this revision, or has skipped it. No write has created it then.
    pub(crate) fn is_from_recovery(&self, revision: i64) -> bool {
        (2..=self.revision).contains(&revision) && !self.events.contains_key(&revision)
    }

    /// Returns whether a recovery has skipped this revision.
    pub(crate) fn is_skipped(&self, revision: i64) -> bool {
        self.is_from_recovery(revision) && self.is_from_recovery(revision + 1)
    }

    /// Applies a command of the log. A rejected command has no effect.
    pub(crate) fn apply(&mut self, request: &Request) -> Result<Option<Expected>, Rejection> {
        let before = self.revision;
        let mut changes = Vec::new();
        let response = match request {
            Request::Put(put) => {
                self.check_put(put)?;
                Some(Expected::Put(self.put(put, &mut changes)))
            }
            Request::DeleteRange(delete) => Some(Expected::Delete(self.delete(delete, &mut changes))),
            Request::Txn(txn) => {
                let mut taken = Vec::new();
                self.choose_branches(txn, before, &mut taken);
                self.check_txn(txn, &mut taken.iter())?;
                Some(Expected::Txn(self.txn(txn, &mut taken.iter(), &mut changes)))
            }
            Request::LeaseGrant(grant) => {
                if self.leases.contains_key(&grant.id) {
                    return Err(Rejection::LeaseExists);
                }
                self.leases.insert(grant.id, Lease::default());
                None
            }
            Request::LeaseRevoke(revoke) => {
                let lease = self.leases.remove(&revoke.id).ok_or(Rejection::LeaseNotFound)?;
                for key in lease.keys {
                    self.remove(&key, &mut changes);
                }
                None
            }
            Request::Compaction(compaction) => {
                if compaction.revision <= self.compacted {
                    return Err(Rejection::Compacted);
                }
                if compaction.revision > self.revision {
                    return Err(Rejection::FutureRevision);
                }
                self.compacted = compaction.revision;
                None
            }
            _ => None,
        };
        if !changes.is_empty() {
            self.revision += 1;
            self.events.insert(self.revision, changes);
            let written = AppliedWrite {
                request: request.clone(),
                response: response.clone(),
                acknowledged: false,
            };
            self.written.insert(self.revision, written);
        }
        Ok(response)
    }

    /// Returns the expected response of a read-only transaction at a revision, or `None` if it would write.
    pub(crate) fn read_txn(&self, txn: &pb::TxnRequest, revision: i64) -> Option<pb::TxnResponse> {
        let mut taken = Vec::new();
        self.choose_branches(txn, revision, &mut taken);
        self.read_branch(txn, revision, &mut taken.iter())
    }

    fn read_branch<'a>(
        &self,
        txn: &pb::TxnRequest,
        revision: i64,
        taken: &mut impl Iterator<Item = &'a bool>,
    ) -> Option<pb::TxnResponse> {
        let succeeded = *taken.next()?;
        let mut responses = Vec::new();
        for op in branch(txn, succeeded) {
            responses.push(response(match op.request.as_ref()? {
                Op::RequestRange(range) => Response::ResponseRange(self.range(range, revision)),
                Op::RequestTxn(nested) => Response::ResponseTxn(self.read_branch(nested, revision, taken)?),
                Op::RequestDeleteRange(delete) => {
                    let range = KeyRange::new(delete.key.clone(), delete.range_end.clone());
                    if !self.live_keys(&range, revision).is_empty() {
                        return None;
                    }
                    Response::ResponseDeleteRange(pb::DeleteRangeResponse::default())
                }
                Op::RequestPut(_) => return None,
            }));
        }
        Some(pb::TxnResponse {
            header: None,
            succeeded,
            responses,
        })
    }

    /// Returns the expected response of a range at a revision.
    pub(crate) fn range(&self, request: &pb::RangeRequest, revision: i64) -> pb::RangeResponse {
        let revision = match request.revision {
            0 => revision,
            asked => asked,
        };
        let range = KeyRange::new(request.key.clone(), request.range_end.clone());
        let mut live_keys = self.live_keys(&range, revision);
        let count = live_keys.len();
        if request.max_create_revision != 0 {
            live_keys.retain(|(_, version)| version.create <= request.max_create_revision);
        }
        if request.sort_target() == pb::range_request::SortTarget::Create {
            live_keys.sort_by_key(|(_, version)| version.create);
        }
        if request.sort_order() == pb::range_request::SortOrder::Descend {
            live_keys.reverse();
        }
        let limit = match request.limit {
            0 => usize::MAX,
            limit => limit as usize,
        };
        if request.count_only {
            return pb::RangeResponse {
                count: count as i64,
                ..Default::default()
            };
        }
        let kvs = live_keys
            .iter()
            .take(limit)
            .map(|(key, version)| match request.keys_only {
                true => version.encode_key(key),
                false => version.encode(key),
            });
        pb::RangeResponse {
            header: None,
            kvs: kvs.collect(),
            more: live_keys.len() > limit,
            count: count as i64,
        }
    }

    /// Returns the changes to a range of keys between two revisions, both inclusive.
    pub(crate) fn changes(&self, range: &KeyRange, from: i64, to: i64) -> Vec<(i64, &Event)> {
        if from > to {
            return Vec::new();
        }
        let revisions = self.events.range(from..=to);
        let all = revisions.flat_map(|(revision, events)| events.iter().map(|event| (*revision, event)));
        all.filter(|(_, event)| range.contains(&event.key)).collect()
    }

    fn live_keys(&self, range: &KeyRange, revision: i64) -> Vec<(&Bytes, &Version)> {
        self.keys
            .keys()
            .filter(|key| range.contains(key))
            .filter_map(|key| Some((key, self.version_at(key, revision)?)))
            .collect()
    }

    fn version_at(&self, key: &[u8], revision: i64) -> Option<&Version> {
        let versions = self.keys.get(key)?;
        let end = versions.partition_point(|version| version.modified <= revision);
        versions[..end].last().filter(|version| !version.deleted)
    }

    fn current_version(&self, key: &[u8]) -> Option<&Version> {
        self.version_at(key, i64::MAX)
    }

    fn check_put(&self, put: &pb::PutRequest) -> Result<(), Rejection> {
        match put.lease == 0 || self.leases.contains_key(&put.lease) {
            true => Ok(()),
            false => Err(Rejection::LeaseNotFound),
        }
    }

    fn check_txn<'a>(
        &self,
        txn: &pb::TxnRequest,
        taken: &mut impl Iterator<Item = &'a bool>,
    ) -> Result<(), Rejection> {
        let succeeded = *taken.next().unwrap_or(&false);
        for op in branch(txn, succeeded) {
            match &op.request {
                Some(Op::RequestPut(put)) => self.check_put(put)?,
                Some(Op::RequestRange(range)) if range.revision > self.revision => {
                    return Err(Rejection::FutureRevision);
                }
                Some(Op::RequestRange(range)) if range.revision != 0 && range.revision < self.compacted => {
                    return Err(Rejection::Compacted);
                }
                Some(Op::RequestTxn(nested)) => self.check_txn(nested, taken)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn put(&mut self, put: &pb::PutRequest, changes: &mut Vec<Event>) -> pb::PutResponse {
        let modified = self.revision + 1;
        let old = self.current_version(&put.key).cloned();
        let version = Version {
            create: old.as_ref().map_or(modified, |old| old.create),
            modified,
            version: old.as_ref().map_or(0, |old| old.version) + 1,
            value: old
                .as_ref()
                .filter(|_| put.ignore_value)
                .map_or(&put.value, |old| &old.value)
                .clone(),
            lease: put.lease,
            deleted: false,
        };
        self.add(&put.key, version, changes);
        pb::PutResponse {
            header: None,
            prev_kv: match (put.prev_kv, old) {
                (true, Some(old)) => old.encode(&put.key),
                _ => Bytes::new(),
            },
        }
    }

    /// Returns the value of a key before the revision in progress.
    fn prev_kv(&self, key: &Bytes) -> Bytes {
        self.version_at(key, self.revision)
            .map(|version| version.encode(key))
            .unwrap_or_default()
    }

    fn delete(
        &mut self,
        delete: &pb::DeleteRangeRequest,
        changes: &mut Vec<Event>,
    ) -> pb::DeleteRangeResponse {
        let range = KeyRange::new(delete.key.clone(), delete.range_end.clone());
        let live_keys = self.live_keys(&range, i64::MAX);
        let prev_kvs = match delete.prev_kv {
            true => live_keys
                .iter()
                .map(|(key, version)| version.encode(key))
                .collect(),
            false => Vec::new(),
        };
        let keys: Vec<Bytes> = live_keys.into_iter().map(|(key, _)| key.clone()).collect();
        for key in &keys {
            self.remove(key, changes);
        }
        pb::DeleteRangeResponse {
            header: None,
            deleted: keys.len() as i64,
            prev_kvs,
        }
    }

    fn remove(&mut self, key: &Bytes, changes: &mut Vec<Event>) {
        if self.current_version(key).is_none() {
            return;
        }
        let modified = self.revision + 1;
        let end = Version {
            create: 0,
            modified,
            version: 0,
            value: Bytes::new(),
            lease: 0,
            deleted: true,
        };
        self.add(key, end, changes);
    }

    fn txn<'a>(
        &mut self,
        txn: &pb::TxnRequest,
        taken: &mut impl Iterator<Item = &'a bool>,
        changes: &mut Vec<Event>,
    ) -> pb::TxnResponse {
        let succeeded = *taken.next().unwrap_or(&false);
        let mut responses = Vec::new();
        for op in branch(txn, succeeded) {
            responses.push(response(match &op.request {
                Some(Op::RequestRange(range)) => Response::ResponseRange(self.range(range, i64::MAX)),
                Some(Op::RequestPut(put)) => Response::ResponsePut(self.put(put, changes)),
                Some(Op::RequestDeleteRange(delete)) => {
                    Response::ResponseDeleteRange(self.delete(delete, changes))
                }
                Some(Op::RequestTxn(nested)) => Response::ResponseTxn(self.txn(nested, taken, changes)),
                None => continue,
            }));
        }
        pb::TxnResponse {
            header: None,
            succeeded,
            responses,
        }
    }

    fn choose_branches(&self, txn: &pb::TxnRequest, revision: i64, taken: &mut Vec<bool>) {
        let succeeded = txn
            .compare
            .iter()
            .all(|compare| self.evaluate_compare(compare, revision));
        taken.push(succeeded);
        for op in branch(txn, succeeded) {
            if let Some(Op::RequestTxn(nested)) = &op.request {
                self.choose_branches(nested, revision, taken);
            }
        }
    }

    fn evaluate_compare(&self, compare: &pb::Compare, revision: i64) -> bool {
        let found = self.version_at(&compare.key, revision);
        let number = |of: fn(&Version) -> i64| found.map_or(0, of);
        let order = match (compare.target(), &compare.target_union) {
            (CompareTarget::Version, Some(TargetUnion::Version(than))) => number(|kv| kv.version).cmp(than),
            (CompareTarget::Create, Some(TargetUnion::CreateRevision(than))) => {
                number(|kv| kv.create).cmp(than)
            }
            (CompareTarget::Mod, Some(TargetUnion::ModRevision(than))) => number(|kv| kv.modified).cmp(than),
            (CompareTarget::Lease, Some(TargetUnion::Lease(than))) => number(|kv| kv.lease).cmp(than),
            (CompareTarget::Value, Some(TargetUnion::Value(than))) => match found {
                Some(kv) => kv.value.cmp(than),
                None => return false,
            },
            _ => return false,
        };
        match compare.result() {
            CompareResult::Equal => order == Ordering::Equal,
            CompareResult::NotEqual => order != Ordering::Equal,
            CompareResult::Greater => order == Ordering::Greater,
            CompareResult::Less => order == Ordering::Less,
        }
    }
}

impl Version {
    fn encode(&self, key: &[u8]) -> Bytes {
        model::encode_key_value(
            key,
            self.create,
            self.modified,
            self.version,
            &self.value,
            self.lease,
        )
    }

    fn encode_key(&self, key: &[u8]) -> Bytes {
        model::encode_key_value(key, self.create, self.modified, self.version, &[], self.lease)
    }
}

fn branch(txn: &pb::TxnRequest, succeeded: bool) -> &[pb::RequestOp] {
    match succeeded {
        true => &txn.success,
        false => &txn.failure,
    }
}

fn response(response: Response) -> pb::ResponseOp {
    pb::ResponseOp {
        response: Some(response),
    }
}
