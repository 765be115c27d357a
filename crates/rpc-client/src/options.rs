//! Options of a client.

use crate::{Error, Result};
use std::path::PathBuf;
use std::time::Duration;

/// Addresses, timeouts, limits and credentials of a client.
#[derive(Clone)]
pub struct Options {
    /// `host:port`, `http://host:port`, `https://host:port`, `unix:path` or `unixs:path`.
    pub endpoints: Vec<String>,
    /// Timeout of one connection attempt. Zero for no limit.
    pub dial_timeout: Duration,
    /// Connect before [`Client::connect`](crate::Client::connect) returns, which then fails if no endpoint accepts a
    /// connection. Otherwise the first request connects, and retries until an endpoint accepts.
    pub connect_first: bool,
    /// Timeout of a call with all its retries. `None` for no limit.
    pub timeout: Option<Duration>,
    /// Idle time before a ping, at least ten seconds, and the timeout of its response.
    pub keep_alive: Option<(Duration, Duration)>,
    /// Also ping while there are no calls.
    pub keep_alive_while_idle: bool,
    /// Largest request that is sent, in bytes.
    pub request_bytes_max: usize,
    /// Largest response that is accepted, in bytes.
    pub response_bytes_max: usize,
    /// User and password. The client gets and renews tokens with them.
    pub credentials: Option<(String, String)>,
    /// Token to use instead of credentials.
    pub token: Option<String>,
    /// TLS settings. If set, endpoints without a scheme use TLS, and no password or token is sent to an `http` endpoint.
    pub tls: Option<Tls>,
}

impl Options {
    /// Returns whether an endpoint has the scheme `http`, although these options ask for TLS. A Unix socket is protected
    /// by its directory.
    #[doc(hidden)]
    pub fn lacks_tls(&self, endpoint: &str) -> bool {
        let is_plain = |it: Endpoint| it.tls == Some(false) && matches!(it.address, Address::Tcp(_));
        self.tls.is_some() && Endpoint::parse(endpoint.trim()).is_ok_and(is_plain)
    }

    /// Returns those URLs of a member or a cluster at which the client may log in, or all if there is none.
    #[doc(hidden)]
    pub fn usable(&self, endpoints: &[String]) -> Vec<String> {
        let mut usable = endpoints.to_vec();
        if self.has_secret() && !endpoints.iter().all(|endpoint| self.lacks_tls(endpoint)) {
            usable.retain(|endpoint| !self.lacks_tls(endpoint));
        }
        usable
    }

    pub(crate) fn has_secret(&self) -> bool {
        self.credentials.is_some() || self.token.is_some()
    }

    /// Fails if a password or a token would reach the endpoint without the TLS that these options ask for.
    pub(crate) fn check_secrecy(&self, endpoint: &str) -> Result<()> {
        if !self.lacks_tls(endpoint) {
            return Ok(());
        }
        Err(Error::Endpoint {
            endpoint: endpoint.to_owned(),
            reason: "a password or token would be sent in plain text, although TLS is configured; use an https URL, or \
                     remove the CA and the certificate from the client's settings"
                .to_owned(),
        })
    }
}

impl std::fmt::Debug for Options {
    /// Leaves out the password and the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Options")
            .field("endpoints", &self.endpoints)
            .field("dial_timeout", &self.dial_timeout)
            .field("connect_first", &self.connect_first)
            .field("timeout", &self.timeout)
            .field("keep_alive", &self.keep_alive)
            .field("keep_alive_while_idle", &self.keep_alive_while_idle)
            .field("request_bytes_max", &self.request_bytes_max)
            .field("response_bytes_max", &self.response_bytes_max)
            .field(
                "credentials",
                &self.credentials.as_ref().map(|(user, _)| (user, "…")),
            )
            .field("token", &self.token.as_ref().map(|_| "…"))
            .field("tls", &self.tls)
            .finish()
    }
}

impl Default for Options {
    fn default() -> Options {
        Options {
            endpoints: vec!["127.0.0.1:2379".into()],
            dial_timeout: Duration::from_secs(2),
            connect_first: false,
            timeout: Some(Duration::from_secs(5)),
            keep_alive: Some((Duration::from_secs(2), Duration::from_secs(6))),
            keep_alive_while_idle: false,
            request_bytes_max: 2 << 20,
            response_bytes_max: i32::MAX as usize,
            credentials: None,
            token: None,
            tls: None,
        }
    }
}

/// TLS settings.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    /// CA certificates to verify servers with, PEM. `None` for those of the system.
    pub trusted_ca: Option<PathBuf>,
    /// Client certificate and its private key, PEM.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Name that the server's certificate must have. `None` for the endpoint's host.
    pub server_name: Option<String>,
    /// Accept any certificate. For tests only.
    pub insecure_skip_verify: bool,
}

/// A parsed endpoint.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    /// `host:port` or a path.
    pub(crate) address: Address,
    /// Whether to use TLS. `None` if the endpoint has no scheme.
    pub(crate) tls: Option<bool>,
}

/// Address of a server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Address {
    /// `host:port`.
    Tcp(String),
    /// Path of a socket.
    Unix(PathBuf),
}

impl Endpoint {
    /// Parses an endpoint.
    pub fn parse(text: &str) -> Result<Endpoint> {
        let invalid = |reason: &str| Error::Endpoint {
            endpoint: text.to_owned(),
            reason: reason.to_owned(),
        };
        let (scheme, rest) = match text.split_once("://") {
            Some((scheme, rest)) => (scheme, rest),
            None => match text.split_once(':') {
                Some((scheme @ ("unix" | "unixs"), rest)) => (scheme, rest),
                _ => ("", text),
            },
        };
        let tls = match &*scheme.to_ascii_lowercase() {
            "" => None,
            "http" | "unix" => Some(false),
            "https" | "unixs" => Some(true),
            _ => return Err(invalid("unknown scheme")),
        };
        if rest.is_empty() {
            return Err(invalid("no address"));
        }
        if scheme.to_ascii_lowercase().starts_with("unix") {
            return Ok(Endpoint {
                address: Address::Unix(rest.into()),
                tls,
            });
        }
        let authority = rest.split_once('/').map_or(rest, |(authority, _)| authority);
        // As in Go, a port alone means this machine.
        let host = if authority.starts_with(':') {
            "localhost"
        } else {
            ""
        };
        let authority = format!("{host}{authority}");
        let parsed: http::uri::Authority = authority.parse().map_err(|_| invalid("not host:port"))?;
        let address = match parsed.port_u16() {
            Some(_) => authority,
            None if parsed.port().is_some() => return Err(invalid("bad port")),
            None if tls == Some(true) => format!("{authority}:443"),
            None if tls == Some(false) => format!("{authority}:80"),
            None => return Err(invalid("no port")),
        };
        Ok(Endpoint {
            address: Address::Tcp(address),
            tls,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_has_no_secrets() {
        let options = Options {
            credentials: Some(("shop".into(), "secret".into())),
            token: Some("secret".into()),
            ..Options::default()
        };
        let shown = format!("{options:?}");
        assert!(shown.contains("shop") && !shown.contains("secret"), "{shown}");
    }

    /// Fault: a CA is ignored, and the password crosses the network in plain text.
    #[tokio::test]
    async fn secrets_go_to_no_plain_endpoint_if_tls_is_configured() {
        use crate::Client;
        use model::pb::etcdserverpb::{AuthUserAddRequest, AuthUserChangePasswordRequest};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let plain = format!("http://{}", listener.local_addr().unwrap());
        let anonymous = Options {
            endpoints: vec![plain.clone()],
            tls: Some(Tls::default()),
            ..Options::default()
        };
        let (mut user, mut token) = (anonymous.clone(), anonymous.clone());
        user.credentials = Some(("root".into(), "secret".into()));
        token.token = Some("secret".into());
        let client = Client::connect(anonymous.clone()).await.unwrap();
        let add = AuthUserAddRequest {
            password: "secret".into(),
            ..Default::default()
        };
        let change = AuthUserChangePasswordRequest {
            hashed_password: "secret".into(),
            ..Default::default()
        };
        for error in [
            Client::connect(user.clone()).await.err(),
            Client::connect(token).await.err(),
            client.user_add(add).await.err(),
            client.user_change_password(change).await.err(),
        ] {
            assert!(matches!(error, Some(Error::Endpoint { .. })), "{error:?}");
        }
        listener.set_nonblocking(true).unwrap();
        assert!(listener.accept().is_err(), "the client has connected");

        let urls = [plain, "https://a:1".into(), "a:1".into(), "unix:/a".into()];
        assert_eq!(user.usable(&urls), urls[1..]);
        assert_eq!(anonymous.usable(&urls), urls);
        user.tls = None;
        assert_eq!(user.usable(&urls), urls);
    }

    #[test]
    fn endpoints_are_parsed_with_and_without_scheme() {
        let tcp = |address: &str, tls| Endpoint {
            address: Address::Tcp(address.into()),
            tls,
        };
        let parse = |text| Endpoint::parse(text).unwrap();
        assert_eq!(parse("127.0.0.1:2379"), tcp("127.0.0.1:2379", None));
        assert_eq!(parse("https://db.example:1/"), tcp("db.example:1", Some(true)));
        assert_eq!(parse("HTTP://:2379"), tcp("localhost:2379", Some(false)));
        assert_eq!(parse("http://[::1]:2379"), tcp("[::1]:2379", Some(false)));
        assert_eq!(
            parse("unix:/run/q.sock").address,
            Address::Unix("/run/q.sock".into())
        );
        for bad in ["", "host", "ftp://a:1", "a:b", "http://", "a b:1", "a:99999"] {
            assert!(Endpoint::parse(bad).is_err(), "{bad:?}");
        }
    }
}
