//! Bounded tables about clients, in which a flood from one party only pushes out that party's own entries.
//!
//! A [`FairQueue`] keeps the latest entries, each of which has one party. [`Shares`] has its rule for other tables.
//! `crowding` is for small tables about clients that have not logged in, which can vary both their names and their
//! addresses. All items are internal to the server.

mod bugs;
mod crowding;
mod queue;
mod shares;

pub use bugs::FairnessBug;
pub use crowding::{Crowding, Sender, crowding, networks};
pub use queue::FairQueue;
pub use shares::Shares;
