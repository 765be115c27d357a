//! Free ports.

use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// A port that is bound without listening. A server can still bind it, but the kernel does not give it to another test or
/// to an outgoing connection, even while the server is down.
pub struct ReservedPort {
    address: SocketAddr,
    _socket: Socket,
}

/// Reserves a port on 127.0.0.1.
pub fn reserve_port() -> ReservedPort {
    ReservedPort::bind(Ipv4Addr::LOCALHOST.into()).expect("a free port")
}

/// Reserves a port that is free on every address of the machine.
pub fn reserve_port_on_all_addresses() -> ReservedPort {
    ReservedPort::bind(Ipv6Addr::UNSPECIFIED.into())
        .or_else(|_| ReservedPort::bind(Ipv4Addr::UNSPECIFIED.into()))
        .expect("a free port")
}

impl ReservedPort {
    fn bind(host: IpAddr) -> io::Result<ReservedPort> {
        let address = SocketAddr::new(host, 0);
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.bind(&address.into())?;
        Ok(ReservedPort {
            address: socket.local_addr()?.as_socket().expect("an IP address"),
            _socket: socket,
        })
    }

    /// Returns the host and the port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the number of the port.
    pub fn port(&self) -> u16 {
        self.address.port()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn reserved_port_refuses_connections_until_a_server_binds_it() {
        let reserved = reserve_port();
        assert!(TcpStream::connect(reserved.address()).is_err());
        let _server = TcpListener::bind(reserved.address()).unwrap();
        assert!(TcpStream::connect(reserved.address()).is_ok());
    }
}
