//! Asks the other initial members whether their cluster exists, for a script that is about to restore a snapshot.

use crate::sockets::listeners;
use config::Config;
use futures::future::join_all;
use peer::Prober;
use startup::Network;
use state_machine::membership::InitialCluster;
use std::time::Duration;
use tokio::time::timeout;

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the names of the other initial members that may belong to an existing cluster: all that do not say otherwise.
pub(crate) async fn possible_members(config: &Config) -> anyhow::Result<Vec<String>> {
    let prober = Prober::new(listeners::connector(config)?, Default::default());
    let mut others = InitialCluster::parse(&config.initial_cluster)?.members;
    others.remove(&config.name);
    let is_without_cluster = async |url: &String| {
        let answer = timeout(PROBE_TIMEOUT, prober.probe(url, None)).await;
        answer.is_ok_and(|answer| answer.is_without_cluster())
    };
    let ask = async |(name, urls): (String, Vec<String>)| {
        let answers = join_all(urls.iter().map(is_without_cluster)).await;
        (!answers.contains(&true)).then_some(name)
    };
    let names = join_all(others.into_iter().map(ask)).await;
    Ok(names.into_iter().flatten().collect())
}
