//! Transactions that read several lists and append to some of them, as in Jepsen's list-append workload.
//!
//! The API cannot append, so a client reads the lists, and writes them back if none of them has changed.

use super::Caller;
use super::ledger::{Ledger, Outcome, revision};
use super::list_history::{Append, Key, List, ListHistory, Read};
use crate::history::{Check, Request};
use anyhow::Context;
use etcd_client::{Client, Compare, CompareOp, GetOptions, KeyValue, Txn, TxnOp, TxnOpResponse};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard};
use support::SplitMix64;

const PREFIX: &str = "list/";
/// Lists that are in use at one time.
const ACTIVE_LISTS: u64 = 5;
/// After this many transactions, a new list takes the place of the oldest. This keeps the values short.
const TRANSACTIONS_PER_LIST: u64 = 16;

/// State that all clients of the lists share.
#[derive(Default)]
pub(crate) struct Lists {
    next_element: AtomicU64,
    history: Mutex<ListHistory>,
}

impl Lists {
    fn history(&self) -> MutexGuard<'_, ListHistory> {
        self.history.lock().expect("no panic")
    }

    /// Makes transactions until the ledger is closed. The ledger checks their revisions against real time.
    pub(crate) async fn append(
        self: Arc<Lists>,
        mut caller: Caller,
        ledger: Arc<Ledger>,
        mut random: SplitMix64,
    ) {
        while !ledger.is_closed.load(SeqCst) {
            if let Err(error) = self.transact(&mut caller, &ledger, &mut random).await {
                caller
                    .history
                    .violation(Check::Transactions, format!("{error:#}"));
            }
            caller.rest().await;
            caller.rest().await;
        }
    }

    async fn transact(
        &self,
        caller: &mut Caller,
        ledger: &Ledger,
        random: &mut SplitMix64,
    ) -> anyhow::Result<()> {
        let element = self.next_element.fetch_add(1, SeqCst);
        let keys: BTreeSet<Key> = (0..4)
            .map(|_| element / TRANSACTIONS_PER_LIST + random.below(ACTIVE_LISTS))
            .collect();
        let mut client = caller.client.clone();

        let gets = Vec::from_iter(keys.iter().map(|key| TxnOp::get(name(*key), None)));
        let known = ledger.newest.load(SeqCst);
        let Ok(response) = caller
            .call(Request::Read, client.txn(Txn::new().and_then(gets)))
            .await
        else {
            return Ok(());
        };
        let found = response
            .op_responses()
            .into_iter()
            .flat_map(|response| match response {
                TxnOpResponse::Get(response) => response.kvs().to_vec(),
                _ => Vec::new(),
            });
        let read = parse(revision(response.header()), keys.iter().copied(), found)?;
        ledger.observe(caller, "read of lists", read.revision, known);
        self.history().reads.push(read.clone());

        // The transaction depends on the other lists too, which shows write skew.
        let written = Vec::from_iter(keys.into_iter().filter(|_| random.percent(70)));
        if written.is_empty() {
            return Ok(());
        }
        let known = ledger.newest.load(SeqCst);
        let txn = client.txn(append_if_unchanged(&read, &written, element));
        let outcome = match caller.call(Request::Txn, txn).await {
            Ok(response) if response.succeeded() => {
                let revision = revision(response.header());
                ledger.observe(caller, "write of lists", revision, known + 1);
                self.history().reads.push(Read {
                    revision: revision - 1,
                    ..read
                });
                Outcome::Acknowledged { revision }
            }
            Ok(_) => Outcome::Rejected,
            Err(error) => Outcome::of_error(&error),
        };
        let keys = written;
        self.history().appends.insert(element, Append { keys, outcome });
        Ok(())
    }

    /// Reads all lists, after the last transaction.
    pub(crate) async fn read_all(&self, mut client: Client) -> anyhow::Result<()> {
        let response = client.get(PREFIX, Some(GetOptions::new().with_prefix())).await?;
        let keys = 0..self.next_element.load(SeqCst) / TRANSACTIONS_PER_LIST + ACTIVE_LISTS;
        let read = parse(revision(response.header()), keys, response.kvs().iter().cloned())?;
        self.history().reads.push(read);
        Ok(())
    }

    /// Checks all transactions. Returns how many have taken effect.
    pub(crate) fn check(&self) -> anyhow::Result<usize> {
        self.history().check()
    }
}

fn name(key: Key) -> String {
    format!("{PREFIX}{key}")
}

fn append_if_unchanged(read: &Read, written: &[Key], element: u64) -> Txn {
    let lists = read.lists.iter();
    let unchanged =
        lists.map(|(key, list)| Compare::mod_revision(name(*key), CompareOp::Equal, list.revision));
    let puts = written.iter().map(|key| {
        let elements = [&read.lists[key].elements[..], &[element]].concat();
        TxnOp::put(name(*key), serde_json::json!(elements).to_string(), None)
    });
    Txn::new()
        .when(Vec::from_iter(unchanged))
        .and_then(Vec::from_iter(puts))
}

/// The lists among `keys` that were not `found` are empty.
fn parse(
    revision: i64,
    keys: impl Iterator<Item = Key>,
    found: impl Iterator<Item = KeyValue>,
) -> anyhow::Result<Read> {
    let mut lists: BTreeMap<Key, List> = keys.map(|key| (key, List::default())).collect();
    for kv in found {
        let name = kv.key_str()?;
        let list = List {
            elements: serde_json::from_slice(kv.value()).with_context(|| format!("{name} is no list"))?,
            revision: kv.mod_revision(),
        };
        lists.insert(name.trim_start_matches(PREFIX).parse()?, list);
    }
    Ok(Read { revision, lists })
}
