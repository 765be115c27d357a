//! The extension nameConstraints (RFC 5280, section 4.2.1.10), which limits the alternative names below a CA.
//!
//! As in Go, subjects are not limited, and the domain of a mailbox or URI is compared like a DNS name.

use super::alternative_names::{AlternativeNames, DNS, EMAIL, IP, URI, ascii};
use super::syntax::{self, is_domain};
use crate::der::{Reader, SEQUENCE, constructed};
use std::net::IpAddr;

/// Prefix of an IPv4-mapped IPv6 address.
const MAPPED: [u8; 12] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

/// The constraints of one CA.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NameConstraints {
    permitted: Vec<Subtree>,
    excluded: Vec<Subtree>,
}

/// A GeneralName that stands for many names.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Subtree {
    /// Its type.
    tag: u8,
    base: Base,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Base {
    /// In lower case. With a leading dot, only the names below it.
    Domain(String),
    /// Local part, and domain in lower case.
    Mailbox(String, String),
    /// Address and mask.
    Network(Vec<u8>, Vec<u8>),
    Unsupported,
}

impl NameConstraints {
    pub(crate) fn read(value: &mut Reader<'_>) -> Option<NameConstraints> {
        let mut fields = value.enter(SEQUENCE)?;
        let mut subtrees = |number| {
            let list = fields.optional(constructed(number), Reader::take)?;
            Reader(list.unwrap_or_default()).all(Subtree::read)
        };
        let (permitted, excluded) = (subtrees(0)?, subtrees(1)?);
        let is_valid = value.is_empty() && fields.is_empty() && permitted.len() + excluded.len() > 0;
        is_valid.then_some(NameConstraints { permitted, excluded })
    }

    /// Returns whether all constraints have a type that [`NameConstraints::check`] applies.
    pub(crate) fn is_supported(&self) -> bool {
        let mut all = self.permitted.iter().chain(&self.excluded);
        all.all(|subtree| subtree.base != Base::Unsupported)
    }

    /// Checks the names of a certificate below the CA.
    pub(crate) fn check(&self, names: &AlternativeNames) -> Result<(), String> {
        let unparsable = |name| format!("{name:?} cannot be matched against constraints");
        if let Some(flaw) = names.flaw() {
            return Err(flaw.to_string());
        }
        for address in &names.ips {
            let shown = format!("IP address \"{address}\"");
            // A certificate for `::ffff:10.0.0.1` is valid for `10.0.0.1`, so only networks of IPv4 can permit it.
            self.check_name(IP, &shown, |base, partly| {
                base.contains_address(address.to_canonical()) || (partly && base.contains_address(*address))
            })?;
        }
        for name in &names.dns {
            let domain = Some(name)
                .filter(|name| is_domain(name))
                .ok_or_else(|| unparsable(name))?;
            let shown = format!("DNS name {name:?}");
            self.check_name(DNS, &shown, |base, partly| base.contains_domain(domain, partly))?;
        }
        for uri in &names.uris {
            let domain = uri_domain(uri).ok_or_else(|| unparsable(uri))?;
            let shown = format!("URI {uri:?}");
            self.check_name(URI, &shown, |base, partly| base.contains_domain(domain, partly))?;
        }
        for email in &names.emails {
            let (local, domain) = syntax::mailbox(email).ok_or_else(|| unparsable(email))?;
            let mailbox = Base::Mailbox(local, domain.to_ascii_lowercase());
            self.check_name(EMAIL, &format!("email address {email:?}"), |base, partly| {
                *base == mailbox || base.contains_domain(domain, partly)
            })?;
        }
        Ok(())
    }

    /// Checks one name. The second argument of `contains` is whether one of the name's meanings is sufficient.
    fn check_name(&self, tag: u8, shown: &str, contains: impl Fn(&Base, bool) -> bool) -> Result<(), String> {
        let has_type = |subtree: &&Subtree| subtree.tag == tag;
        let mut permitted = self.permitted.iter().filter(has_type).peekable();
        if permitted.peek().is_some() && !permitted.any(|subtree| contains(&subtree.base, false)) {
            return Err(format!("{shown} is not permitted by any constraint"));
        }
        if self
            .excluded
            .iter()
            .filter(has_type)
            .any(|subtree| contains(&subtree.base, true))
        {
            return Err(format!("{shown} is excluded by a constraint"));
        }
        Ok(())
    }
}

impl Subtree {
    fn read(list: &mut Reader<'_>) -> Option<Subtree> {
        let (tag, content) = list.enter(SEQUENCE)?.any()?;
        let base = match tag {
            IP => {
                let (address, mask) = content.split_at(content.len() / 2);
                let is_valid = matches!(content.len(), 8 | 32) && is_prefix_mask(mask);
                let is_mapped = address.starts_with(&MAPPED) && mask.starts_with(&[0xff; MAPPED.len()]);
                let start = if is_mapped { MAPPED.len() } else { 0 };
                is_valid.then(|| Base::Network(address[start..].to_vec(), mask[start..].to_vec()))?
            }
            EMAIL if content.contains(&b'@') => {
                let text = ascii(content)?;
                let (local, domain) = syntax::mailbox(&text)?;
                Base::Mailbox(local, domain.to_ascii_lowercase())
            }
            EMAIL | DNS | URI => {
                let text = ascii(content)?.to_ascii_lowercase();
                let is_address = tag == URI && text.parse::<IpAddr>().is_ok();
                let is_valid = text != "." && is_domain(text.strip_prefix('.').unwrap_or(&text));
                (is_valid && !is_address).then_some(Base::Domain(text))?
            }
            _ => Base::Unsupported,
        };
        Some(Subtree { tag, base })
    }
}

impl Base {
    fn contains_address(&self, address: IpAddr) -> bool {
        let Base::Network(network, mask) = self else {
            return false;
        };
        let address = match address {
            IpAddr::V4(address) => address.octets().to_vec(),
            IpAddr::V6(address) => address.octets().to_vec(),
        };
        address.len() == mask.len() && (0..mask.len()).all(|at| (address[at] ^ network[at]) & mask[at] == 0)
    }

    fn contains_domain(&self, name: &str, partly: bool) -> bool {
        let Base::Domain(domain) = self else {
            return false;
        };
        let name = name.to_ascii_lowercase();
        let is_below = name.strip_suffix(domain.as_str()).is_some_and(|before| {
            domain.is_empty() || domain.starts_with('.') || before.is_empty() || before.ends_with('.')
        });
        // `*.example.com` could stand for the excluded `a.example.com`.
        let overlaps = name.starts_with('*') && parent(&name).is_some() && parent(&name) == parent(domain);
        is_below || (partly && overlaps)
    }
}

fn parent(domain: &str) -> Option<&str> {
    domain.split_once('.').map(|(_, parent)| parent)
}

fn is_prefix_mask(mask: &[u8]) -> bool {
    let mut rest = mask.iter().skip_while(|byte| **byte == 0xff);
    rest.next()
        .is_none_or(|byte| byte.leading_ones() == byte.count_ones())
        && rest.all(|byte| *byte == 0)
}

/// Returns the host of a URI if it is a domain.
fn uri_domain(uri: &str) -> Option<&str> {
    let authority = syntax::uri_authority(uri).filter(|authority| !authority.is_empty())?;
    let host = authority.rsplit_once(':').map_or(authority, |(host, _port)| host);
    (is_domain(host) && !host.contains([':', '[']) && host.parse::<IpAddr>().is_err()).then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domains_contain_whole_labels() {
        for (domain, name, wholly, partly) in [
            ("a.example", "A.example", true, true),
            ("a.example", "b.a.example", true, true),
            ("a.example", "ba.example", false, false),
            (".a.example", "a.example", false, false),
            (".a.example", "*.a.example", true, true),
            ("a.example", "*.example", false, true),
            ("b.a.example", "*.example", false, false),
            ("", "a", true, true),
        ] {
            let found = [false, true].map(|partly| Base::Domain(domain.into()).contains_domain(name, partly));
            assert_eq!(found, [wholly, partly], "{domain} {name}");
        }
    }

    /// Fault: a CA escapes its constraints by writing an IPv4 address as one of IPv6.
    #[test]
    fn both_forms_of_an_ipv4_address_have_the_same_constraints() {
        let subtrees = |networks: &[&str]| -> Vec<Subtree> {
            let subtree = |network: &&str| {
                let octets = |text: &str| match text.parse().unwrap() {
                    IpAddr::V4(address) => address.octets().to_vec(),
                    IpAddr::V6(address) => address.octets().to_vec(),
                };
                let content: Vec<u8> = network.split('/').flat_map(octets).collect();
                let length = content.len() as u8;
                Subtree::read(&mut Reader(
                    &[&[SEQUENCE, length + 2, IP, length], &content[..]].concat(),
                ))
                .unwrap()
            };
            networks.iter().map(subtree).collect()
        };
        let mapped = "::ffff:10.0.0.0/ffff:ffff:ffff:ffff:ffff:ffff:ff00:0";
        for (permitted, excluded, expected) in [
            (&["11.0.0.0/255.0.0.0", "::/::"][..], &[][..], [false, false]),
            (&["10.0.0.0/255.0.0.0"], &[], [true, true]),
            (&[mapped], &[], [true, true]),
            (&[], &["10.0.0.0/255.0.0.0"], [false, false]),
            (&[], &[mapped], [false, false]),
            (&[], &["::/::"], [true, false]),
        ] {
            let constraints = NameConstraints {
                permitted: subtrees(permitted),
                excluded: subtrees(excluded),
            };
            let found = ["10.0.0.1", "::ffff:10.0.0.1"].map(|address| {
                let names = AlternativeNames {
                    ips: vec![address.parse().unwrap()],
                    ..AlternativeNames::default()
                };
                constraints.check(&names).is_ok()
            });
            assert_eq!(found, expected, "{permitted:?} without {excluded:?}");
        }
    }
}
