//! Tells the candidates of elections from the instances of services. Both can have a key `NAME/LEASE` with a value, so only
//! the request that has created the key shows which it is.

use crate::attribution::bugs::LedgerBug;
use crate::attribution::claims::lock_name;
use model::KeyRange;
use model::pb::etcdserverpb::compare::{CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::etcdserverpb::{Compare, RequestOp, TxnRequest};
use model::pb::quorate::attribution::v1::leased_key::Origin;
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// Memory of an entry apart from its key, in a tree that is half full.
const ENTRY_BYTES: usize = 64;
/// More campaigns than a commit contains.
const CONDITIONAL_MAX: usize = 8192;

pub(crate) struct Origins {
    known: BTreeMap<Box<[u8]>, Origin>,
    /// The conditional puts since the last commit, in order of revisions.
    conditional: Vec<(i64, Box<[u8]>, Origin)>,
    free_bytes: usize,
}

impl Origins {
    pub(crate) fn new(bytes_max: usize) -> Origins {
        Origins {
            known: BTreeMap::new(),
            conditional: Vec::new(),
            free_bytes: bytes_max,
        }
    }

    /// Notes a transaction that has created a revision. A campaign puts its key unless that exists, and reads it otherwise.
    /// Without the read, it could as well be a careful registration.
    pub(crate) fn applied(&mut self, txn: &TxnRequest, revision: i64) {
        let Some(Op::RequestPut(put)) = txn.success.first().and_then(|op| op.request.as_ref()) else {
            return;
        };
        let expects_absence = |compare: &Compare| {
            let is_zero = matches!(compare.target_union, None | Some(TargetUnion::CreateRevision(0)));
            compare.target() == CompareTarget::Create && is_zero && compare.key == put.key
        };
        if put.lease == 0
            || put.value.is_empty()
            || !txn.compare.iter().any(expects_absence)
            || lock_name(&put.key, put.lease).is_none()
        {
            return;
        }
        let reads_key =
            |op: &RequestOp| matches!(&op.request, Some(Op::RequestRange(read)) if read.key == put.key);
        let origin = if txn.failure.iter().any(reads_key) {
            Origin::Campaign
        } else {
            Origin::Unknown
        };
        // A commit is skipped unless a key has gained or lost a lease, which the other branch need not cause.
        if self.conditional.len() >= CONDITIONAL_MAX {
            self.conditional.drain(..CONDITIONAL_MAX / 2);
        }
        self.conditional.push((revision, put.key[..].into(), origin));
    }

    /// Tracks a key that has got the lease in its name, if there is room. Returns its origin.
    pub(crate) fn arrive(&mut self, key: &[u8], revision: i64) -> Origin {
        let found = self.conditional.binary_search_by_key(&revision, |put| put.0);
        let origin = match found.map(|at| &self.conditional[at]) {
            Ok((_, put, origin)) if **put == *key => *origin,
            _ => Origin::Registration,
        };
        if let Some(free_bytes) = self.free_bytes.checked_sub(ENTRY_BYTES + key.len())
            && self.known.insert(key.into(), origin).is_none()
        {
            self.free_bytes = free_bytes;
        }
        origin
    }

    /// Removes a key, tracked or not. Returns its origin.
    #[seeded_bug(LedgerBug::OriginOutlivesKey, self.known.remove(key) => self.known.get(key).copied())]
    pub(crate) fn leave(&mut self, key: &[u8]) -> Origin {
        let Some(origin) = self.known.remove(key) else {
            return Origin::Unknown;
        };
        self.free_bytes += ENTRY_BYTES + key.len();
        origin
    }

    /// Ends a commit, whose keys have all arrived.
    pub(crate) fn committed(&mut self) {
        self.conditional.clear();
    }

    /// Forgets the keys that may have changed unnoticed.
    pub(crate) fn forget(&mut self, may_change: impl Fn(&KeyRange) -> bool) {
        self.known.retain(|key, _| {
            let is_stale = may_change(&KeyRange::Single(key.to_vec().into()));
            if is_stale {
                self.free_bytes += ENTRY_BYTES + key.len();
            }
            !is_stale
        });
    }

    pub(crate) fn get(&self, key: &[u8]) -> Origin {
        self.known.get(key).copied().unwrap_or_default()
    }
}
