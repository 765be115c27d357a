//! The sockets of a member, with their TLS.

mod chosen_ports;
pub mod listen;
pub(crate) mod listeners;
pub(crate) mod port;
pub(crate) mod tls_sockets;
