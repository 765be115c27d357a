//! Automatic member replacement: the requests of running members. The crate `startup` has the start of a
//! member with an empty data directory.

use config::Config;
use model::MemberId;
use node::{Handle, MemberReplacer, WeakHandle};
use peer::{Connector, JoinRequest, JoinResponse, nonce_of, request_join};
use std::sync::Arc;
use std::time::Duration;
use tracing::info;

/// Time for all peer URLs of a new member to respond. Below the timeout of its request.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3);

/// Handles the requests of members that want to join or to vote.
pub struct JoinHandler {
    replacer: Arc<MemberReplacer>,
    token: String,
    /// Last index of the log when this member started.
    recovered_index: u64,
    connector: Arc<dyn Connector>,
}

impl JoinHandler {
    /// Starts automatic replacement if it is configured. A learner also begins to ask for its promotion, unless it is
    /// a replica.
    pub fn start(config: &Config, node: &Handle, connector: Arc<dyn Connector>) -> Option<JoinHandler> {
        let replacer = MemberReplacer::start(node, config.replacement?);
        if !config.replica {
            tokio::spawn(request_promotion(node.weak(), connector.clone()));
        }
        Some(JoinHandler {
            replacer,
            recovered_index: node.raft().status().last_index,
            token: config.initial_cluster_token.clone(),
            connector,
        })
    }

    /// Handles a request to `node`.
    pub async fn handle(&self, node: &Handle, request: JoinRequest) -> JoinResponse {
        let wait = |reason: &str| JoinResponse::Wait(reason.to_owned());
        let result = match request {
            JoinRequest::Bootstrap(id) if self.has_never_started(node, MemberId(id)) => {
                return JoinResponse::Accepted(id);
            }
            JoinRequest::Bootstrap(_) => return wait("the member may have started before"),
            _ if !node.is_leader() => return JoinResponse::NotLeader,
            JoinRequest::Promote(id) => self.replacer.promote(MemberId(id)).await,
            JoinRequest::Admit { token, .. } if token != self.token => {
                return wait(
                    "the leader has another --initial-cluster-token; check that the addresses belong to the right cluster",
                );
            }
            JoinRequest::Admit { peer_urls, nonce, .. } => {
                if tokio::time::timeout(VERIFY_TIMEOUT, self.serves(&peer_urls, nonce)).await != Ok(true) {
                    return wait(
                        "the leader cannot reach this process at its --initial-advertise-peer-urls; check those URLs, \
                         the firewall and the peer certificates",
                    );
                }
                self.replacer.admit(&peer_urls).await
            }
        };
        match result {
            Ok(Ok(member)) => JoinResponse::Accepted(member.0),
            Ok(Err(reason)) => JoinResponse::Wait(reason.to_string()),
            Err(error) => JoinResponse::Wait(error.to_string()),
        }
    }

    /// Returns whether a member has never published its client URLs. That is unknown while the log is being replayed.
    fn has_never_started(&self, node: &Handle, id: MemberId) -> bool {
        node.applied().0 >= self.recovered_index
            && node
                .cluster()
                .member(id)
                .is_some_and(|member| member.client_urls.is_empty())
    }

    /// Returns whether the sender of a request serves the URLs that it claims. Otherwise a process with a copied
    /// configuration could remove a member that only restarts.
    async fn serves(&self, peer_urls: &[String], nonce: u64) -> bool {
        for url in peer_urls {
            if nonce_of(&*self.connector, url).await.ok() != Some(nonce) {
                return false;
            }
        }
        true
    }
}

/// Asks the leader for a promotion until this member votes or has stopped.
async fn request_promotion(node: WeakHandle, connector: Arc<dyn Connector>) {
    let mut retry = Retry::default();
    while let Some(handle) = node.upgrade() {
        let (id, leader, cluster) = (handle.member_id(), handle.leader(), handle.cluster());
        let is_replica = handle.is_replica();
        drop(handle);
        if is_replica || cluster.voters().any(|voter| voter.id == id) {
            return;
        }
        let leader = leader.and_then(|leader| cluster.member(leader));
        let urls = leader.map_or(&[][..], |leader| &leader.peer_urls);
        match ask_leader(&*connector, urls, &JoinRequest::Promote(id.0)).await {
            Ok(_) => return info!("member replacement: this member is a voter"),
            Err(reason) => retry.wait(reason).await,
        }
    }
}

/// Sends a request to one URL after the other, until the leader responds. Returns the ID of this member and the URL of
/// the leader, or the reason to wait.
pub async fn ask_leader<'a>(
    connector: &dyn Connector,
    urls: &'a [String],
    request: &JoinRequest,
) -> Result<(MemberId, &'a str), String> {
    for url in urls {
        match request_join(connector, url, request).await {
            Ok(JoinResponse::Accepted(id)) => return Ok((MemberId(id), url)),
            Ok(JoinResponse::Wait(reason)) => return Err(reason),
            Ok(JoinResponse::NotLeader) | Err(_) => {}
        }
    }
    Err("no leader that runs Quorate is reachable; restore the quorum, or transfer leadership from etcd to a Quorate member".to_owned())
}

/// Pauses between attempts, and logs the reason whenever it changes.
#[derive(Default)]
struct Retry {
    reason: String,
}

impl Retry {
    /// Waits for about a second. The random part keeps two members from colliding at the leader again and again.
    async fn wait(&mut self, reason: String) {
        if reason != self.reason {
            info!(reason, "member replacement: waiting");
            self.reason = reason;
        }
        tokio::time::sleep(Duration::from_millis(rand::random_range(500..1000))).await;
    }
}
