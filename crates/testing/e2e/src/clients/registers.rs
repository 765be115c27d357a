//! Clients that read, write and compare-and-swap a few keys through all members, and record a history for the
//! linearizability checker.

use crate::cluster::connect;
use etcd_client::{Client, Compare, CompareOp, Txn, TxnOp, TxnOpResponse};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use support::SplitMix64;
use test_support::linearizability::{Call, Operation, Response, Verdict};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

/// Timeout of a call. Its request may still take effect later.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Step limit of the checker for each key: a few seconds at most.
const STEPS: u64 = 20_000_000;

/// Share of the operations that may remain unchecked.
const UNCHECKED_PERCENT_MAX: usize = 5;

/// Running clients of a few keys.
pub struct RegisterWorkload {
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicU64>,
    tasks: Vec<JoinHandle<Vec<Operation>>>,
}

impl RegisterWorkload {
    /// Starts `clients`, distributed over the endpoints.
    pub fn start(endpoints: &[String], keys: u64, clients: u64) -> RegisterWorkload {
        RegisterWorkload::spawn(endpoints, keys, clients, None)
    }

    /// Starts clients for a long run with many faults. Each waits for `pause` after a call. After a call without a
    /// response it only reads until it gets one, so that few outcomes are unknown.
    pub fn start_paced(endpoints: &[String], keys: u64, clients: u64, pause: Duration) -> RegisterWorkload {
        RegisterWorkload::spawn(endpoints, keys, clients, Some(pause))
    }

    fn spawn(endpoints: &[String], keys: u64, clients: u64, pace: Option<Duration>) -> RegisterWorkload {
        let stop = Arc::new(AtomicBool::new(false));
        let answered = Arc::new(AtomicU64::new(0));
        let origin = Instant::now();
        let tasks = (0..clients).map(|number| {
            let endpoint = endpoints[number as usize % endpoints.len()].clone();
            let worker = Worker {
                number,
                keys,
                pace,
                origin,
                stop: stop.clone(),
                answered: answered.clone(),
                random: SplitMix64(number.wrapping_mul(0x9e37_79b9_7f4a_7c15)),
            };
            tokio::spawn(worker.run(endpoint))
        });
        RegisterWorkload {
            tasks: tasks.collect(),
            stop,
            answered,
        }
    }

    /// Returns the number of responses so far.
    pub fn count(&self) -> u64 {
        self.answered.load(Ordering::Relaxed)
    }

    /// Waits for this many further responses.
    pub async fn progress(&self, more: u64) {
        let goal = self.count() + more;
        crate::eventually(crate::cluster::TIMEOUT, || async {
            anyhow::ensure!(self.count() >= goal, "{} of {goal} responses", self.count());
            Ok(())
        })
        .await;
    }

    async fn history(self) -> Vec<Operation> {
        self.stop.store(true, Ordering::Relaxed);
        let mut history = Vec::new();
        for task in self.tasks {
            history.extend(task.await.expect("a client does not panic"));
        }
        history
    }

    /// Stops the clients. Returns the number of operations, and the verdict on their history.
    pub async fn finish(self) -> (usize, Verdict) {
        let history = self.history().await;
        (
            history.len(),
            test_support::linearizability::check(&history, STEPS),
        )
    }

    /// Stops the clients and checks their history. Fails if it is not linearizable, or if too much of it is unchecked.
    pub async fn verify(self) -> anyhow::Result<Coverage> {
        verify(self.history().await, STEPS)
    }

    /// Like [`Self::verify`], but panics. Returns the number of checked operations.
    pub async fn finish_and_check(self) -> usize {
        let coverage = self.verify().await.unwrap_or_else(|error| panic!("{error}"));
        if coverage.unchecked > 0 {
            println!("{} operations are unchecked", coverage.unchecked);
        }
        coverage.linearizable
    }
}

/// Numbers of operations in a history without a known violation.
#[derive(Clone, Copy, Default, Debug)]
#[non_exhaustive]
pub struct Coverage {
    /// Operations on keys for which the search has found a linearization.
    pub linearizable: usize,
    /// Operations on keys for which the search has reached its step limit, which proves nothing.
    pub unchecked: usize,
}

fn verify(mut history: Vec<Operation>, steps: u64) -> anyhow::Result<Coverage> {
    history.sort_by(|one, other| one.key.cmp(&other.key));
    let mut coverage = Coverage::default();
    for operations in history.chunk_by(|one, other| one.key == other.key) {
        match test_support::linearizability::check(operations, steps) {
            Verdict::Linearizable => coverage.linearizable += operations.len(),
            Verdict::Unknown { .. } => coverage.unchecked += operations.len(),
            Verdict::Violation {
                key,
                history,
                linearized,
            } => {
                let lines: Vec<String> = history.iter().map(ToString::to_string).collect();
                anyhow::bail!(
                    "the history of {key} is not linearizable; the longest partial linearization has {linearized} of {} operations:\n{}",
                    history.len(),
                    lines.join("\n")
                );
            }
        }
    }
    anyhow::ensure!(
        100 * coverage.unchecked <= UNCHECKED_PERCENT_MAX * history.len(),
        "the linearizability check has reached its step limit for {} of {} operations",
        coverage.unchecked,
        history.len()
    );
    Ok(coverage)
}

struct Worker {
    number: u64,
    keys: u64,
    pace: Option<Duration>,
    origin: Instant,
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicU64>,
    random: SplitMix64,
}

impl Worker {
    fn time(&self) -> u64 {
        self.origin.elapsed().as_nanos() as u64
    }

    async fn run(mut self, endpoint: String) -> Vec<Operation> {
        let mut history = Vec::new();
        let mut client = connect(std::slice::from_ref(&endpoint)).await;
        let mut known = vec![None; self.keys as usize];
        let mut has_failed = false;
        for count in 0u64.. {
            if self.stop.load(Ordering::Relaxed) {
                break;
            }
            let index = self.random.below(self.keys);
            let key = format!("register/{index}");
            let value = self.number << 32 | count;
            let known = &mut known[index as usize];
            let call = match self.random.below(10) {
                _ if has_failed && self.pace.is_some() => Call::Get,
                0..4 => Call::Get,
                4..6 => Call::Put(value),
                6 => Call::Delete,
                _ => Call::CompareAndSwap(*known, value),
            };
            let began = self.time();
            let response = timeout(TIMEOUT, execute(&mut client, &key, call)).await;
            let ended = self.time();
            let response = response.ok().and_then(Result::ok);
            if let Some(response) = response {
                self.answered.fetch_add(1, Ordering::Relaxed);
                *known = match (call, response) {
                    (_, Response::Value(seen) | Response::Found(seen)) => seen,
                    (Call::Put(value), _) | (Call::CompareAndSwap(_, value), Response::Swapped(true)) => {
                        Some(value)
                    }
                    _ => None,
                };
            }
            // A read without a response constrains nothing.
            if response.is_some() || call != Call::Get {
                history.push(Operation {
                    client: self.number,
                    key,
                    call,
                    began,
                    ended: response.map(|response| (ended, response)),
                });
            }
            // Each unknown outcome makes the check longer, so a client without responses slows down.
            has_failed = response.is_none();
            let pause = Duration::from_millis(if has_failed { 100 } else { 2 });
            tokio::time::sleep(pause.max(self.pace.unwrap_or_default())).await;
        }
        history
    }
}

async fn execute(client: &mut Client, key: &str, call: Call) -> anyhow::Result<Response> {
    Ok(match call {
        Call::Get => {
            let response = client.get(key, None).await?;
            Response::Value(response.kvs().first().map(number).transpose()?)
        }
        Call::Put(value) => {
            client.put(key, value.to_string(), None).await?;
            Response::Done
        }
        Call::Delete => Response::Deleted(client.delete(key, None).await?.deleted() > 0),
        Call::CompareAndSwap(from, to) => {
            let compare = match from {
                Some(from) => Compare::value(key, CompareOp::Equal, from.to_string()),
                None => Compare::create_revision(key, CompareOp::Equal, 0),
            };
            let txn = Txn::new()
                .when([compare])
                .and_then([TxnOp::put(key, to.to_string(), None)])
                .or_else([TxnOp::get(key, None)]);
            let response = client.txn(txn).await?;
            match response.op_responses().first() {
                Some(TxnOpResponse::Get(found)) => {
                    Response::Found(found.kvs().first().map(number).transpose()?)
                }
                _ => Response::Swapped(response.succeeded()),
            }
        }
    })
}

fn number(kv: &etcd_client::KeyValue) -> anyhow::Result<u64> {
    Ok(kv.value_str()?.parse()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn puts(key: &str, count: u64) -> Vec<Operation> {
        let put = |number| Operation {
            client: 0,
            key: key.to_owned(),
            call: Call::Put(number),
            began: 2 * number,
            ended: Some((2 * number + 1, Response::Done)),
        };
        (0..count).map(put).collect()
    }

    #[test]
    fn unfinished_check_is_counted_apart_and_fails_beyond_a_small_share() {
        let history = |short_keys: u64| {
            let short = (0..short_keys).flat_map(|key| puts(&key.to_string(), 5));
            short.chain(puts("long", 20)).collect()
        };
        let coverage = verify(history(100), 10).unwrap();
        assert_eq!([coverage.linearizable, coverage.unchecked], [500, 20]);
        let error = verify(history(10), 10).unwrap_err().to_string();
        assert!(error.contains("step limit for 20 of 70"), "{error}");
    }
}
