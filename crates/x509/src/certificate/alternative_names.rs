//! The extension subjectAltName, and the hosts for which it makes a certificate valid.

use super::syntax;
use crate::Error;
use crate::der::{Reader, SEQUENCE, primitive};
use std::net::IpAddr;

/// Tags of the types of GeneralName that are evaluated.
pub(crate) const EMAIL: u8 = primitive(1);
pub(crate) const DNS: u8 = primitive(2);
pub(crate) const URI: u8 = primitive(6);
pub(crate) const IP: u8 = primitive(7);

/// The alternative names of a certificate, by type.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct AlternativeNames {
    pub(crate) emails: Vec<String>,
    pub(crate) dns: Vec<String>,
    pub(crate) uris: Vec<String>,
    pub(crate) ips: Vec<IpAddr>,
}

impl AlternativeNames {
    pub(crate) fn read(value: &mut Reader<'_>) -> Option<AlternativeNames> {
        let mut names = AlternativeNames::default();
        for (tag, content) in value.enter(SEQUENCE)?.all(Reader::any)? {
            let text = || String::from_utf8_lossy(content).into_owned();
            match tag {
                EMAIL => names.emails.push(text()),
                DNS => names.dns.push(text()),
                URI => names.uris.push(text()),
                IP => names.ips.push(ip_address(content)?),
                _ => {}
            }
        }
        Some(names)
    }

    /// Returns an error if Go cannot parse one of the names.
    pub(crate) fn flaw(&self) -> Option<Error> {
        let mut texts = self.emails.iter().chain(&self.dns).chain(&self.uris);
        let is_valid = texts.all(|text| text.is_ascii())
            && self.uris.iter().all(|uri| syntax::uri_authority(uri).is_some());
        (!is_valid).then(|| Error::malformed("alternative name"))
    }

    /// Returns whether a host name or an IP address is among the names.
    pub(crate) fn cover(&self, host: &str) -> bool {
        let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        match bare.unwrap_or(host).parse::<IpAddr>() {
            Ok(address) => self
                .ips
                .iter()
                .any(|own| own.to_canonical() == address.to_canonical()),
            Err(_) => self.dns.iter().any(|pattern| matches(pattern, host)),
        }
    }
}

pub(crate) fn ascii(bytes: &[u8]) -> Option<String> {
    String::from_utf8(bytes.to_vec())
        .ok()
        .filter(|text| text.is_ascii())
}

fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// Compares a name of a certificate with a host. A wildcard stands for the whole first label. Texts that are not host
/// names match only themselves.
fn matches(pattern: &str, host: &str) -> bool {
    let relative = host.strip_suffix('.').unwrap_or(host);
    let under_wildcard = pattern.strip_prefix("*.");
    if !is_host_name(relative) || !is_host_name(under_wildcard.unwrap_or(pattern)) {
        return !relative.is_empty() && pattern.eq_ignore_ascii_case(host);
    }
    match under_wildcard {
        Some(domain) => relative
            .split_once('.')
            .is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => pattern.eq_ignore_ascii_case(relative),
    }
}

fn is_host_name(text: &str) -> bool {
    text.split('.').all(|label| {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        !label.is_empty() && !label.starts_with('-') && label.chars().all(is_allowed)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_match_as_in_go() {
        for (pattern, host, expected) in [
            ("A.example", "a.EXAMPLE.", true),
            ("*.svc", "a_b.svc", true),
            ("*.svc", "a.b.svc", false),
            ("*.svc", "svc", false),
            ("*.svc", "*.svc", true),
            ("a*.svc", "ab.svc", false),
            ("*", "a", false),
            ("a.example.", "a.example", false),
            ("a.example.", "a.example.", true),
            ("", "", false),
        ] {
            assert_eq!(matches(pattern, host), expected, "{pattern} {host}");
        }
    }

    #[test]
    fn addresses_match_only_addresses() {
        let names = AlternativeNames {
            dns: vec!["10.0.0.1".into()],
            ips: vec!["::ffff:10.0.0.2".parse().unwrap(), "::1".parse().unwrap()],
            ..AlternativeNames::default()
        };
        assert!(!names.cover("10.0.0.1") && names.cover("10.0.0.2") && names.cover("[::1]"));
    }
}
