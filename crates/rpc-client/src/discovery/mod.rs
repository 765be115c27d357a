//! Discovery of cluster members: through DNS, through keys in a running cluster (etcd's v3 discovery), or through a
//! discovery URL (v2 discovery).
//!
//! Returns addresses, and member lists in the format of `--initial-cluster`. Knows neither the state of members nor the
//! server.

mod error;
mod http1;
mod public;
mod registry;
mod srv;

pub use error::{Error, Result};
pub use public::{join_by_url, parse_members};
pub use registry::{BACKOFF, DiscoveryClient};
pub use srv::{Record, Resolver};
