//! Changes to the way in which raft brings entries to followers.

pub mod acknowledgements;
pub mod catch_up;
pub mod grants;
pub mod learner_batches;
pub(super) mod pacing;
pub mod probes;
pub mod receipts;
pub mod rejections;
pub mod round_trips;
