//! The ID of a founding. The simulator covers the agreement on an ID.

mod earlier_versions;
mod seeds;
