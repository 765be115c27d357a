//! Asks the voters whether they have accepted a committed addition of a learner.

use super::{call, members_of, version_of};
use crate::{Connector, Peers};
use model::{ClusterId, MemberId};
use std::time::Duration;
use tokio::task::JoinSet;

/// Longest time for which a replica stops applying entries.
const TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A committed entry that adds a learner.
#[derive(Clone, Copy, Debug)]
struct LearnerAddition {
    cluster: ClusterId,
    learner: MemberId,
    /// Whether the asking member would accept it by its own limit.
    has_room: bool,
}

impl Peers {
    /// Returns the first answer of the voters at `urls`, or `None` at once unless this member is a replica. Blocks, so it
    /// must not run on a thread of the transport's runtime.
    pub(crate) fn ask_voters(
        &self,
        cluster: ClusterId,
        urls: Vec<String>,
        learner: MemberId,
        has_room: bool,
    ) -> Option<bool> {
        if !self.shared.is_replica {
            return None;
        }
        let addition = LearnerAddition {
            cluster,
            learner,
            has_room,
        };
        let (sender, answers) = std::sync::mpsc::channel();
        // Dropping the set cancels the requests that are left.
        let mut requests = JoinSet::new();
        for url in urls {
            let (sender, connector) = (sender.clone(), self.shared.connector.clone());
            let request = async move {
                if let Some(is_accepted) = addition.ask(&*connector, &url).await {
                    let _ = sender.send(is_accepted);
                }
            };
            requests.spawn_on(request, &self.shared.runtime);
        }
        drop(sender);
        answers.recv_timeout(TIMEOUT).ok()
    }
}

impl LearnerAddition {
    async fn ask(self, connector: &dyn Connector, url: &str) -> Option<bool> {
        if version_of(connector, url).await.ok()?.quorate.is_empty() {
            // etcd serves this path after a linearizable read, so it has applied the entry when it responds.
            call::<bool>(connector, url, "/downgrade/enabled", None)
                .await
                .ok()?;
            return self.is_listed(connector, url).await;
        }
        // Quorate checks its limit before it proposes an addition. A voter that lacks the learner has most likely not
        // applied the entry yet.
        while !self.has_room && !self.is_listed(connector, url).await? {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Some(true)
    }

    async fn is_listed(self, connector: &dyn Connector, url: &str) -> Option<bool> {
        let listed = members_of(connector, url).await.ok()?;
        (listed.cluster == self.cluster)
            .then(|| listed.members.iter().any(|member| member.id == self.learner.0))
    }
}
