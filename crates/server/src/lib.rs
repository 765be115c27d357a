//! The server program. `program.rs` reads the command line with the crate `config`, and runs a member with the crate
//! `member`. This library has their items under the paths of the released versions.

pub mod dev;
mod program;

#[doc(hidden)]
pub use program::main;

pub use config::{self, address, command_line, commands, feature, flag, settings, tls_config, value};
pub use logging::{self, rotation};
pub use member::{discover, listen, occupancy, run, signal};
pub use proxies::{gateway_command, grpc_proxy_command};
