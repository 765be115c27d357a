//! Clients that read, write and compact.

use super::alarms;
use super::client::Client;
use super::shared::Outcome;
use crate::call::{Call, CallResponse};
use crate::config::SimConfig;
use crate::world::time::{MILLI, Nanos};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request as Op;
use tokio::sync::oneshot;

/// Runs a client that mixes all kinds of KV requests.
pub(super) async fn run(mut client: Client, config: SimConfig) {
    let think_time = config.think_time / MILLI;
    // Newest revision in any response, for reads of past revisions.
    let mut seen = 1;
    while !client.is_over() {
        let call = choose(&mut client, &config, seen);
        if let Outcome::Done(done) = client.call(call).await {
            seen = seen.max(revision(&done));
        }
        client.sleep(think_time / 4, think_time * 2).await;
    }
}

/// Runs a client that compacts.
pub(super) async fn compact(mut client: Client) {
    let mut last = 0;
    while !client.is_over() {
        client.sleep(100, 2000).await;
        let probe = Call::Range(pb::RangeRequest {
            key: "k0".into(),
            serializable: true,
            ..Default::default()
        });
        let Outcome::Done(done) = client.call(probe).await else {
            continue;
        };
        let now = revision(&done);
        let target = match client.rng.below(10) {
            0 => last,
            1 => now + 5,
            // Exactly the revision of a delete: its event must stay readable (etcd#18089).
            2..5 => newest_delete(&client).unwrap_or(now),
            5 | 6 => now,
            _ => client.rng.within(last.min(now) as u64, now as u64) as i64,
        };
        let request = pb::CompactionRequest {
            revision: target,
            physical: client.rng.percent(30),
        };
        if let Outcome::Done(_) = client.call(Call::Compact(request)).await {
            last = target;
        }
    }
}

fn newest_delete(client: &Client) -> Option<i64> {
    let shared = client.shared.lock();
    let mut newest = shared.checker.kv_model.events.iter().rev().take(50);
    newest.find_map(|(revision, events)| events.iter().any(|event| event.delete).then_some(*revision))
}

/// Writes until a write succeeds, and sends the time that this took.
pub(super) async fn check_liveness(mut client: Client, done: oneshot::Sender<Nanos>) {
    let began = client.now();
    loop {
        let members = client.shared.lock().endpoints.clone();
        // Call all members at once, like a client with several endpoints that needs a response soon.
        let mut tasks = Vec::new();
        for member in members {
            let mut other = Client {
                name: client.name.clone(),
                rng: client.rng.fork(member as u64),
                shared: client.shared.clone(),
                pinned: None,
                identity: client.identity,
            };
            let put = Call::Put(pb::PutRequest {
                key: "life".into(),
                value: other.fresh_value(),
                ..Default::default()
            });
            tasks.push(tokio::spawn(async move {
                // An earlier request that raises an alarm may still be in flight, so clear alarms before every attempt.
                for member_without_space in other.alarms() {
                    other
                        .call_member(member, Call::Manage(alarms::clear(member_without_space)))
                        .await;
                }
                other.call_member(member, put).await
            }));
        }
        for _ in 0..20 {
            client.sleep(10, 10).await;
            for task in &mut tasks {
                let ready = task.is_finished();
                if ready && matches!(task.await, Ok(Outcome::Done(_))) {
                    let _ = done.send(client.now() - began);
                    return;
                }
            }
            tasks.retain(|task| !task.is_finished());
        }
    }
}

fn revision(done: &CallResponse) -> i64 {
    let header = match done {
        CallResponse::Range(response) => &response.header,
        CallResponse::Put(response) => &response.header,
        CallResponse::Delete(response) => &response.header,
        CallResponse::Txn(response) => &response.header,
        _ => return 0,
    };
    header.as_ref().map_or(0, |header| header.revision)
}

fn key(client: &mut Client, config: &SimConfig) -> Bytes {
    format!("k{}", client.rng.below(config.keys)).into()
}

/// Returns a range: one key, some keys or all keys.
fn interval(client: &mut Client, config: &SimConfig) -> (Bytes, Bytes) {
    match client.rng.below(4) {
        0 | 1 => (key(client, config), Bytes::new()),
        2 => {
            let (one, two) = (key(client, config), key(client, config));
            if one < two { (one, two) } else { (two, one) }
        }
        _ => ("k".into(), "l".into()),
    }
}

fn choose(client: &mut Client, config: &SimConfig, seen: i64) -> Call {
    match client.rng.below(100) {
        0..35 => {
            let (value, prev_kv) = (client.fresh_value(), client.rng.percent(30));
            Call::Put(pb::PutRequest {
                key: key(client, config),
                value,
                prev_kv,
                ..Default::default()
            })
        }
        35..43 => {
            let (key, range_end) = match client.rng.percent(80) {
                true => (key(client, config), Bytes::new()),
                false => interval(client, config),
            };
            let prev_kv = client.rng.percent(50);
            Call::Delete(pb::DeleteRangeRequest {
                key,
                range_end,
                prev_kv,
            })
        }
        43..60 => Call::Txn(transaction(client, config, 0)),
        60..66 => {
            let mut range = range(client, config);
            range.revision = (seen - client.rng.below(60) as i64).max(1);
            Call::Range(range)
        }
        66..76 => {
            let mut range = range(client, config);
            range.serializable = true;
            Call::Range(range)
        }
        _ => Call::Range(range(client, config)),
    }
}

fn range(client: &mut Client, config: &SimConfig) -> pb::RangeRequest {
    let (key, range_end) = interval(client, config);
    pb::RangeRequest {
        key,
        range_end,
        limit: if client.rng.percent(20) {
            client.rng.within(1, 5) as i64
        } else {
            0
        },
        keys_only: client.rng.percent(10),
        count_only: client.rng.percent(10),
        ..Default::default()
    }
}

fn transaction(client: &mut Client, config: &SimConfig, depth: u32) -> pb::TxnRequest {
    let target = key(client, config);
    let (kind, union) = match client.rng.below(4) {
        0 => (CompareTarget::Create, TargetUnion::CreateRevision(0)),
        1 => (
            CompareTarget::Version,
            TargetUnion::Version(client.rng.below(3) as i64),
        ),
        2 => (
            CompareTarget::Mod,
            TargetUnion::ModRevision(client.rng.below(100) as i64),
        ),
        _ => (CompareTarget::Value, TargetUnion::Value("c".into())),
    };
    let results = [
        CompareResult::Equal,
        CompareResult::NotEqual,
        CompareResult::Greater,
        CompareResult::Less,
    ];
    let compare = pb::Compare {
        result: *client.rng.pick(&results) as i32,
        target: kind as i32,
        key: target.clone(),
        range_end: Bytes::new(),
        target_union: Some(union),
    };
    pb::TxnRequest {
        compare: vec![compare],
        success: operations(client, config, depth),
        failure: operations(client, config, depth),
    }
}

/// Returns operations that may be in one transaction: no key is written twice.
fn operations(client: &mut Client, config: &SimConfig, depth: u32) -> Vec<pb::RequestOp> {
    let mut ops = Vec::new();
    let mut written = Vec::new();
    for _ in 0..client.rng.below(4) {
        let target = key(client, config);
        let op = match client.rng.below(10) {
            0..5 if !written.contains(&target) => {
                written.push(target.clone());
                let (value, prev_kv) = (client.fresh_value(), client.rng.percent(30));
                Op::RequestPut(pb::PutRequest {
                    key: target,
                    value,
                    prev_kv,
                    ..Default::default()
                })
            }
            5..7 if !written.contains(&target) => {
                written.push(target.clone());
                Op::RequestDeleteRange(pb::DeleteRangeRequest {
                    key: target,
                    ..Default::default()
                })
            }
            7 if depth < 1 && written.is_empty() && ops.is_empty() => {
                // Alone, so that no other operation writes the same keys.
                let nested = transaction(client, config, depth + 1);
                return vec![pb::RequestOp {
                    request: Some(Op::RequestTxn(nested)),
                }];
            }
            _ => Op::RequestRange(range(client, config)),
        };
        ops.push(pb::RequestOp { request: Some(op) });
    }
    ops
}
