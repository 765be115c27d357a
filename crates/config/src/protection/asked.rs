//! The protections that a setting asks for.

use crate::address::Address;
use crate::flag::Flag;
use crate::ignored::check::is_same;
use crate::{config_file, value};
use std::collections::BTreeSet;
use std::fmt;

/// A group of listeners.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Port {
    Client,
    Peer,
    /// Has the certificates of the client port, and serves no keys.
    Metrics,
}

impl fmt::Display for Port {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Port::Client => "client",
            Port::Peer => "peer",
            Port::Metrics => "metrics",
        })
    }
}

/// Something that an operator can rely on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Protection<'a> {
    /// The port offers TLS.
    Tls(Port),
    /// Other machines cannot connect without TLS.
    OnlyTls(Port),
    /// The member has a certificate that others can verify.
    Identity(Port),
    /// Whoever connects needs a certificate from a CA that the operator has chosen.
    Certificates(Port),
    /// That CA is the one in this file.
    Ca(Port, &'a str),
    /// Certificates in this revocation list are rejected.
    Crl(Port, &'a str),
    /// No other common name is accepted.
    CommonNames(Port, BTreeSet<String>),
    /// No other host name is accepted.
    Hostnames(Port, BTreeSet<String>),
    /// No other TLS version or cipher suite is offered. `None` for an invalid value.
    Protocol(Option<net::tls::Protocol>),
    /// Tokens are of this type.
    Tokens(&'a str),
    /// An idle token expires within these seconds.
    TokenTtl(u64),
    /// Password hashes have at least this cost.
    BcryptCost(u64),
    /// No more passwords are checked at a time.
    PasswordChecks(u64),
    /// No more passwords are cached.
    PasswordCache(u64),
    /// No other origin may call from a browser.
    Origins(BTreeSet<String>),
    /// Plain HTTP requests may use no other host name.
    Hosts(BTreeSet<String>),
    /// There is an audit log.
    Audit,
    /// It keeps at least this many files.
    AuditFiles(u64),
    /// Each of them has room for these megabytes.
    AuditFileSize(u64),
    /// The discovery cluster is called with TLS.
    DiscoveryTls,
    /// It is verified with the CA in this file.
    DiscoveryCa(&'a str),
}

/// Returns what a flag with this value asks for. A default asks for nothing, because templates spell out the defaults.
pub(super) fn by<'a>(flag: &Flag, text: &'a str) -> Vec<Protection<'a>> {
    use Protection::*;
    if text.is_empty() || is_same(flag, text, flag.default) {
        return Vec::new();
    }
    let (port, name) = match flag.name.strip_prefix("peer-") {
        Some(name) => (Port::Peer, name),
        None => (Port::Client, flag.name),
    };
    let items = || BTreeSet::from_iter(value::list(text));
    let number = || value::normalize(flag, text).ok()?.parse::<u64>().ok();
    let switch = config_file::boolean(text);
    let urls = |port| {
        let urls = Address::parse_list(text).unwrap_or_default();
        match urls.iter().filter(|url| url.scheme.is_tls()).count() {
            0 => vec![],
            _ if urls.iter().all(|url| url.scheme.is_tls() || url.is_local()) => vec![OnlyTls(port)],
            _ => vec![Tls(port)],
        }
    };
    match name {
        "listen-client-urls" | "listen-client-http-urls" => urls(Port::Client),
        "listen-peer-urls" => urls(Port::Peer),
        "listen-metrics-urls" => urls(Port::Metrics),
        "cert-file" | "key-file" => vec![Tls(port), Identity(port)],
        "auto-tls" if switch == Some(true) => vec![Tls(port)],
        "client-cert-auth" if switch != Some(false) => vec![Certificates(port)],
        "trusted-ca-file" => vec![Certificates(port), Ca(port, text)],
        "client-crl-file" | "crl-file" => vec![Certificates(port), Crl(port, text)],
        "client-cert-allowed-cn" | "cert-allowed-cn" => vec![Certificates(port), CommonNames(port, items())],
        "client-cert-allowed-hostname" | "cert-allowed-hostname" => {
            vec![Certificates(port), Hostnames(port, items())]
        }
        "tls-min-version" => vec![Protocol(net::tls::Protocol::new(text, "", &[]).ok())],
        "cipher-suites" => vec![Protocol(net::tls::Protocol::new("", "", &value::list(text)).ok())],
        "auth-token" => vec![Tokens(text)],
        "auth-token-ttl" => Vec::from_iter(number().filter(|ttl| *ttl > 0).map(TokenTtl)),
        "bcrypt-cost" => Vec::from_iter(number().map(BcryptCost)),
        "max-password-checks" => Vec::from_iter(number().map(PasswordChecks)),
        "password-cache-size" => Vec::from_iter(number().map(PasswordCache)),
        "cors" => vec![Origins(items())],
        "host-whitelist" => vec![Hosts(items())],
        "audit-output" => vec![Audit],
        "audit-max-files" => Vec::from_iter(number().map(AuditFiles)),
        "audit-max-file-megabytes" => Vec::from_iter(number().map(AuditFileSize)),
        "discovery-cert" | "discovery-key" => vec![DiscoveryTls],
        "discovery-insecure-transport" if switch == Some(false) => vec![DiscoveryTls],
        "discovery-cacert" => vec![DiscoveryCa(text)],
        _ => Vec::new(),
    }
}
