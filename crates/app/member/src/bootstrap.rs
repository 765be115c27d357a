//! Determines the identity of this member: read from the data directory, computed for a new cluster, or assigned by a
//! running one.

use crate::peer_urls::Resolved;
use crate::{auto_join, discover, foundings, identity};
use anyhow::{Context, bail};
use config::Config;
use config::command_line::ETCD_VERSION;
use founding::{Record, Start};
use futures::StreamExt;
use futures::stream::BoxStream;
use membership::{Cluster, InitialCluster, Member, Version};
use model::{ClusterId, MemberId};
use node::Bootstrap;
use peer::{ClusterMembers, Connector, HeardClusters, IncomingConnection, members_of, version_of};
use std::io;
use std::time::Duration;
use tracing::info;

/// Timeout for asking other members whether this one was bootstrapped before; etcd's value.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(1);

/// Identity of the member, and the first state of its node.
pub struct BootstrapResult {
    /// This member.
    pub member: MemberId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// Initial membership; ignored if the data directory already contains a member.
    pub bootstrap: Bootstrap,
    /// Its founding, which is not stored yet.
    pub founding: Record,
}

impl BootstrapResult {
    /// Returns the identity of an initial member of `cluster`.
    pub fn new_cluster(cluster: &Cluster, member: MemberId) -> BootstrapResult {
        let (cluster, members) = (cluster.id(), cluster.members().map(Member::to_pb).collect());
        let bootstrap = Bootstrap::New {
            member,
            cluster,
            members,
        };
        BootstrapResult {
            member,
            cluster,
            bootstrap,
            founding: Record::at_start(None, (cluster.0, member.0), Start::Found, rand::random()),
        }
    }

    /// Returns the identity of a member that was added to a running cluster.
    pub fn joined(running: ClusterMembers, member: MemberId, founding: Option<&Record>) -> BootstrapResult {
        let ClusterMembers { cluster, members } = running;
        let bootstrap = Bootstrap::Join {
            member,
            cluster,
            members,
        };
        BootstrapResult {
            member,
            cluster,
            bootstrap,
            founding: Record::at_start(None, (cluster.0, member.0), Start::Join(founding), rand::random()),
        }
    }
}

/// Closes incoming connections while the identity is unknown. Members that start together query each other. If their
/// connections were accepted but not answered, each would wait for the others' timeouts.
async fn reject_connections(incoming: &mut BoxStream<'static, io::Result<IncomingConnection>>) {
    /// Pause after an error such as "too many open files", which would recur immediately.
    const PAUSE: Duration = Duration::from_millis(100);
    while let Some(accepted) = incoming.next().await {
        if accepted.is_err() {
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// Determines the identity of this member. Queries the peers if the member joins a running cluster.
pub async fn run(
    config: &Config,
    connector: &dyn Connector,
    incoming: &mut BoxStream<'static, io::Result<IncomingConnection>>,
) -> anyhow::Result<BootstrapResult> {
    if let Some(identity::Stored {
        member,
        cluster,
        has_history,
    }) = identity::stored(&config.log_dir())?
    {
        if let Some(owner) = other_owner(config, member) {
            bail!(
                "the data directory {} belongs to member {owner:?}, but this member is {:?}; two members with the same data \
                 would corrupt the cluster. Use this member's own directory, or remove --initial-cluster if this is \
                 intended",
                config.data_dir.display(),
                config.name
            );
        }
        info!(%member, %cluster, "data directory has a member; ignoring --initial-cluster and discovery flags");
        let founding = tokio::select! {
            checked = foundings::check_stored(config, (member, cluster), has_history, connector) => checked?,
            () = reject_connections(incoming) => bail!("the peer listeners were closed"),
        };
        return Ok(BootstrapResult {
            founding,
            ..BootstrapResult::new_cluster(&Cluster::new(cluster), member)
        });
    }
    foundings::check_log_is_not_missing(config)?;
    if let Some(policy) = config.replacement {
        let (nonce, heard) = (rand::random(), HeardClusters::default());
        tokio::select! {
            result = auto_join::run(config, policy, connector, nonce, &heard) => return result,
            () = peer::serve_empty(incoming, nonce, &heard) => {}
        }
    } else {
        tokio::select! {
            result = first_start(config, connector) => return result,
            () = reject_connections(incoming) => {}
        }
    }
    bail!("the peer listeners were closed")
}

/// Creates or joins a cluster as `--initial-cluster-state` says.
async fn first_start(config: &Config, connector: &dyn Connector) -> anyhow::Result<BootstrapResult> {
    let (local, own) = discover::first_members(config).await?.cluster(&config.name)?;
    let others: Vec<String> = local
        .members()
        .filter(|member| member.id != own)
        .flat_map(|member| member.peer_urls.clone())
        .collect();
    if config.join {
        return join(&local, &config.name, &others, connector).await;
    }
    check_not_bootstrapped(own, &others, connector).await?;
    Ok(BootstrapResult::new_cluster(&local, own))
}

/// Returns the owner's name if the data directory belongs to another member of `--initial-cluster`.
fn other_owner(config: &Config, stored: MemberId) -> Option<String> {
    if config.join || config.discovery != discover::Source::Flag {
        return None;
    }
    let members = InitialCluster::parse(&config.initial_cluster).ok()?;
    let first = Cluster::bootstrap(&members, &config.initial_cluster_token).ok()?;
    let owner = first.member(stored)?;
    (owner.name != config.name && first.member_by_name(&config.name).is_some()).then(|| owner.name.clone())
}

/// Rejects a second bootstrap of the same member. The other members rely on the votes that it cast before it lost its
/// data (etcd server/etcdserver/bootstrap.go).
async fn check_not_bootstrapped(
    own: MemberId,
    others: &[String],
    connector: &dyn Connector,
) -> anyhow::Result<()> {
    // Queries all members concurrently with a short timeout, because some hosts may be down.
    let asked = others
        .iter()
        .map(|url| tokio::time::timeout(BOOTSTRAP_TIMEOUT, members_of(connector, url)));
    for running in futures::future::join_all(asked).await {
        let Ok(Ok(running)) = running else {
            continue;
        };
        let known = running.members.iter().find(|member| member.id == own.0);
        if known.is_some_and(|member| !member.client_urls.is_empty()) {
            bail!(
                "member {own} has already been bootstrapped: its data directory is lost or wrong; remove the member from \
                 the cluster, add it again, and start it with --initial-cluster-state existing"
            );
        }
    }
    Ok(())
}

async fn join(
    local: &Cluster,
    name: &str,
    others: &[String],
    connector: &dyn Connector,
) -> anyhow::Result<BootstrapResult> {
    let mut last = None;
    for url in others {
        match members_of(connector, url).await {
            Ok(running) => {
                check_version(url, connector).await?;
                let members = running.members.iter().map(to_member).collect();
                let theirs = Cluster::from_members(running.cluster, members);
                let resolved = Resolved::differences(&peer_urls(local), &peer_urls(&theirs)).await;
                let joined = membership::match_member_ids(local, &theirs, |url| resolved.canonical(url))
                    .with_context(|| format!("error validating peerURLs of the cluster at {url}"))?;
                let own = joined
                    .member_by_name(name)
                    .context("the running cluster does not contain this member; add it first")?;
                let founding = foundings::of_running(running.cluster, others, connector).await;
                return Ok(BootstrapResult::joined(running, own.id, founding.as_ref()));
            }
            Err(error) => last = Some(error),
        }
    }
    match last {
        Some(error) => {
            let urls = others.join(",");
            Err(error).with_context(|| format!("cannot fetch cluster info from peer urls: {urls}"))
        }
        None => bail!("cannot fetch cluster info from peer urls: --initial-cluster names no other member"),
    }
}

fn peer_urls(cluster: &Cluster) -> Vec<String> {
    cluster
        .members()
        .flat_map(|member| member.peer_urls.clone())
        .collect()
}

/// Converts a member of a running cluster.
pub fn to_member(member: &model::pb::etcdserverpb::Member) -> Member {
    Member {
        id: MemberId(member.id),
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        is_learner: member.is_learner,
    }
}

/// Checks that this server may join the cluster of the member at `url`.
pub async fn check_version(url: &str, connector: &dyn Connector) -> anyhow::Result<()> {
    let versions = version_of(connector, url).await?;
    let ours: Version = ETCD_VERSION.parse()?;
    // An undecided cluster version is compatible with every server.
    let Ok(cluster) = versions.cluster.parse::<Version>() else {
        return Ok(());
    };
    if !membership::may_join(ours, cluster, membership::Downgrade::Off) {
        bail!("incompatible with current running cluster: cluster version {cluster}, server version {ours}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use config::settings::Settings;
    use futures::future::BoxFuture;
    use std::future::pending;
    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::Instant;

    /// Connector whose connection attempts never complete.
    struct HangingConnector;

    impl Connector for HangingConnector {
        fn connect(&self, _: url::Url) -> BoxFuture<'static, io::Result<peer::BoxIo>> {
            Box::pin(pending())
        }
    }

    #[test]
    fn a_data_directory_of_another_member_is_recognized() {
        let line = "--name a --initial-cluster a=http://127.0.0.1:1,b=http://127.0.0.1:2 \
                    --initial-advertise-peer-urls http://127.0.0.1:1";
        let (settings, _) = Settings::from_args(line.split_whitespace().map(str::to_owned)).unwrap();
        let config = Config::from_settings(&settings).unwrap();
        let members = InitialCluster::parse(&config.initial_cluster).unwrap();
        let cluster = Cluster::bootstrap(&members, &config.initial_cluster_token).unwrap();
        let id = |name| cluster.member_by_name(name).unwrap().id;
        assert_eq!(other_owner(&config, id("b")), Some("b".to_owned()));
        assert_eq!(other_owner(&config, id("a")), None);
        assert_eq!(
            other_owner(&config, MemberId(7)),
            None,
            "members added later are not in --initial-cluster"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn unreachable_members_are_queried_concurrently() {
        let cluster = "a=http://h1:1,b=http://h2:1,c=http://h3:1,d=http://h4:1,e=http://h5:1";
        let initial = InitialCluster::parse(cluster).unwrap();
        let local = Cluster::bootstrap(&initial, "token").unwrap();
        let own = local.member_by_name("a").unwrap().id;
        let others: Vec<String> = (2..=5).map(|host| format!("http://h{host}:1")).collect();
        let began = Instant::now();
        check_not_bootstrapped(own, &others, &HangingConnector)
            .await
            .unwrap();
        assert!(began.elapsed() < Duration::from_secs(6), "{:?}", began.elapsed());
    }

    #[tokio::test]
    async fn connections_during_bootstrap_are_closed_immediately() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut incoming = peer::accept_tcp(listener);
        let asking = async {
            let mut stream = TcpStream::connect(address).await.unwrap();
            // End of stream or a reset: both end the wait.
            let _ = stream.read(&mut [0]).await;
        };
        tokio::select! {
            () = reject_connections(&mut incoming) => panic!("the listener must not end"),
            asked = tokio::time::timeout(Duration::from_secs(20), asking) => asked.unwrap(),
        }
    }
}
