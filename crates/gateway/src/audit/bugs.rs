//! Bugs that the model of the audit log must find.

support::seeded_bugs::declare! {
    /// Bugs in what a record contains.
    pub(crate) enum AuditBug {
        /// A rule with `level: values` counts although an earlier rule covers the key.
        EarlierRuleIgnored,
        /// The value of a range is recorded if a part of the range has such a rule.
        PartOfRangeSuffices,
        /// A record has only the first 100 operations of a list.
        LongListCut,
    }
}
