//! Addresses of the members.
//!
//! Clients connect to ports of 127.0.0.1 below the kernel's range for outgoing connections. Members connect to each
//! other on separate loopback addresses, 127.A.B.1 to 127.A.B.3. These URLs are part of the data. They must still be
//! free when a kept cluster starts again, even if another one was started in the meantime.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::Path;

/// Number of members in the cluster.
pub(crate) const MEMBERS: u8 = 3;
/// File that contains `127.A.B`.
pub(crate) const NETWORK_FILE: &str = "network";
const FIRST_PORT: u16 = 23790;
/// Distance between the first ports of two attempts.
const STEP: u16 = 10;
const TRIES: u16 = 100;
/// Port for connections between members.
const PEER_PORT: u16 = 23789;

/// Ports for clients, reserved for this process.
pub(crate) struct Ports {
    /// Port of the first member. The others have the next ones.
    pub(crate) first: u16,
    /// Abstract sockets, which only one process can bind. They prevent two concurrent runs from choosing the same free
    /// ports.
    _reserved: Vec<UnixListener>,
}

impl Ports {
    /// Reserves `first` and the ports after it, or finds free ones.
    pub(crate) fn reserve(first: Option<u16>) -> Result<Ports, String> {
        if let Some(first) = first {
            return Ports::try_reserve(first).map_err(|(port, error)| match error.kind() {
                io::ErrorKind::AddrInUse => format!(
                    "port {port} is used by another process (see: ss -ltnp); choose another --port, or leave it out"
                ),
                _ => format!("cannot listen on port {port}: {error}"),
            });
        }
        let firsts = (0..TRIES).map(|number| FIRST_PORT + number * STEP);
        let found = firsts.map(Ports::try_reserve).find_map(Result::ok);
        found.ok_or_else(|| format!("found no free ports from {FIRST_PORT} on; choose some with --port"))
    }

    fn try_reserve(first: u16) -> Result<Ports, (u16, io::Error)> {
        let reserved = (first..first + u16::from(MEMBERS)).map(|port| {
            let name = SocketAddr::from_abstract_name(format!("quorate-dev-{port}"));
            let reserved = name.and_then(|name| UnixListener::bind_addr(&name));
            // Checks the port with the same kind of bind as the member. Only the owner of the reservation may do that:
            // a member that binds the port during the check would fail.
            let free = |reserved| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map(|_| reserved);
            reserved.and_then(free).map_err(|error| (port, error))
        });
        Ok(Ports {
            first,
            _reserved: reserved.collect::<Result<_, _>>()?,
        })
    }

    /// Returns the URL at which clients reach a member.
    pub(crate) fn client_url(&self, member: u8) -> String {
        format!("http://127.0.0.1:{}", self.first + u16::from(member) - 1)
    }
}

/// Network of the members' peer addresses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Network(u8, u8);

impl Network {
    /// Reads the network of the data in `dir`, or chooses a free one and writes it there.
    pub(crate) fn of(dir: &Path) -> Result<Network, String> {
        let path = dir.join(NETWORK_FILE);
        let failed = |error| format!("cannot use {}: {error}", path.display());
        match fs::read_to_string(&path) {
            Ok(text) => {
                let network = Network::parse(&text).ok_or_else(|| failed("it is damaged".to_owned()))?;
                match network.busy() {
                    None => Ok(network),
                    Some((address, error)) => Err(format!(
                        "this cluster's members know each other by the address {address}, which cannot be used: {error}"
                    )),
                }
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let network = Network::choose()?;
                fs::write(&path, network.to_string()).map_err(|error| failed(error.to_string()))?;
                Ok(network)
            }
            Err(error) => Err(failed(error.to_string())),
        }
    }

    fn choose() -> Result<Network, String> {
        let mut last = None;
        for _ in 0..TRIES {
            let network = Network(rand::random_range(1..=254), rand::random());
            match network.busy() {
                None => return Ok(network),
                busy => last = busy,
            }
        }
        let (address, error) = last.expect("there was a try");
        Err(format!("cannot listen on {address}: {error}"))
    }

    fn parse(text: &str) -> Option<Network> {
        let address: Ipv4Addr = format!("{}.0", text.trim()).parse().ok()?;
        match address.octets() {
            [127, a, b, 0] => Some(Network(a, b)),
            _ => None,
        }
    }

    fn address(self, member: u8) -> SocketAddrV4 {
        SocketAddrV4::new(Ipv4Addr::new(127, self.0, self.1, member), PEER_PORT)
    }

    fn busy(self) -> Option<(SocketAddrV4, io::Error)> {
        (1..=MEMBERS).find_map(|member| {
            let address = self.address(member);
            Some((address, TcpListener::bind(address).err()?))
        })
    }

    /// Returns the URL at which the other members reach a member.
    pub(crate) fn peer_url(self, member: u8) -> String {
        format!("http://{}", self.address(member))
    }
}

impl std::fmt::Display for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "127.{}.{}", self.0, self.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_in_use_is_named() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let error = Ports::reserve(Some(port)).err().unwrap();
        assert!(
            error.contains(&format!("port {port} is used by another process")),
            "{error}"
        );
    }

    /// Fault: both runs start, and one of them fails when its members bind.
    #[test]
    fn two_runs_at_once_get_different_ports() {
        let (one, other) = (Ports::reserve(None).unwrap(), Ports::reserve(None).unwrap());
        assert!(one.first.abs_diff(other.first) >= u16::from(MEMBERS));
    }

    /// Fault: a run that looks for free ports occupies that of another run, whose member then cannot start.
    #[test]
    fn a_search_leaves_reserved_ports_free() {
        let ports = Ports::reserve(None).unwrap();
        std::thread::scope(|scope| {
            let search = scope.spawn(|| (0..20_000).all(|_| Ports::try_reserve(ports.first).is_err()));
            while !search.is_finished() {
                TcpListener::bind((Ipv4Addr::LOCALHOST, ports.first)).expect("the port is free");
            }
            assert!(search.join().unwrap(), "the ports were reserved twice");
        });
    }

    #[test]
    fn kept_data_has_the_same_network_again() {
        let dir = tempfile::tempdir().unwrap();
        let network = Network::of(dir.path()).unwrap();
        assert_eq!(Network::of(dir.path()), Ok(network));
        let taken = TcpListener::bind(network.address(2)).unwrap();
        let error = Network::of(dir.path()).unwrap_err();
        assert!(error.contains(&network.address(2).to_string()), "{error}");
        drop(taken);
        fs::write(dir.path().join(NETWORK_FILE), "10.0.0").unwrap();
        assert!(Network::of(dir.path()).is_err_and(|error| error.contains("damaged")));
    }
}
