//! URLs that members listen on and advertise.

use crate::settings::SettingsError;
use std::fmt;
use std::net::IpAddr;

/// Transport of a URL.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Scheme {
    /// TCP without TLS.
    Http,
    /// TCP with TLS.
    Https,
    /// Unix socket without TLS.
    Unix,
    /// Unix socket with TLS.
    Unixs,
}

impl Scheme {
    /// Returns whether connections use TLS.
    pub fn is_tls(self) -> bool {
        matches!(self, Scheme::Https | Scheme::Unixs)
    }
}

/// A URL of the form `scheme://host:port`, without a path.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Address {
    /// Transport.
    pub scheme: Scheme,
    /// Name or IP address, without IPv6 brackets. For Unix sockets, the part before the last colon.
    pub host: String,
    /// Port; 0 selects any free one. For Unix sockets, the part after the last colon, or 0.
    pub port: u16,
    text: String,
}

impl Address {
    /// Parses a URL. The errors are etcd's (etcd client/pkg/types/urls.go).
    pub fn parse(text: &str) -> Result<Address, SettingsError> {
        let invalid = |reason: String| Err(SettingsError(reason));
        let text = text.trim();
        let (name, after_scheme) = text.split_once(':').unwrap_or_default();
        let name = name.to_ascii_lowercase();
        let (scheme, rest) = match (&*name, after_scheme.strip_prefix("//")) {
            ("http", Some(rest)) => (Scheme::Http, rest),
            ("https", Some(rest)) => (Scheme::Https, rest),
            ("unix", rest) => (Scheme::Unix, rest.unwrap_or(after_scheme)),
            ("unixs", rest) => (Scheme::Unixs, rest.unwrap_or(after_scheme)),
            _ => return invalid(format!("URL scheme must be http, https, unix, or unixs: {text}")),
        };
        let text = &format!("{name}:{after_scheme}");
        if matches!(scheme, Scheme::Unix | Scheme::Unixs) {
            let (host, port) = rest.rsplit_once(':').unwrap_or((rest, "0"));
            let port = port.parse().unwrap_or(0);
            return Ok(Address {
                scheme,
                host: host.to_owned(),
                port,
                text: text.to_owned(),
            });
        }
        // Go accepts a query, a fragment and a user, and etcd ignores them.
        let rest = rest.split(['?', '#']).next().unwrap_or(rest);
        let (authority, path) = match rest.split_once('/') {
            Some((authority, path)) => (authority, path),
            None => (rest, ""),
        };
        if !path.is_empty() {
            return invalid(format!("URL must not contain a path: {text}"));
        }
        let authority = authority.rsplit('@').next().unwrap_or(authority);
        let Some((host, port)) = authority.rsplit_once(':') else {
            return invalid(format!(
                "URL address does not have the form \"host:port\": {text}"
            ));
        };
        let Ok(port) = (if port.is_empty() { "0" } else { port }).parse() else {
            return invalid(format!(
                "URL address does not have the form \"host:port\": {text}"
            ));
        };
        let host = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'))
            .unwrap_or(host);
        let text = text.trim_end_matches('/').to_owned();
        Ok(Address {
            scheme,
            host: host.to_owned(),
            port,
            text,
        })
    }

    /// Parses a comma-separated list of URLs.
    pub fn parse_list(list: &str) -> Result<Vec<Address>, SettingsError> {
        crate::value::list(list)
            .iter()
            .map(|text| Address::parse(text))
            .collect()
    }

    /// Checks that the address can be bound: an IP address, `localhost`, empty (all addresses), or a socket file.
    pub(crate) fn check_bindable(&self) -> Result<(), SettingsError> {
        let bindable = self.is_unix()
            || self.host.is_empty()
            || self.host == "localhost"
            || self.host.parse::<IpAddr>().is_ok();
        if bindable {
            return Ok(());
        }
        Err(SettingsError(format!("expected IP in URL for binding ({self})")))
    }

    /// Returns whether the URL names a Unix socket.
    pub fn is_unix(&self) -> bool {
        matches!(self.scheme, Scheme::Unix | Scheme::Unixs)
    }

    /// Returns whether only this machine can connect to a listener with this URL.
    pub(crate) fn is_local(&self) -> bool {
        let is_loopback = |ip: IpAddr| ip.to_canonical().is_loopback();
        self.is_unix() || self.host == "localhost" || self.host.parse().is_ok_and(is_loopback)
    }

    /// Returns the path of the Unix socket. As in etcd, it consists of host and port, separated by the colon.
    pub fn unix_path(&self) -> &str {
        let path = self.text.split_once(':').map_or("", |(_, path)| path);
        path.strip_prefix("//").unwrap_or(path)
    }

    /// Returns the address or path to bind, without the scheme.
    pub fn bind_target(&self) -> String {
        match self.is_unix() {
            true => self.unix_path().to_owned(),
            false => self.socket(),
        }
    }

    /// Returns the address for a TCP socket.
    pub fn socket(&self) -> String {
        match self.host.as_str() {
            "" => format!("0.0.0.0:{}", self.port),
            host if host.contains(':') => format!("[{host}]:{}", self.port),
            host => format!("{host}:{}", self.port),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Formats a list of addresses.
pub fn texts(addresses: &[Address]) -> Vec<String> {
    addresses.iter().map(Address::to_string).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_parsed_as_in_etcd() {
        let address = Address::parse("http://127.0.0.1:2379").unwrap();
        assert_eq!(
            (address.socket().as_str(), address.to_string().as_str()),
            ("127.0.0.1:2379", "http://127.0.0.1:2379")
        );
        assert_eq!(Address::parse("http://[::1]:0").unwrap().socket(), "[::1]:0");
        assert_eq!(Address::parse("http://:2379").unwrap().socket(), "0.0.0.0:2379");
        assert_eq!(
            Address::parse("unix://localhost:20000").unwrap().unix_path(),
            "localhost:20000"
        );
    }

    #[test]
    fn unusual_urls_that_go_accepts_work() {
        for (url, target, shown) in [
            ("HTTP://a:1", "a:1", "http://a:1"),
            ("http://u:p@a:1?x=/#y", "a:1", "http://u:p@a:1?x=/#y"),
            ("http://a:", "a:0", "http://a:"),
            ("unix:/run/a.sock", "/run/a.sock", "unix:/run/a.sock"),
            ("unix:///run/a.sock", "/run/a.sock", "unix:///run/a.sock"),
        ] {
            let address = Address::parse(url).unwrap();
            assert_eq!((&*address.bind_target(), &*address.to_string()), (target, shown));
        }
    }

    #[test]
    fn errors_contain_the_invalid_url() {
        let message = |text| Address::parse(text).unwrap_err().0;
        assert_eq!(
            message("ftp://a:1"),
            "URL scheme must be http, https, unix, or unixs: ftp://a:1"
        );
        assert_eq!(
            message("http://a"),
            "URL address does not have the form \"host:port\": http://a"
        );
        assert_eq!(
            message("http://a:b"),
            "URL address does not have the form \"host:port\": http://a:b"
        );
        assert_eq!(
            message("http://a:1/x"),
            "URL must not contain a path: http://a:1/x"
        );
        let name = Address::parse("http://example.com:1")
            .unwrap()
            .check_bindable()
            .unwrap_err()
            .0;
        assert_eq!(name, "expected IP in URL for binding (http://example.com:1)");
    }
}
