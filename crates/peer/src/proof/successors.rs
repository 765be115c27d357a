//! Decides whether a process without data may join a cluster whose clients need credentials. Without I/O.
//!
//! Its only proof is that it serves the URLs of a listed member. The replacement removes that member first, and the process
//! may have to ask again afterward, perhaps another leader. So every member remembers whom it has seen in such a place.

use super::bugs::ProofBug;
use state_machine::membership::Cluster;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time after its last request for which a process stays a successor. It asks about once a second.
const LIFETIME: Duration = Duration::from_secs(60);

/// The processes that were seen at the URLs of a listed member.
#[derive(Default)]
pub(crate) struct Successors(Vec<Successor>);

struct Successor {
    urls: Vec<String>,
    nonce: u64,
    asked: Duration,
}

impl Successors {
    /// Returns whether the process with this nonce may join, provided that it serves all of `urls`.
    #[seeded_bug(ProofBug::StrangerJoins, return true)]
    #[seeded_bug(ProofBug::SuccessorForgotten, self.0.iter().any(..) => false)]
    pub(crate) fn may_join(&self, cluster: &Cluster, (urls, nonce): (&[String], u64), now: Duration) -> bool {
        // All of them, because anyone can read a nonce, and serve it at a further URL.
        let mut listed = cluster.listed();
        let is_listed = listed.any(|member| urls.iter().all(|url| member.peer_urls.contains(url)));
        let is_same =
            |seen: &Successor| seen.urls == urls && seen.nonce == nonce && now < seen.asked + LIFETIME;
        !urls.is_empty() && (is_listed || self.0.iter().any(is_same))
    }

    /// Records a process that may join, and has served its nonce.
    pub(crate) fn on_verified(&mut self, (urls, nonce): (&[String], u64), now: Duration) {
        self.0
            .retain(|seen| seen.urls != urls && now < seen.asked + LIFETIME);
        self.0.push(Successor {
            urls: urls.to_vec(),
            nonce,
            asked: now,
        });
    }
}
