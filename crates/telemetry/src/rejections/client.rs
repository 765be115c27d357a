//! Who was rejected, and what for.

use std::fmt::{self, Write};
use std::net::IpAddr;
use support::fair_table::Sender;
use support::quoting::Name;

/// Length after which a quoted key is cut.
const KEY_BYTES_MAX: usize = 96;

/// A port that accepts connections.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Port {
    /// Any port other than the peer port.
    Client,
    Peer,
}

/// What a client lacks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A handshake that the port accepts.
    Connection(Port),
    /// Credentials for a login or a lease renewal. It will not recover by itself, so repeated failures are a problem.
    Credentials,
    /// A valid token. Clients learn of an expiry in this way and log in again, so this is no warning.
    Token,
    /// A permission. Health checks with etcdctl are denied all the time, so this never counts as a problem.
    Permission,
}

/// One rejection.
pub struct Rejected<'a> {
    pub kind: Kind,
    /// A noun, such as "login".
    pub request: &'a str,
    /// A phrase with [quoted keys](quote_key), such as "the key 'a'".
    pub keys: Option<String>,
    pub user: User,
    /// IP address and port. Any other text stands for a Unix socket.
    pub address: &'a str,
    pub reason: &'a str,
}

/// The user of a rejected request.
#[derive(Clone, PartialEq, Eq)]
pub enum User {
    Existing(Name),
    /// A name that was tried in a login, or that a certificate has.
    Missing(Name),
    /// The request names nobody. The owner of its lease is only a hint, because several users can renew the same lease.
    Unknown {
        lease_owner: Option<Name>,
    },
}

impl User {
    /// Returns the name unless the client can have invented it.
    pub(crate) fn existing(&self) -> Option<&Name> {
        match self {
            User::Existing(name) => Some(name),
            User::Missing(_) => None,
            User::Unknown { lease_owner } => lease_owner.as_ref(),
        }
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            User::Existing(name) | User::Missing(name) => name.fmt(f),
            User::Unknown { lease_owner: None } => f.write_str("(unknown)"),
            User::Unknown {
                lease_owner: Some(owner),
            } => write!(f, "(unknown, for a lease of {owner})"),
        }
    }
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Client {
    pub(crate) request: String,
    pub(crate) user: User,
    /// `None` for a Unix socket.
    pub(crate) address: Option<IpAddr>,
}

impl Client {
    pub(crate) fn sender(&self) -> Sender<'_> {
        Sender {
            user: self.user.existing().map(Name::as_str),
            address: self.address,
        }
    }

    pub(crate) fn address(&self) -> String {
        self.address
            .map_or("unix".to_owned(), |address| address.to_string())
    }
}

/// Like [`Name`], but keeps the slashes that nearly all keys have.
pub fn quote_key(key: &[u8]) -> String {
    let mut quoted = String::from("'");
    for (at, byte) in key.iter().enumerate() {
        if quoted.len() > KEY_BYTES_MAX {
            quoted.push('…');
            break;
        }
        // The console turns the path of a page of the manual into a link.
        if (byte.is_ascii_alphanumeric() || b"-_.:@/".contains(byte)) && !key[at..].starts_with(b".md") {
            quoted.push(char::from(*byte));
        } else {
            let _ = write!(quoted, "%{byte:02X}");
        }
    }
    quoted + "'"
}

#[cfg(test)]
#[test]
fn keys_are_short_and_contain_no_markup() {
    assert_eq!(quote_key(b"/config/a.b"), "'/config/a.b'");
    assert_eq!(quote_key(b"`x` docs/a.md'\xff"), "'%60x%60%20docs/a%2Emd%27%FF'");
    assert!(quote_key(&[0; 1000]).len() < 110);
}
