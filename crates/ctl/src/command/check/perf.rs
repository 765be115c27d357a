//! `check perf`: whether the cluster is fast enough for a load.

use crate::command::check;
use crate::completion::words;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::print::Summary;
use crate::progress::{Bar, SECONDS};
use bytes::Bytes;
use clap::Args;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::PutRequest;
use serde_json::json;
use std::cell::RefCell;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[arg(hide = true)]
    args: Vec<String>,
    /// Load: s (150 writes/s), m (1,000), l (8,000) or xl (15,000)
    #[arg(long, default_value = "s", value_name = "SIZE", add = words(&["s", "m", "l", "xl"]))]
    load: String,
    /// Prefix for the test keys. It must not be in use
    #[arg(long, default_value = "/etcdctl-check-perf/")]
    prefix: String,
    /// Compact the event history afterward
    #[arg(long)]
    auto_compact: bool,
    /// Defragment the storage afterward
    #[arg(long)]
    auto_defrag: bool,
}

/// The load that the cluster must handle.
struct Load {
    writes_per_second: u32,
    clients: u32,
}

/// Interval between two states of the progress bar.
const REDRAW: Duration = Duration::from_millis(200);
const DURATION: Duration = Duration::from_secs(60);
const KEY_LEN: usize = 256;
const VALUE_LEN: usize = 1024;
const SLOWEST_MAX: f64 = 0.5;
const DEVIATION_MAX: f64 = 0.1;

impl Load {
    fn parse(text: &str) -> Result<Load> {
        let (writes_per_second, clients) = match text {
            "s" | "small" => (150, 50),
            "m" | "medium" => (1000, 200),
            "l" | "large" => (8000, 500),
            "xl" | "xLarge" => (15000, 1000),
            _ => return Err(Failure::feature(format!("unknown load option {text}"))),
        };
        Ok(Load {
            writes_per_second,
            clients,
        })
    }
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let load = Load::parse(&flags.load)?;
    let mut clients = Vec::new();
    for _ in 0..load.clients {
        clients.push(context.client_without_timeout().await?);
    }
    let client = &clients[0];
    let prefix = Bytes::from(flags.prefix.clone());
    check::is_unused(client, &prefix).await?;
    let results = RefCell::new(Results::default());
    let begin = Instant::now();
    let writing = clients
        .iter()
        .enumerate()
        .map(|(number, client)| worker(client, &prefix, &load, number as u32, begin, &results));
    tokio::select! {
        _ = futures::future::join_all(writing) => {}
        () = show_progress(begin, &results) => {}
        signal = crate::command::coordination::lock::interrupted() => signal?,
    }
    let elapsed = begin.elapsed();
    check::clean_up(context, client, &prefix, flags.auto_compact, flags.auto_defrag).await?;
    evaluate(context, results.into_inner(), &load, elapsed)
}

/// Updates a progress bar. Never returns.
async fn show_progress(begin: Instant, results: &RefCell<Results>) {
    let bar = Bar::new("");
    let mut ticks = tokio::time::interval(REDRAW);
    loop {
        ticks.tick().await;
        let elapsed = begin.elapsed().min(DURATION);
        let (writes, errors) = {
            let results = results.borrow();
            (results.seconds.len(), results.errors.len())
        };
        let rate = writes as f64 / elapsed.as_secs_f64().max(1.0);
        let errors = match errors {
            0 => String::new(),
            errors => format!(", {errors} errors"),
        };
        bar.set(SECONDS, elapsed.as_secs(), DURATION.as_secs());
        bar.set_label(format!("{rate:.0} writes/s{errors}"));
    }
}

/// Writes one client's share of the load. The times are fixed in advance, so that slow responses do not reduce the load.
async fn worker(
    client: &Client,
    prefix: &Bytes,
    load: &Load,
    number: u32,
    begin: Instant,
    results: &RefCell<Results>,
) {
    let interval = Duration::from_secs(1) / load.writes_per_second;
    let value = Bytes::from(vec![0; VALUE_LEN]);
    for turn in (number..).step_by(load.clients as usize) {
        let due = begin + interval * turn;
        if due >= begin + DURATION {
            return;
        }
        sleep_until(due).await;
        let request = PutRequest {
            key: check::key(prefix, turn, KEY_LEN),
            value: value.clone(),
            ..Default::default()
        };
        let sent = Instant::now();
        let result = client.put(request).await;
        let mut results = results.borrow_mut();
        match result {
            Ok(_) => results.seconds.push(sent.elapsed().as_secs_f64()),
            Err(error) => results.errors.push(error.to_string()),
        }
    }
}

#[derive(Default)]
struct Results {
    seconds: Vec<f64>,
    errors: Vec<String>,
}

fn evaluate(context: &Context, results: Results, load: &Load, elapsed: Duration) -> Result {
    let count = results.seconds.len() as f64;
    let rate = count / elapsed.as_secs_f64();
    let slowest = results.seconds.iter().copied().fold(0.0, f64::max);
    let mean = results.seconds.iter().sum::<f64>() / count.max(1.0);
    let squares = results
        .seconds
        .iter()
        .map(|seconds| (seconds - mean).powi(2))
        .sum::<f64>();
    let deviation = (squares / count.max(1.0)).sqrt();
    let errors = results.errors.len();
    let mut passed = errors == 0;
    if !passed {
        check::report_errors(context, results.errors)?;
    }
    let mut check = |ok: bool, good: String, bad: String| {
        passed &= ok;
        context.say(if ok { good } else { bad })
    };
    let whole = rate as u64 + 1;
    check(
        rate / f64::from(load.writes_per_second) > 0.9,
        format!("PASS: Throughput is {whole} writes/s"),
        format!("FAIL: Throughput too low: {whole} writes/s"),
    )?;
    check(
        slowest <= SLOWEST_MAX,
        format!("PASS: Slowest request took {slowest:.6}s"),
        format!("Slowest request took too long: {slowest:.6}s"),
    )?;
    check(
        deviation <= DEVIATION_MAX,
        format!("PASS: Stddev is {deviation:.6}s"),
        format!("Stddev too high: {deviation:.6}s"),
    )?;
    let data = json!({
        "passed": passed,
        "writes_per_second": whole,
        "slowest_seconds": slowest,
        "stddev_seconds": deviation,
        "errors": errors,
    });
    context.summarize(Summary::new(if passed { "PASS\n" } else { "FAIL\n" }, data))?;
    match passed {
        true => Ok(()),
        false => {
            print_error!(
                "The cluster is too slow for this load: it needs {} writes/s, each within {SLOWEST_MAX} s, with a standard \
                 deviation of at most {DEVIATION_MAX} s. The usual cause is a slow disk, see the metric \
                 etcd_disk_wal_fsync_duration_seconds.",
                load.writes_per_second
            );
            Err(Failure::silent(1))
        }
    }
}
