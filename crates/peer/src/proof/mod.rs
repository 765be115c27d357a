//! How members prove who they are without certificates.
//!
//! The only thing that the members of such a cluster share is their list of peer URLs. Each member therefore creates a key
//! pair, and the others fetch its public key from its listed URL. No secret leaves a machine, so there is none to hand out or
//! to replace when a member is removed.
//!
//! ```text
//! GET  /quorate/key   a Greeting: the member's public key, and the challenge of its process
//! POST /quorate/key   the same for an Introduction, with an endorsement of the sender's key
//! ```
//!
//! A member introduces itself whenever it connects. Its requests then have the header `quorate-proof`, which is its signature
//! of the receiver's ID and challenge. A proof is therefore useless at any other member, and after the receiver's restart.
//!
//! - **Keys are stored,** so a member needs to be reachable only once. A key that doesn't fit is fetched again, which covers
//!   restores and lost files. A key stays while a connection that it has proved is open, because another process can have a
//!   second address of its member.
//! - **Endorsements** let a member accept one that it cannot reach, or that has joined while it was down. An endorsement is the
//!   signature of a member that has fetched the key itself. Members inherit the endorsements of their endorsers, so that a
//!   chain leads back to a key that the receiver knows, even if the others were replaced several times.
//! - **etcd and Quorate 0.6 have no key.** While one of them responds at a listed URL, anyone could pose as it, so the port
//!   is open. It closes when the last of them is upgraded or removed, and so do the connections that have no proof.
//!   Such a member is asked again every second. Its silence alone keeps the port open, because it may be repairing itself.
//!
//! `trust.rs` has the rules, and `model.rs` checks them. `server/access.rs` lists the paths that need no proof.

mod authenticator;
mod bugs;
mod file;
mod keys;
#[cfg(test)]
mod model;
mod successors;
mod trust;
pub(crate) mod wire;

pub use authenticator::Authenticator;
pub(crate) use authenticator::Callee;
#[cfg(test)]
pub(crate) use bugs::ProofBug;
pub(crate) use keys::Signature;
pub(crate) use successors::Successors;
pub(crate) use trust::Claim;
pub use trust::{Demand, Roster};
