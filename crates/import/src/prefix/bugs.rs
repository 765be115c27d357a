//! The seeded bugs of this module.

support::seeded_bugs::declare! {
    /// Bugs that the model in this module's tests must find.
    pub enum PrefixBug {
        /// Writes do not check that the key is unchanged.
        Unconditional,
        /// A key that differs is replaced without the option for it.
        AlwaysOverwrites,
        /// A key whose lease has expired becomes permanent.
        RevivesExpiredKey,
        /// A key is written again with a lease that still exists.
        RevivesLeasedKey,
        /// A key that has a lease is replaced or deleted.
        ReplacesLeasedKey,
        /// The first key after a page of the cluster's keys is passed over.
        SkipsKeyAfterPage,
        /// One conflict drops the other writes of its transaction.
        DropsBatch,
        /// The preview writes.
        PreviewWrites,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the model of plans must find.
    pub enum PlanBug {
        /// A key that had a lease is written again.
        RevivesLock,
        /// A key that has a lease is replaced or deleted.
        BreaksLock,
        /// A plan that was announced as atomic is applied in parts.
        SplitsAtomicPlan,
        /// A write that arrives during the comparison counts as a difference.
        ComparesWithLatest,
        /// Other keys are deleted without the option for it.
        AlwaysPrunes,
        /// The key that the comparison jumps to counts as missing.
        SkipsTooFar,
        /// Runs that overlap are read as one.
        JoinsUnsortedRuns,
        /// The last version of a deleted key counts as present.
        KeepsTombstone,
        /// A rehearsal sends the transaction itself.
        RehearsalWrites,
        /// A rehearsal does not try the largest value.
        RehearsalSkipsValues,
        /// The keys after the first permitted prefix count as missing.
        StaysNarrow,
        /// The probe for the size limit does not allow for the larger limit of gRPC.
        ProbeIsTooSmall,
        /// The probe for permissions has its delete in the branch that runs.
        ProbeDeletes,
        /// After a denied range, some of its keys are not probed.
        ProbeSkipsKeys,
        /// Only keys and values count against the quota.
        ForecastIgnoresOverhead,
    }
}

support::seeded_bugs::declare! {
    /// Bugs that the model of undo must find.
    pub enum UndoBug {
        /// The writes of others between two transactions of a change are undone too.
        IncludesOthers,
        /// A server without the record undoes only the two ends of an abridged list.
        UndoesOnlyEnds,
        /// Only the named transactions of a change are undone.
        OnlyNamedRevisions,
        /// Each transaction begins a change of its own.
        TagForgetsFirst,
        /// A change whose beginning is compacted is undone in part.
        UndoesRemainder,
        /// A change with keys that the user may not read is undone in part.
        UndoesReadablePart,
        /// A key whose previous version is compacted counts as new.
        IgnoresCompaction,
        /// A key that has changed again is overwritten.
        OverwritesLaterWrite,
        /// A write between two of the named revisions is undone too.
        SpansOtherWrites,
        /// A key that is already undone counts as changed again.
        OwnUndoIsConflict,
        /// A key with a lease counts as changed again, so the user is told to undo a change that cannot be undone.
        LeasedKeyIsConflict,
        /// Transactions are larger than the member allows.
        IgnoresLimit,
    }
}
