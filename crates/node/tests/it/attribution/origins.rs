//! Random histories of keys that are named after their lease, compared with the requests that have created them.

use lease::lock::{Attempt, Queue};
use model::pb::etcdserverpb::TxnRequest;
use model::{Command, EventKind, LeaseId, Request, Revision, encode_key_value};
use mvcc::{KeyChange, RevisionChanges};
use node::attribution::pb::leased_key::Origin;
use node::attribution::{Ledger, Limits};
use std::collections::BTreeMap;
use std::sync::Arc;
use support::SplitMix64;

/// Returns a request that creates the key of a lease, with the origin that it shows.
fn creation(random: &mut SplitMix64, queue: &Queue, lease: LeaseId) -> (Request, Origin) {
    let campaign = queue.join(lease, "value".into());
    let only_put = TxnRequest {
        success: campaign.success[..1].to_vec(),
        ..Default::default()
    };
    match random.below(5) {
        0 => (Request::Txn(campaign), Origin::Campaign),
        1 => (Request::Put(Default::default()), Origin::Registration),
        2 => (Request::Txn(only_put), Origin::Registration),
        3 => {
            let service = Attempt::new(queue.clone(), lease, Some("value".into()));
            (Request::Txn(service.request()), Origin::Campaign)
        }
        _ => {
            let compare = campaign.compare;
            (Request::Txn(TxnRequest { compare, ..only_put }), Origin::Unknown)
        }
    }
}

pub(super) fn run(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let (mut random, has_gaps) = (SplitMix64(seed), seed & 1 != 0);
        let (mut ledger, queue) = (Ledger::new(Limits::for_memory(0)), Queue::new(b"web"));
        let mut truth = BTreeMap::new();
        for revision in 1..100 {
            let lease = LeaseId(random.pick(&[9, 10, 27]));
            let key = queue.key(lease);
            let version = encode_key_value(&key, revision, revision, 1, b"value", lease.0);
            let mut change = KeyChange {
                kind: EventKind::Put,
                sub: 0,
                event: Default::default(),
                kv: Default::default(),
                prev_kv: Default::default(),
                key: key.clone(),
            };
            let (mut request, origin) = creation(&mut random, &queue, lease);
            let deleted = truth.remove(&key);
            if deleted.is_some() {
                request = Request::DeleteRange(Default::default());
                (change.kind, change.prev_kv) = (EventKind::Delete, version);
            } else {
                truth.insert(key.clone(), origin);
                change.kv = version;
            }
            let command = Command {
                id: 0,
                username: String::new(),
                auth_revision: 0,
                request,
            };
            ledger.applied(&command, Some(Revision(revision)));
            match random.below(16) {
                0 if has_gaps => ledger.snapshot_installed(),
                1 if has_gaps => {
                    ledger.committed(&[]);
                    ledger.missed_revision(|range| range.contains(&key));
                }
                _ => ledger.committed(&[Arc::new(RevisionChanges {
                    revision: Revision(revision),
                    changes: vec![change],
                })]),
            }
            let (known, true_origin) = (ledger.origin(&key), truth.get(&key).copied().unwrap_or_default());
            assert!(
                known == true_origin || (has_gaps && known == Origin::Unknown),
                "seed {seed}"
            );
            let is_listed = ledger
                .events(1, |_| true)
                .iter()
                .any(|event| event.revision == revision);
            assert!(
                has_gaps || is_listed == (deleted.unwrap_or(origin) != Origin::Campaign),
                "seed {seed}"
            );
        }
    }
}

/// Fault: the instances of a service are shown as an election, or candidates as instances that come and go.
#[test]
fn origins_are_true_or_unknown() {
    run(support::seeds(0..50));
}
