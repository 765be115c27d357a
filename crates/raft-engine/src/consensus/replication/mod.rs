//! Changes to the way in which raft brings entries to followers.

pub(crate) mod acknowledgements;
pub(crate) mod catch_up;
pub(super) mod commit_notices;
pub(super) mod grants;
pub(crate) mod learner_batches;
pub(super) mod pacing;
pub(crate) mod probes;
pub(crate) mod receipts;
pub(super) mod rejections;
pub(crate) mod round_trips;
