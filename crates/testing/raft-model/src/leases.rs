//! Lease renewals. They do not change the state, so the properties ask in every state whether one would succeed.

use crate::bug::Bug;
use crate::configuration::Id;
use crate::log::Log;
use crate::state::State;
use crate::world::World;
use crate::{grants, reads};

/// Returns whether the member renews the lease, once it has confirmed its leadership.
///
/// If it finds a revocation, it waits until that is applied or the term ends. The renewal fails in both cases.
pub(crate) fn renews(world: &World, state: &State, id: Id) -> bool {
    let member = &state.members[id];
    let index = match world.has(Bug::RenewalAtCommitIndex) {
        true => member.commit,
        false => grants::read_index(world, state, id),
    };
    member.is_leader
        && (member.has_committed_in_term() || world.has(Bug::RenewalBeforeFirstCommit))
        && !member.log.prefix(index).has_revocation()
}

/// Returns the entries that a renewal must respect, if the member can confirm its leadership now.
pub(crate) fn confirmed_entries(world: &World, state: &State, id: Id) -> Option<Log> {
    // The leader lease ends before the next election.
    if state.members[id].term == state.last_term {
        return Some(state.committed);
    }
    // A later leader can revoke the lease during a heartbeat round. That revocation is concurrent with the renewal.
    let round = state.read.filter(|_| reads::is_confirmed(world, state, id))?;
    Some(state.committed.prefix(round.must_see))
}
