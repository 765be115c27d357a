//! `check datascale`: memory that the server uses for a number of keys.

use crate::command::check;
use crate::completion::words;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::print::Summary;
use crate::progress::Counter;
use bytes::Bytes;
use clap::Args;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::PutRequest;
use serde_json::json;
use std::cell::RefCell;

#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[arg(hide = true)]
    args: Vec<String>,
    /// Number of keys: s (10,000), m (100,000), l (1,000,000) or xl (3,000,000)
    #[arg(long, default_value = "s", value_name = "SIZE", add = words(&["s", "m", "l", "xl"]))]
    load: String,
    /// Prefix for the test keys. It must not be in use
    #[arg(long, default_value = "/etcdctl-check-datascale/")]
    prefix: String,
    /// Compact the event history afterward
    #[arg(long)]
    auto_compact: bool,
    /// Defragment the storage afterward
    #[arg(long)]
    auto_defrag: bool,
}

const KEY_LEN: usize = 512;
const VALUE_LEN: usize = 512;
const METRIC: &str = "process_resident_memory_bytes";

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let (keys, clients_count) = match &*flags.load {
        "s" | "small" => (10_000, 50),
        "m" | "medium" => (100_000, 200),
        "l" | "large" => (1_000_000, 500),
        "xl" | "xLarge" => (3_000_000, 1000),
        load => return Err(Failure::feature(format!("unknown load option {load}"))),
    };
    let mut clients = Vec::new();
    for _ in 0..clients_count {
        clients.push(context.client_without_timeout().await?);
    }
    let prefix = Bytes::from(flags.prefix.clone());
    check::is_unused(&clients[0], &prefix).await?;
    let endpoint = &context.endpoints[0];
    let before = memory(context, endpoint, "before").await?;
    context.say(format!(
        "Start data scale check for work load [{keys} key-value pairs, {} bytes per key-value, {clients_count} \
         concurrent clients].",
        KEY_LEN + VALUE_LEN
    ))?;
    let errors = RefCell::new(Vec::new());
    let written = RefCell::new(Counter::new("Writing", Some(keys as usize)));
    let writing = clients.iter().enumerate().map(|(number, client)| {
        let numbers = (number as u32..keys).step_by(clients_count);
        write(client, &prefix, numbers, &written, &errors)
    });
    tokio::select! {
        _ = futures::future::join_all(writing) => {}
        signal = crate::command::coordination::lock::interrupted() => signal?,
    }
    drop(written);
    let after = memory(context, endpoint, "after").await?;
    check::clean_up(
        context,
        &clients[0],
        &prefix,
        flags.auto_compact,
        flags.auto_defrag,
    )
    .await?;
    let errors = errors.into_inner();
    if !errors.is_empty() {
        check::report_errors(context, errors)?;
        return Err(Failure::silent(1));
    }
    let used = (after - before) / f64::from(1 << 20);
    let text = format!("PASS: Approximate system memory used : {used:.2} MB.\n");
    context.summarize(Summary::new(
        text,
        json!({"keys": keys, "memory_bytes": (after - before) as i64}),
    ))
}

async fn write(
    client: &Client,
    prefix: &Bytes,
    numbers: impl Iterator<Item = u32>,
    written: &RefCell<Counter>,
    errors: &RefCell<Vec<String>>,
) {
    let value = Bytes::from(vec![0; VALUE_LEN]);
    for number in numbers {
        let request = PutRequest {
            key: check::key(prefix, number, KEY_LEN),
            value: value.clone(),
            ..Default::default()
        };
        if let Err(error) = client.put(request).await {
            errors.borrow_mut().push(error.to_string());
        }
        written.borrow_mut().add();
    }
}

/// Returns the memory of the server's process, from its metrics.
async fn memory(context: &Context, endpoint: &str, when: &str) -> Result<f64> {
    match metric(context, endpoint).await {
        Ok(Some(bytes)) if bytes > 0.0 => return Ok(bytes),
        Ok(_) => context.say(format!("could not find: {METRIC}"))?,
        Err(error) => context.say(format!("fetch error: {error}"))?,
    }
    context.say(format!(
        "FAIL: Could not read {METRIC} {when} the put operations."
    ))?;
    Err(Failure::silent(1))
}

async fn metric(context: &Context, endpoint: &str) -> std::io::Result<Option<f64>> {
    let page = context.metrics(endpoint).await?;
    let line = page.lines().find_map(|line| line.strip_prefix(METRIC));
    Ok(line.and_then(|value| value.trim().parse().ok()))
}
