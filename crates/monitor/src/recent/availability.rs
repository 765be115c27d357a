//! Events about members that stop responding or come back, as far as the observing member can tell.

use crate::recent::event::event;
use crate::recent::events::Events;
use model::pb::quorate::console::v1::MemberOverview;
use model::pb::quorate::console::v1::cluster_event::Kind;
use std::collections::BTreeMap;

/// Time after the first poll in which a member is often faster than the others.
const STARTING_MS: i64 = 2000;
/// Time after a pause in which the connections to the others may still be missing.
const RECONNECTING_MS: i64 = 5000;

#[derive(Clone, Copy, PartialEq)]
enum Seen {
    Running { uptime_us: i64 },
    Silent,
}

#[derive(Default)]
pub(crate) struct Availability {
    /// What the events say about each member.
    seen: BTreeMap<u64, Seen>,
    first_poll_ms: Option<i64>,
    resumed_ms: Option<i64>,
    is_cut_off: bool,
}

impl Availability {
    /// Notes that the observing member runs again after a pause.
    pub(crate) fn resumed(&mut self, time_ms: i64) {
        self.resumed_ms = Some(time_ms);
    }

    /// Observes the responses of all members, of which `own` has asked.
    pub(crate) fn polled(&mut self, time_ms: i64, own: u64, members: &[MemberOverview], events: &mut Events) {
        let mut add = |time_ms, member, is_warning, text: String| {
            events.record(event(time_ms, Kind::Availability, member, is_warning, text));
        };
        // A member that was added has no name until it starts.
        let members = members
            .iter()
            .filter(|member| !member.runs_etcd && !member.name.is_empty());
        let members = Vec::from_iter(members);
        self.seen
            .retain(|id, _| members.iter().any(|member| member.id == *id));
        let is_starting = time_ms - *self.first_poll_ms.get_or_insert(time_ms) < STARTING_MS;
        let is_reconnecting = self
            .resumed_ms
            .is_some_and(|resumed| (time_ms - resumed).abs() < RECONNECTING_MS);
        let others = || members.iter().filter(|member| member.id != own);
        let is_alone = others().all(|member| member.status.is_none());
        let was_running = |id| matches!(self.seen.get(id), Some(Seen::Running { .. }));
        // One member that is cut off is more likely than several that stop at once, and it cannot tell which is the case.
        let lost = others().filter(|member| was_running(&member.id)).count();
        let is_cut_off = is_alone && (self.is_cut_off || (lost > 1 && !is_reconnecting));
        if std::mem::replace(&mut self.is_cut_off, is_cut_off) != is_cut_off {
            let text = if is_cut_off {
                "Reaches no other member. Either it is partitioned from them, or they have all stopped."
            } else {
                "Reaches other members again."
            };
            add(time_ms, own, is_cut_off, text.into());
        }
        for member in members {
            let before = self.seen.get(&member.id).copied();
            let Some(status) = &member.status else {
                let is_excused = is_cut_off || is_reconnecting || (is_starting && before.is_none());
                if !is_excused && self.seen.insert(member.id, Seen::Silent) != Some(Seen::Silent) {
                    add(
                        time_ms,
                        member.id,
                        true,
                        format!("Does not respond: {}.", member.error),
                    );
                }
                continue;
            };
            let uptime_us = status.uptime_us;
            self.seen.insert(member.id, Seen::Running { uptime_us });
            match before {
                Some(Seen::Silent) => add(time_ms, member.id, false, "Reachable again.".into()),
                Some(Seen::Running { uptime_us: old }) if uptime_us < old => {
                    add(time_ms - uptime_us / 1000, member.id, true, "Restarted.".into());
                }
                Some(Seen::Running { .. }) | None => {}
            }
        }
    }
}
