//! `migrate`: helps to replace the members of an etcd cluster one by one.

mod check;
mod status;

use crate::advice::reason;
use crate::context::{Context, Purpose};
use crate::exit::Result;
use crate::manual::Page;
use clap::Subcommand;
use rpc_client::pb::etcdserverpb::{
    AlarmMember, HashKvRequest, HashKvResponse, Member, MemberListRequest, StatusResponse,
};
use rpc_client::pb::quorate::sites::v1::StateRequest;

/// Documentation of the commands.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "migrate check",
        args: &[],
        examples: &[(
            "Check a running etcd cluster before its first member is replaced",
            "quoratectl --endpoints=10.0.0.1:2379 migrate check",
        )],
    },
    Page {
        path: "migrate status",
        args: &[],
        examples: &[(
            "Show which members run Quorate, and which to replace next",
            "quoratectl --endpoints=10.0.0.1:2379 migrate status",
        )],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Check whether the members of an etcd cluster can be replaced one by one
    Check {},
    /// Show which members run etcd and which Quorate, and what to do next
    Status {},
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    let cluster = observe(context).await?;
    match command {
        Command::Check {} => check::report(context, &cluster),
        Command::Status {} => context.summarize(status::summary(&cluster)),
    }
}

/// State of all members.
#[derive(Clone, Default, Debug)]
struct ClusterState {
    members: Vec<Member>,
    /// One for each member: its status, or the reason why there is none.
    status: Vec<std::result::Result<StatusResponse, String>>,
    /// Hashes of the members at the same revision. A member may have compacted it meanwhile.
    hashes: Vec<HashKvResponse>,
    /// The reason why a member has returned no hash.
    hash_error: Option<rpc_client::Error>,
    alarms: Vec<AlarmMember>,
    /// One for each member: its program and version, such as `quorate/0.1.0`. `None` for etcd.
    programs: Vec<Option<String>>,
    /// IDs of the learners that are not meant to vote.
    replicas: Vec<u64>,
}

/// Asks all members.
async fn observe(context: &Context) -> Result<ClusterState> {
    let client = context.client().await?;
    let request = MemberListRequest { linearizable: true };
    let mut cluster = ClusterState {
        members: client.member_list(request).await?.members,
        alarms: super::cluster::alarm::list(&client).await?.alarms,
        ..ClusterState::default()
    };
    let mut clients = Vec::new();
    for member in &cluster.members {
        let urls = context.client_urls(member).await;
        let Some(endpoint) = urls.first() else {
            cluster.status.push(Err("it has never started".to_owned()));
            cluster.programs.push(None);
            continue;
        };
        let status = match context.client_at(endpoint, Purpose::Any).await? {
            Ok(client) => {
                let status = client.status_and_program().await;
                if member.is_learner
                    && client
                        .state(StateRequest::default())
                        .await
                        .is_ok_and(|it| it.is_replica)
                {
                    cluster.replicas.push(member.id);
                }
                clients.push(client);
                status
            }
            Err(error) => Err(error),
        };
        let (status, program) = match status {
            Ok((status, program)) => (Ok(status), program),
            Err(error) => (Err(reason(&error)), None),
        };
        cluster.status.push(status);
        cluster.programs.push(program);
    }
    let revisions = cluster.status.iter().flatten().filter_map(|status| {
        let header = status.header.as_ref()?;
        Some(header.revision)
    });
    let revision = revisions.min().unwrap_or(0);
    for client in clients {
        match client.hash_kv(HashKvRequest { revision }).await {
            Ok(hash) => cluster.hashes.push(hash),
            Err(error) => cluster.hash_error = Some(error),
        }
    }
    Ok(cluster)
}

/// Returns the member's name, or its ID if it has not started yet.
fn name(member: &Member) -> String {
    match member.name.as_str() {
        "" => format!("{:x}", member.id),
        name => name.to_owned(),
    }
}
