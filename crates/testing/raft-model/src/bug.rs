//! Deviations from the rules, which prove that the model can fail.

/// Deviation from the rules. The test `bugs` names the world and the invariant that expose each.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// A leader grants its last index instead of its durable index.
    GrantBeforeLeaderSync,
    /// A follower commits a granted entry that is not durable in its own log.
    CommitBeforeOwnSync,
    /// Learners get grants, and use them.
    GrantUsedByLearner,
    /// A leader that has stepped down takes the grant that it has sent for one that it has received.
    GrantUsedBySender,
    /// A follower reads a late grant before the term check, and takes it for one of its own term.
    GrantUsedInLaterTerm,
    /// A follower remembers a grant although its log lacks the granted entry. Harmless without the next one.
    GrantedEntryUnchecked,
    /// A follower does not check the term of the entry that it commits. Harmless without the previous one.
    CommittedEntryUnchecked,
    /// A follower with a grant commits all its durable entries of the term.
    GrantWithoutLimit,
    /// All voters get grants, and each decides by its own configuration whether it is a partner.
    FollowerCountsVoters,
    /// A leader sends grants while a configuration change is pending.
    GrantAcrossRemoval,
    /// The read index is the leader's commit index.
    ReadAtCommitIndex,
    /// A leader answers reads before it has committed an entry of its term.
    ReadBeforeFirstCommit,
    /// The read index is lowered to the highest commit index that the members report.
    ReadIndexLoweredToReports,
    /// A leader answers at once although the reader is not a partner.
    AnswerWithoutPartner,
    /// A leader does not compare the term of a request with its own. Harmless without the next one.
    RequestTermUnchecked,
    /// A reader accepts an answer of another term. Harmless without the previous one.
    AnswerTermUnchecked,
    /// An immediate answer has the read index in the field that the reader commits.
    ReadIndexAsCommitIndex,
    /// A leader answers after the echoes, although the read index is not committed.
    AnswerBeforeCommit,
    /// The request of a partner counts as its echo for the reads in the leader's queue.
    RequestConfirmsQueue,
    /// A reader uses a conditional answer while one term answer is missing.
    TooFewTermAnswers,
    /// A reader counts term answers with a later term than its own.
    LaterTermAnswerCounted,
    /// A reader counts term answers of members that are not listed, such as the leader.
    UnlistedTermAnswerCounted,
    /// A conditional answer counts the leader and the reader, although one of them is no longer a voter.
    RemovedVoterCounted,
    /// A renewal looks for revocations only up to the commit index.
    RenewalAtCommitIndex,
    /// A leader renews leases before it has committed an entry of its term.
    RenewalBeforeFirstCommit,
    /// A restarted member has a commit index below the last two configuration changes in its log.
    CommitLostAcrossTwoChanges,
}
