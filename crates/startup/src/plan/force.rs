//! Decides what `--force-new-cluster` means at this start.
//!
//! The flag often stays in a unit file. Obeying it at a later start would discard the writes that this member has missed,
//! and shut down the members that have them. So it acts only if the previous start did not have it. A member that cannot
//! tell, and has others to lose, refuses to start.

use super::{Entry, Step, Stored};
use crate::divergence::{Profile, overlap, refuses_force};
use crate::files::error::REJOIN;
use crate::{Refusal, Settings};
use state_machine::membership::Member;
use support::seeded_bugs::seeded_bug;

/// The way to force a member whose flag is spent.
pub(crate) const FORCE_AGAIN: &str = "to force it again, stop it and run `quorateutl member force`";

support::seeded_bugs::declare! {
    /// Bugs that the simulator's operator must find.
    pub enum ForceFlagBug {
        /// A flag that has stayed in the settings forces the member at every start.
        ActsAgain,
        /// The flag counts as new if the record of its use is damaged.
        LostHistoryRenewsFlag,
        /// The flag is spent although a crash has interrupted its forced recovery.
        InterruptionSpendsFlag,
    }
}

/// The meaning of the flag, or of a request of `quorateutl member force`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Force {
    Absent,
    /// An operator has just asked for it.
    New,
    /// An earlier start has begun it.
    Interrupted,
    /// It has done its work, and this is an ordinary restart.
    Spent,
    /// It may be new or spent, for this reason.
    Unclear(&'static str),
}

type Responses<'a> = [(&'a String, &'a Profile)];

#[seeded_bug(ForceFlagBug::ActsAgain, history.has_unfinished_force() => true)]
#[seeded_bug(ForceFlagBug::InterruptionSpendsFlag, history.has_unfinished_force() => false)]
#[seeded_bug(ForceFlagBug::LostHistoryRenewsFlag, stored.has_lost_history => false)]
pub(super) fn meaning(settings: &Settings, stored: &Stored, responses: &Responses<'_>) -> Force {
    let (own, history) = (&stored.profile, &stored.history);
    let has_peers = own.members.len() > 1;
    if !settings.force_new_cluster {
        return Force::Absent;
    }
    if history.has_old_force_flag(settings) {
        if history.has_unfinished_force() {
            return Force::Interrupted;
        }
        let has_address = history.forced_at == settings.peer_urls
            || is_in_place(settings, own)
            || responses.iter().any(|(_, other)| counts_on(settings, own, other));
        if has_peers && !has_address {
            return Force::Unclear(
                "the previous start had the flag too, but at another address, so this may be a moved member or a copy",
            );
        }
        return Force::Spent;
    }
    if settings.force_request.is_some() {
        return Force::New;
    }
    // etcd leaves no record of the flag. A cluster that still has its quorum shows that no recovery is under way.
    if stored.etcd_peers.is_some() && has_quorum(settings, own, responses) {
        return Force::Spent;
    }
    if stored.has_lost_history && has_peers {
        return Force::Unclear("member/history, which records the use of the flag, is damaged or missing");
    }
    Force::New
}

/// Returns whether the member runs at the address that its own list has for it. A copy on a test machine does not.
fn is_in_place(settings: &Settings, own: &Profile) -> bool {
    own.own_entry()
        .is_some_and(|entry| overlap(&entry.peer_urls, &settings.peer_urls))
}

/// Returns whether `other` belongs to the same cluster, and lists this member at its present address.
fn counts_on(settings: &Settings, own: &Profile, other: &Profile) -> bool {
    let listed = other.member_at(&settings.peer_urls);
    !own.is_foreign_to(other) && listed.is_some_and(|member| member.id.0 == own.record().member)
}

/// Returns whether other members respond, and make a quorum with this one.
fn has_quorum(settings: &Settings, own: &Profile, responses: &Responses<'_>) -> bool {
    let peers = || {
        responses
            .iter()
            .filter(|(_, other)| counts_on(settings, own, other))
    };
    let is_up = |voter: &&Member| {
        voter.id.0 == own.record().member || peers().any(|(url, _)| voter.peer_urls.contains(url))
    };
    peers().any(|(_, other)| other.voters().filter(is_up).count() > other.voters().count() / 2)
}

/// Returns the refusal for [`Force::Unclear`].
pub(super) fn refuse_unclear(reason: &str) -> Step {
    Step::Stop(
        Refusal::UnclearForce,
        format!(
            "cannot tell whether --force-new-cluster was left over from an earlier recovery: {reason}. The data here is \
             unchanged. To continue as a member of its cluster, remove the flag. To remove all other members, run \
             `quorateutl member force` and start again"
        ),
    )
}

/// Returns the step for [`Force::New`].
pub(super) fn begin(settings: &Settings, own: &Profile, responses: &Responses<'_>) -> Step {
    let has_successor = |other: &Profile| {
        (own.shares_founding(other) && other.has_leader() && other.has_removed(own.record().member))
            && other.member_at(&settings.peer_urls).is_some()
    };
    if let Some((url, _)) = responses.iter().find(|(_, other)| has_successor(other)) {
        return Step::Stop(
            Refusal::AddressTaken,
            format!(
                "the member has been permanently removed from the cluster at {url}, which works, and has given this address to \
             another member. The data here is unchanged. Force it at another address, or stop that cluster first"
            ),
        );
    }
    // A copy at another address gets no clients of the cluster.
    match responses
        .iter()
        .find(|(url, other)| is_in_place(settings, own) && refuses_force(own, url, other))
    {
        Some((url, _)) => Step::Stop(
            Refusal::SecondForce,
            format!(
                "the member at {url} was already forced to a new cluster, and --force-new-cluster belongs on one member only. \
             The data here is unchanged. Stop that cluster first, or join it: {REJOIN}"
            ),
        ),
        None => Step::Run(Entry::Force),
    }
}
