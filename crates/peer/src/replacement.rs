//! Automatic member replacement: the requests of running members. The crate `startup` has the start of a
//! member with an empty data directory.

use crate::{Authenticator, Connector, JoinRequest, JoinResponse, Successors, nonce_of, request_join};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use model::MemberId;
use node::{Handle, MemberReplacer, WeakHandle};
use state_machine::membership::ReplacementPolicy;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;
use tracing::info;

/// Time for all peer URLs of a new member to respond. Below the timeout of its request.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3);

/// Time for the other URLs to respond, after the leader has given a reason to wait.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Handles the requests of members that want to join or to vote.
pub struct JoinHandler {
    replacer: Arc<MemberReplacer>,
    token: String,
    successors: Mutex<Successors>,
    started: Instant,
    connector: Arc<dyn Connector>,
}

impl JoinHandler {
    /// Starts automatic replacement for the cluster with this `--initial-cluster-token`. A learner also begins to ask
    /// for its promotion, unless it is a replica.
    pub fn start(
        node: &Handle,
        policy: ReplacementPolicy,
        token: String,
        connector: Arc<dyn Connector>,
        own: Arc<Authenticator>,
    ) -> JoinHandler {
        let replacer = MemberReplacer::start(node, policy);
        if !node.serves_as_learner() {
            tokio::spawn(request_promotion(node.weak(), connector.clone(), own));
        }
        JoinHandler {
            replacer,
            successors: Mutex::default(),
            started: Instant::now(),
            token,
            connector,
        }
    }

    /// Handles a request to `node`. With `needs_proof`, a new process must be the successor of a member. The error says
    /// why the sender is rejected.
    pub(crate) async fn handle(
        &self,
        node: &Handle,
        request: JoinRequest,
        needs_proof: bool,
    ) -> Result<JoinResponse, String> {
        let result = match request {
            JoinRequest::Promote(_) if !node.is_leader() => return Ok(JoinResponse::NotLeader),
            JoinRequest::Promote(id) => self.replacer.promote(MemberId(id)).await,
            JoinRequest::Admit {
                token,
                peer_urls,
                nonce,
            } => {
                // A follower checks too, so that it knows a successor if it becomes the leader.
                let checked = match needs_proof || node.is_leader() {
                    true => self.check(node, &token, (&peer_urls, nonce), needs_proof).await,
                    false => return Ok(JoinResponse::NotLeader),
                };
                match checked {
                    _ if !node.is_leader() => return Ok(JoinResponse::NotLeader),
                    Err(reason) => return Err(reason),
                    Ok(()) => self.replacer.admit(&peer_urls).await,
                }
            }
        };
        Ok(match result {
            Ok(Ok(member)) => JoinResponse::Accepted(member.0),
            Ok(Err(reason)) => JoinResponse::Wait(reason.to_string()),
            Err(error) => JoinResponse::Wait(error.to_string()),
        })
    }

    /// Checks a process that asks to join, by its peer URLs and its nonce. Returns the reason why it must wait.
    async fn check(
        &self,
        node: &Handle,
        token: &str,
        process: (&[String], u64),
        needs_proof: bool,
    ) -> Result<(), String> {
        let ((urls, nonce), now) = (process, self.started.elapsed());
        if token != self.token {
            let reason = "the leader has another --initial-cluster-token; check that the addresses belong to the right cluster";
            return Err(reason.to_owned());
        }
        if needs_proof
            && !self
                .successors
                .lock()
                .await
                .may_join(&node.cluster(), process, now)
        {
            return Err(format!(
                "the cluster asks for credentials, so a new address needs a peer certificate or an administrator; remove \
                 any failed member with `quoratectl member remove`, and run \
                 `quoratectl member add NAME --learner --peer-urls {}`",
                urls.join(",")
            ));
        }
        if tokio::time::timeout(VERIFY_TIMEOUT, self.serves(urls, nonce)).await != Ok(true) {
            let reason = "the leader cannot reach this process at its --initial-advertise-peer-urls; check those URLs, the \
                          firewall and the peer certificates";
            return Err(reason.to_owned());
        }
        if needs_proof {
            self.successors.lock().await.on_verified(process, now);
        }
        Ok(())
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
async fn request_promotion(node: WeakHandle, connector: Arc<dyn Connector>, own: Arc<Authenticator>) {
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
        match ask_leader(&*connector, Some(&own), urls, &JoinRequest::Promote(id.0)).await {
            Ok(_) => return info!("member replacement: this member is a voter"),
            Err(reason) => retry.wait(reason).await,
        }
    }
}

/// Sends a request to all URLs, with a proof if the sender is a `member`. Returns the ID of this member and the URL of the
/// leader, or the reason to wait.
pub async fn ask_leader<'a>(
    connector: &dyn Connector,
    member: Option<&Authenticator>,
    urls: &'a [String],
    request: &JoinRequest,
) -> Result<(MemberId, &'a str), String> {
    let ask = async |url: &'a String| (url, request_join(connector, member, url, request).await);
    let mut responses: FuturesUnordered<_> = urls.iter().map(ask).collect();
    let mut reason = None;
    // The leader may have several URLs, and turn one request down because it works on the other.
    let patience = |reason: &Option<String>| reason.as_ref().map_or(Duration::MAX, |_| LAST_RESPONSE_TIMEOUT);
    while let Ok(Some((url, response))) = tokio::time::timeout(patience(&reason), responses.next()).await {
        match response {
            Ok(JoinResponse::Accepted(id)) => return Ok((MemberId(id), url)),
            Ok(JoinResponse::Wait(given)) => reason = Some(given),
            Ok(JoinResponse::NotLeader) | Err(_) => {}
        }
    }
    let no_leader = "no leader that runs Quorate is reachable; restore the quorum, or transfer leadership from etcd to a Quorate member";
    Err(reason.unwrap_or_else(|| no_leader.to_owned()))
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
