//! Raft as raft-rs 0.7 implements it: elections, replication, configuration changes, snapshots and crashes.

use crate::bug::Bug;
use crate::configuration::{Id, Members};
use crate::log::{FIRST_TERM, Index, Payload, Term};
use crate::state::{Member, Sent, State};
use crate::world::World;

/// Step of one member.
#[derive(Clone, Copy, PartialEq, Debug)]
#[expect(
    clippy::enum_variant_names,
    reason = "a leader steps down in Raft's own words"
)]
pub enum Step {
    /// Applies the changes up to `applied_change`, and wins the next term with the votes of `voters`.
    Win {
        applied_change: Index,
        voters: Members,
    },
    /// Receives a heartbeat of a later term.
    Follow(Term),
    /// Stops leading within the term, as after a failed quorum check.
    StepDown,
    Propose(Payload),
    /// Receives the next entry from the leader of its term.
    Append,
    /// Makes the next entry durable. A follower then acknowledges it.
    Sync,
    /// Commits as leader, by the acknowledgements of a quorum.
    Commit(Index),
    /// Applies the pending configuration change as leader.
    ApplyChange,
    /// Replaces the committed and durable entries with a snapshot.
    Compact,
    InstallSnapshot(Index),
    /// Crashes, and restarts with this commit index.
    Restart(Index),
}

/// Offers every step that the member can take.
pub(crate) fn steps(world: &World, state: &State, id: Id, offer: &mut impl FnMut(Step)) {
    let member = &state.members[id];
    if member.is_leader {
        leader_steps(world, state, id, offer);
    } else {
        follower_steps(world, state, id, offer);
        elections(world, state, id, offer);
    }
    for term in member.term + 1..=state.last_term {
        if state.sent[term].recipients.contains(id) {
            offer(Step::Follow(term));
        }
    }
    if member.disk != member.log {
        offer(Step::Sync);
    }
    let durable_commit = member.commit.min(member.durable());
    if world.snapshots && durable_commit > member.snapshot {
        let is_applied = member.log.prefix(durable_commit).last_change() <= member.applied_change;
        // Only a leader applies changes as a step of its own.
        if is_applied || !member.is_leader {
            offer(Step::Compact);
        }
    }
    if world.crashes {
        (lowest_commit_after_crash(world, member)..=durable_commit).for_each(|it| offer(Step::Restart(it)));
    }
}

/// Changes take effect when they are applied. A member whose commit index fell behind two changes in its log would
/// therefore campaign with a quorum that need not intersect the leader's.
fn lowest_commit_after_crash(world: &World, member: &Member) -> Index {
    match world.has(Bug::CommitLostAcrossTwoChanges) {
        true => member.disk_snapshot,
        false => member.disk_snapshot.max(member.disk.previous_change()),
    }
}

fn leader_steps(world: &World, state: &State, id: Id, offer: &mut impl FnMut(Step)) {
    let leader = &state.members[id];
    let configuration = leader.configuration(world);
    offer(Step::StepDown);
    if state.writes < world.writes {
        offer(Step::Propose(Payload::Write));
        if world.revocations {
            offer(Step::Propose(Payload::Revocation));
        }
    }
    if !leader.has_pending_change() {
        for (number, change) in world.changes.iter().enumerate() {
            if change.from == configuration {
                offer(Step::Propose(Payload::Change(number as u8)));
            }
        }
    } else if leader.log.prefix(leader.commit).last_change() > leader.applied_change {
        offer(Step::ApplyChange);
    }
    for index in leader.commit + 1..=leader.log.last_index() {
        let holders = state.select(|other, member| match other == id {
            true => member.durable() >= index,
            false => member.acknowledged[leader.term] >= index,
        });
        if leader.term_at(index) == leader.term && configuration.is_quorum(holders) {
            offer(Step::Commit(index));
        }
    }
}

fn follower_steps(world: &World, state: &State, id: Id, offer: &mut impl FnMut(Step)) {
    let follower = &state.members[id];
    let sent = &state.sent[follower.term];
    if !sent.recipients.contains(id) || sent.leader.contains(id) {
        return;
    }
    let matching = follower.log.matching(sent.log);
    if (follower.commit..sent.log.last_index()).contains(&matching) {
        offer(Step::Append);
    }
    // A snapshot that matches the log only raises the commit index.
    for index in matching.max(follower.commit) + 1..=sent.snapshot {
        let entries = sent.log.prefix(index);
        if world
            .configuration(entries, entries.last_change())
            .members()
            .contains(id)
        {
            offer(Step::InstallSnapshot(index));
        }
    }
}

fn elections(world: &World, state: &State, id: Id, offer: &mut impl FnMut(Step)) {
    let candidate = &state.members[id];
    if state.last_term == world.terms || candidate.disk != candidate.log {
        return;
    }
    // A vote leaves after its sync, which also covers the entries before it.
    let willing = state.select(|_, it| it.disk == it.log && it.log.recency() <= candidate.log.recency());
    // raft-rs does not campaign while a committed change is not applied.
    let oldest = candidate.log.prefix(candidate.commit).last_change();
    let newest = candidate.log.matching(state.committed).max(oldest);
    for applied_change in oldest..=newest {
        let configuration = world.configuration(candidate.log, applied_change);
        let is_change = applied_change == 0 || candidate.log.change(applied_change).is_some();
        if !is_change || !configuration.all_voters().contains(id) {
            continue;
        }
        for voters in (0..=willing.0).map(Members) {
            // A further vote has the same effect as a heartbeat.
            let is_needed =
                |it| it == id || !voters.contains(it) || !configuration.is_quorum(voters.without(it));
            if voters.contains(id)
                && voters.intersection(willing) == voters
                && configuration.is_quorum(voters)
                && state.ids().all(is_needed)
            {
                offer(Step::Win {
                    applied_change,
                    voters,
                });
            }
        }
    }
}

/// Takes a step that [`steps`] has offered.
pub(crate) fn take(world: &World, state: &mut State, id: Id, step: Step) {
    let member = &mut state.members[id];
    let sent = &mut state.sent[member.term];
    match step {
        Step::Win {
            applied_change,
            voters,
        } => win(world, state, id, applied_change, voters),
        Step::Follow(term) => follow(member, term),
        Step::StepDown => {
            if world.has(Bug::GrantUsedBySender) {
                member.grants[member.term] = member.grant_sent;
            }
            follow(member, member.term);
        }
        Step::Propose(payload) => {
            state.writes += u8::from(!matches!(payload, Payload::Change(_)));
            member.log.push(member.term, payload);
            sent.log = member.log;
        }
        Step::Append => {
            member.log = sent.log.prefix(member.log.matching(sent.log) + 1);
            // The append of a change carries a commit index that covers the change before it.
            let index = member.log.previous_change();
            state.commit(world, id, index);
        }
        Step::Sync => sync(state, id),
        Step::Commit(index) => state.commit(world, id, index),
        Step::ApplyChange => {
            member.applied_change = member.log.prefix(member.commit).last_change();
            sent.recipients = sent.recipients.union(member.configuration(world).members());
        }
        Step::Compact => {
            member.snapshot = member.commit.min(member.durable());
            member.disk_snapshot = member.snapshot;
            if member.is_leader {
                sent.snapshot = member.snapshot;
            }
        }
        Step::InstallSnapshot(index) => {
            (member.log, member.snapshot) = (sent.log.prefix(index), index);
            member.applied_change = member.log.last_change();
            state.commit(world, id, index);
        }
        Step::Restart(commit) => {
            follow(member, member.term);
            (member.log, member.snapshot, member.commit) = (member.disk, member.disk_snapshot, commit);
            member.applied_change = member.log.prefix(commit).last_change();
            state.read.take_if(|read| read.reader == id);
        }
    }
    while !world.slow_syncs && state.members[id].disk != state.members[id].log {
        sync(state, id);
    }
}

fn follow(member: &mut Member, term: Term) {
    (member.term, member.is_leader, member.grant_sent) = (term, false, 0);
}

fn win(world: &World, state: &mut State, id: Id, applied_change: Index, voters: Members) {
    state.commit(world, id, applied_change);
    state.last_term += 1;
    let term = state.last_term;
    for voter in state.ids().filter(|voter| voters.contains(*voter)) {
        follow(&mut state.members[voter], term);
    }
    let leader = &mut state.members[id];
    state.violations.incomplete_leader |= !leader.log.starts_with(state.committed);
    (leader.is_leader, leader.applied_change) = (true, applied_change);
    leader.log.push(term, Payload::Write);
    state.sent[term] = Sent {
        leader: Members::default().with(id),
        log: leader.log,
        snapshot: leader.snapshot,
        recipients: leader.configuration(world).members(),
    };
}

fn sync(state: &mut State, id: Id) {
    let member = &mut state.members[id];
    let index = member.snapshot.max(member.durable() + 1);
    (member.disk, member.disk_snapshot) = (member.log.prefix(index), member.snapshot);
    // A leader commits only entries of its term, so other acknowledgements have no effect.
    if !member.is_leader && member.log.term(index) == member.term {
        member.acknowledged[member.term] = index;
    }
}

/// Removes messages that cannot have an effect any more, so that they do not tell states apart.
pub(crate) fn discard_obsolete(state: &mut State) {
    for term in FIRST_TERM..=state.last_term {
        let commit = state.leader(term).map(|leader| state.members[leader].commit);
        for member in state.members.iter_mut() {
            if commit.is_none_or(|commit| member.acknowledged[term] <= commit) {
                member.acknowledged[term] = 0;
            }
        }
        if state.members.iter().all(|member| member.term > term) {
            state.sent[term] = Sent::default();
        }
    }
}
