//! Finds out whether other members may call this one, without waiting for their calls.
//!
//! A member without data listens for calls before it founds a cluster, which takes most of its start time. Only the
//! processes of one network namespace can call a loopback address, and these share their abstract Unix sockets. So each
//! member marks the ports that it calls by binding such a socket, and a new member looks for marks on its own ports.
//! Nothing listens on these sockets, and the kernel removes them with their process.
//!
//! A false mark only costs the wait. A missing one, as that of a caller behind a tunnel, has the effect of a call that
//! comes too late: the member founds a cluster, and the histories are compared when they meet.

use config::Config;
use config::address::Address;
use socket2::{Domain, SockAddr, Socket, Type};
use std::collections::VecDeque;
use std::io;
use std::sync::{Mutex, PoisonError};

/// Number of marks that a port can have. Each caller needs its own, which lasts if the others end.
const SLOTS: u8 = 16;
/// Number of ports that a member keeps marked. It calls an absent member again and again, which renews that mark.
const PORTS_MAX: usize = 16;

/// The marks on the ports that this member has called, the latest one last.
#[derive(Default)]
pub(crate) struct Marks(Mutex<VecDeque<(u16, Socket)>>);

impl Marks {
    /// Marks a port. If that fails, the next call tries again.
    pub(crate) fn add(&self, port: u16) {
        let mut marks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = marks.iter().position(|(marked, _)| *marked == port);
        let mark = known
            .and_then(|index| marks.remove(index))
            .or_else(|| Some((port, (0..SLOTS).find_map(|slot| bind(port, slot).ok())?)));
        marks.extend(mark);
        if marks.len() > PORTS_MAX {
            marks.pop_front();
        }
    }
}

/// Returns whether no running member calls the peer URLs of this one. `false` if that is not known.
pub(crate) fn are_absent(config: &Config) -> bool {
    let is_random = |url: &Address| !url.is_unix() && url.port == 0;
    // An advertised address of the network may be that of a proxy, which passes calls on to the loopback address.
    let mut urls = config.listen_peer.iter().chain(&config.advertise_peer);
    config.listen_peer.iter().all(is_random) || urls.all(|url| url.is_loopback() && is_unmarked(url.port))
}

fn is_unmarked(port: u16) -> bool {
    (0..SLOTS).all(|slot| bind(port, slot).is_ok())
}

fn bind(port: u16, slot: u8) -> io::Result<Socket> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.bind(&SockAddr::unix(format!("\0quorate-calls-{port}-{slot}"))?)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    /// Returns a port that no other test gets as long as the listener lives.
    fn reserve() -> (TcpListener, u16) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        (listener, port)
    }

    fn has_no_callers(listened: &str, advertised: &str) -> bool {
        let flags = [
            format!("--listen-peer-urls={listened}"),
            format!("--initial-advertise-peer-urls={advertised}"),
        ];
        are_absent(&crate::configure(flags).unwrap())
    }

    /// Fault: a member that has lost its disk founds a cluster before the members on other machines have called.
    #[test]
    fn only_loopback_addresses_and_random_ports_can_be_without_callers() {
        let (_listener, port) = reserve();
        for (listened, advertised, is_known) in [
            ("http://127.0.0.1:P", "http://localhost:P", true),
            ("http://[::1]:P", "http://[::1]:P", true),
            ("http://0.0.0.0:0", "http://a:P", true),
            ("http://0.0.0.0:P", "http://localhost:P", false),
            ("http://127.0.0.1:P", "http://a:P", false),
            (
                "http://127.0.0.1:P,http://192.0.2.1:P",
                "http://localhost:P",
                false,
            ),
            ("unix://localhost:P", "unix://localhost:P", false),
        ] {
            let urls = |text: &str| text.replace('P', &port.to_string());
            let found = has_no_callers(&urls(listened), &urls(advertised));
            assert_eq!(found, is_known, "{listened}, {advertised}");
        }
    }

    /// Fault: the mark disappears with the first caller, or only one of a member's two ports is checked.
    #[test]
    fn a_port_is_marked_until_its_last_caller_ends() {
        let ((_called, called), (_other, other)) = (reserve(), reserve());
        let [called_url, other_url] = [called, other].map(|port| format!("http://127.0.0.1:{port}"));
        let (first, second) = (Marks::default(), Marks::default());
        first.add(called);
        second.add(called);
        drop(first);
        assert!(!has_no_callers(&called_url, &other_url) && !has_no_callers(&other_url, &called_url));
        assert!(has_no_callers(&other_url, &other_url));
        drop(second);
        assert!(has_no_callers(&called_url, &called_url));
    }

    /// Fault: the marks use up the file descriptors, or displace that of a member that is still being called.
    #[test]
    fn the_ports_that_were_called_last_stay_marked() {
        let ports: Vec<_> = (0..PORTS_MAX + 2).map(|_| reserve()).collect();
        let marks = Marks::default();
        for (_, port) in &ports {
            marks.add(*port);
            marks.add(ports[0].1);
        }
        let unmarked: Vec<_> = (0..ports.len()).filter(|at| is_unmarked(ports[*at].1)).collect();
        assert_eq!(unmarked, [1, 2]);
    }
}
