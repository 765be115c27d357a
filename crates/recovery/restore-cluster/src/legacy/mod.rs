//! Released items that no member uses. `startup::start` has taken their place.

pub(crate) mod decide;
pub(crate) mod start;
