//! The times at which other members were absent and the cluster had no quorum, without I/O.
//!
//! They separate a disaster recovery from a mistake: an operator restores a cluster after it has lost its quorum, and not
//! while it works. All times are milliseconds of this machine's clock. Other members report only ages, so clocks need not agree.
//!
//! A member writes this record only while a peer is absent, at first every second and later every minute, so a crash can
//! extend an outage by at most that interval. From the record and the age of a diverged peer's history, it concludes
//! whether its own cluster had a quorum when that history began. It sends this conclusion with its profile.
//!
//! - To conclude that the cluster kept working, it needs a read barrier after the peer's response, because its leader may
//!   already be gone.
//! - To conclude that there was no quorum, it needs enough voters to overlap every quorum. A running member ignores outages
//!   under ten seconds.
//! - If the record is missing, the clock was set back, or the time is at the edge of an outage, there is no conclusion.
//!   Both sides then keep running and report the conflict.

use crate::AuthorityBug;
use serde::{Deserialize, Serialize};
use state_machine::membership::Member;
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// Time for which a connection can outlive the machine at its other end.
const DISCONNECT_MS: u64 = 10_000;
/// Longest time without a leader that is not recorded. Observations are less than a second apart.
const ELECTION_MS: u64 = 2000;
/// Shortest outage of a running member that an operator can have responded to.
const OUTAGE_MIN_MS: u64 = 10_000;
/// Time by which two members can disagree about the end of an outage.
const MARGIN_MS: u64 = 1000;
const OUTAGES_MAX: usize = 32;
/// Time of service after which a history has too many writes to lose, unless an operator decides so.
pub(super) const SERVICE_MAX_MS: u64 = 30_000;

/// The state of this cluster when another history began to serve at the address of one of its members.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Finding {
    /// It had a quorum, and has had one since.
    KeptWorking,
    /// The member that reports this was not part of a quorum.
    NoQuorum,
    /// That member was at its address later, so the other history has begun somewhere else.
    Elsewhere,
    /// The record does not show it.
    #[serde(other)]
    Unknown,
}

/// The file `member/absences`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Absences {
    /// Time since which all outages are listed; `None` before the first observation.
    known_since: Option<u64>,
    observed_at: u64,
    /// The last time with a leader.
    led_at: u64,
    members: BTreeMap<u64, Presence>,
    outages: Vec<Outage>,
    /// Whether this process has known a leader.
    #[serde(skip)]
    was_led: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Presence {
    peer_urls: Vec<String>,
    is_absent: bool,
    /// The earliest time at which that can have begun.
    since: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Outage {
    from: u64,
    to: u64,
    /// Whether this member was down for a part of it.
    was_down: bool,
}

impl Outage {
    fn is_long(&self) -> bool {
        self.to.saturating_sub(self.from) >= OUTAGE_MIN_MS
    }
}

impl Absences {
    /// Takes note of the leader, and of the other members with whether each is connected.
    pub(crate) fn observe<'a>(
        &mut self,
        now: u64,
        has_leader: bool,
        peers: impl Iterator<Item = (&'a Member, bool)>,
    ) {
        // After the clock was set back, the recorded times mean nothing.
        let is_new = self.known_since.is_none() || now + MARGIN_MS < self.observed_at;
        if is_new {
            *self = Absences {
                known_since: Some(now),
                led_at: now,
                ..Absences::default()
            };
        }
        let presences = peers.map(|(member, is_connected)| {
            let known = self
                .members
                .get(&member.id.0)
                .filter(|known| known.peer_urls == member.peer_urls);
            let since = match known {
                Some(known) if known.is_absent != is_connected => known.since,
                Some(known) if !is_connected => {
                    known.since.max(self.observed_at.saturating_sub(DISCONNECT_MS))
                }
                None if is_new && !is_connected => 0,
                Some(_) | None => now,
            };
            let peer_urls = member.peer_urls.clone();
            (
                member.id.0,
                Presence {
                    peer_urls,
                    is_absent: !is_connected,
                    since,
                },
            )
        });
        (self.members, self.observed_at) = (presences.collect(), now);
        if has_leader {
            self.outages.extend(self.present_outage());
            (self.led_at, self.was_led) = (now, true);
        }
        if self.outages.len() > OUTAGES_MAX {
            self.known_since = Some(self.outages.remove(0).to);
        }
    }

    fn present_outage(&self) -> Option<Outage> {
        let outage = Outage {
            from: self.led_at,
            to: self.observed_at,
            was_down: !self.was_led,
        };
        (outage.was_down || outage.to > outage.from + ELECTION_MS).then_some(outage)
    }

    /// Returns a time at which an absent member had just left.
    pub(crate) fn left_at(&self, member: u64) -> Option<u64> {
        let presence = self.members.get(&member).filter(|presence| presence.is_absent)?;
        Some((presence.since + DISCONNECT_MS).min(self.observed_at))
    }

    /// Returns the state of the cluster when a history at the address of `member` began.
    #[seeded_bug(AuthorityBug::RestoreAlwaysWins, Finding::KeptWorking => Finding::NoQuorum)]
    #[seeded_bug(AuthorityBug::OutagesForgotten, outage.to >= began => false)]
    pub(crate) fn finding(&self, member: u64, began: u64) -> Finding {
        let Some(presence) = self.members.get(&member) else {
            return Finding::Unknown;
        };
        if !presence.is_absent || began < presence.since {
            return Finding::Elsewhere;
        }
        if self.known_since.is_none_or(|since| began < since) {
            return Finding::Unknown;
        }
        let present = self.present_outage();
        let mut later = self
            .outages
            .iter()
            .chain(&present)
            .filter(|outage| outage.to >= began);
        match later.clone().next().filter(|outage| outage.from <= began) {
            Some(outage) => {
                let is_within = present == Some(*outage) || began + MARGIN_MS <= outage.to;
                // The operator may have given that restore up, and brought this cluster back.
                let down: u64 = later
                    .skip(1)
                    .map(|later| later.to.saturating_sub(later.from))
                    .sum();
                let served = self.observed_at.saturating_sub(outage.to + down);
                match is_within && served < SERVICE_MAX_MS && (outage.was_down || outage.is_long()) {
                    true => Finding::NoQuorum,
                    false => Finding::Unknown,
                }
            }
            None if present.is_some() || later.any(Outage::is_long) => Finding::Unknown,
            None => Finding::KeptWorking,
        }
    }

    /// Returns whether the file must be written. A crash makes the time since its last write look like an outage, which
    /// matters only while a member is absent. A complete cluster therefore writes nothing.
    pub(crate) fn is_ahead_of(&self, saved: &Absences) -> bool {
        let absent = self.members.values().filter(|presence| presence.is_absent);
        let is_due = absent.map(|presence| presence.since).max().is_some_and(|since| {
            let interval = self.observed_at.saturating_sub(since) / 8;
            self.outages != saved.outages || self.led_at >= saved.led_at + interval.clamp(1000, 60_000)
        });
        is_due || self.members != saved.members
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::divergence::unnamed;

    /// Returns the record after one observation a second: `c` complete, `w` working without the member, `n` without a
    /// leader, and `.` killed.
    fn after(seconds: &str) -> Absences {
        let (member, mut record, mut saved) =
            (unnamed(1, Vec::new()), Absences::default(), Absences::default());
        for (second, state) in (100..).zip(seconds.chars()) {
            match state {
                '.' => record = serde_json::from_slice(&serde_json::to_vec(&saved).unwrap()).unwrap(),
                _ => record.observe(second * 1000, state != 'n', [(&member, state == 'c')].into_iter()),
            }
            if record.is_ahead_of(&saved) {
                saved = record.clone();
            }
        }
        record
    }

    #[test]
    fn the_finding_follows_from_the_time_at_which_the_other_history_began() {
        for (timeline, expected) in [
            ("cccww|www", Finding::KeptWorking),
            ("cccn|www", Finding::KeptWorking),
            ("cccww|www..nww", Finding::KeptWorking),
            ("cccww|www............nww", Finding::Unknown),
            ("cccww|www..n", Finding::Unknown),
            ("ccc..|..n", Finding::NoQuorum),
            ("cccwww..|..nwww..nww", Finding::NoQuorum),
            ("cccnnnnnn|nnnnnnww", Finding::NoQuorum),
            (&format!("ccc..|..n{}", "w".repeat(40)), Finding::Unknown),
            (&format!("ccc..|..nww{}n", ".".repeat(40)), Finding::NoQuorum),
            ("cccnn|nnww", Finding::Unknown),
            ("ccc..|ww", Finding::Unknown),
            ("ccc..|..ncc..n", Finding::Elsewhere),
            ("cc|ccccccccccccww", Finding::Elsewhere),
            ("|nww", Finding::Unknown),
        ] {
            let began = 99_500 + 1000 * timeline.find('|').unwrap() as u64;
            assert_eq!(
                after(&timeline.replace('|', "")).finding(1, began),
                expected,
                "{timeline}"
            );
        }
    }

    #[test]
    fn a_complete_cluster_writes_nothing() {
        assert!(!after(&"c".repeat(200)).is_ahead_of(&after("c")));
    }

    #[test]
    fn a_clock_that_was_set_back_proves_nothing() {
        let mut record = after("ccc...");
        record.observe(50_000, false, [(&unnamed(1, Vec::new()), false)].into_iter());
        assert_eq!(record.finding(1, 49_000), Finding::Unknown);
    }
}
