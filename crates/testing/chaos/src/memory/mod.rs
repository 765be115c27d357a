//! `quorate-chaos memory`: a seeded mix of heavy but valid requests, against members under a real memory limit.
//!
//! The requests may be refused. But no member may die, a well-behaved client at each member must keep its lease, and all
//! members must restart after a kill and agree on their hash.

mod cgroup;
mod requests;

use anyhow::{Context, bail};
use cgroup::Cgroup;
use e2e::{Cluster, Setup};
use etcd_client::{Client, LeaseKeepAliveStream, LeaseKeeper};
use requests::{Action, Load};
use std::convert::Infallible;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;
use support::SplitMix64;
use tokio::time::{sleep, timeout};

const LEASE_SECONDS: i64 = 10;

#[derive(clap::Args)]
pub(crate) struct MemoryOptions {
    /// One seed, or a range such as 0..10
    #[arg(long, default_value = "0", value_parser = crate::seeds::parse)]
    seeds: Range<u64>,
    /// Memory limit of each member
    #[arg(long, default_value = "256")]
    limit_mib: usize,
    /// Size of the keys and values at the start
    #[arg(long, default_value = "400")]
    store_mib: usize,
    /// Duration of the mix for each seed
    #[arg(long, default_value = "60")]
    seconds: u64,
    #[arg(long, default_value = "3")]
    members: usize,
    #[arg(long, default_value = "rocksdb")]
    engine: String,
    /// Actions that run at the same time
    #[arg(long, default_value = "3")]
    at_once: u64,
    /// Only these actions
    #[arg(long, value_delimiter = ',')]
    actions: Vec<Action>,
}

pub(crate) async fn main(options: &MemoryOptions) -> anyhow::Result<ExitCode> {
    for seed in options.seeds.clone() {
        // Declared first, because a group can be removed only after its member.
        let mut groups = Vec::new();
        let engine = format!("--storage-backend={}", options.engine);
        let setup = Setup::default()
            .flag(&engine)
            .flag("--quota-backend-bytes=-1")
            .flag("--max-txn-ops=1000");
        let mut cluster = setup
            .flag("--heartbeat-interval=100")
            .flag("--election-timeout=1000")
            .prepare(options.members);
        for member in &mut cluster.members {
            groups.push(Cgroup::limit(member, options.limit_mib << 20)?);
        }
        run(&mut cluster, options, seed)
            .await
            .with_context(|| format!("seed {seed}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn run(cluster: &mut Cluster, options: &MemoryOptions, seed: u64) -> anyhow::Result<()> {
    cluster.start_all();
    cluster.wait_ready().await;
    let (endpoints, mut peak) = (cluster.endpoints(), 0);
    let load = Load::new(endpoints.clone(), options.store_mib << 20);
    let mix = async {
        load.prepare(options.limit_mib << 20).await?;
        let worker = |number: u64| load.work(SplitMix64(support::mix(seed) ^ number), &options.actions);
        let _ = timeout(
            Duration::from_secs(options.seconds),
            futures::future::join_all((0..options.at_once).map(worker)),
        )
        .await;
        Ok(())
    };
    // On a thread of their own, because the other clients keep this program busy.
    let (stop, stopped) = tokio::sync::oneshot::channel();
    let leases = tokio::task::spawn_blocking(move || keep_leases(&endpoints, stopped));
    let result = tokio::select! {
        biased;
        Err(error) = supervise(cluster, &mut peak) => Err(error),
        ended = leases => ended?,
        result = mix => result,
    };
    drop(stop);
    println!("seed {seed}: peak of {peak} MiB without mapped files\n{load}");
    if result.is_err() {
        for member in &cluster.members {
            println!("--- {}\n{}", member.endpoint(), member.log_tail());
        }
    }
    result?;
    cluster.members.iter_mut().for_each(e2e::Member::kill);
    cluster.start_all();
    tokio::select! {
        Err(error) = supervise(cluster, &mut peak) => Err(error.context("after a restart")),
        agreed = timeout(Duration::from_secs(600), load.compare_hashes()) => agreed.context("no hashes after a restart")?,
    }
}

async fn supervise(cluster: &mut Cluster, peak: &mut usize) -> anyhow::Result<Infallible> {
    loop {
        for member in &mut cluster.members {
            *peak = member
                .pid()
                .and_then(cgroup::anonymous_mib)
                .unwrap_or(0)
                .max(*peak);
            if let Some(status) = member.ended() {
                bail!("a member has ended with {status}\n{}", member.log_tail());
            }
        }
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::main(flavor = "current_thread")]
async fn keep_leases(
    endpoints: &[String],
    stopped: tokio::sync::oneshot::Receiver<()>,
) -> anyhow::Result<()> {
    tokio::select! {
        Err(error) = futures::future::try_join_all(endpoints.iter().map(|endpoint| keep_lease(endpoint))) => Err(error),
        _ = stopped => Ok(()),
    }
}

/// Like etcd's Go client, opens another stream after an error, and gives the lease up after a TTL without a response.
async fn keep_lease(endpoint: &str) -> anyhow::Result<Infallible> {
    let mut client = requests::connect(endpoint).await;
    let (lease, mut stream) = (client.lease_grant(LEASE_SECONDS, None).await?.id(), None);
    let pause = Duration::from_secs(LEASE_SECONDS as u64) / 3;
    loop {
        let mut last_error = None;
        let renewal = async {
            loop {
                match renew(&mut client, lease, &mut stream).await {
                    Ok(ttl) => return ttl,
                    Err(error) => (stream, last_error) = (None, Some(error)),
                }
                sleep(Duration::from_millis(500)).await;
            }
        };
        let reason = match timeout(2 * pause, renewal).await {
            Ok(1..) => {
                sleep(pause).await;
                continue;
            }
            Ok(_) => "it has expired".to_owned(),
            Err(_) => last_error.map_or("no response".to_owned(), |error| format!("{error:#}")),
        };
        bail!("a well-behaved client of {endpoint} has lost its lease: {reason}");
    }
}

/// Returns the TTL.
async fn renew(
    client: &mut Client,
    lease: i64,
    stream: &mut Option<(LeaseKeeper, LeaseKeepAliveStream)>,
) -> anyhow::Result<i64> {
    let (keeper, responses) = match stream {
        Some(stream) => stream,
        None => stream.insert(client.lease_keep_alive(lease).await?),
    };
    keeper.keep_alive().await?;
    Ok(responses.message().await?.context("the stream has ended")?.ttl())
}
