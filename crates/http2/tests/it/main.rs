//! Tests with the client of another HTTP/2 implementation.

mod echo;
mod server;
