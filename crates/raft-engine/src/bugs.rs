//! Seeded bugs of this crate.

support::seeded_bugs::declare! {
    /// Bugs that the simulator's runs with damaged files and its scenarios must find.
    pub enum EngineBug {
        /// A member that has lost the end of its log votes for a candidate without those entries.
        VoteWithLostTail,
        /// A follower asks for a read index before its leader has committed an entry, and is ignored.
        ReadBeforeFirstCommit,
        /// A follower gives up a membership change while the previous leader still holds it back.
        ChangeGivenUpEarly,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in the treatment of learners that the simulator must find.
    pub enum LearnerBug {
        /// A learner that is cut off keeps naming its leader.
        KeepsLeader,
        /// The leader holds appends for a learner until further ones follow.
        BatchNeverSent,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in reads and grants that the simulator must find.
    pub enum RoundTripBug {
        /// A leader grants entries before its own sync.
        GrantBeforeSync,
        /// A leader grants entries to a follower that is not its partner.
        GrantWithoutQuorum,
        /// A leader grants a change of a role, and so checks requests against the old one.
        EveryEntryGranted,
        /// A follower commits granted entries before its own sync.
        CommitBeforeOwnSync,
        /// A follower with a grant commits all that it has synced.
        GrantWithoutLimit,
        /// Reads use the commit index, although a follower may be ahead of it.
        ReadAtCommitIndex,
        /// A response has the read index in the field that its receiver commits.
        ReadIndexCommitted,
        /// A leader responds after a round of heartbeats, but before the read index is committed.
        ResponseBeforeCommit,
        /// A round of heartbeats confirms a request that has arrived after it began.
        EarlierRoundConfirms,
        /// A leader responds at once to a follower that is not its partner.
        ResponseWithoutQuorum,
        /// A response to a term query counts although its sender is in a later term.
        TermResponseOfLaterTerm,
        /// A reader does not wait for the responses to its term queries.
        ConditionIgnored,
        /// A leader renews a lease whose revocation it has granted.
        RenewalAtCommitIndex,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in giving up lost entries that the simulator's runs with copied files must find.
    pub enum LogLossBug {
        /// A member that has given entries up votes for a log that is not the best.
        AnyLogWins,
        /// Its vote does not tell the candidate of the loss.
        VoteWithoutRecord,
        /// A leader begins its term without the record of the loss.
        LossNotRecorded,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the simulator's scenarios with hanging disks, and with slow or narrow links, must find.
    pub enum DelayBug {
        /// A leader hands over although too few logs can store a vote.
        HandoverWithoutVotes,
        /// A leader counts entries towards a quorum that a follower has only in memory.
        ReceiptAcknowledges,
        /// A leader stops sending entries to a follower whose log hangs.
        ReceiptIgnored,
        /// Readers miss some of the writes that wait for a hanging log.
        HeldWritesSkipped,
        /// The retry of a round of reads discards the earlier attempts.
        LateResponseIgnored,
        /// The response to a round of reads also confirms later rounds.
        LaterRoundsConfirmed,
        /// A renewal waits for the commit of granted entries.
        RenewalWaitsForCommit,
        /// A read at the leader does not wait for granted entries, like a renewal.
        ReadSkipsGrants,
        /// A leader grants entries that wait for a full link, and so reads wait for them.
        GrantsOnFullLink,
        /// Heartbeats and reads wait behind appends.
        NothingOvertakes,
        /// A leader compares keys before it has a write that a follower has acknowledged.
        LeaderStaysBehind,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in the choice of a successor, which the simulator must find.
    #[doc(hidden)]
    #[non_exhaustive]
    pub enum HandoverBug {
        /// A slow leader overlooks a fast member that sends no reports, which then needs a second election.
        NeedlessDetour,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in serving followers from the log on disk, which the simulator's scenario with returning members must find.
    #[doc(hidden)]
    #[non_exhaustive]
    pub enum BacklogBug {
        /// A follower gives up its old entries, and lacks them when it leads.
        OnlyLeaderKeeps,
        /// A leader serves only the entries that it has had in memory since its start.
        ForgottenAtRestart,
        /// A leader keeps looking for entries that are not on its disk, instead of sending a snapshot.
        SearchNeverEnds,
        /// A leader keeps reading a damaged segment, instead of sending a snapshot.
        DamageIgnored,
        /// A new member gets the whole history of the cluster instead of a snapshot.
        NewMemberGetsLog,
        /// A leader sends entries that a follower with a slow store has to drop.
        SentFasterThanApplied,
        /// An idle member keeps its retained segments while the disk fills up.
        DiskNotFreed,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in the delay of commit notices, which the tests with random clients must find.
    #[doc(hidden)]
    #[non_exhaustive]
    pub enum NoticeBug {
        /// A follower hears of the last commits only with the next heartbeat.
        NeverSent,
        /// A follower that has got watchers still hears of commits late.
        WatchersWait,
        /// A follower hears late of the commit of its own proposal.
        ClientsWait,
    }
}
