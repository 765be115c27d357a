//! Clients that write each key once, so that the final store shows what became of every write.

use super::Caller;
use crate::history::{Check, Request};
use etcd_client::{Error, GetOptions, ResponseHeader, Txn, TxnOp};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub(crate) const PREFIX: &str = "ledger/";
/// Ends the second key of a transaction.
const TWIN: char = '+';

/// Result of a write, as its client knows it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outcome {
    Acknowledged { revision: i64 },
    Rejected,
    Unknown,
}

impl Outcome {
    pub(crate) fn of_error(error: &Error) -> Outcome {
        match error {
            Error::GRpcStatus(status)
                if status
                    .metadata()
                    .get("quorate-outcome")
                    .is_some_and(|outcome| outcome == "not-applied") =>
            {
                Outcome::Rejected
            }
            _ => Outcome::Unknown,
        }
    }
}

/// Key of the final store. Its value must equal its name.
#[derive(Clone, Debug)]
pub(crate) struct Stored {
    pub value: String,
    pub revision: i64,
    pub version: i64,
}

/// State that all writers and readers share.
#[derive(Default)]
pub(crate) struct Ledger {
    pub is_closed: AtomicBool,
    /// Highest revision in a response so far.
    pub newest: AtomicI64,
    pub outcomes: Mutex<BTreeMap<String, Outcome>>,
    /// Time of the response for each acknowledged revision.
    pub acknowledged_at: Mutex<BTreeMap<i64, Duration>>,
}

impl Ledger {
    /// Alternates between a put and a transaction of two keys.
    pub(crate) async fn write(self: Arc<Ledger>, mut caller: Caller) {
        let mut client = caller.client.clone();
        for number in (0u64..).take_while(|_| !self.is_closed.load(SeqCst)) {
            let mut keys = vec![format!("{PREFIX}{}/{number:07}", caller.member)];
            let known = self.newest.load(SeqCst);
            let result = if number % 2 == 0 {
                let put = client.put(&*keys[0], &*keys[0], None);
                caller
                    .call(Request::Put, put)
                    .await
                    .map(|response| revision(response.header()))
            } else {
                keys.push(format!("{}{TWIN}", keys[0]));
                let puts: Vec<TxnOp> = keys.iter().map(|key| TxnOp::put(&**key, &**key, None)).collect();
                let txn = client.txn(Txn::new().and_then(puts));
                caller
                    .call(Request::Txn, txn)
                    .await
                    .map(|response| revision(response.header()))
            };
            let outcome = match result {
                Ok(revision) => {
                    self.observe(&caller, "write", revision, known + 1);
                    self.acknowledged_at
                        .lock()
                        .expect("no panic")
                        .insert(revision, caller.history.now());
                    Outcome::Acknowledged { revision }
                }
                Err(error) => Outcome::of_error(&error),
            };
            self.outcomes
                .lock()
                .expect("no panic")
                .extend(keys.into_iter().map(|key| (key, outcome)));
            caller.rest().await;
        }
    }

    /// Makes linearizable reads.
    pub(crate) async fn read(self: Arc<Ledger>, mut caller: Caller) {
        let mut client = caller.client.clone();
        while !self.is_closed.load(SeqCst) {
            let known = self.newest.load(SeqCst);
            if let Ok(response) = caller.call(Request::Read, client.get(PREFIX, None)).await {
                self.observe(&caller, "read", revision(response.header()), known);
            }
            caller.rest().await;
        }
    }

    /// Checks that the order of revisions agrees with real time, across all keys and members.
    pub(super) fn observe(&self, caller: &Caller, call: &str, revision: i64, least: i64) {
        self.newest.fetch_max(revision, SeqCst);
        if revision < least {
            let text = format!(
                "a {call} at m{} has revision {revision}, but earlier responses require {least}",
                caller.member
            );
            caller.history.violation(Check::Linearizability, text);
        }
    }
}

pub(crate) fn revision(header: Option<&ResponseHeader>) -> i64 {
    header.map_or(0, ResponseHeader::revision)
}

/// Returns all keys of the ledger.
pub(crate) async fn stored(client: &etcd_client::Client) -> anyhow::Result<BTreeMap<String, Stored>> {
    let mut client = client.kv_client().max_decoding_message_size(usize::MAX);
    let response = client.get(PREFIX, Some(GetOptions::new().with_prefix())).await?;
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    let keys = response.kvs().iter().map(|kv| {
        let (value, revision, version) = (text(kv.value()), kv.mod_revision(), kv.version());
        (
            text(kv.key()),
            Stored {
                value,
                revision,
                version,
            },
        )
    });
    Ok(keys.collect())
}

/// Checks that no write is lost, doubled, invented, or applied in part.
pub(crate) fn check(
    outcomes: &BTreeMap<String, Outcome>,
    stored: &BTreeMap<String, Stored>,
) -> anyhow::Result<()> {
    for (key, found) in stored {
        anyhow::ensure!(
            found.version == 1 && found.value == *key,
            "{key} was written once, but is {found:?}"
        );
        anyhow::ensure!(outcomes.contains_key(key), "{key} was never written");
    }
    let revision_of = |key: &str| stored.get(key).map(|found| found.revision);
    for (key, outcome) in outcomes {
        let found = revision_of(key);
        let expected = match outcome {
            Outcome::Acknowledged { revision } => Some(*revision),
            Outcome::Rejected => None,
            Outcome::Unknown => revision_of(key.trim_end_matches(TWIN)),
        };
        anyhow::ensure!(
            found == expected,
            "the write of {key} was {outcome:?}, so it must have revision {expected:?}, not {found:?}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_doubled_invented_and_partial_writes_are_found() {
        let acknowledged = Outcome::Acknowledged { revision: 2 };
        let outcomes = [
            ("a", acknowledged),
            ("b", Outcome::Rejected),
            ("c", Outcome::Unknown),
            ("c+", Outcome::Unknown),
        ];
        let outcomes = outcomes.map(|(key, outcome)| (key.to_owned(), outcome)).into();
        let passes = |keys: &[(&str, i64, i64)]| {
            let stored = keys.iter().map(|&(key, revision, version)| {
                let value = key.to_owned();
                (
                    key.to_owned(),
                    Stored {
                        value,
                        revision,
                        version,
                    },
                )
            });
            check(&outcomes, &stored.collect()).is_ok()
        };
        assert!(passes(&[("a", 2, 1)]));
        assert!(passes(&[("a", 2, 1), ("c", 3, 1), ("c+", 3, 1)]));
        assert!(!passes(&[]));
        assert!(!passes(&[("a", 3, 1)]));
        assert!(!passes(&[("a", 2, 1), ("b", 3, 1)]));
        assert!(!passes(&[("a", 2, 1), ("c", 3, 1)]));
        assert!(!passes(&[("a", 2, 1), ("c", 4, 2), ("c+", 4, 2)]));
        assert!(!passes(&[("a", 2, 1), ("d", 3, 1)]));
    }
}
