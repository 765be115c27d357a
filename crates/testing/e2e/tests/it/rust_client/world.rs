use e2e::{Cluster, Setup, binary, etcd_binary};
use etcd_client::GetOptions;
use quorate_client::{Client, Snapshot};
use std::path::PathBuf;
use std::time::Duration;

/// So long that no key disappears merely because its lease has expired.
pub(crate) const FOREVER: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy)]
pub(crate) enum Store {
    Quorate,
    Etcd,
    Etcd34,
}

impl Store {
    pub(crate) fn prepare(self, size: usize) -> Cluster {
        self.prepare_from(Setup::default(), size)
    }

    pub(crate) fn prepare_from(self, setup: Setup, size: usize) -> Cluster {
        let setup = setup
            .flag("--bcrypt-cost=4")
            .flag("--heartbeat-interval=50")
            .flag("--election-timeout=500");
        let mut cluster = setup.prepare(size);
        if let Store::Etcd | Store::Etcd34 = self {
            cluster
                .members
                .iter_mut()
                .for_each(|member| member.set_binary(&self.tool("")));
        }
        cluster
    }

    pub(crate) async fn start(self) -> (Cluster, Client) {
        let mut cluster = self.prepare(1);
        cluster.start_all();
        cluster.wait_ready().await;
        let client = Client::connect(cluster.endpoints()).await.unwrap();
        (cluster, client.with_ttl(FOREVER))
    }

    /// Returns the store's own `ctl` or `utl`, or etcd's server for an empty suffix.
    pub(crate) fn tool(self, suffix: &str) -> PathBuf {
        match self {
            Store::Quorate => binary(
                &format!("QUORATE{}_BIN", suffix.to_uppercase()),
                &format!("quorate{suffix}"),
            ),
            Store::Etcd => etcd_binary().with_file_name(format!("etcd{suffix}")),
            Store::Etcd34 => {
                let etcd = std::env::var_os("ETCD_3_4_BIN").expect("export ETCD_3_4_BIN=$(scripts/etcd 3.4)");
                // Its etcdctl also does the work of etcdutl.
                PathBuf::from(etcd).with_file_name(format!("etcd{}", suffix.replace("utl", "ctl")))
            }
        }
    }
}

/// Panics if the future hangs.
#[track_caller]
pub(crate) fn soon<T>(future: impl Future<Output = T>) -> impl Future<Output = T> {
    let caller = std::panic::Location::caller();
    let limited = tokio::time::timeout(Duration::from_secs(60), Box::pin(future));
    async move { limited.await.unwrap_or_else(|_| panic!("{caller} hangs")) }
}

#[track_caller]
pub(crate) fn until(mut holds: impl AsyncFnMut() -> bool) -> impl Future<Output = ()> {
    soon(async move {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
}

/// Returns `key=value` for the keys that the cluster has.
pub(crate) async fn stored(cluster: &Cluster, prefix: &str) -> Vec<String> {
    let found = cluster
        .client()
        .await
        .get(prefix, Some(GetOptions::new().with_prefix()))
        .await
        .unwrap();
    found
        .kvs()
        .iter()
        .map(|kv| format!("{}={}", kv.key_str().unwrap(), kv.value_str().unwrap()))
        .collect()
}

pub(crate) fn shown(snapshot: &Snapshot) -> Vec<String> {
    snapshot
        .iter()
        .map(|kv| format!("{}={}", kv.key_text(), kv.text()))
        .collect()
}
