//! The lags of the replicas, below the output of `member list`.

use crate::context::Context;
use crate::exit::Result;
use crate::output::print_line;
use crate::print::Format;
use client::pb::etcdserverpb::Member;
use client::pb::quorate::console::v1::ReplicaStatus;
use client::{Client, Options};
use std::time::Duration;

/// Time for which the list may wait for the lags. A member waits a second for another one.
const TIMEOUT: Duration = Duration::from_millis(1500);

/// Prints a line for each replica that responds. Scripts read the simple format, so its lines go to standard error.
pub async fn print(context: &Context, client: &Client, members: &[Member]) -> Result {
    let learners = members.iter().filter(|member| member.is_learner);
    let urls: Vec<String> = learners.flat_map(|member| member.client_urls.clone()).collect();
    let format = context.printer.format;
    if urls.is_empty() || !matches!(format, Format::Simple | Format::Table) {
        return Ok(());
    }
    let replicas = tokio::time::timeout(TIMEOUT, fetch(context, client, urls)).await;
    for replica in replicas.ok().and_then(|it| it.ok()).unwrap_or_default() {
        let Some(member) = members.iter().find(|member| member.id == replica.member) else {
            continue;
        };
        let (ms, entries) = (replica.lag_us as f64 / 1000.0, replica.lag_entries);
        let line = format!(
            "Replica {} lags by {ms:.1} ms and {entries} entries.",
            member.name
        );
        match format {
            Format::Table => print_line(line)?,
            _ => eprintln!("{line}"),
        }
    }
    Ok(())
}

async fn fetch(
    context: &Context,
    client: &Client,
    learners: Vec<String>,
) -> client::Result<Vec<ReplicaStatus>> {
    match client.replicas().await {
        // The endpoint runs etcd, but a learner may run Quorate.
        Err(error) if error.is_unimplemented() => {
            let options = Options {
                endpoints: learners,
                ..context.options()
            };
            Client::connect_for_status(options).await?.replicas().await
        }
        result => result,
    }
}
