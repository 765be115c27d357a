//! Events that follow from changes in the state of the cluster.

use crate::recent::availability::Availability;
use crate::recent::elections::{Led, NewLeader};
use crate::recent::event::{Event, event};
use crate::recent::events::Events;
use model::pb::etcdserverpb::{AlarmMember, Member};
use model::pb::quorate::console::v1::cluster_event::Kind::{self, Alarm, Compaction, Election, Membership};
use model::pb::quorate::console::v1::{ClusterEvent, MemberOverview};
use std::time::Duration;

/// Time without a leader from which that is an event of its own.
const LEADERLESS_MS: i64 = 2000;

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

/// Compares each observation with the one before.
#[derive(Default)]
pub struct Changes {
    state: Option<ClusterState>,
    /// The last known leader, and when it was last known to lead.
    led: Option<Led>,
    /// When this member last had a leader, or else began or resumed to observe.
    leaderless_ms: Option<i64>,
    has_reported_no_leader: bool,
    /// Whether this member was paused since it last had a leader.
    was_paused: bool,
    new_leader: Option<NewLeader>,
    availability: Availability,
}

impl Changes {
    /// Observes the state. Returns whether [`Changes::polled`] should follow at once, to find the cause of a change.
    pub fn observe(&mut self, time_ms: i64, now: ClusterState, events: &mut Events) -> bool {
        // The list has the events from before a restart, unless they are lost.
        let has_begun = events
            .all()
            .iter()
            .any(|event| event.kind() == Kind::Availability);
        let mut add =
            |kind, member, is_warning, text| events.record(event(time_ms, kind, member, is_warning, text));
        match &self.state {
            None if has_begun => add(
                Kind::Availability,
                now.own,
                false,
                "Started. It has not recorded what happened while it was down.".into(),
            ),
            None => add(
                Kind::Availability,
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
        if let Some(before) = &self.state {
            events.name(&before.members);
        }
        events.name(&now.members);
        self.state = Some(now);
        needs_poll || self.new_leader.is_some()
    }

    /// Notes that this member has not run for a while, so that it blames nobody else for that. Returns the event, which the
    /// other members should get too.
    pub fn resumed(&mut self, time_ms: i64, pause: Duration) -> Event {
        self.availability.resumed(time_ms);
        self.leaderless_ms = Some(time_ms);
        self.was_paused = true;
        let text = format!(
            "Was paused or stalled for {} s, and has not recorded what happened meanwhile.",
            pause.as_secs()
        );
        event(time_ms, Kind::Availability, 0, true, text)
    }

    /// Notes that this member has stalled during the poll that began at `time_ms`, so its timeouts say nothing about the others.
    pub fn stalled_in_poll(&mut self, time_ms: i64) {
        self.availability.resumed(time_ms);
    }

    fn observe_leader(&mut self, time_ms: i64, now: &ClusterState, events: &mut Events) -> bool {
        if now.leader == 0 {
            let since_ms = *self.leaderless_ms.get_or_insert(time_ms);
            let is_new = time_ms - since_ms >= LEADERLESS_MS && !self.has_reported_no_leader;
            if is_new {
                let text = "Has no leader, and cannot serve writes.".to_owned();
                events.record(event(time_ms, Election, now.own, true, text));
                self.has_reported_no_leader = true;
            }
            return is_new;
        }
        let led = Led {
            leader: now.leader,
            term: now.term,
            time_ms,
        };
        let previous = self.led.replace(led);
        // A leader that resumes still believes for a moment that it leads.
        let has_just_resumed = self.was_paused && self.leaderless_ms == Some(time_ms);
        let was_paused = std::mem::replace(&mut self.was_paused, has_just_resumed);
        self.leaderless_ms = Some(time_ms);
        let was_leaderless = std::mem::take(&mut self.has_reported_no_leader);
        if previous.is_some_and(|previous| (previous.leader, previous.term) == (now.leader, now.term)) {
            if was_leaderless {
                let text = "Hears the leader again, which has led without a break.".to_owned();
                events.record(event(time_ms, Election, now.own, false, text));
            }
            return was_leaderless;
        }
        self.new_leader = Some(NewLeader {
            now: led,
            previous,
            was_paused: was_paused && previous.is_some_and(|previous| previous.leader == now.own),
            own: now.own,
            was_leaderless,
        });
        true
    }

    /// Observes the responses of all members.
    pub fn polled(&mut self, time_ms: i64, members: &[MemberOverview], events: &mut Events) {
        let own = self.state.as_ref().map_or(0, |state| state.own);
        // The others reject a member that was removed.
        if own != 0 && members.iter().all(|member| member.id != own) {
            return;
        }
        self.availability.polled(time_ms, own, members, events);
        for member in members {
            for recent in member.status.iter().flat_map(|status| &status.recent_events) {
                events.add(ClusterEvent {
                    kind: recent.kind() as i32,
                    member: member.id,
                    ..recent.clone()
                });
            }
        }
        if let Some(new_leader) = self
            .new_leader
            .take_if(|new| !new.awaits_leader(time_ms, members))
        {
            new_leader.record(time_ms, members, events);
        }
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
