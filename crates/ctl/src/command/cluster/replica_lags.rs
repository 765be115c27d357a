//! The state of the replicas, for `member list` and `member promote`.

use crate::context::Context;
use crate::print::Format;
use futures::future::{join, join_all};
use model::Rejection;
use rpc_client::pb::etcdserverpb::{Member, MemberListRequest, StatusRequest};
use rpc_client::pb::quorate::console::v1::ReplicaStatus;
use rpc_client::{Client, Options};
use std::time::Duration;
use tokio::time::timeout;

/// Time for which the list may wait for the lags. A member waits a second for another one.
const TIMEOUT: Duration = Duration::from_millis(1500);

/// Prints a line for each replica, and for each learner that is lost. Scripts read the list, so these lines go to
/// standard error.
pub(crate) async fn print(context: &Context, client: &Client, members: &[Member]) {
    let has_started = |member: &&Member| member.is_learner && !member.client_urls.is_empty();
    let learners = Vec::from_iter(members.iter().filter(has_started));
    if learners.is_empty() || !matches!(context.printer.format, Format::Simple | Format::Table) {
        return;
    }
    let urls = learners
        .iter()
        .flat_map(|member| member.client_urls.clone())
        .collect();
    let faults = join_all(learners.iter().map(|learner| fault(context, learner)));
    let (replicas, faults) = join(timeout(TIMEOUT, fetch(context, client, urls)), faults).await;
    let replicas = replicas.ok().and_then(|fetched| fetched.ok()).unwrap_or_default();
    for (Member { id, name, .. }, fault) in learners.into_iter().zip(faults) {
        let line = match (replicas.iter().find(|replica| replica.member == *id), fault) {
            (_, Some(Fault::CutOff)) => format!("Learner {name} cannot reach a leader."),
            (Some(replica), _) => {
                let (ms, entries) = (replica.lag_us as f64 / 1000.0, replica.lag_entries);
                format!("Replica {name} lags by {ms:.1} ms and {entries} entries.")
            }
            (None, Some(Fault::Silent)) => format!("Learner {name} does not respond at its client URLs."),
            (None, None) => continue,
        };
        print_error!("{line}");
    }
}

/// Warns if the learner that is about to be promoted is a replica, or is lost.
pub(crate) async fn warn_of_promotion(context: &Context, client: &Client, id: u64) {
    let find = async {
        let listed = client
            .member_list(MemberListRequest { linearizable: false })
            .await
            .ok()?;
        let learner = listed
            .members
            .into_iter()
            .find(|member| member.id == id && member.is_learner && !member.client_urls.is_empty())?;
        let replicas = timeout(TIMEOUT, fetch(context, client, learner.client_urls.clone()));
        let state = match join(replicas, fault(context, &learner)).await {
            (Ok(Ok(replicas)), _) if replicas.iter().any(|replica| replica.member == id) => "is a replica",
            (_, Some(Fault::Silent)) => "does not respond at its client URLs",
            _ => return None,
        };
        Some(format!("{} {state}", learner.name))
    };
    if let Ok(Some(found)) = timeout(2 * TIMEOUT, find).await {
        print_error!(
            "Warning: {found}. As a voter it counts towards the quorum, and writes can wait for it."
        );
    }
}

enum Fault {
    Silent,
    CutOff,
}

/// Asks a learner itself, because the voters do not hear from one that is lost.
async fn fault(context: &Context, learner: &Member) -> Option<Fault> {
    let options = Options {
        endpoints: learner.client_urls.clone(),
        ..context.options()
    };
    let status = async {
        Client::connect_for_status(options)
            .await?
            .status(StatusRequest {})
            .await
    };
    match timeout(TIMEOUT, status).await {
        Ok(Ok(status)) => (status.leader == 0).then_some(Fault::CutOff),
        // A learner that runs etcd refuses a login.
        Ok(Err(error)) if error.is(Rejection::NotSupportedForLearner) => None,
        Ok(Err(error)) if !error.is_transient() && !matches!(error, rpc_client::Error::Unreachable(_)) => {
            None
        }
        Ok(Err(_)) | Err(_) => Some(Fault::Silent),
    }
}

async fn fetch(
    context: &Context,
    client: &Client,
    learners: Vec<String>,
) -> rpc_client::Result<Vec<ReplicaStatus>> {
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
