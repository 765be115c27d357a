//! The commands that act on members. The prompt and programs share them.

use crate::cluster::Cluster;
use crate::member::Member;
use std::time::Duration;
use tokio::time::Instant;

/// Time in which a new leader is expected: several election timeouts.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Something that happens to a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    Kill,
    Freeze,
    Resume,
    Restart,
}

/// An action that has taken effect.
pub(crate) struct Report {
    /// Name of the member.
    pub(crate) member: String,
    /// Description of the result.
    pub(crate) text: String,
}

impl Action {
    /// Returns the action of a command.
    pub(crate) fn named(name: &str) -> Option<Action> {
        match name {
            "kill" => Some(Action::Kill),
            "freeze" => Some(Action::Freeze),
            "resume" => Some(Action::Resume),
            "restart" => Some(Action::Restart),
            _ => None,
        }
    }

    /// Acts on a member, which is given as a number, a name or `leader`. If a quorum runs afterward, waits until it has
    /// a leader.
    pub(crate) async fn run(self, cluster: &Cluster, member: &str) -> Result<Report, String> {
        let member = find(cluster, member).await?;
        let name = &member.name;
        let leader = cluster.leader(Duration::ZERO).await;
        let was_leader = leader.is_some_and(|leader| leader.name == *name);
        let begin = Instant::now();
        match self {
            Action::Kill => member.kill()?,
            Action::Freeze => member.freeze().await?,
            Action::Resume => member.resume()?,
            Action::Restart => {
                member.start()?;
                member.listening().await?;
            }
        }
        let state = match self {
            Action::Kill => "stopped",
            Action::Freeze => "frozen",
            Action::Resume | Action::Restart => "running",
        };
        let report = |text| Report {
            member: name.clone(),
            text,
        };
        let (running, all) = (cluster.running().count(), cluster.members().len());
        if running * 2 <= all {
            return Ok(report(format!(
                "{name} is {state}. {running} of {all} members are left, which is not a quorum:\n\
                 requests fail until you restart or resume one."
            )));
        }
        let has_returned = matches!(self, Action::Resume | Action::Restart);
        if has_returned {
            // Those that were restarted without a quorum begin to serve only now.
            futures::future::try_join_all(cluster.running().map(Member::ready)).await?;
        }
        let leader = cluster.leader(LEADER_TIMEOUT).await;
        let seconds = begin.elapsed().as_secs_f64();
        Ok(report(match leader {
            None => format!(
                "{name} is {state}. No leader after {} s; see the log.",
                LEADER_TIMEOUT.as_secs()
            ),
            Some(_) if has_returned => format!("{name} is running after {seconds:.1} s."),
            Some(leader) if was_leader => format!(
                "{name} is {state}. It was the leader.\n{} leads after {seconds:.1} s.",
                leader.name
            ),
            Some(_) => format!("{name} is {state}. It was a follower."),
        }))
    }
}

async fn find<'c>(cluster: &'c Cluster, word: &str) -> Result<&'c Member, String> {
    let members = cluster.members();
    if word == "leader" {
        let has_quorum = cluster.running().count() * 2 > members.len();
        let timeout = if has_quorum {
            LEADER_TIMEOUT
        } else {
            Duration::ZERO
        };
        let leader = cluster.leader(timeout).await;
        return leader.ok_or_else(|| "no member leads".to_owned());
    }
    let numbered = || members.get(word.parse::<usize>().ok()?.checked_sub(1)?);
    let found = members
        .iter()
        .find(|member| member.name == word)
        .or_else(numbered);
    found.ok_or_else(|| {
        format!(
            "there is no member {word:?}; the members are 1 to {}",
            members.len()
        )
    })
}

/// Returns a table of the members.
pub(crate) async fn status(cluster: &Cluster) -> String {
    let mut table = format!("{:<8} {:<24} STATE", "MEMBER", "ENDPOINT");
    for (member, state) in cluster.members().iter().zip(cluster.states().await) {
        table += &format!("\n{:<8} {:<24} {state}", member.name, member.client_url);
    }
    table
}
