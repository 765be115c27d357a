//! Locks and elections on a model of the store, with callers whose steps interleave at random.

use bytes::Bytes;
use lease::lock::{self, Entry, LockBug, Malformed, Queue};
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::TargetUnion;
use model::pb::etcdserverpb::range_request::SortOrder;
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::response_op::Response;
use model::pb::mvccpb::KeyValue;
use model::{KeyRange, LeaseId};
use prost::Message;
use std::collections::BTreeMap;
use support::SplitMix64;

const SEEDS: u64 = 300;
const STEPS: usize = 200;
/// Two callers use each lease, like a call and its retry.
const CALLERS: usize = 8;

/// The part of the key-value store that locks use.
struct Store {
    revision: i64,
    keys: BTreeMap<Bytes, KeyValue>,
}

impl Store {
    fn range(&self, request: &pb::RangeRequest) -> pb::RangeResponse {
        let range = KeyRange::new(request.key.clone(), request.range_end.clone());
        let newest = Some(request.max_create_revision).filter(|bound| *bound != 0);
        let mut kvs: Vec<&KeyValue> = self.keys.values().collect();
        kvs.retain(|kv| range.contains(&kv.key) && newest.is_none_or(|bound| kv.create_revision <= bound));
        kvs.sort_by_key(|kv| kv.create_revision);
        if request.sort_order() == SortOrder::Descend {
            kvs.reverse();
        }
        pb::RangeResponse {
            kvs: kvs.iter().map(|kv| kv.encode_to_vec().into()).collect(),
            ..Default::default()
        }
    }

    fn txn(&mut self, request: pb::TxnRequest) -> pb::TxnResponse {
        let holds = |compare: &pb::Compare| {
            compare.target_union == Some(TargetUnion::CreateRevision(self.created(&compare.key)))
        };
        let succeeded = request.compare.iter().all(holds);
        let ops = if succeeded {
            request.success
        } else {
            request.failure
        };
        let responses = ops.into_iter().map(|op| pb::ResponseOp {
            response: self.execute(op.request.unwrap()),
        });
        let responses = responses.collect();
        pb::TxnResponse {
            header: Some(pb::ResponseHeader {
                revision: self.revision,
                ..Default::default()
            }),
            succeeded,
            responses,
        }
    }

    fn execute(&mut self, request: Request) -> Option<Response> {
        match request {
            Request::RequestRange(range) => return Some(Response::ResponseRange(self.range(&range))),
            Request::RequestPut(put) => {
                self.revision += 1;
                let kv = self.keys.entry(put.key.clone()).or_insert(KeyValue {
                    key: put.key,
                    create_revision: self.revision,
                    ..Default::default()
                });
                (kv.value, kv.lease) = (put.value, put.lease);
            }
            Request::RequestDeleteRange(delete) => {
                self.revision += i64::from(self.keys.remove(&delete.key).is_some());
            }
            Request::RequestTxn(_) => panic!("locks need no nested transactions"),
        }
        None
    }

    fn created(&self, key: &Bytes) -> i64 {
        self.keys.get(key).map_or(0, |kv| kv.create_revision)
    }

    fn has(&self, entry: &Entry) -> bool {
        self.created(&entry.key) == entry.created
    }

    /// Returns the entries of the lock `jobs` in their order.
    fn queue(&self) -> Vec<Entry> {
        let kvs = self.keys.values().filter(|kv| kv.key.starts_with(b"jobs/"));
        let mut entries: Vec<Entry> = kvs.map(entry).collect();
        entries.sort_by_key(|entry| entry.created);
        entries
    }
}

fn entry(kv: &KeyValue) -> Entry {
    Entry {
        key: kv.key.clone(),
        created: kv.create_revision,
    }
}

#[derive(Clone, Debug)]
enum Caller {
    Idle,
    Looking(Entry),
    Waiting { own: Entry, predecessor: Entry },
    Checking(Entry),
    Owning(Entry),
}

fn ensure(holds: bool, rule: &'static str) -> Result<(), &'static str> {
    holds.then_some(()).ok_or(rule)
}

/// Sends the next request of a caller, and checks its effect.
fn step(store: &mut Store, lease: LeaseId, caller: Caller, gives_up: bool) -> Result<Caller, &'static str> {
    let queue = Queue::new(b"jobs");
    let own = |store: &Store, entry: Entry| -> Result<Caller, &'static str> {
        ensure(
            store.queue().first() == Some(&entry),
            "the owner is the first entry",
        )?;
        Ok(Caller::Owning(entry))
    };
    Ok(match caller {
        Caller::Idle => {
            let response = store.txn(queue.join(lease, Bytes::new()));
            let joined = queue.joined(lease, &response).unwrap();
            ensure(store.has(&joined.entry), "a join returns the position of the key")?;
            ensure(
                store.keys[&joined.entry.key].lease == lease.0,
                "the key has the lease",
            )?;
            match joined.is_first {
                true => own(store, joined.entry)?,
                false => Caller::Looking(joined.entry),
            }
        }
        Caller::Waiting { own, .. } | Caller::Owning(own) if gives_up => {
            let mut expected = store.queue();
            expected.retain(|entry| *entry != own);
            store.txn(own.leave());
            ensure(store.queue() == expected, "leaving removes only the own entry")?;
            Caller::Idle
        }
        Caller::Looking(own) => {
            let response = store.range(&queue.predecessor(&own).unwrap());
            let predecessor = lock::found(&response).unwrap().as_ref().map(entry);
            let expected = store
                .queue()
                .into_iter()
                .rfind(|other| other.created < own.created);
            ensure(
                predecessor == expected,
                "a caller waits for the entry directly before it",
            )?;
            match predecessor {
                Some(predecessor) => Caller::Waiting { own, predecessor },
                None => Caller::Checking(own),
            }
        }
        Caller::Waiting { own, predecessor } if !store.has(&predecessor) => Caller::Looking(own),
        waiting @ Caller::Waiting { .. } => waiting,
        Caller::Checking(entry) => match entry.is_in(&store.range(&entry.get())).unwrap() {
            true => own(store, entry)?,
            false => Caller::Idle,
        },
        Caller::Owning(own) => {
            let leads = store.queue().first() == Some(&own);
            let response = store.txn(own.proclaim(lease, "value".into()));
            ensure(response.succeeded == leads, "only the leader can proclaim")?;
            Caller::Owning(own)
        }
    })
}

/// Runs one history. Returns the number of acquisitions after a wait, or the rule that was broken.
fn run(seed: u64) -> Result<usize, &'static str> {
    let mut random = SplitMix64(seed);
    let mut store = Store {
        revision: 1,
        keys: BTreeMap::new(),
    };
    for neighbor in [&b"job"[..], b"jobs0", b"jobs."] {
        store.txn(Queue::new(neighbor).join(LeaseId(99), Bytes::new()));
    }
    let mut callers = vec![Caller::Idle; CALLERS];
    let mut acquired = 0;
    for _ in 0..STEPS {
        let number = random.below(CALLERS as u64) as usize;
        let lease = LeaseId(10 + number as i64 / 2);
        if random.one_in(12) {
            // The lease expires, and is granted again under the same ID.
            store.keys.retain(|_, kv| kv.lease != lease.0);
            store.revision += 1;
            continue;
        }
        let gives_up = random.one_in(4);
        let next = step(&mut store, lease, callers[number].clone(), gives_up)?;
        acquired += usize::from(matches!(
            (&callers[number], &next),
            (Caller::Checking(_), Caller::Owning(_))
        ));
        callers[number] = next;
    }
    Ok(acquired)
}

#[test]
fn one_caller_owns_the_lock_and_the_others_wait_in_order() {
    let run = |seed| run(seed).unwrap_or_else(|rule| panic!("seed {seed} breaks the rule: {rule}"));
    let acquired: usize = (0..SEEDS).map(run).sum();
    assert!(acquired > SEEDS as usize, "only {acquired} waiters got the lock");
}

support::seeded_bugs::test_detection!(the_model_finds_seeded_bugs, LockBug, || (0..SEEDS)
    .any(|seed| run(seed).is_err()));

/// Fault: clients of Go's `concurrency` package and of the lock service use different keys.
#[test]
fn keys_are_the_name_and_the_lease_in_hexadecimal() {
    let (queue, lease) = (Queue::new(b"a/b"), LeaseId(0x694d_0001));
    assert_eq!(queue.key(lease), "a/b/694d0001");
    assert_eq!(queue.keys(), KeyRange::Interval("a/b/".into(), "a/b0".into()));
    assert_eq!(Queue::name_of(b"a/b/694d0001", lease), Some(&b"a/b"[..]));
    assert_eq!(Queue::name_of(b"a/b/1694d0001", lease), None);
}

/// Fault: a response without the head of the queue counts as an empty queue, and grants the lock.
#[test]
fn an_incomplete_response_grants_no_lock() {
    let response = pb::TxnResponse {
        succeeded: true,
        ..Default::default()
    };
    let joined = Queue::new(b"jobs").joined(LeaseId(1), &response);
    assert!(matches!(joined, Err(Malformed::MissingRange)));
}
