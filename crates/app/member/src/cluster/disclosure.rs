//! Decides which members learn whose credentials this one has rejected. Versions before 0.5 would show that to every user.
//!
//! Their requests look like those of 0.5, so this member asks for the version before it answers. Members never pass on the
//! reports of others.

use membership::Version;
use model::MemberId;
use model::pb::quorate::console::v1::MemberHealth;
use rafthttp::Peers;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

const HIDES_NAMES: Version = Version::new(0, 5);
/// Half of the time for which the other member waits for its report. Waiting for another question adds up to half of this.
const TIMEOUT: Duration = Duration::from_millis(500);
/// Each question needs a connection of its own, and any user can make a member ask for a report.
const REUSE_TIME: Duration = Duration::from_secs(30);

/// What a member has said about its version.
#[derive(Clone, Copy)]
struct Answer {
    asked: Instant,
    hides_names: bool,
}

impl Answer {
    /// A member that has reconnected may have been rolled back.
    fn is_current(&self, connected_for: Option<Duration>) -> bool {
        self.asked.elapsed() < connected_for.unwrap_or_default().min(REUSE_TIME)
    }
}

fn hides_names(version: &str) -> bool {
    version
        .parse::<Version>()
        .is_ok_and(|version| version >= HIDES_NAMES)
}

pub(super) struct Disclosure {
    peers: Peers,
    answers: Mutex<HashMap<MemberId, Arc<Mutex<Option<Answer>>>>>,
}

impl Disclosure {
    pub(super) fn new(peers: Peers) -> Disclosure {
        Disclosure {
            peers,
            answers: Mutex::default(),
        }
    }

    /// Returns a report as a member may see it. It has no names unless the member's version is known.
    pub(super) async fn filter(&self, report: MemberHealth, member: MemberId) -> MemberHealth {
        let mut redacted = report.clone();
        monitor::redact(&mut redacted);
        if redacted == report || !self.may_learn_names(member).await {
            return redacted;
        }
        report
    }

    async fn may_learn_names(&self, member: MemberId) -> bool {
        let members = self.peers.members();
        let known = {
            let mut answers = self.answers.lock().await;
            answers.retain(|id, _| members.contains(id));
            Arc::clone(answers.entry(member).or_default())
        };
        let Ok(mut known) = tokio::time::timeout(TIMEOUT / 2, known.lock_owned()).await else {
            return false;
        };
        if let Some(answer) = known.filter(|answer| answer.is_current(self.peers.connected_for(member))) {
            return answer.hides_names;
        }
        let peers = self.peers.clone();
        // In a task, so that the answer of a distant member serves its next request.
        let question = tokio::spawn(async move {
            let asked = Instant::now();
            let versions = peers.version_of(member).await.ok();
            *known = versions.map(|versions| Answer {
                asked,
                hides_names: hides_names(&versions.quorate),
            });
            known.is_some_and(|answer| answer.hides_names)
        });
        matches!(tokio::time::timeout(TIMEOUT, question).await, Ok(Ok(true)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_from_0_5_on_hide_names() {
        for version in ["0.5.0", "0.10.1", "1.0.0", config::command_line::VERSION] {
            assert!(hides_names(version), "{version}");
        }
        for version in ["", "0.4.0", "0.4.9", "unknown"] {
            assert!(!hides_names(version), "{version}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_ends_with_the_connection() {
        let answer = Answer {
            asked: Instant::now(),
            hides_names: true,
        };
        let is_current = |seconds: Option<u64>| answer.is_current(seconds.map(Duration::from_secs));
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!([Some(600), Some(2), None].map(is_current), [true, false, false]);
        tokio::time::advance(REUSE_TIME).await;
        assert!(!is_current(Some(600)));
    }
}
