//! Tests of the crate `founding`.

mod life_cycle;
mod seeds;
mod world;
