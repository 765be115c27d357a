//! Measures the Rust client against a server that it starts. `QUORATE_BIN` names the server, which can also be etcd.
//!
//!     QUORATE_BIN=… cargo run --release -p client-tests --example bench-client

use e2e_tests::Cluster;
use etcd_client::{Txn, TxnOp};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_client::Client;
use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;
use tokio::time::Instant;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const VALUE: &str = "http://10.20.30.40:8080/v1";
const ROUNDS: usize = 15;
const CALLS: u32 = 300;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let mut cluster = Cluster::start(3).await;
    let client = Client::connect(cluster.endpoints()).await?;
    caches(&cluster, &client).await?;
    calls(&cluster, &client).await?;
    outage(&mut cluster, &client).await
}

/// Prints the median CPU time of this process for a call of each kind. The rounds alternate, because machines drift.
async fn compare(
    title: &str,
    mut first: impl AsyncFnMut() -> Result,
    mut second: impl AsyncFnMut() -> Result,
) -> Result {
    let now = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let mut times: [Vec<Duration>; 2] = Default::default();
    for round in 0..2 * ROUNDS {
        let began = now()?;
        for _ in 0..CALLS {
            if round % 2 == 0 {
                first().await?
            } else {
                second().await?
            }
        }
        times[round % 2].push((now()? - began) / CALLS);
    }
    let [first, second] = times.map(|mut times| *times.select_nth_unstable(ROUNDS / 2).1);
    println!(
        "{title}: {first:.1?} and {second:.1?}, ratio {:.2}",
        first.div_duration_f64(second)
    );
    Ok(())
}

async fn calls(cluster: &Cluster, ours: &Client) -> Result {
    let timeout = etcd_client::ConnectOptions::new().with_timeout(Duration::from_secs(5));
    for (name, options) in [
        ("etcd-client", None),
        ("etcd-client with the same timeout", Some(timeout)),
    ] {
        let mut theirs = etcd_client::Client::connect(cluster.endpoints(), options).await?;
        compare(
            &format!("CPU time of a put, and with {name}"),
            async || Ok(ours.put("key", VALUE).await.map(drop)?),
            async || Ok(theirs.put("key", VALUE, None).await.map(drop)?),
        )
        .await?;
        compare(
            &format!("CPU time of a get, and with {name}"),
            async || Ok(ours.get("key").await.map(drop)?),
            async || Ok(theirs.get("key", None).await.map(drop)?),
        )
        .await?;
    }
    Ok(())
}

fn resident_bytes() -> Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))
        .ok_or("no RssAnon")?;
    Ok(line.trim_end_matches("kB").trim().parse::<f64>()? * 1024.0)
}

async fn caches(cluster: &Cluster, client: &Client) -> Result {
    let key = |size: &str, number: usize| format!("services/{size}/instance-{number:06}");
    let mut writer = cluster.client().await;
    for (size, keys) in [("large", 100_000), ("small", 1_000)] {
        for first in (0..keys).step_by(100) {
            let puts: Vec<TxnOp> = (first..first + 100)
                .map(|number| TxnOp::put(key(size, number), VALUE, None))
                .collect();
            writer.txn(Txn::new().and_then(puts)).await?;
        }
    }
    let before = resident_bytes()?;
    let large = client.cache("services/large/").await?;
    let data = key("large", 0).len() + VALUE.len();
    println!(
        "memory for 100,000 keys of {data} bytes: {:.2} times the data",
        (resident_bytes()? - before) / (100_000 * data) as f64
    );

    let [large, small] = [
        ("large", large),
        ("small", client.cache("services/small/").await?),
    ]
    .map(|(size, cache)| {
        let mut updates = cache.updates();
        async move || -> Result {
            let revision = client.put(key(size, 500), VALUE).await?;
            while updates
                .next()
                .await
                .ok_or("the cache has ended")?
                .snapshot
                .revision()
                < revision
            {}
            Ok(())
        }
    });
    compare(
        "CPU time of a put and its update with 100,000 keys, and with 1,000",
        large,
        small,
    )
    .await
}

async fn outage(cluster: &mut Cluster, client: &Client) -> Result {
    let registrations = stream::iter(0..1000).map(|number| client.register(format!("fleet/{number}"), VALUE));
    let registrations: Vec<_> = registrations.buffer_unordered(50).try_collect().await?;
    let before = client.list("fleet/").await?;
    cluster.members.iter_mut().for_each(e2e_tests::Member::kill);
    tokio::time::sleep(Duration::from_secs(15)).await;
    cluster.start_all();
    let began = Instant::now();
    while !registrations
        .iter()
        .all(|registration| registration.state().is_registered())
    {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let took = began.elapsed();
    tokio::time::sleep(Duration::from_secs(15)).await;
    let after = client.list("fleet/").await?;
    let kept = before.iter().filter(|kv| after.get(kv.key()) == Some(kv)).count();
    println!(
        "1,000 registrations were confirmed {took:.1?} after the members started again; {kept} were never deleted"
    );
    Ok(())
}
