//! Cases in which a repair must change nothing. The simulator covers the repair itself.

mod member;
mod refusals;
