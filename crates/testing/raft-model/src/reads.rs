//! Linearizable reads: immediate answers to partners, conditional answers with term queries, and heartbeat rounds.

use crate::bug::Bug;
use crate::configuration::{Id, Members};
use crate::grants;
use crate::log::Index;
use crate::state::{Proof, Read, Stage, State};
use crate::world::World;

/// Step of one member.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Step {
    /// Begins the observed read, and sends its request and its term query.
    Begin,
    /// Answers the request of a partner at once.
    AnswerPartner,
    /// Answers a late request of this partner that belongs to another read.
    AnswerOtherRead(Id),
    /// Answers at once, with the voters whose term answers the reader needs.
    AnswerConditionally,
    /// Chooses the read index, and sends heartbeats. Any request can take this way, as if it had no term.
    SendHeartbeats,
    AnswerAfterEchoes,
    /// Commits the index in the answer, as raft-rs does.
    CommitAnswer(Index),
}

/// Offers every step that the member can take.
pub(crate) fn steps(world: &World, state: &State, id: Id, offer: &mut impl FnMut(Step)) {
    let member = &state.members[id];
    let Some(read) = state.read else {
        return offer(Step::Begin);
    };
    if !member.is_leader {
        if let Stage::Answered { commit, .. } = read.stage
            && read.reader == id
            && is_accepted(world, state, &read)
            && member.term_at(commit) == read.term
            && !state.is_committed(member.log, commit)
        {
            offer(Step::CommitAnswer(commit));
        }
        return;
    }
    if !member.has_committed_in_term() && !world.has(Bug::ReadBeforeFirstCommit) {
        return;
    }
    let configuration = member.configuration(world);
    for partner in state.ids() {
        if configuration.is_partner(id, partner) && state.members[partner].term >= member.term {
            offer(Step::AnswerOtherRead(partner));
        }
    }
    if read.stage == Stage::Requested {
        offer(Step::SendHeartbeats);
        if read.reader != id && (read.term == member.term || world.has(Bug::RequestTermUnchecked)) {
            if configuration.is_partner(id, read.reader) || world.has(Bug::AnswerWithoutPartner) {
                offer(Step::AnswerPartner);
            }
            if configuration.voters.count() >= 4 && !configuration.is_joint() {
                offer(Step::AnswerConditionally);
            }
        }
    }
    if is_confirmed(world, state, id) && (member.commit >= read.index || world.has(Bug::AnswerBeforeCommit)) {
        offer(Step::AnswerAfterEchoes);
    }
}

/// Returns whether a quorum has echoed the heartbeats that this leader has sent for the read.
pub(crate) fn is_confirmed(world: &World, state: &State, leader: Id) -> bool {
    let leader = &state.members[leader];
    state.read.is_some_and(|read| {
        read.stage == Stage::Confirming
            && read.term == leader.term
            && leader.configuration(world).is_quorum(read.witnesses)
    })
}

/// Takes a step that [`steps`] has offered.
pub(crate) fn take(world: &World, state: &mut State, id: Id, step: Step) {
    let member = state.members[id];
    // Terms only grow, so no other member can send this term from now on.
    let witnesses = state.select(|_, other| other.term <= member.term);
    let mut read = state.read.unwrap_or(Read {
        reader: id,
        must_see: state.committed.last_index(),
        stage: Stage::Requested,
        term: member.term,
        index: 0,
        witnesses: Members::default(),
        listed: Members::default(),
    });
    let index = match world.has(Bug::ReadAtCommitIndex) {
        true => member.commit,
        false => grants::read_index(world, state, id),
    };
    let answered = |proof, commit| Stage::Answered { proof, commit };
    match step {
        Step::Begin if world.has(Bug::LaterTermAnswerCounted) => read.witnesses = state.select(|_, _| true),
        Step::Begin if world.has_term_queries() => read.witnesses = witnesses,
        Step::Begin => {}
        Step::AnswerPartner => {
            let commit = if world.has(Bug::ReadIndexAsCommitIndex) {
                index
            } else {
                member.commit
            };
            (read.stage, read.term, read.index) = (answered(Proof::Partner, commit), member.term, index);
            read.witnesses = Members::default();
            grants::send(state, id, read.reader, index);
        }
        Step::AnswerOtherRead(partner) => {
            grants::send(state, id, partner, index);
            let is_queued = read.stage == Stage::Confirming && read.term == member.term;
            if is_queued && world.has(Bug::RequestConfirmsQueue) {
                read.witnesses = read.witnesses.with(partner);
            }
        }
        Step::AnswerConditionally => {
            let voters = member.configuration(world).voters;
            read.listed = voters.without(id).without(read.reader);
            // The leader and the reader count only if they are voters in the leader's configuration.
            let counted = match world.has(Bug::RemovedVoterCounted) {
                true => 2,
                false => voters.count() - read.listed.count(),
            };
            read.stage = answered(Proof::TermAnswers(voters.majority() - counted), member.commit);
            (read.term, read.index) = (member.term, index);
        }
        Step::SendHeartbeats => {
            (read.stage, read.term, read.index) = (Stage::Confirming, member.term, index);
            read.witnesses = witnesses;
        }
        Step::AnswerAfterEchoes => {
            read.stage = answered(Proof::Heartbeats, read.index);
            read.witnesses = Members::default();
        }
        Step::CommitAnswer(index) => state.commit(world, id, index),
    }
    state.read = Some(read);
}

fn is_accepted(world: &World, state: &State, read: &Read) -> bool {
    state.members[read.reader].term == read.term || world.has(Bug::AnswerTermUnchecked)
}

/// Returns the proof of the answer and the lowest commit index of the reader, if it can serve the read now.
pub(crate) fn served(world: &World, state: &State) -> Option<(Proof, Index)> {
    let read = state.read?;
    let Stage::Answered { proof, .. } = read.stage else {
        return None;
    };
    if let Proof::TermAnswers(needed) = proof {
        let answers = match world.has(Bug::UnlistedTermAnswerCounted) {
            true => read.witnesses.without(read.reader),
            false => read.witnesses.intersection(read.listed),
        };
        if answers.count() + u8::from(world.has(Bug::TooFewTermAnswers)) < needed {
            return None;
        }
    }
    let reader = &state.members[read.reader];
    (is_accepted(world, state, &read) && state.is_committed(reader.log, read.index))
        .then_some((proof, reader.commit.max(read.index)))
}

/// Ends a read whose answer cannot violate a property any more. The properties have seen the answer once by then.
pub(crate) fn discard_harmless(state: &mut State) {
    if let Some(read) = state.read
        && let Stage::Answered { commit, .. } = read.stage
        && read.index >= read.must_see
        && state.is_committed(state.sent[read.term].log, commit)
    {
        state.read = None;
    }
}

/// Ends a read that cannot get an acceptable answer. Its next attempt is a new read, which must see at least as much.
pub(crate) fn discard_obsolete(world: &World, state: &mut State) {
    let Some(read) = state.read else { return };
    let is_rejected = state.members[read.reader].term > read.term && !world.has(Bug::AnswerTermUnchecked);
    let is_obsolete = match read.stage {
        Stage::Requested => false,
        Stage::Confirming => is_rejected || state.leader(read.term).is_none(),
        Stage::Answered { .. } => is_rejected,
    };
    if is_obsolete {
        state.read = None;
    }
}
