//! Asks the other voters at which size they would discard history, when this member's store is nearly full.

use crate::space::available_below;
use crate::space::voter_quotas::ANSWER_LIFETIME;
use crate::state::shared::Shared;
use std::sync::Arc;
use tokio::task::JoinSet;

pub(crate) async fn run(node: Arc<Shared>) {
    let mut was_outvoted = false;
    loop {
        let round = async {
            node.history.ask_voters.notified().await;
            let pause = tokio::time::sleep(ANSWER_LIFETIME / 3);
            ask(&node).await;
            let (own, agreed) = (node.history_quota(), node.agreed_history_quota());
            // Equal disks never have exactly the same free space.
            let is_outvoted = agreed.is_none_or(|agreed| Some(available_below(agreed)) > own);
            if !std::mem::replace(&mut was_outvoted, is_outvoted) && is_outvoted {
                tracing::warn!(
                    "keeping the history although this member's store is nearly full, because most voters have a larger \
                     quota or disk, lack compact-when-full or do not respond; give all members the same settings"
                );
            }
            pause.await;
        };
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = round => {}
        }
    }
}

async fn ask(node: &Arc<Shared>) {
    let (asked, mut requests) = (node.clock.now(), JoinSet::new());
    for voter in node.other_voters() {
        let node = node.clone();
        requests.spawn(async move {
            let answer = tokio::time::timeout(ANSWER_LIFETIME / 3, node.resources.peers.history_quota(voter));
            let quota = answer.await.ok().flatten();
            node.history.voters.lock().record(voter, quota, asked);
            node.wakeups.compact_when_full.wake();
        });
    }
    requests.join_all().await;
}
