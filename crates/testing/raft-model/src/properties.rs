//! Conditions that must hold in every state, and the goals that must hold in some.

use crate::configuration::{Change, Id};
use crate::log::FIRST_TERM;
use crate::state::{Member, Proof, State};
use crate::world::{Goal, World};
use crate::{leases, reads};
use stateright::Property;

/// Condition that must hold in every state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Invariant {
    /// No two members commit different entries at an index.
    Agreement,
    /// An entry that any member has committed is durable on a quorum, from that moment on.
    Durability,
    /// An entry that any member commits is in the log of every leader of a later term.
    LeaderCompleteness,
    /// A read sees every entry that any member had committed when it began.
    FreshReads,
    /// A leader does not renew a lease whose revocation any member has committed.
    NoRenewalAfterRevocation,
    /// A removal is first committed by a leader. The removed member may exit as soon as it learns of the commit.
    NoEarlyExit,
}

impl Invariant {
    pub(crate) const ALL: [Invariant; 6] = [
        Invariant::Agreement,
        Invariant::Durability,
        Invariant::LeaderCompleteness,
        Invariant::FreshReads,
        Invariant::NoRenewalAfterRevocation,
        Invariant::NoEarlyExit,
    ];

    pub(crate) fn property(self) -> Property<World> {
        let always = Property::<World>::always;
        match self {
            Invariant::Agreement => always("agreement", |_, it| !it.violations.different_commits),
            Invariant::Durability => always("durability", is_durable),
            Invariant::LeaderCompleteness => {
                always("leader completeness", |_, it| !it.violations.incomplete_leader)
            }
            Invariant::FreshReads => always("fresh reads", is_fresh),
            Invariant::NoRenewalAfterRevocation => always("no renewal after revocation", respects_revocation),
            Invariant::NoEarlyExit => always("no early exit", |_, it| !it.violations.early_removal),
        }
    }
}

/// A leader commits a change, and entries after it, with the old configuration until it has applied the change. Either
/// quorum is enough, because each intersects the quorums of both.
fn is_durable(world: &World, state: &State) -> bool {
    let holders = state.select(|_, member| member.disk.starts_with(state.committed));
    match world.change(state.committed, state.committed.last_change()) {
        Some(change) => change.from.is_quorum(holders) || change.to.is_quorum(holders),
        None => world.initial.is_quorum(holders),
    }
}

fn is_fresh(world: &World, state: &State) -> bool {
    let served = state.read.zip(reads::served(world, state));
    served.is_none_or(|(read, (_, commit))| commit >= read.must_see)
}

fn respects_revocation(world: &World, state: &State) -> bool {
    let is_revoked = |id| leases::confirmed_entries(world, state, id).is_some_and(|it| it.has_revocation());
    !world.revocations
        || !state
            .ids()
            .any(|id| leases::renews(world, state, id) && is_revoked(id))
}

/// Returns the property that is discovered when a search reaches the goal.
pub(crate) fn reaches(goal: Goal) -> Property<World> {
    let sometimes = Property::<World>::sometimes;
    match goal {
        Goal::EarlyCommit => sometimes("early commit", |_, it| is_ahead(it, |_| true)),
        Goal::EarlyCommitAfterElection => sometimes("early commit after an election", |_, it| {
            is_ahead(it, |follower| follower.term > FIRST_TERM)
        }),
        Goal::EarlyCommitAfterChange => sometimes("early commit after a change", |_, it| {
            is_ahead(it, |follower| {
                follower.log.prefix(follower.commit).last_change() > 0
            })
        }),
        Goal::EarlyCommitAfterSnapshot => sometimes("early commit after a snapshot", |_, it| {
            is_ahead(it, |follower| (1..follower.commit).contains(&follower.snapshot))
        }),
        Goal::ImmediateAnswer => sometimes("immediate answer ahead of the leader's commit", |world, it| {
            let leader = it.read.and_then(|read| it.leader(read.term));
            matches!((reads::served(world, it), leader),
                (Some((Proof::Partner, commit)), Some(leader)) if commit > it.members[leader].commit)
        }),
        Goal::OrdinaryAnswer => sometimes("answer after heartbeats", |world, it| {
            matches!(reads::served(world, it), Some((Proof::Heartbeats, 1..)))
        }),
        Goal::TermQuery => sometimes("answer with term answers", |world, it| {
            matches!(reads::served(world, it), Some((Proof::TermAnswers(1..), 1..)))
        }),
        Goal::SnapshotInstalled => sometimes("snapshot installed", |_, it| {
            it.members
                .iter()
                .any(|member| member.snapshot > member.disk_snapshot)
        }),
        Goal::UnsyncedEntryLost => sometimes("leader loses an entry that a follower has", |_, it| {
            let has_lost = |id: Id, member: &Member| {
                let is_longer = |other: &Member| other.log.recency() > member.log.recency();
                member.term == it.last_term
                    && it.sent[member.term].leader.contains(id)
                    && it.members.iter().any(is_longer)
            };
            it.select(has_lost).count() > 0
        }),
        Goal::Renewal => sometimes("renewal by a deposed leader after heartbeats", |world, it| {
            let is_confirmed = |id| leases::confirmed_entries(world, it, id).is_some();
            it.ids().any(|id| {
                it.members[id].term < it.last_term && leases::renews(world, it, id) && is_confirmed(id)
            })
        }),
        Goal::RenewalHeldByGrant => sometimes("renewal waits for a granted revocation", |world, it| {
            let waits = |id, member: &Member| {
                member.is_leader
                    && member.has_committed_in_term()
                    && !member.log.prefix(member.commit).has_revocation()
                    && !leases::renews(world, it, id)
            };
            it.select(waits).count() > 0
        }),
        Goal::VoterAdded => sometimes("voter added", |world, it| {
            has_applied(world, it, |from, to, _| from == NONE && to == VOTER)
        }),
        Goal::VoterRemoved => sometimes("follower removed", |world, it| {
            has_applied(world, it, |from, to, is_leader| {
                from == VOTER && to == NONE && !is_leader
            })
        }),
        Goal::LeaderRemoved => sometimes("leader removed", |world, it| {
            has_applied(world, it, |_, to, is_leader| to == NONE && is_leader)
        }),
        Goal::LearnerAdded => sometimes("learner added", |world, it| {
            has_applied(world, it, |from, to, _| from == NONE && to == LEARNER)
        }),
        Goal::LearnerPromoted => sometimes("learner promoted", |world, it| {
            has_applied(world, it, |from, to, _| from == LEARNER && to == VOTER)
        }),
        Goal::VoterDemoted => sometimes("voter demoted", |world, it| {
            has_applied(world, it, |from, to, _| from == VOTER && to == LEARNER)
        }),
        Goal::JointEntered => sometimes("joint configuration entered", |world, it| {
            has_applied(world, it, |_, to, _| to == OUTGOING)
        }),
        Goal::JointLeft => sometimes("joint configuration left", |world, it| {
            has_applied(world, it, |from, _, _| from == OUTGOING)
        }),
    }
}

/// Returns whether such a follower has committed an entry of its term that its leader has not.
fn is_ahead(state: &State, condition: fn(&Member) -> bool) -> bool {
    state.members.iter().any(|follower| {
        let is_behind = |leader: Id| state.members[leader].commit < follower.commit;
        follower.has_committed_in_term()
            && condition(follower)
            && state.leader(follower.term).is_some_and(is_behind)
    })
}

type Role = [bool; 3];
const NONE: Role = [false, false, false];
const VOTER: Role = [true, false, false];
const OUTGOING: Role = [false, true, false];
const LEARNER: Role = [false, false, true];

/// Returns whether the last change that a leader has applied meets `condition` for any member. Its arguments are the
/// member's old role, its new role, and whether it is that leader.
fn has_applied(world: &World, state: &State, condition: fn(Role, Role, bool) -> bool) -> bool {
    let has = |leader: Id, member: &Member| {
        let matches = |Change { from, to }| {
            state
                .ids()
                .any(|id| condition(from.role(id), to.role(id), id == leader))
        };
        member.is_leader
            && world
                .change(member.log, member.applied_change)
                .is_some_and(matches)
    };
    state.select(has).count() > 0
}
