//! What a member knows at its start about lost writes. `lifecycle/lost_writes.rs` acts on it.

/// The reason why a member may lack acknowledged writes at its start.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Its data was restored, and has had no leader since.
    Restore,
    /// Its log has lost synced entries. `index` is the lowest value of the flag that accepts that.
    Log { index: u64, is_accepted: bool },
}
