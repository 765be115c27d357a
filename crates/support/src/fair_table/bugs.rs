//! Seeded bugs.

crate::seeded_bugs::declare! {
    /// Bugs that the model of floods must detect.
    pub enum FairnessBug {
        /// A full queue drops its oldest entry, whoever has filled it.
        OldestDropped,
        /// A party counts as large with its second entry, so old entries keep new ones out.
        NoShare,
        /// Entries of one user at many addresses count as unrelated.
        UserIgnored,
        /// Entries from many addresses of one network count as unrelated.
        NetworkIgnored,
        /// Each name that does not exist counts as a user of its own.
        UnknownUsersApart,
    }
}
