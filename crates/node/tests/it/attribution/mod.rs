//! Compares the bounded structures with models that remember everything.

mod ledger;
mod load;
mod origins;
