//! Syntax of the domains, mailboxes and URIs in certificates.

use std::net::Ipv6Addr;

/// Returns whether a domain is empty, or consists of labels of visible characters.
pub(crate) fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic());
    text.is_empty() || text.split('.').all(is_label)
}

/// Splits a mailbox (RFC 2821) into its local part, without quotes and escapes, and its domain.
pub(crate) fn mailbox(text: &str) -> Option<(String, &str)> {
    let is_quoted = text.starts_with('"');
    let is_text = |c: &char| !"\0\n\r".contains(*c);
    let mut rest = text[usize::from(is_quoted)..].chars();
    let mut local = String::new();
    loop {
        local.push(match (rest.next()?, is_quoted) {
            ('@', false) => break,
            ('"', true) => {
                rest.next().filter(|c| *c == '@')?;
                break;
            }
            ('\\', _) => rest.next().filter(|c| !is_quoted || is_text(c))?,
            (c, true) if is_text(&c) && c != '\t' => c,
            (c, false) if c.is_ascii_alphanumeric() || "!#$%&'*+-/=?^_`{|}~.".contains(c) => c,
            _ => return None,
        });
    }
    let has_words = is_quoted || !local.split('.').any(str::is_empty);
    (has_words && is_domain(rest.as_str())).then_some((local, rest.as_str()))
}

/// Returns the host of a URI with its port, or an empty text if it has none. `None` if Go's `url.Parse` rejects the URI.
pub(crate) fn uri_authority(uri: &str) -> Option<&str> {
    let (uri, fragment) = uri.split_once('#').unwrap_or((uri, ""));
    if uri.bytes().any(|byte| byte.is_ascii_control()) || !has_valid_escapes(fragment) {
        return None;
    }
    let uri = uri.split_once('?').map_or(uri, |(before, _)| before);
    let (scheme, rest) = uri
        .split_once(':')
        .filter(|(scheme, _)| is_scheme(scheme))
        .unwrap_or(("", uri));
    if !scheme.is_empty() && !rest.starts_with('/') {
        return Some("");
    }
    if rest.split('/').next()?.contains(':') || !has_valid_escapes(rest) {
        return None;
    }
    let Some(rest) = rest.strip_prefix("//") else {
        return Some("");
    };
    let authority = rest.split('/').next()?;
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    let is_http = ["http", "https"]
        .iter()
        .any(|name| scheme.eq_ignore_ascii_case(name));
    (consists_of(user, "-._:~!$&'()*+,;=%@") && is_host(host, is_http) && is_domain(host)).then_some(host)
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic()) && consists_of(text, "+-.")
}

fn is_host(text: &str, is_http: bool) -> bool {
    let is_port = |port: &str| port.bytes().all(|byte| byte.is_ascii_digit());
    if let Some(literal) = text.strip_prefix('[') {
        return literal.rsplit_once(']').is_some_and(|(address, port)| {
            let address = address
                .split_once("%25")
                .map_or(address, |(address, _zone)| address);
            address.parse::<Ipv6Addr>().is_ok()
                && (port.is_empty() || port.strip_prefix(':').is_some_and(is_port))
        });
    }
    // Other schemes may list several hosts with their ports.
    let split = if is_http {
        text.split_once(':')
    } else {
        text.rsplit_once(':')
    };
    split.is_none_or(|(_, port)| is_port(port))
        && consists_of(&text.replace("%25", ""), "-._:~!$&'()*+,;=]<>\"")
}

/// Returns whether a text has only letters, digits and these other characters.
fn consists_of(text: &str, others: &str) -> bool {
    text.chars()
        .all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

fn has_valid_escapes(text: &str) -> bool {
    let is_escape = |rest: &str| {
        rest.get(..2)
            .is_some_and(|hex| hex.bytes().all(|byte| byte.is_ascii_hexdigit()))
    };
    text.split('%').skip(1).all(is_escape)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uris_are_parsed_as_in_go() {
        for (uri, expected) in [
            ("spiffe://cluster.local/ns/a", Some("cluster.local")),
            ("https://user:word@a.example:8/?%#b", Some("a.example:8")),
            ("https://[::1]:8", Some("[::1]:8")),
            ("urn:uuid:1", Some("")),
            ("a b/c", Some("")),
            (":a", None),
            ("1a:b", None),
            ("https://a.example./", None),
            ("https://a b/", None),
            ("https://a:b/", None),
            ("https://a/%zz", None),
        ] {
            assert_eq!(uri_authority(uri), expected, "{uri}");
        }
    }

    #[test]
    fn mailboxes_are_split() {
        assert_eq!(mailbox("a.b@c.example"), Some(("a.b".into(), "c.example")));
        assert_eq!(mailbox(r#""a\"@ b"@c"#), Some(("a\"@ b".into(), "c")));
        for wrong in ["a", "@c", "a..b@c", "a b@c", "a@c.", "\"a@c"] {
            assert_eq!(mailbox(wrong), None, "{wrong}");
        }
    }
}
