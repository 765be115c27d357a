//! The ports that the kernel has chosen for URLs with port 0.

use config::address::Address;
use gateway::Accept;
use std::collections::BTreeMap;
use std::io;

/// The ports of one kind of listeners, by their bind target.
#[derive(Default)]
pub(crate) struct ChosenPorts(BTreeMap<String, u16>);

impl ChosenPorts {
    /// Takes note of the socket that was bound for `address`.
    pub(crate) fn record(&mut self, address: &Address, socket: &Accept) -> io::Result<()> {
        if let (0, Accept::Tcp(listener)) = (address.port, socket) {
            self.0
                .insert(address.bind_target(), listener.local_addr()?.port());
        }
        Ok(())
    }

    /// Returns the URL at which a configured one is served.
    pub(crate) fn url(&self, address: &Address) -> String {
        with_port(address, self.0.get(&address.bind_target()))
    }

    /// Returns an advertised URL. Port 0 stands for the port of the listener that has the same scheme: the one with the
    /// same host, or else one for all addresses, or else the first.
    pub(crate) fn advertised(&self, address: &Address, listeners: &[Address]) -> String {
        let is_candidate =
            |listener: &&Address| (address.port, listener.port, listener.scheme) == (0, 0, address.scheme);
        let is_wildcard = |listener: &Address| ["", "0.0.0.0", "::"].contains(&&*listener.host);
        let listener = (listeners.iter().filter(is_candidate))
            .min_by_key(|listener| (listener.host != address.host, !is_wildcard(listener)));
        with_port(
            address,
            listener.and_then(|listener| self.0.get(&listener.bind_target())),
        )
    }
}

fn with_port(address: &Address, port: Option<&u16>) -> String {
    let text = address.to_string();
    match (port, text.rsplit_once(':')) {
        (Some(port), Some((start, _))) => format!("{start}:{port}"),
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the member list names port 0, or the port of a listener that the client cannot use.
    #[test]
    fn an_advertised_port_0_is_that_of_its_listener() {
        let listeners = "http://127.0.0.1:9,http://127.0.0.1:0,https://127.0.0.2:0,https://0.0.0.0:0";
        let listeners = Address::parse_list(listeners).unwrap();
        let targets = listeners[1..].iter().map(Address::bind_target);
        let chosen = ChosenPorts(targets.zip(1..).collect());
        for (given, published) in [
            ("http://127.0.0.1:0", "http://127.0.0.1:1"),
            ("http://localhost:0", "http://localhost:1"),
            ("https://127.0.0.2:0", "https://127.0.0.2:2"),
            ("https://[::1]:0", "https://[::1]:3"),
            ("http://127.0.0.1:2379", "http://127.0.0.1:2379"),
            ("unix://localhost:0", "unix://localhost:0"),
        ] {
            let given = Address::parse(given).unwrap();
            assert_eq!(chosen.advertised(&given, &listeners), published);
        }
    }
}
