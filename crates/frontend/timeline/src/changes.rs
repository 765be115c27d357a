//! Events that follow from changes in the state of the cluster.

use crate::event::{Topic, event};
use crate::events::Events;
use model::pb::etcdserverpb::{AlarmMember, Member};
use model::pb::quorate::console::v1::cluster_event::Kind::{
    Alarm, Availability, Compaction, Election, Membership,
};
use model::pb::quorate::console::v1::{ClusterEvent, MemberOverview};
use std::collections::BTreeMap;

/// Time without a leader from which that is an event of its own.
const LEADERLESS_MS: i64 = 2000;
/// Time before an election in which a handover or a restart explains it.
const CAUSE_MS: i64 = 5000;

/// State of the cluster, as a member knows it without asking others.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ClusterState {
    /// The observing member.
    pub own: u64,
    /// 0 if there is none.
    pub leader: u64,
    pub term: u64,
    pub members: Vec<Member>,
    pub alarms: Vec<AlarmMember>,
    pub compact_revision: i64,
}

/// An election whose reason is not known yet.
struct PendingElection {
    time_ms: i64,
    /// When the previous leader was last known to lead.
    since_ms: i64,
    previous: u64,
    leader: u64,
    term: u64,
}

/// Compares each observation with the one before.
#[derive(Default)]
pub struct Changes {
    state: Option<ClusterState>,
    /// The last known leader, its term, and when it was last known to lead.
    led: Option<(u64, u64, i64)>,
    has_reported_no_leader: bool,
    election: Option<PendingElection>,
    /// Uptime of each member at the last poll; `None` if it did not respond.
    uptimes: BTreeMap<u64, Option<i64>>,
    first_poll_ms: Option<i64>,
}

impl Changes {
    /// Observes the state. Returns whether [`Changes::polled`] should follow at once, to find the cause of a change.
    pub fn observe(&mut self, time_ms: i64, now: ClusterState, events: &mut Events) -> bool {
        // The list has the events from before a restart, unless they are lost.
        let has_begun = events.all().iter().any(|event| event.kind() == Availability);
        let mut add =
            |kind, member, is_warning, text| events.record(event(time_ms, kind, member, is_warning, text));
        match &self.state {
            None if has_begun => add(
                Availability,
                now.own,
                false,
                "Started. It has not recorded what happened while it was down.".into(),
            ),
            None => add(
                Availability,
                now.own,
                false,
                "Started. This list begins here.".into(),
            ),
            Some(before) => {
                for (member, text) in membership(before, &now) {
                    add(Membership, member, false, text);
                }
                for (old, new, is_raised) in [(before, &now, true), (&now, before, false)] {
                    for alarm in new.alarms.iter().filter(|alarm| !old.alarms.contains(alarm)) {
                        let action = if is_raised { "raised" } else { "cleared" };
                        let text = format!("The alarm {} was {action}.", alarm.alarm().as_str_name());
                        add(Alarm, alarm.member_id, is_raised, text);
                    }
                }
                if now.compact_revision > before.compact_revision {
                    let text = model::sentences::compaction(now.compact_revision);
                    add(Compaction, 0, false, text);
                }
            }
        }
        let needs_poll = self.observe_leader(time_ms, &now, events);
        self.state = Some(now);
        needs_poll
    }

    fn observe_leader(&mut self, time_ms: i64, now: &ClusterState, events: &mut Events) -> bool {
        let (previous, term, since_ms) = *self.led.get_or_insert((0, 0, time_ms));
        if now.leader == 0 {
            let is_new = time_ms - since_ms >= LEADERLESS_MS && !self.has_reported_no_leader;
            if is_new {
                let text = "Has no leader, and cannot serve writes.".to_owned();
                events.record(event(time_ms, Election, now.own, true, text));
                self.has_reported_no_leader = true;
            }
            return is_new;
        }
        self.led = Some((now.leader, now.term, time_ms));
        let was_leaderless = std::mem::take(&mut self.has_reported_no_leader);
        if (now.leader, now.term) == (previous, term) {
            if was_leaderless {
                let text = "Hears the leader again, which has led without a break.".to_owned();
                events.record(event(time_ms, Election, now.own, false, text));
            }
            return was_leaderless;
        }
        self.election = Some(PendingElection {
            time_ms,
            since_ms,
            previous,
            leader: now.leader,
            term: now.term,
        });
        true
    }

    /// Observes the responses of all members.
    pub fn polled(&mut self, time_ms: i64, members: &[MemberOverview], events: &mut Events) {
        let before = std::mem::take(&mut self.uptimes);
        let is_starting = time_ms - *self.first_poll_ms.get_or_insert(time_ms) < LEADERLESS_MS;
        // A member that was added has no name until it starts.
        for member in members
            .iter()
            .filter(|member| !member.runs_etcd && !member.name.is_empty())
        {
            let uptime_us = member.status.as_ref().map(|status| status.uptime_us);
            // At its own start, a member is often faster than the others.
            if is_starting && uptime_us.is_none() && !before.contains_key(&member.id) {
                continue;
            }
            self.uptimes.insert(member.id, uptime_us);
            let mut add = |time_ms, is_warning, text: String| {
                events.record(event(time_ms, Availability, member.id, is_warning, text));
            };
            match (before.get(&member.id), uptime_us) {
                (None, Some(_)) | (Some(None), None) => {}
                (None | Some(Some(_)), None) => {
                    add(time_ms, true, format!("Does not respond: {}.", member.error))
                }
                (Some(None), Some(_)) => add(time_ms, false, "Reachable again.".into()),
                (Some(Some(old)), Some(new)) if new < *old => {
                    add(time_ms - new / 1000, true, "Restarted.".into())
                }
                (Some(Some(_)), Some(_)) => {}
            }
            for recent in member.status.iter().flat_map(|status| &status.recent_events) {
                events.add(ClusterEvent {
                    kind: recent.kind() as i32,
                    member: member.id,
                    ..recent.clone()
                });
            }
        }
        if let Some(election) = self.election.take() {
            let (is_warning, reason) = election.reason(time_ms, members, events);
            let text = format!("Elected leader (term {}).{reason}", election.term);
            events.record(event(
                election.time_ms,
                Election,
                election.leader,
                is_warning,
                text,
            ));
        }
    }
}

impl PendingElection {
    /// Returns whether the election was unplanned, and a sentence about its reason.
    fn reason(&self, time_ms: i64, members: &[MemberOverview], events: &Events) -> (bool, String) {
        let earliest_ms = self.since_ms - CAUSE_MS;
        if self.previous == 0 {
            return (false, String::new());
        }
        let Some(previous) = members.iter().find(|member| member.id == self.previous) else {
            return (false, " The previous leader was removed.".into());
        };
        let mut recent = events
            .iter()
            .rev()
            .take_while(|(event, _)| event.time_ms >= earliest_ms);
        let has_handed_over =
            recent.any(|(event, topic)| event.member == previous.id && topic == Topic::Handover);
        let reason = match &previous.status {
            _ if has_handed_over => "handed over",
            None if previous.runs_etcd => "runs etcd, which does not tell why it stopped leading",
            None => "has stopped or is cut off",
            Some(status) if time_ms - status.uptime_us / 1000 >= earliest_ms => "has restarted",
            Some(_) if self.previous == self.leader => "had lost contact with the majority",
            Some(_) => "still runs: the others did not hear it in time, or it stepped down",
        };
        (
            !has_handed_over,
            format!(" The previous leader {} {reason}.", previous.name),
        )
    }
}

/// Returns the members that were added, changed or removed, with a description.
fn membership(before: &ClusterState, now: &ClusterState) -> Vec<(u64, String)> {
    let find = |state: &ClusterState, id| state.members.iter().find(|member| member.id == id).cloned();
    let removed = before.members.iter().filter(|old| find(now, old.id).is_none());
    let mut changes: Vec<_> = removed
        .map(|old| {
            (
                old.id,
                format!(
                    "Was removed from the cluster: {} {}",
                    old.name,
                    old.peer_urls.join(", ")
                ),
            )
        })
        .collect();
    for member in &now.members {
        let urls = member.peer_urls.join(", ");
        let text = match find(before, member.id) {
            None if member.is_learner => format!("Was added as a learner: {urls}"),
            None => format!("Was added as a voter: {urls}"),
            Some(old) if old.is_learner && !member.is_learner => "Was promoted to a voter.".to_owned(),
            Some(old) if !old.is_learner && member.is_learner => "Was demoted to a replica.".to_owned(),
            Some(old) if old.peer_urls != member.peer_urls => format!("Has new peer URLs: {urls}"),
            Some(_) => continue,
        };
        changes.push((member.id, text));
    }
    changes
}
