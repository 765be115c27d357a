//! The heavy requests.

mod pairs;

use clap::ValueEnum;
use etcd_client::{
    Client, DeleteOptions, Error, GetOptions, KvClient, LockOptions, PutOptions, SortOrder, SortTarget, Txn,
    TxnOp, WatchOptions,
};
use futures::future::join_all;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use support::SplitMix64;
use tokio::time::{sleep, timeout};

/// The size of the values under each prefix, and its percentage of the store.
const PREFIXES: [(usize, usize); 4] = [(30, 3), (1000, 27), (20_000, 30), (1 << 20, 40)];
const LARGEST: usize = 3;
const STALL: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, ValueEnum)]
pub(super) enum Action {
    DeletePrefix,
    RevokeLease,
    RewriteValues,
    LargePuts,
    LargeGets,
    Lists,
    StalledWatches,
    Connections,
    Compact,
    Snapshot,
    Defragment,
    Elections,
    NestedReads,
    SharedRole,
    CrowdedChange,
    ManyWatchers,
    LeaseLists,
    UnreadSockets,
}

pub(super) struct Load {
    endpoints: Vec<String>,
    store_bytes: usize,
    /// Values are slices of it, so that they do not compress.
    noise: Vec<u8>,
    running: RefCell<Vec<Action>>,
    outcomes: RefCell<BTreeMap<(Action, String), usize>>,
}

pub(super) async fn connect(endpoint: &str) -> Client {
    Client::connect([endpoint], None)
        .await
        .expect("connections are made lazily")
}

async fn own_kv(endpoint: &str) -> KvClient {
    connect(endpoint)
        .await
        .kv_client()
        .max_decoding_message_size(usize::MAX)
}

fn key(prefix: usize, number: usize) -> String {
    format!("{prefix}/{number:030}")
}

async fn revision(client: &mut Client) -> Result<i64, Error> {
    Ok(client
        .get("none", None)
        .await?
        .header()
        .map_or(0, |header| header.revision()))
}

impl Load {
    pub(super) fn new(endpoints: Vec<String>, store_bytes: usize) -> Load {
        let noise = (0..1 << 20)
            .flat_map(|number| support::mix(number).to_le_bytes())
            .collect();
        Load {
            endpoints,
            store_bytes,
            noise,
            running: RefCell::default(),
            outcomes: RefCell::default(),
        }
    }

    /// Deletes more data than fits into memory, which must succeed, and then fills the store.
    pub(super) async fn prepare(&self, limit: usize) -> anyhow::Result<()> {
        let mut client = connect(&self.endpoints[0]).await;
        self.fill(&client, 2, limit / PREFIXES[2].0, 0).await?;
        client
            .delete("2/", Some(DeleteOptions::new().with_prefix()))
            .await?;
        for prefix in 0..PREFIXES.len() {
            self.fill(&client, prefix, self.keys(prefix), 0).await?;
        }
        Ok(())
    }

    fn keys(&self, prefix: usize) -> usize {
        let (size, percent) = PREFIXES[prefix];
        (self.store_bytes / 100 * percent / (size + 32)).max(1)
    }

    fn value(&self, prefix: usize, number: usize) -> &[u8] {
        let size = PREFIXES[prefix].0;
        &self.noise[number * size % (self.noise.len() - size)..][..size]
    }

    async fn fill(&self, client: &Client, prefix: usize, keys: usize, lease: i64) -> Result<(), Error> {
        let step = ((1 << 20) / PREFIXES[prefix].0).min(1000);
        for first in (0..keys).step_by(step) {
            let put = |number: usize| {
                TxnOp::put(
                    key(prefix, number),
                    self.value(prefix, number),
                    Some(PutOptions::new().with_lease(lease)),
                )
            };
            let txn = Txn::new().and_then(Vec::from_iter((first..keys.min(first + step)).map(put)));
            let mut attempts = 0..60;
            while let Err(error) = client.kv_client().txn(txn.clone()).await {
                attempts.next().ok_or(error)?;
                sleep(Duration::from_millis(500)).await;
            }
        }
        Ok(())
    }

    /// Performs random actions for ever.
    pub(super) async fn work(&self, mut random: SplitMix64, only: &[Action]) {
        loop {
            let action = random.pick(if only.is_empty() {
                Action::value_variants()
            } else {
                only
            });
            self.running.borrow_mut().push(action);
            let result = self.perform(action, &mut random).await;
            self.note(action, result.err().map(Err::<(), Error>));
            let mut running = self.running.borrow_mut();
            let position = running.iter().position(|other| *other == action);
            running.remove(position.expect("it was added"));
        }
    }

    fn note<T>(&self, action: Action, results: impl IntoIterator<Item = Result<T, Error>>) {
        for result in results {
            let outcome = match result {
                Ok(_) => "served".to_owned(),
                Err(Error::GRpcStatus(status)) => status.message().to_owned(),
                Err(error) => error.to_string(),
            };
            *self.outcomes.borrow_mut().entry((action, outcome)).or_default() += 1;
        }
    }

    async fn perform(&self, action: Action, random: &mut SplitMix64) -> Result<(), Error> {
        let endpoint = &self.endpoints[random.below(self.endpoints.len() as u64) as usize];
        let prefix = random.below(PREFIXES.len() as u64) as usize;
        let (mut client, name, with_more) = (connect(endpoint).await, format!("{prefix}/"), random.one_in(2));
        let large_key = |number: usize| key(LARGEST, number % self.keys(LARGEST));
        let watched = WatchOptions::new().with_prefix().with_prev_key();
        match action {
            Action::DeletePrefix => self.delete_prefix(endpoint, prefix, with_more).await?,
            Action::RevokeLease => {
                let (lease, keys) = (client.lease_grant(3600, None).await?.id(), self.keys(prefix) / 4);
                self.fill(&client, prefix, keys, lease).await?;
                self.note(action, [client.lease_revoke(lease).await]);
                self.fill(&client, prefix, keys, 0).await?;
            }
            Action::RewriteValues => {
                let rewrite = |number: usize| {
                    TxnOp::put(
                        large_key(number),
                        "",
                        Some(PutOptions::new().with_ignore_value().with_prev_key()),
                    )
                };
                let txn = Txn::new().and_then(Vec::from_iter((0..self.keys(LARGEST).min(300)).map(rewrite)));
                self.note(action, [own_kv(endpoint).await.txn(txn).await]);
            }
            Action::LargePuts => {
                let put = async |number: usize| {
                    own_kv(endpoint)
                        .await
                        .put(large_key(number), self.value(LARGEST, number), None)
                        .await
                };
                self.note(action, join_all((0..300).map(put)).await);
            }
            Action::LargeGets => {
                let get = async |number: usize| {
                    own_kv(endpoint)
                        .await
                        .get(large_key(number), None)
                        .await
                        .map(drop)
                };
                self.note(action, join_all((0..500).map(get)).await);
            }
            Action::Lists => self.list(endpoint, prefix, with_more, random).await,
            Action::StalledWatches | Action::Connections => {
                let (newest, mut watches) = (revision(&mut client).await?, Vec::new());
                let (count, name, age) = if action == Action::Connections {
                    (1000, "quiet", 0)
                } else {
                    (200, &*name, 300)
                };
                for _ in 0..count {
                    let options = watched
                        .clone()
                        .with_start_revision((newest - random.below(age + 1) as i64).max(1));
                    watches.push(
                        connect(endpoint)
                            .await
                            .watch(
                                name,
                                Some(if with_more {
                                    options.with_fragment()
                                } else {
                                    options
                                }),
                            )
                            .await,
                    );
                }
                sleep(STALL).await;
                self.note(action, watches);
            }
            Action::Compact => {
                let revision = revision(&mut client).await? - random.pick(&[0, 300]);
                self.note(action, [client.compact(revision, None).await]);
            }
            Action::Snapshot => {
                let mut snapshot = client.snapshot().await?;
                sleep(STALL * u32::from(with_more)).await;
                while snapshot.message().await?.is_some() {}
                self.note(action, [client.hash_kv(0).await]);
            }
            Action::Defragment => self.note(action, [client.defragment().await]),
            Action::Elections => self.election(endpoint).await?,
            Action::NestedReads => self.nested_reads(endpoint).await,
            Action::SharedRole => self.shared_role(endpoint, random).await,
            Action::CrowdedChange => self.crowded_change(endpoint, random).await?,
            Action::ManyWatchers => self.many_watchers(endpoint, random).await,
            Action::LeaseLists => self.lease_lists(endpoint).await?,
            Action::UnreadSockets => self.unread_sockets(endpoint, prefix).await?,
        }
        Ok(())
    }

    /// Ten transactions with 160,000 operations each, which take far more memory decoded than on the wire.
    async fn nested_reads(&self, endpoint: &str) {
        let repeat = |op: TxnOp| Txn::new().and_then(vec![op; 400]);
        let send = async |_| {
            let txn = repeat(TxnOp::txn(repeat(TxnOp::get("n", None))));
            own_kv(endpoint).await.txn(txn).await.map(drop)
        };
        self.note(Action::NestedReads, join_all((0..10).map(send)).await);
    }

    /// Hundreds of clients ask for a leader with a large value, wait behind it, and observe it without reading.
    async fn election(&self, endpoint: &str) -> Result<(), Error> {
        let mut client = connect(endpoint).await;
        let leader = client.lease_grant(3600, None).await?.id();
        let follower = client.lease_grant(3600, None).await?.id();
        let name = &*format!("election/{leader}");
        let mut observers = Vec::new();
        for round in 0..50 {
            client.campaign(name, self.value(LARGEST, round), leader).await?;
            observers.push(connect(endpoint).await.observe(name).await);
        }
        let ask = async |_| connect(endpoint).await.leader(name).await.map(drop);
        self.note(Action::Elections, join_all((0..300).map(ask)).await);
        let wait = async |_| {
            connect(endpoint)
                .await
                .lock(name, Some(LockOptions::new().with_lease(follower)))
                .await
        };
        let resign = async {
            sleep(STALL).await;
            connect(endpoint).await.lease_revoke(leader).await
        };
        let waiters = async { Ok(join_all((0..300).map(wait)).await) };
        let (locked, _) = tokio::try_join!(waiters, resign)?;
        self.note(Action::Elections, locked);
        self.note(Action::Elections, observers);
        client.lease_revoke(follower).await.map(drop)
    }

    async fn list(&self, endpoint: &str, prefix: usize, in_txn: bool, random: &mut SplitMix64) {
        let name = format!("{prefix}/");
        let limit = random.pick(&[0, 10 << 20, 40 << 20, 200 << 20]) / (PREFIXES[prefix].0 + 50);
        let target = if random.one_in(4) {
            SortTarget::Value
        } else {
            SortTarget::Key
        };
        let options = GetOptions::new()
            .with_prefix()
            .with_limit(limit as i64)
            .with_sort(target, SortOrder::Ascend);
        let list = async |_| match in_txn {
            true => own_kv(endpoint)
                .await
                .txn(Txn::new().and_then([TxnOp::get(&*name, Some(options.clone()))]))
                .await
                .map(drop),
            false => own_kv(endpoint)
                .await
                .get(&*name, Some(options.clone()))
                .await
                .map(drop),
        };
        self.note(Action::Lists, join_all((0..10).map(list)).await);
    }

    async fn delete_prefix(&self, endpoint: &str, prefix: usize, with_values: bool) -> Result<(), Error> {
        let (client, name) = (connect(endpoint).await, format!("{prefix}/"));
        let watched = WatchOptions::new().with_prefix().with_prev_key();
        let mut watch = client
            .watch_client()
            .max_decoding_message_size(usize::MAX)
            .watch(&*name, Some(watched))
            .await?;
        let options = DeleteOptions::new().with_prefix();
        self.note(
            Action::DeletePrefix,
            [own_kv(endpoint)
                .await
                .delete(
                    name,
                    Some(if with_values {
                        options.with_prev_key()
                    } else {
                        options
                    }),
                )
                .await],
        );
        let events = async move { watch.message().await.and(watch.message().await) };
        self.note(Action::DeletePrefix, timeout(STALL, events).await);
        self.fill(&client, prefix, self.keys(prefix), 0).await
    }

    /// Waits until all members serve.
    pub(super) async fn compare_hashes(&self) -> anyhow::Result<()> {
        let mut hashes = Vec::new();
        for endpoint in &self.endpoints {
            let mut client = connect(endpoint).await;
            while revision(&mut client).await.is_err() {
                sleep(Duration::from_millis(500)).await;
            }
            hashes.push(client.hash_kv(0).await?.hash());
        }
        anyhow::ensure!(
            hashes.iter().all(|hash| *hash == hashes[0]),
            "the hashes differ: {hashes:?}"
        );
        Ok(())
    }
}

impl std::fmt::Display for Load {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for ((action, outcome), count) in self.outcomes.borrow().iter() {
            writeln!(formatter, "{count:7} {action:?}: {outcome}")?;
        }
        write!(formatter, "  running at the end: {:?}", self.running.borrow())
    }
}
