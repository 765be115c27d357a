//! Asks the voters whether they have accepted a committed addition of a learner.

use super::{call, members_of, version_of};
use crate::Connector;
use model::{ClusterId, MemberId};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

/// Longest time for which a replica stops applying entries.
const TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A committed entry that adds a learner.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub struct LearnerAddition {
    pub cluster: ClusterId,
    pub learner: MemberId,
    /// Whether the asking member would accept it by its own limit.
    pub has_room: bool,
}

impl LearnerAddition {
    /// Returns the first answer of the voters at `urls`. Blocks, so it must not run on a thread of `runtime`.
    pub fn ask_voters(
        self,
        runtime: &Handle,
        connector: &Arc<dyn Connector>,
        urls: Vec<String>,
    ) -> Option<bool> {
        let (sender, answers) = std::sync::mpsc::channel();
        // Dropping the set cancels the requests that are left.
        let mut requests = JoinSet::new();
        for url in urls {
            let (sender, connector) = (sender.clone(), connector.clone());
            let request = async move {
                if let Some(is_accepted) = self.ask(&*connector, &url).await {
                    let _ = sender.send(is_accepted);
                }
            };
            requests.spawn_on(request, runtime);
        }
        drop(sender);
        answers.recv_timeout(TIMEOUT).ok()
    }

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
