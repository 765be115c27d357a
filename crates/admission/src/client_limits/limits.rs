//! Configured limits, and the clients that they apply to.

use super::token_bucket::Rate;
use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

/// Limits of one client. 0 means no limit.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Requests per second, without watches and renewals of leases.
    pub requests_per_second: u64,
    /// Requests that may come at once after a pause; 0 for those of one second.
    pub burst: u64,
    /// Bytes of requests and responses per second.
    pub bytes_per_second: u64,
    /// Open watches.
    pub watches: u64,
}

/// Limits of all clients.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Options {
    /// Limits of each client that is not listed.
    pub default: Limits,
    /// By name of the user.
    pub users: HashMap<String, Limits>,
    /// By common name of the certificate, for requests without a user.
    pub certificates: HashMap<String, Limits>,
    /// By address, for requests without a user or a certificate.
    pub addresses: HashMap<IpAddr, Limits>,
}

/// Name by which a client is limited.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum ClientName {
    User(Arc<str>),
    Certificate(Arc<str>),
    Address(IpAddr),
    /// All clients of Unix sockets.
    Local,
}

/// One of the limits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Limit {
    Requests,
    Bytes,
    Watches,
}

/// A request that a limit does not allow.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("quorate: too many {}: {client} is limited to {value} {} (limits.{})", .limit.subject(), .limit.unit(), .limit.setting())]
pub(crate) struct Exceeded {
    pub(crate) limit: Limit,
    pub(crate) value: u64,
    pub(crate) client: ClientName,
}

impl Options {
    /// Returns whether any client has a limit.
    pub(crate) fn has_limits(&self) -> bool {
        let listed = self.users.values().chain(self.certificates.values());
        let mut all = listed.chain(self.addresses.values()).chain([&self.default]);
        all.any(|limits| *limits != Limits::default())
    }

    pub(crate) fn of(&self, client: &ClientName) -> Limits {
        let listed = match client {
            ClientName::User(name) => self.users.get(&**name),
            ClientName::Certificate(name) => self.certificates.get(&**name),
            ClientName::Address(address) => self.addresses.get(address),
            ClientName::Local => None,
        };
        listed.copied().unwrap_or(self.default)
    }
}

impl Limits {
    pub(super) fn request_rate(&self) -> Option<Rate> {
        let burst = match self.burst {
            0 => self.requests_per_second,
            burst => burst,
        };
        rate(self.requests_per_second, burst)
    }

    pub(super) fn byte_rate(&self) -> Option<Rate> {
        rate(self.bytes_per_second, self.bytes_per_second)
    }
}

fn rate(per_second: u64, burst: u64) -> Option<Rate> {
    (per_second > 0).then_some(Rate {
        per_second: per_second as f64,
        burst: burst as f64,
    })
}

impl Limit {
    pub(crate) const ALL: [Limit; 3] = [Limit::Requests, Limit::Bytes, Limit::Watches];

    /// Returns the label in metrics.
    pub(crate) fn subject(self) -> &'static str {
        match self {
            Limit::Requests => "requests",
            Limit::Bytes => "bytes",
            Limit::Watches => "watches",
        }
    }

    fn unit(self) -> &'static str {
        match self {
            Limit::Requests => "requests per second",
            Limit::Bytes => "bytes per second",
            Limit::Watches => "open watches",
        }
    }

    /// Returns the key in the configuration file.
    pub(crate) fn setting(self) -> &'static str {
        match self {
            Limit::Requests => "requests-per-second",
            Limit::Bytes => "bytes-per-second",
            Limit::Watches => "watches",
        }
    }
}

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientName::User(name) => write!(f, "user {name:?}"),
            ClientName::Certificate(name) => write!(f, "certificate {name:?}"),
            ClientName::Address(address) => write!(f, "address {address}"),
            ClientName::Local => f.write_str("the Unix socket"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_clients_have_their_own_limits() {
        let requests = |requests_per_second| Limits {
            requests_per_second,
            ..Limits::default()
        };
        let options = Options {
            default: requests(10),
            users: HashMap::from([("ada".into(), requests(0))]),
            certificates: HashMap::from([("ada".into(), requests(20))]),
            addresses: HashMap::from([([10, 0, 0, 1].into(), requests(30))]),
        };
        let of = |client| options.of(&client).requests_per_second;
        assert_eq!(of(ClientName::User("ada".into())), 0);
        assert_eq!(of(ClientName::Certificate("ada".into())), 20);
        assert_eq!(of(ClientName::Address([10, 0, 0, 1].into())), 30);
        assert_eq!(of(ClientName::Address([10, 0, 0, 2].into())), 10);
        assert!(options.has_limits() && !Options::default().has_limits());
    }

    #[test]
    fn messages_name_the_limit_and_its_setting() {
        let exceeded = Exceeded {
            limit: Limit::Requests,
            value: 10,
            client: ClientName::User("ada".into()),
        };
        assert_eq!(
            exceeded.to_string(),
            "quorate: too many requests: user \"ada\" is limited to 10 requests per second (limits.requests-per-second)"
        );
    }
}
