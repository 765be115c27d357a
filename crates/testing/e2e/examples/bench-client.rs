//! Measures the Rust client against a server that it starts. `QUORATE_BIN` names the server, which can also be etcd.
//!
//!     QUORATE_BIN=… cargo run --release -p e2e --example bench-client [PART]...
//!
//! The parts are `caches`, `calls`, `outage`, `handles`, `deposed` and `resume`. If `NGINX` names that program, `handles`
//! also runs through it. Each result is a line for scripts/bench/charts.

use e2e::{Cluster, Process, reserve_port};
use etcd_client::{DeleteOptions, Txn, TxnOp};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use quorate_client::Client;
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;
use tokio::time::{Instant, sleep};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const VALUE: &str = "http://10.20.30.40:8080/v1";
const ROUNDS: usize = 15;
const CALLS: u32 = 300;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result {
    let wanted: Vec<String> = std::env::args().skip(1).collect();
    for part in ["caches", "calls", "outage", "handles", "deposed", "resume"] {
        if !wanted.is_empty() && !wanted.iter().any(|wanted| wanted == part) {
            continue;
        }
        let mut cluster = Cluster::start(3).await;
        let client = Client::connect(cluster.endpoints()).await?;
        match part {
            "caches" => caches(&cluster, &client).await?,
            "calls" => calls(&cluster, &client).await?,
            "outage" => outage(&mut cluster, &client).await?,
            "handles" => many_handles(&mut cluster, &client).await?,
            "deposed" => deposed(&cluster, &client).await?,
            _ => resume(&mut cluster, &client).await?,
        }
    }
    Ok(())
}

fn report(case: &str, figures: &[(&str, f64)]) {
    let figures = Value::from_iter(figures.iter().copied());
    let command = Vec::from_iter(std::env::args()).join(" ");
    let label = format!("rust-{case}/3.quorate.1");
    let run =
        json!({"workload": "rust", "label": label, "command": command, "phases": [], "figures": figures});
    println!("{run}");
}

/// Prints the median CPU time of this process for a call of each kind. The rounds alternate, because machines drift.
async fn compare(
    case: &str,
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
    report(
        case,
        &[
            ("first in ns", first.as_nanos() as f64),
            ("second in ns", second.as_nanos() as f64),
            ("ratio", first.div_duration_f64(second)),
        ],
    );
    Ok(())
}

async fn calls(cluster: &Cluster, ours: &Client) -> Result {
    let timeout = etcd_client::ConnectOptions::new().with_timeout(Duration::from_secs(5));
    for (name, options) in [("default", None), ("timeout", Some(timeout))] {
        let mut theirs = etcd_client::Client::connect(cluster.endpoints(), options).await?;
        compare(
            &format!("put-against-etcd-client-{name}"),
            async || Ok(ours.put("key", VALUE).await.map(drop)?),
            async || Ok(theirs.put("key", VALUE, None).await.map(drop)?),
        )
        .await?;
        compare(
            &format!("get-against-etcd-client-{name}"),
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

fn key(size: &str, number: usize) -> String {
    format!("services/{size}/instance-{number:06}")
}

async fn fill(cluster: &Cluster, size: &str, keys: usize) -> Result {
    let mut writer = cluster.client().await;
    for first in (0..keys).step_by(100) {
        let puts: Vec<TxnOp> = (first..first + 100)
            .map(|number| TxnOp::put(key(size, number), VALUE, None))
            .collect();
        writer.txn(Txn::new().and_then(puts)).await?;
    }
    Ok(())
}

async fn caches(cluster: &Cluster, client: &Client) -> Result {
    fill(cluster, "large", 100_000).await?;
    fill(cluster, "small", 1_000).await?;
    let before = resident_bytes()?;
    let large = client.cache("services/large/").await?;
    let data = key("large", 0).len() + VALUE.len();
    let ratio = (resident_bytes()? - before) / (100_000 * data) as f64;
    report(
        "cache-memory",
        &[("bytes per key", data as f64), ("ratio", ratio)],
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
    compare("cache-update-100000-against-1000", large, small).await
}

async fn outage(cluster: &mut Cluster, client: &Client) -> Result {
    let registrations = stream::iter(0..1000).map(|number| client.register(format!("fleet/{number}"), VALUE));
    let registrations: Vec<_> = registrations.buffer_unordered(50).try_collect().await?;
    let before = client.list("fleet/").await?;
    cluster.members.iter_mut().for_each(e2e::Member::kill);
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
    report(
        "outage",
        &[
            ("seconds until confirmed", took.as_secs_f64()),
            ("lost registrations", (registrations.len() - kept) as f64),
        ],
    );
    Ok(())
}

async fn many_handles(cluster: &mut Cluster, writer: &Client) -> Result {
    handles(cluster, writer, "direct", cluster.endpoints()).await?;
    let Some(program) = std::env::var_os("NGINX") else {
        return Ok(());
    };
    let (port, directory) = (reserve_port(), cluster.dir().to_owned());
    let endpoint = format!("127.0.0.1:{}", port.port());
    let mut site =
        include_str!("../../../../config/proxies/nginx.conf").replace("127.0.0.1:23790", &endpoint);
    for (number, member) in cluster.endpoints().iter().enumerate() {
        let example = format!("10.0.0.{}:2379", number + 1);
        site = site.replace(&example, member.trim_start_matches("http://"));
    }
    let paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path .;"));
    let main = "daemon off; master_process off; pid nginx.pid; events {}";
    let settings = format!("{main} http {{ access_log off; {} {site} }}", paths.concat());
    std::fs::write(directory.join("nginx.conf"), settings)?;
    let mut command = Command::new(program);
    command
        .args(["-e", "stderr", "-c", "nginx.conf", "-p"])
        .arg(&directory);
    let _nginx = Process::start(&mut command, directory.join("nginx.log"))?;
    sleep(Duration::from_secs(1)).await;
    handles(cluster, writer, "nginx", vec![endpoint]).await
}

fn descriptors() -> usize {
    std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count)
}

/// Stops all members for five seconds, and then kills and restarts each.
async fn handles(cluster: &mut Cluster, writer: &Client, name: &str, endpoints: Vec<String>) -> Result {
    const COUNT: usize = 5000;
    // The writer has one connection, to a member of its own choice, and no other for as long as it is not used.
    writer.put(name, "").await?;
    let (before, mut most) = (descriptors(), 0);
    let client = Client::connect(endpoints).await?;
    let watches = stream::iter(0..COUNT).map(|_| client.watch(name));
    let mut watches: Vec<_> = watches.buffer_unordered(500).try_collect().await?;
    let registrations =
        stream::iter(0..COUNT).map(|number| client.register(format!("{name}/{number}"), VALUE));
    let registrations: Vec<_> = registrations.buffer_unordered(500).try_collect().await?;
    let keys = client.list(format!("{name}/")).await?;
    let mut wait = async |seconds: u32| {
        for _ in 0..seconds * 20 {
            most = most.max(descriptors().saturating_sub(before));
            sleep(Duration::from_millis(50)).await;
        }
    };
    wait(4).await;
    cluster.members.iter_mut().for_each(|member| member.pause());
    wait(5).await;
    cluster.members.iter_mut().for_each(|member| member.resume());
    wait(10).await;
    let mut revisions = Vec::new();
    for member in &mut cluster.members {
        member.kill();
        wait(4).await;
        revisions.push(client.put(name, "").await?);
        member.start();
        wait(8).await;
    }
    let mut received = 0;
    for events in &mut watches {
        let events = std::iter::from_fn(|| tokio::task::unconstrained(events.next()).now_or_never()??.ok());
        received += usize::from(
            events
                .map(|event| event.key_value().revision())
                .eq(revisions.clone()),
        );
    }
    let now = client.list(format!("{name}/")).await?;
    let kept = keys.iter().filter(|kv| now.get(kv.key()) == Some(kv)).count();
    report(
        &format!("handles-{name}"),
        &[
            ("descriptors", most as f64),
            ("watches with a wrong event", (COUNT - received) as f64),
            ("lost registrations", (COUNT - kept) as f64),
        ],
    );
    let ended = stream::iter(registrations).map(quorate_client::Registration::deregister);
    // Those that fail continue in the background.
    ended.buffer_unordered(50).count().await;
    Ok(())
}

async fn deposed(cluster: &Cluster, client: &Client) -> Result {
    let (mut operator, mut longest) = (cluster.client().await, Duration::ZERO);
    for style in ["one long run", "short runs", "lost() in select!", "is_held()"] {
        for _ in 0..20 {
            let guard = client.lock("job").await?;
            let step = || sleep(Duration::from_millis(1));
            let work = async {
                match style {
                    "one long run" => _ = guard.run(std::future::pending::<()>()).await,
                    "short runs" => while guard.run(step()).await.is_ok() {},
                    "is_held()" => {
                        while guard.is_held() {
                            step().await;
                        }
                    }
                    _ => while tokio::select! { () = guard.lost() => false, () = step() => true } {},
                }
            };
            let (began, all) = (Instant::now(), Some(DeleteOptions::new().with_prefix()));
            tokio::join!(operator.delete("job/", all), work).0?;
            longest = longest.max(began.elapsed());
        }
    }
    report("deposed", &[("longest in ms", longest.as_secs_f64() * 1000.0)]);
    Ok(())
}

async fn sent_bytes(cluster: &Cluster) -> Result<f64> {
    let mut sum = 0.0;
    for member in &cluster.members {
        let (_, page) = e2e::get(member.client_port, "/metrics").await?;
        let mut lines = page.lines();
        let value = lines.find_map(|line| line.strip_prefix("etcd_network_client_grpc_sent_bytes_total "));
        sum += value.ok_or("no metric")?.parse::<f64>()?;
    }
    Ok(sum)
}

async fn resume(cluster: &mut Cluster, writer: &Client) -> Result {
    fill(cluster, "large", 100_000).await?;
    let (empty, mut caches) = (sent_bytes(cluster).await?, Vec::new());
    for _ in 0..16 {
        let client = Client::connect(cluster.endpoints()).await?;
        caches.push(client.cache("services/large/").await?);
    }
    sleep(Duration::from_secs(5)).await;
    let loaded = sent_bytes(cluster).await?;
    cluster.members[1..].iter_mut().for_each(|member| member.pause());
    sleep(Duration::from_secs(10)).await;
    let stale = caches.iter().filter(|cache| cache.staleness().is_some()).count();
    cluster.members[1..].iter_mut().for_each(|member| member.resume());
    let began = Instant::now();
    while writer.put(key("large", 100_000), VALUE).await.is_err() {}
    while caches
        .iter()
        .any(|cache| cache.staleness().is_some() || cache.snapshot().len() == 100_000)
    {
        sleep(Duration::from_millis(20)).await;
    }
    let (took, share) = (
        began.elapsed(),
        (sent_bytes(cluster).await? - loaded) / (loaded - empty),
    );
    report(
        "resume",
        &[
            ("stale caches", stale as f64),
            ("seconds until current", took.as_secs_f64()),
            ("percent downloaded again", share * 100.0),
            ("MB of data", (loaded - empty) / 1e6),
        ],
    );
    Ok(())
}
