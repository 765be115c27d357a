//! Scripts with leases, a comparison with a simple model, tests with a million leases, and a model of locks.

mod checkpoints;
mod handover;
mod locks;
mod million;
mod model_check;
mod scripts;
