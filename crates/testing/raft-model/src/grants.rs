//! Grants, early commits, and the read index that covers them.

use crate::bug::Bug;
use crate::configuration::Id;
use crate::log::{FIRST_TERM, Index};
use crate::state::{Member, State};
use crate::world::World;

/// Step of one member.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Step {
    /// Sends a grant to all partners. The network can lose it for any of them.
    Grant(Index),
    /// Commits as follower, by a grant.
    CommitEarly(Index),
}

/// Returns H: no member has committed more in the term of this leader.
pub(crate) fn read_index(world: &World, state: &State, leader: Id) -> Index {
    let Member {
        commit, grant_sent, ..
    } = state.members[leader];
    if world.has(Bug::ReadIndexLoweredToReports) {
        // The most careful form of the bug: every member reports, and no report is late.
        let reported = state.members.iter().map(|member| member.commit).max();
        return commit.max(grant_sent.min(reported.unwrap_or(0)));
    }
    commit.max(grant_sent)
}

/// Offers every step that the member can take.
pub(crate) fn steps(world: &World, state: &State, id: Id, offer: &mut impl FnMut(Step)) {
    let member = &state.members[id];
    if member.is_leader {
        let index = match world.has(Bug::GrantBeforeLeaderSync) {
            true => member.log.last_index(),
            false => member.durable(),
        };
        if member.has_committed_in_term()
            && (!member.has_pending_change() || world.has(Bug::GrantAcrossRemoval))
            && index > member.commit.max(member.grant_sent)
            && state
                .ids()
                .any(|follower| gets_grants(world, member, id, follower))
        {
            offer(Step::Grant(index));
        }
        return;
    }
    if world.has(Bug::FollowerCountsVoters) {
        let leader = state.sent[member.term].leader;
        if !member.configuration(world).is_quorum(leader.with(id)) {
            return;
        }
    }
    let highest = match world.has(Bug::GrantUsedInLaterTerm) {
        true => (FIRST_TERM..=member.term).fold(0, |highest, term| member.grants[term].max(highest)),
        false => member.grants[member.term],
    };
    for index in (1..=highest).filter_map(|grant| early_commit(world, member, grant)) {
        if !state.is_committed(member.log, index) {
            offer(Step::CommitEarly(index));
        }
    }
}

fn gets_grants(world: &World, leader: &Member, id: Id, follower: Id) -> bool {
    let configuration = leader.configuration(world);
    configuration.is_partner(id, follower)
        || world.has(Bug::GrantUsedByLearner) && configuration.learners.contains(follower)
        || world.has(Bug::FollowerCountsVoters) && follower != id && configuration.voters.contains(follower)
}

/// Returns the index that a follower may commit with a grant of its term.
fn early_commit(world: &World, follower: &Member, grant: Index) -> Option<Index> {
    let is_of_term = |index| follower.term_at(index) == follower.term;
    if !is_of_term(grant) && !world.has(Bug::GrantedEntryUnchecked) {
        return None;
    }
    let index = if world.has(Bug::CommitBeforeOwnSync) {
        grant
    } else if world.has(Bug::GrantWithoutLimit) {
        follower.durable()
    } else {
        grant.min(follower.durable())
    };
    (is_of_term(index) || world.has(Bug::CommittedEntryUnchecked)).then_some(index)
}

/// Takes a step that [`steps`] has offered.
pub(crate) fn take(world: &World, state: &mut State, id: Id, step: Step) {
    match step {
        Step::Grant(index) => {
            for follower in state.ids() {
                if gets_grants(world, &state.members[id], id, follower) {
                    send(state, id, follower, index);
                }
            }
        }
        Step::CommitEarly(index) => state.commit(world, id, index),
    }
}

/// Puts a grant into the network.
pub(crate) fn send(state: &mut State, leader: Id, follower: Id, index: Index) {
    let Member { term, grant_sent, .. } = state.members[leader];
    state.members[leader].grant_sent = grant_sent.max(index);
    let highest = &mut state.members[follower].grants[term];
    *highest = index.max(*highest);
}

/// Removes grants for entries that their leader has committed, and grants that the term check will reject.
pub(crate) fn discard_obsolete(world: &World, state: &mut State) {
    for term in FIRST_TERM..=state.last_term {
        let commit = state
            .leader(term)
            .map_or(0, |leader| state.members[leader].commit);
        for member in state.members.iter_mut() {
            let is_rejected = member.term > term && !world.has(Bug::GrantUsedInLaterTerm);
            if is_rejected || member.grants[term] <= commit {
                member.grants[term] = 0;
            }
            if member.grant_sent <= member.commit {
                member.grant_sent = 0;
            }
        }
    }
}
