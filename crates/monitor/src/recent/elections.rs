//! Events about elections, with their reasons.

use crate::recent::event::event;
use crate::recent::events::Events;
use model::pb::quorate::console::v1::cluster_event::Kind::Election;
use model::pb::quorate::console::v1::{Leadership, MemberOverview};

/// Time before an election in which a handover or a restart explains it, and after it in which it is still news.
const CAUSE_MS: i64 = 5000;
/// Time in which a leader that has just started begins to report its status.
const PATIENCE_MS: i64 = 30_000;
/// By how much a slow response can move the time of an election.
const ERROR_MS: i64 = 1000;

/// A leader that the observing member has heard.
#[derive(Clone, Copy)]
pub(crate) struct Led {
    pub(crate) leader: u64,
    pub(crate) term: u64,
    pub(crate) time_ms: i64,
}

/// A new leader, about which the members have not been asked yet.
pub(crate) struct NewLeader {
    pub(crate) now: Led,
    /// `None` for the first leader since the observing member has started.
    pub(crate) previous: Option<Led>,
    /// Whether the previous leader is the observing member, and was paused.
    pub(crate) was_paused: bool,
    /// The observing member, and whether it has reported that it has no leader.
    pub(crate) own: u64,
    pub(crate) was_leaderless: bool,
}

impl NewLeader {
    /// Returns whether to ask again. Only the first leader knows whether its election is news, and it reports its status a
    /// moment after it has begun to lead.
    pub(crate) fn awaits_leader(&self, time_ms: i64, members: &[MemberOverview]) -> bool {
        let is_silent = |member: &MemberOverview| member.status.is_none() && !member.runs_etcd;
        self.previous.is_none()
            && time_ms < self.now.time_ms + PATIENCE_MS
            && members
                .iter()
                .any(|member| member.id == self.now.leader && is_silent(member))
    }

    /// Records the election, if there was one. `members` have responded at `time_ms`.
    pub(crate) fn record(&self, time_ms: i64, members: &[MemberOverview], events: &mut Events) {
        let Led {
            leader,
            term,
            time_ms: heard_ms,
        } = self.now;
        let member = members.iter().find(|member| member.id == leader);
        let leadership = member.and_then(|member| member.status.as_ref()?.leadership);
        let leadership = leadership.filter(|leadership| leadership.term == term);
        let elected_ms = leadership.map(|leadership| time_ms - leadership.age_ms);
        let mut text = format!("Elected leader (term {term}).");
        if let Some(previous) = self.previous {
            let (is_warning, reason) = self.reason(previous, leadership, time_ms, members, events);
            text += &reason;
            // A member that was paused or cut off hears of an election late.
            let earlier_ms = elected_ms.filter(|elected_ms| *elected_ms < heard_ms - CAUSE_MS);
            return events.record(event(
                earlier_ms.unwrap_or(heard_ms),
                Election,
                leader,
                is_warning,
                text,
            ));
        }
        // To a member that has just started, every leader is new.
        let is_news = elected_ms.is_some_and(|elected_ms| {
            // After a quick restart, the file of events has it already. A leader that starts is always elected anew.
            let mut later = events
                .all()
                .iter()
                .filter(|old| old.time_ms >= elected_ms - ERROR_MS);
            let is_known = later.any(|old| old.kind() == Election && old.member == leader);
            let is_first = events.all().iter().all(|old| old.kind() != Election);
            leader == self.own || is_first || (elected_ms >= heard_ms - CAUSE_MS && !is_known)
        });
        if is_news {
            let earlier_ms = elected_ms.filter(|elected_ms| *elected_ms < heard_ms - ERROR_MS);
            events.record(event(
                earlier_ms.unwrap_or(heard_ms),
                Election,
                leader,
                false,
                text,
            ));
        } else if self.was_leaderless {
            events.record(event(
                heard_ms,
                Election,
                self.own,
                false,
                format!("Hears the leader of term {term}."),
            ));
        }
    }

    /// Returns whether the election was unplanned, and a sentence about its reason.
    fn reason(
        &self,
        led: Led,
        leadership: Option<Leadership>,
        time_ms: i64,
        members: &[MemberOverview],
        events: &Events,
    ) -> (bool, String) {
        let earliest_ms = led.time_ms - CAUSE_MS;
        let Some(previous) = members.iter().find(|member| member.id == led.leader) else {
            return (false, " The previous leader was removed.".into());
        };
        let mut recent = events
            .all()
            .iter()
            .rev()
            .take_while(|event| event.time_ms >= earliest_ms);
        // A leader that stops is gone before anyone can ask it, but its successor knows.
        let has_handed_over = match leadership {
            Some(leadership) if leadership.term == led.term + 1 => leadership.is_handed_over,
            _ => recent.any(|event| event.member == previous.id && event.is_handover),
        };
        let reason = match &previous.status {
            _ if has_handed_over => "handed over",
            _ if self.was_paused => "was paused",
            None if previous.runs_etcd => "runs etcd, which does not tell why it stopped leading",
            None => "has stopped or is unreachable",
            Some(status) if time_ms - status.uptime_us / 1000 >= earliest_ms => "has restarted",
            Some(_) if led.leader == self.now.leader => "had lost contact with the majority",
            Some(_) => "still runs: the others did not hear it in time, or it stepped down",
        };
        (
            !has_handed_over,
            format!(" The previous leader {} {reason}.", previous.name),
        )
    }
}
