//! Scripts with leases, a comparison with a simple model, and tests with a million leases.

mod million;
mod model_check;
mod scripts;
