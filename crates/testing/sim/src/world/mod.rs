//! Machines with their clocks, disks and stores, and the network.

pub mod bit_rot;
pub mod disk;
pub mod net;
pub mod process;
pub mod rng;
pub mod store;
pub mod time;
pub mod transport;
