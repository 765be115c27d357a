//! Client URLs.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};

/// Returns the authority and the address of an endpoint.
pub(crate) fn resolve(endpoint: &str) -> io::Result<(&str, SocketAddr)> {
    let authority = endpoint
        .strip_prefix("http://")
        .unwrap_or(endpoint)
        .trim_end_matches('/');
    let address = authority
        .to_socket_addrs()
        .map_err(|error| io::Error::new(error.kind(), format!("{endpoint}: {error}")))?
        .next()
        .ok_or_else(|| io::Error::other(format!("{endpoint} has no address")))?;
    Ok((authority, address))
}
