//! Decisions of automatic member replacement.
//!
//! The leader takes one step for each request of a member that wants to join or to vote. A step depends only on the
//! current members and their health, so a new leader continues where the previous one stopped.
//!
//! A member that has lost its data must not return under its old ID, because it has forgotten its votes. Replacing it takes
//! three membership changes, and the new process repeats its request until it is a voter. No plan is stored in the log,
//! because etcd couldn't apply one, and a plan can become wrong while it waits.
//!
//! - A name or URL in a request proves nothing. Otherwise, a copied configuration could remove a member that is merely
//!   restarting.
//! - The old voter is removed before the new one is promoted, because four voters with one missing would need all three of
//!   the others.
//! - An absent member is only removed when there is a successor. Otherwise the cluster gains nothing, and the member can't
//!   come back.

use crate::membership::{Cluster, Member};
use model::MemberId;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use thiserror::Error;

support::seeded_bugs::declare! {
    /// Bugs that the model of this module must find.
    pub(crate) enum SuccessorBug {
        /// A voter is removed although its successor cannot be added.
        RemovesWithoutPlace,
        /// A voter without data is added although the others are not a quorum without it.
        QuorumNeedsSuccessor,
    }
}

/// Settings of automatic replacement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplacementPolicy {
    /// Number of voters up to which learners are promoted.
    pub target_voters: usize,
    /// Time without contact after which a member may be replaced.
    pub replace_after: Duration,
    /// Maximum number of learners.
    pub learners_max: usize,
}

/// State of a member as the leader sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Health {
    /// It has a stable connection, and keeps up with the log.
    Healthy,
    /// It responds, but is behind or has only just connected.
    CatchingUp,
    /// It has not responded for this time.
    Absent(Duration),
}

/// The next action of the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplacementStep {
    /// Add the requesting process as a learner.
    AddLearner,
    /// Promote the requesting learner.
    Promote(MemberId),
    /// Remove another member to make room.
    Remove(MemberId, RemovalReason),
    /// The request is fulfilled: its sender is this member.
    Done(MemberId),
    /// Change nothing now.
    Wait(WaitReason),
}

/// The next action of the leader for a process with an empty data directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admission {
    /// Add it as a voter.
    AddVoter,
    /// Any other action.
    Step(ReplacementStep),
}

/// The reason for removing a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[allow(missing_docs)]
pub enum RemovalReason {
    #[error("a process with an empty data directory serves its peer URL")]
    LostData,
    #[error("it has not responded for {} s", .0.as_secs())]
    Absent(Duration),
}

/// The reason why a request cannot be fulfilled yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[allow(missing_docs)]
pub enum WaitReason {
    #[error("member {0} has the same peer URL and still responds")]
    UrlInUse(MemberId),
    #[error("too few voters are healthy for a safe change")]
    TooFewHealthy,
    #[error(
        "another replacement is in progress: learner {0} does not vote yet; if you added it by hand, promote or remove it"
    )]
    InProgress(MemberId),
    #[error(
        "the cluster has as many learners as --max-learners allows; raise it on every member, or remove a learner"
    )]
    TooManyLearners,
    #[error("the learner has not caught up with the leader")]
    CatchingUp,
    #[error(
        "the cluster has enough voters, and none has been absent for --replace-after; this member stands by as a spare"
    )]
    Standby,
    #[error("the learner is not a member of the cluster")]
    NotMember,
}

/// Input of a decision.
pub struct Replacement<'a> {
    /// Settings of the leader.
    pub policy: ReplacementPolicy,
    /// Members, with all committed changes applied.
    pub cluster: &'a Cluster,
    /// Returns the health of a member.
    pub health: &'a dyn Fn(MemberId) -> Health,
    /// Returns whether a member has acknowledged any entry to this leader.
    pub has_entries: &'a dyn Fn(MemberId) -> bool,
}

impl Replacement<'_> {
    /// Returns the next step for a process with an empty data directory. The caller must have verified that this
    /// process serves all of `peer_urls`, which are sorted.
    pub(crate) fn admit(&self, peer_urls: &[String]) -> ReplacementStep {
        let shares_url = |member: &&Member| member.peer_urls.iter().any(|url| peer_urls.contains(url));
        if let Some(holder) = self.cluster.members().find(shares_url) {
            return self.take_over(holder, peer_urls);
        }
        if self.cluster.learners().count() < self.policy.learners_max {
            return ReplacementStep::AddLearner;
        }
        match self.longest_absent(self.cluster.learners()) {
            Some((time, id)) => ReplacementStep::Remove(id, RemovalReason::Absent(time)),
            None => ReplacementStep::Wait(WaitReason::TooManyLearners),
        }
    }

    /// Like `Replacement::admit`, but also for a cluster without a place for a learner. Removes a voter only if a successor
    /// can take its place. `has_standby` is whether one of the learners asks to vote.
    #[seeded_bug(SuccessorBug::RemovesWithoutPlace, can_vote_with(voters - 1) => true)]
    #[seeded_bug(SuccessorBug::QuorumNeedsSuccessor, others.div_ceil(2) => others / 2)]
    pub fn admit_successor(&self, peer_urls: &[String], has_standby: bool) -> Admission {
        let (step, learners) = (self.admit(peer_urls), self.cluster.learners());
        let lasting = learners
            .filter(|learner| self.overdue(learner.id).is_none())
            .count();
        if has_standby || lasting < self.policy.learners_max {
            return Admission::Step(step);
        }
        let no_place = ReplacementStep::Wait(WaitReason::TooManyLearners);
        let voters = self.cluster.voters().count();
        // A learner may be about to vote. Without one, the process can vote at once if the quorum does not need it.
        let can_vote_with = |others: usize| {
            lasting == 0 && others < self.policy.target_voters && self.healthy_voters() > others.div_ceil(2)
        };
        let removal = match step {
            ReplacementStep::Remove(id, _) if self.cluster.voters().any(|voter| voter.id == id) => Some(step),
            _ if step != no_place => return Admission::Step(step),
            _ if can_vote_with(voters) => return Admission::AddVoter,
            _ => self
                .longest_absent(self.cluster.voters())
                .map(|(time, id)| ReplacementStep::Remove(id, RemovalReason::Absent(time))),
        };
        Admission::Step(removal.filter(|_| can_vote_with(voters - 1)).unwrap_or(no_place))
    }

    /// Returns the next step for a learner that asks to vote.
    pub fn promote(&self, id: MemberId) -> ReplacementStep {
        match self.cluster.member(id) {
            None => return ReplacementStep::Wait(WaitReason::NotMember),
            Some(member) if !member.is_learner => return ReplacementStep::Done(id),
            Some(_) => {}
        }
        if (self.health)(id) != Health::Healthy {
            return ReplacementStep::Wait(WaitReason::CatchingUp);
        }
        if self.lacks_voters() {
            return self.with_healthy_quorum(ReplacementStep::Promote(id));
        }
        // The removal comes first, because a promotion would raise the quorum while a voter is missing.
        match self.longest_absent(self.cluster.voters()) {
            Some((time, id)) => {
                self.with_healthy_quorum(ReplacementStep::Remove(id, RemovalReason::Absent(time)))
            }
            None => ReplacementStep::Wait(WaitReason::Standby),
        }
    }

    /// Returns the next step for a process at the address of `holder`.
    fn take_over(&self, holder: &Member, peer_urls: &[String]) -> ReplacementStep {
        if !matches!((self.health)(holder.id), Health::Absent(_)) {
            return ReplacementStep::Wait(WaitReason::UrlInUse(holder.id));
        }
        // An ID that was in use must not return: the other members rely on its votes and acknowledgements.
        if !holder.is_started() && !(self.has_entries)(holder.id) && holder.peer_urls == peer_urls {
            return ReplacementStep::Done(holder.id);
        }
        let removal = ReplacementStep::Remove(holder.id, RemovalReason::LostData);
        if holder.is_learner {
            return removal;
        }
        let mut learners = self.cluster.learners();
        match learners.find(|learner| self.overdue(learner.id).is_none()) {
            Some(learner) if self.lacks_voters() => ReplacementStep::Wait(WaitReason::InProgress(learner.id)),
            _ => self.with_healthy_quorum(removal),
        }
    }

    fn lacks_voters(&self) -> bool {
        self.cluster.voters().count() < self.policy.target_voters
    }

    /// Allows a step if a majority of the voters is healthy. It remains one without an absent voter, and with a further
    /// healthy one.
    fn with_healthy_quorum(&self, step: ReplacementStep) -> ReplacementStep {
        match self.healthy_voters() > self.cluster.voters().count() / 2 {
            true => step,
            false => ReplacementStep::Wait(WaitReason::TooFewHealthy),
        }
    }

    fn healthy_voters(&self) -> usize {
        self.cluster
            .voters()
            .filter(|voter| (self.health)(voter.id) == Health::Healthy)
            .count()
    }

    /// Returns how long a member has been absent, if that is long enough to replace it.
    fn overdue(&self, id: MemberId) -> Option<Duration> {
        match (self.health)(id) {
            Health::Absent(time) if time >= self.policy.replace_after => Some(time),
            _ => None,
        }
    }

    fn longest_absent<'m>(&self, members: impl Iterator<Item = &'m Member>) -> Option<(Duration, MemberId)> {
        members
            .filter_map(|member| Some((self.overdue(member.id)?, member.id)))
            .max()
    }
}

#[cfg(test)]
mod tests {
    use super::ReplacementStep::*;
    use super::*;
    use model::ClusterId;

    const LONG: Duration = Duration::from_secs(300);

    fn urls(id: u64) -> Vec<String> {
        vec![format!("http://m{id}:1")]
    }

    /// Decides for members 1, 2, …, with one letter each: Healthy, Catching up, Restarting, Gone, or Never started.
    /// Learners have small letters.
    fn decide<T>(members: &str, target_voters: usize, request: impl Fn(&Replacement<'_>) -> T) -> T {
        let state = |id: MemberId| members.as_bytes()[id.0 as usize - 1].to_ascii_uppercase();
        let member = |(id, letter): (u64, char)| Member {
            is_learner: letter.is_lowercase(),
            name: if state(MemberId(id)) == b'N' { "" } else { "m" }.to_owned(),
            ..Member::unnamed(MemberId(id), urls(id))
        };
        request(&Replacement {
            policy: ReplacementPolicy {
                target_voters,
                replace_after: LONG,
                learners_max: 1,
            },
            cluster: &Cluster::from_members(ClusterId(1), (1..).zip(members.chars()).map(member).collect()),
            health: &|id| match state(id) {
                b'H' => Health::Healthy,
                b'C' => Health::CatchingUp,
                b'G' => Health::Absent(LONG),
                _ => Health::Absent(LONG / 2),
            },
            has_entries: &|id| state(id) != b'N',
        })
    }

    #[test]
    fn an_empty_process_never_gets_an_id_that_was_in_use() {
        for (members, target, address, expected) in [
            ("HHR", 3, 3, Remove(MemberId(3), RemovalReason::LostData)),
            ("HH", 3, 3, AddLearner),
            ("HHn", 3, 3, Done(MemberId(3))),
            ("HHN", 3, 3, Done(MemberId(3))),
            ("HHr", 3, 3, Remove(MemberId(3), RemovalReason::LostData)),
            ("HHC", 3, 3, Wait(WaitReason::UrlInUse(MemberId(3)))),
            ("HCR", 3, 3, Wait(WaitReason::TooFewHealthy)),
            ("HHHRc", 5, 4, Wait(WaitReason::InProgress(MemberId(5)))),
            ("HHHRg", 5, 4, Remove(MemberId(4), RemovalReason::LostData)),
            ("HHGr", 3, 9, Wait(WaitReason::TooManyLearners)),
            ("HHGg", 3, 9, Remove(MemberId(4), RemovalReason::Absent(LONG))),
        ] {
            assert_eq!(
                decide(members, target, |state| state.admit(&urls(address))),
                expected,
                "{members}"
            );
        }
    }

    #[test]
    fn a_learner_replaces_only_a_voter_that_is_gone() {
        for (members, expected) in [
            ("hHHH", Wait(WaitReason::Standby)),
            ("hHHR", Wait(WaitReason::Standby)),
            ("cHHG", Wait(WaitReason::CatchingUp)),
            ("hHHG", Remove(MemberId(4), RemovalReason::Absent(LONG))),
            ("hHH", Promote(MemberId(1))),
            ("HHH", Done(MemberId(1))),
        ] {
            assert_eq!(
                decide(members, 3, |state| state.promote(MemberId(1))),
                expected,
                "{members}"
            );
        }
    }

    fn succeed(members: &str, target: usize, places: usize, address: u64) -> Admission {
        decide(members, target, |state| {
            let policy = ReplacementPolicy {
                learners_max: places,
                ..state.policy
            };
            Replacement { policy, ..*state }.admit_successor(&urls(address), false)
        })
    }

    /// Returns a cluster that loses a voter without getting the successor, or its quorum if the successor never starts.
    fn harmed_cluster() -> Option<String> {
        let mut clusters = ["H", "hH", "rH"].map(str::to_owned).to_vec();
        while let Some(members) = clusters.pop() {
            if members.len() < 5 {
                clusters.extend("HCRG".chars().map(|state| format!("{members}{state}")));
            }
            let places = members.matches(char::is_lowercase).count();
            for (target, address) in (2..=5).flat_map(|target| (2..=6).map(move |address| (target, address)))
            {
                let mut after = members.clone();
                match succeed(&members, target, places, address) {
                    Admission::Step(Remove(id, _)) => {
                        let state = after.remove(id.0 as usize - 1);
                        let is_lost = state == 'G' || (state == 'R' && id.0 == address);
                        if !is_lost || succeed(&after, target, places, 9) != Admission::AddVoter {
                            return Some(members);
                        }
                    }
                    Admission::AddVoter => {}
                    Admission::Step(_) => continue,
                }
                after.push('N');
                if after.len() > target || 2 * after.matches('H').count() <= after.len() {
                    return Some(members);
                }
            }
        }
        None
    }

    /// Fault: replicas have all places for learners, and the cluster stays one voter short.
    #[test]
    fn without_a_place_for_a_learner_the_successor_votes_at_once() {
        assert_eq!(
            succeed("HHR", 3, 0, 3),
            Admission::Step(Remove(MemberId(3), RemovalReason::LostData))
        );
        assert_eq!(
            succeed("HHG", 3, 0, 9),
            Admission::Step(Remove(MemberId(3), RemovalReason::Absent(LONG)))
        );
        assert_eq!(succeed("HH", 3, 1, 9), Admission::Step(AddLearner));
        assert_eq!(harmed_cluster(), None);
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, SuccessorBug, || harmed_cluster().is_some());

    /// Tries every request in every cluster of up to five voters and a learner.
    #[test]
    fn no_step_costs_the_quorum_or_a_member_that_responds() {
        let mut clusters = vec!["hH".to_owned(), "cH".to_owned(), "gH".to_owned()];
        while let Some(members) = clusters.pop() {
            if members.len() < 6 {
                clusters.extend("HCRGN".chars().map(|state| format!("{members}{state}")));
            }
            for (target, sender) in [3, 5]
                .into_iter()
                .flat_map(|target| (0..8).map(move |id| (target, id)))
            {
                let step = decide(&members, target, |state| match sender {
                    0 => state.promote(MemberId(1)),
                    _ => state.admit(&urls(sender)),
                });
                let mut after = members.clone();
                match step {
                    Remove(id, _) if id.0 > 1 => {
                        let state = after.remove(id.0 as usize - 1);
                        assert!(
                            state == 'G' || (state == 'R' && id.0 == sender),
                            "{members}: {step:?}"
                        );
                    }
                    Promote(_) => {
                        after.make_ascii_uppercase();
                        assert!(after.len() <= target, "{members}: {step:?}");
                    }
                    _ => continue,
                }
                let voters = after.matches(char::is_uppercase).count();
                assert!(after.matches('H').count() > voters / 2, "{members}: {step:?}");
            }
        }
    }
}
