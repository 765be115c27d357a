//! The client at the other end of a connection.

use crate::client_limits::LimitedClient;
use parking_lot::Mutex;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

/// Common name of the client's verified certificate. Stored as an extension of its requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CertificateName(pub Arc<str>);

/// Properties of a client that do not change while it is connected. Its user can change with each request.
pub struct ClientIdentity {
    /// Address and port; `unix` for a Unix socket.
    pub address: String,
    /// Address that limits apply to; `None` for a Unix socket.
    pub ip: Option<IpAddr>,
    /// Common name of the verified client certificate.
    pub certificate: Option<Arc<str>>,
    /// The client that the last request counted for, so that the next one finds it without a lookup.
    pub limited: Mutex<Option<LimitedClient>>,
}

impl ClientIdentity {
    /// Creates the identity of a client that has just connected from `address`.
    pub fn new(address: String, ip: Option<IpAddr>, certificate: Option<Arc<str>>) -> ClientIdentity {
        ClientIdentity {
            address,
            ip: ip.map(limited_address),
            certificate,
            limited: Mutex::default(),
        }
    }
}

/// Returns the address that stands for a client. A client can usually choose the last 64 bits of an IPv6 address.
pub(crate) fn limited_address(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V6(ip) => IpAddr::V6(Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX))),
        ip => ip,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a client gets a new allowance with each address of its network.
    #[test]
    fn all_addresses_of_an_ipv6_network_are_one_client() {
        let limited = |text: &str| limited_address(text.parse().unwrap()).to_string();
        assert_eq!(limited("2001:db8:1:2:3:4:5:6"), "2001:db8:1:2::");
        assert_eq!(limited("::ffff:10.0.0.1"), "10.0.0.1");
        assert_eq!(limited("10.0.0.1"), "10.0.0.1");
        assert_eq!(limited("::1"), "::");
    }
}
