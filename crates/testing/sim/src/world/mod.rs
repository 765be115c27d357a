//! Machines with their clocks, disks and stores, and the network.

pub(crate) mod bit_rot;
pub(crate) mod disk;
pub(crate) mod net;
pub(crate) mod process;
pub(crate) mod rng;
pub(crate) mod store;
pub(crate) mod time;
pub(crate) mod transport;
