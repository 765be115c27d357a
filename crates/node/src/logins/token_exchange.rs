//! Runs the rounds of [`state_machine::auth::TokenSharing`] over the network.

use super::{LoginState, token_file};
use crate::state::core::Core;
use crate::state::shared::Shared;
use crate::{Resources, Result};
use model::MemberId;
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use parking_lot::Mutex;
use state_machine::auth::{Round, SavedTokens, TokenSharing};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// Clients with unknown tokens can start rounds early, but not more often than this.
const PAUSE_MIN: Duration = Duration::from_millis(50);

pub(super) struct TokenExchange {
    pub(super) sharing: TokenSharing,
    pub(super) saved: SavedTokens,
    /// Locked while the file of `saved` is written. Has whether the last write failed.
    pub(super) writing: Arc<tokio::sync::Mutex<bool>>,
    /// Starts the next round early.
    pub(super) wanted: Notify,
    /// Tells waiting clients that a page has arrived, or that a round has ended.
    pub(super) progress: Notify,
}

impl TokenExchange {
    pub(super) fn new(resources: &Resources) -> Option<TokenExchange> {
        if !resources.peers.can_share_tokens() {
            return None;
        }
        let sharing = TokenSharing::new(&resources.tokens, resources.environment.random() as u64)?;
        Some(TokenExchange {
            saved: SavedTokens::new(&sharing),
            writing: Arc::default(),
            sharing,
            wanted: Notify::new(),
            progress: Notify::new(),
        })
    }
}

/// Returns how long a member waits for another one's tokens.
pub(super) fn token_timeout(node: &Shared) -> Duration {
    2 * node.options.election_timeout.max(Duration::from_millis(500))
}

/// Answers another member.
pub(super) async fn respond(
    node: &Core,
    state: &LoginState,
    request: TokensRequest,
) -> Result<TokensResponse> {
    let Some(exchange) = &state.token_exchange else {
        return Ok(TokensResponse::default());
    };
    let caught_up = timeout(token_timeout(node), node.wait_applied(request.applied_index)).await;
    caught_up.unwrap_or(Err(model::Rejection::Timeout))?;
    let applied = node.applied_index.get();
    // The other member has caught up, and so has this one. It would take a list without the saved tokens as complete.
    if exchange.saved.can_recover_at(applied) {
        token_file::recover(node, exchange);
    }
    let auth_revision = node.state.auth().revision();
    Ok(exchange
        .sharing
        .respond(&request, applied, auth_revision, node.clock.now()))
}

pub(crate) async fn run(node: Core, state: Arc<LoginState>) {
    let Some(exchange) = &state.token_exchange else {
        return;
    };
    let rounds = async {
        node.notifiers.ready.wait().await;
        loop {
            if !node.state.auth().is_enabled() {
                tokio::select! {
                    () = exchange.wanted.notified() => {}
                    () = node.until_change(|| node.state.auth().is_enabled()) => {}
                }
                continue;
            }
            run_round(&node, exchange).await;
            token_file::save_if_due(&node, exchange);
            sleep(PAUSE_MIN).await;
            let _ = timeout(exchange.sharing.interval(), exchange.wanted.notified()).await;
        }
    };
    tokio::select! {
        biased;
        () = node.stopping() => {}
        () = rounds => {}
    }
}

async fn run_round(node: &Core, exchange: &Arc<TokenExchange>) {
    let started = node.clock.now();
    // Replicas learn of each other's tokens through the voters.
    let cluster = node.state.cluster();
    let others = cluster.members().filter(|member| member.id != node.member);
    let sources: Vec<MemberId> = others
        .filter(|member| !member.is_learner || !node.is_learner())
        .map(|member| member.id)
        .collect();
    let is_sole_voter = cluster.voters().all(|voter| voter.id == node.member);
    if !is_sole_voter && (node.leader().is_none() || node.read_barrier().await.is_err()) {
        return;
    }
    token_file::recover(node, exchange);
    let mut round = exchange.sharing.begin(started, node.applied_index.get());
    if is_sole_voter {
        round.note_unsupported();
    }
    let round = Arc::new(Mutex::new(round));
    // Waiting for a member that is down would slow down every round.
    let connected = sources
        .into_iter()
        .filter(|member| node.resources.peers.connected_for(*member).is_some());
    let mut fetches = JoinSet::from_iter(
        connected.map(|member| fetch(node.clone(), Arc::clone(exchange), Arc::clone(&round), member)),
    );
    while fetches.join_next().await.is_some() {}
    exchange.sharing.finish(&round.lock());
    exchange.progress.notify_waiters();
}

/// Fetches the pages of one member. After a failure, the next round asks again.
async fn fetch(
    node: Core,
    exchange: Arc<TokenExchange>,
    round: Arc<Mutex<Round>>,
    member: MemberId,
) -> Option<()> {
    let mut next = Some(0);
    while let Some(from_index) = next {
        let request = exchange.sharing.request(&round.lock(), member, from_index);
        let response = timeout(token_timeout(&node), node.resources.peers.tokens(member, request));
        let page = response.await.ok()?.ok()?;
        if page.cursor.is_none() {
            round.lock().note_unsupported();
            break;
        }
        timeout(token_timeout(&node), node.wait_applied(page.applied_index))
            .await
            .ok()?
            .ok()?;
        next = exchange.sharing.receive(&mut round.lock(), member, &page);
        exchange.progress.notify_waiters();
    }
    Some(())
}
