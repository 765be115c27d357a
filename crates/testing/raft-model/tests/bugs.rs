//! The model finds every seeded bug. `--nocapture` prints the counterexamples.

use raft_model::Bug::{self, *};
use raft_model::Invariant::{self, *};
use raft_model::worlds::{BASE, DEMOTION, FIVE_VOTERS, GROWTH, REMOVAL, SINGLE_VOTER};
use raft_model::{Configuration, World};

const ONE_TERM: World = World { terms: 1, ..BASE };
const SLOW_SYNCS: World = World {
    slow_syncs: true,
    ..ONE_TERM
};
const ONE_TERM_READS: World = World {
    reads: true,
    ..ONE_TERM
};
const ELECTION_READS: World = World {
    writes: 0,
    reads: true,
    ..BASE
};
const FIVE_READS: World = World {
    initial: FIVE_VOTERS.initial,
    ..ELECTION_READS
};
const WITH_LEARNER: Configuration = Configuration::new("abc").with_learners("d");

/// Fault: the model passes because it cannot see such a bug, or fails in this world for another reason.
fn assert_found(bugs: &'static [Bug], invariant: Invariant, world: World) {
    let world = World { goals: &[], ..world };
    let trace = World { bugs, ..world }.counterexample(invariant);
    let trace = trace.unwrap_or_else(|| panic!("{bugs:?} does not violate {invariant:?}"));
    println!("{bugs:?} violates {invariant:?}:\n{trace}");
    // Without the bug the world is correct. If two checks must be missing, each of them is enough alone.
    for missing in 0..bugs.len() {
        let bugs = if missing == 0 { &bugs[1..] } else { &bugs[..1] };
        World { bugs, ..world }
            .verify()
            .unwrap_or_else(|error| panic!("with {bugs:?}: {error}"));
    }
}

macro_rules! found {
    ($($test:ident: $($bug:ident)&+, $invariant:ident, $world:expr;)*) => {
        $(
            #[test]
            fn $test() {
                assert_found(&[$($bug),+], $invariant, $world);
            }
        )*

        /// Does not compile if a bug lacks a test.
        const _: fn(Bug) = |bug| match bug {
            $($(Bug::$bug)|+ => {})*
        };
    };
}

found! {
    grant_before_leader_sync: GrantBeforeLeaderSync, Durability, SLOW_SYNCS;
    commit_before_own_sync: CommitBeforeOwnSync, Durability, SLOW_SYNCS;
    grant_used_by_learner: GrantUsedByLearner, LeaderCompleteness, World { initial: WITH_LEARNER, ..BASE };
    grant_used_by_sender: GrantUsedBySender, Durability, ONE_TERM;
    grant_used_in_later_term: GrantUsedInLaterTerm, Durability, World { slow_syncs: true, ..BASE };
    entry_term_unchecked: GrantedEntryUnchecked & CommittedEntryUnchecked, Agreement,
        World { writes: 2, slow_syncs: true, ..BASE };
    grant_without_limit: GrantWithoutLimit, Durability, World { writes: 2, ..SLOW_SYNCS };
    follower_counts_voters: FollowerCountsVoters, Durability, World { changes: GROWTH.changes, ..ONE_TERM };
    grant_across_removal: GrantAcrossRemoval, NoEarlyExit,
        World { changes: REMOVAL.changes, writes: 0, ..ONE_TERM };

    read_at_commit_index: ReadAtCommitIndex, FreshReads, ONE_TERM_READS;
    read_before_first_commit: ReadBeforeFirstCommit, FreshReads, World { reads: true, ..BASE };
    read_index_lowered_to_reports: ReadIndexLoweredToReports, FreshReads,
        World { crashes: true, ..ONE_TERM_READS };
    answer_without_partner: AnswerWithoutPartner, FreshReads,
        World { initial: WITH_LEARNER, ..ELECTION_READS };
    answer_without_partners_term: RequestTermUnchecked & AnswerTermUnchecked, FreshReads, ELECTION_READS;
    read_index_as_commit_index: ReadIndexAsCommitIndex, Durability, World { reads: true, ..SLOW_SYNCS };
    answer_before_commit: AnswerBeforeCommit, Durability, World { reads: true, ..SLOW_SYNCS };
    request_confirms_queue: RequestConfirmsQueue, FreshReads, ELECTION_READS;

    too_few_term_answers: TooFewTermAnswers, FreshReads, FIVE_READS;
    later_term_answer_counted: LaterTermAnswerCounted, FreshReads, FIVE_READS;
    unlisted_term_answer_counted: UnlistedTermAnswerCounted, FreshReads, FIVE_READS;
    removed_voter_counted: RemovedVoterCounted, FreshReads, DEMOTION;

    renewal_at_commit_index: RenewalAtCommitIndex, NoRenewalAfterRevocation,
        World { revocations: true, ..ONE_TERM };
    renewal_before_first_commit: RenewalBeforeFirstCommit, NoRenewalAfterRevocation,
        World { revocations: true, ..BASE };

    commit_lost_across_two_changes: CommitLostAcrossTwoChanges, Agreement, SINGLE_VOTER;
}
