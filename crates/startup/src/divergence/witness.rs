//! The facts that a member attests to others from its own observations, without I/O.

use super::absences::{Absences, Finding};
use super::profile::Profile;
use crate::AuthorityBug;
use crate::founding::Stage;
use model::MemberId;
use state_machine::membership::Member;
use std::collections::{BTreeMap, BTreeSet};
use support::seeded_bugs::seeded_bug;

/// Time for which a read barrier counts as proof of a quorum.
const CONFIRMATION_MS: u64 = 5000;
/// Longest pause in the observation of an address. A member cannot join, write and lose its disk within it.
const PAUSE_MAX_MS: u64 = 2000;

/// The times of day, in milliseconds, between which another member has made its profile.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RoundTrip {
    pub(crate) sent: u64,
    pub(crate) received: u64,
}

/// The observations of a running member.
#[derive(Default)]
pub(crate) struct Witness {
    pub(crate) absences: Absences,
    now: u64,
    /// The processes with another history after whose response a quorum has confirmed a read, with the time.
    confirmed: BTreeMap<u64, u64>,
    /// The members that have never run, with the last time at which that was certain.
    unused: BTreeMap<u64, u64>,
}

impl Witness {
    pub(crate) fn new(absences: Absences) -> Witness {
        Witness {
            absences,
            ..Witness::default()
        }
    }

    /// Returns the time of day of the last observation, in milliseconds.
    pub(crate) fn now(&self) -> u64 {
        self.now
    }

    #[seeded_bug(AuthorityBug::UnwatchedAddressUnused, now.abs_diff(*at) <= PAUSE_MAX_MS => true)]
    pub(crate) fn observe(&mut self, now: u64, own: &Profile, is_connected: &dyn Fn(MemberId) -> bool) {
        self.now = now;
        let peers = own.peers().map(|member| (member, is_connected(member.id)));
        self.absences.observe(now, own.has_leader(), peers);
        self.confirmed
            .retain(|_, at| own.has_leader() && now.abs_diff(*at) <= CONFIRMATION_MS);
        self.unused.retain(|_, at| now.abs_diff(*at) <= PAUSE_MAX_MS);
        // A leader knows of every member that has been part of a quorum.
        if own.has_leader() && own.status.is_ready {
            let unstarted = own.peers().filter(|member| member.client_urls.is_empty());
            self.unused = unstarted.map(|member| (member.id.0, now)).collect();
        }
    }

    /// Handles a read barrier that began after the response of this process. A member alone can name a leader that is gone.
    pub(crate) fn on_quorum(&mut self, process: u64) {
        self.confirmed.insert(process, self.now);
    }

    /// Handles the sign that the machine of a member is reachable, and runs no process with data.
    pub(crate) fn on_vacancy(&mut self, member: MemberId) {
        self.unused.entry(member.0).and_modify(|at| *at = self.now);
    }

    /// Returns the members that have never run.
    pub(crate) fn unused(&self) -> BTreeSet<u64> {
        self.unused.keys().copied().collect()
    }

    /// Returns the finding about a process as other members may rely on it.
    pub(crate) fn attest(&self, process: u64, finding: Finding) -> Finding {
        match finding {
            Finding::KeptWorking if !self.confirmed.contains_key(&process) => Finding::Unknown,
            finding => finding,
        }
    }
}

/// Returns the number of the process that has responded at `url`, and the state of this cluster when its history began.
/// `None` unless another history has the place of a member there.
pub(crate) fn examine(
    absences: &Absences,
    own: &Profile,
    url: &str,
    other: &Profile,
    times: RoundTrip,
) -> Option<(u64, Finding)> {
    let (Member { id, .. }, details) = (own.place_of(url, other)?, other.details.as_ref()?);
    // Founders that still wait for each other serve no client.
    if !own.is_foreign_to(other) || other.record().stage == Stage::New {
        return None;
    }
    let began = |at: u64| match details.age_ms {
        // A disk that was rolled back has the age of the cluster.
        _ if own.shares_founding(other) => absences.left_at(id.0),
        Some(age) => at.checked_sub(age),
        None => (!details.has_served).then_some(at),
    };
    let finding = |at: u64| {
        began(at)
            .filter(|_| at > 0)
            .map(|began| absences.finding(id.0, began))
    };
    let agreed = finding(times.sent).filter(|first| Some(*first) == finding(times.received));
    Some((details.process, agreed.unwrap_or(Finding::Unknown)))
}
