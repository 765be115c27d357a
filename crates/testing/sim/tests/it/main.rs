//! Tests of the simulator, and the seeds that every change must pass.
//!
//! By default, only a sample runs. The feature `bugs` adds the other seeds and the seeded bugs.

/// Whether all seeds run, instead of a sample.
const IS_FULL: bool = cfg!(feature = "bugs");

/// Declares tests that the sample leaves out.
macro_rules! full_tests {
    ($($name:ident => $body:expr,)*) => {$(
        #[test]
        #[cfg_attr(not(feature = "bugs"), ignore = "needs the feature bugs")]
        fn $name() {
            $body;
        }
    )*};
}

mod compactions;
mod crash_points;
mod exemptions;
mod failover;
mod leases;
mod operator;
#[cfg(feature = "bugs")]
mod pinned;
mod results;
mod retention;
mod seeds;
