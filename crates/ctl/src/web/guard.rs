//! Admits only requests of the browser that the user gave the address to.
//!
//! Other users of the machine and other web pages can reach the port, but do not know the secret in the path. A cookie
//! would not do: browsers send it to all ports of a host. The headers are checked too, in case the address has leaked.
//!
//! The page moves the secret from its address to the browser's storage, so that a copied link does not have it. The files
//! of the console are therefore served without the secret too. They are the same for everyone.

use http::{HeaderMap, header};

/// What a request may get.
#[derive(PartialEq, Debug)]
pub(crate) enum Admitted<'a> {
    /// Everything. This is the path after the secret.
    Owner(&'a str),
    /// Only this file of the console.
    File(&'a str),
}

/// The check of one server.
pub(crate) struct Guard {
    secret: String,
}

impl Guard {
    /// Creates a guard from random bytes.
    pub(crate) fn new(random: [u8; 16]) -> Guard {
        Guard {
            secret: hex::encode(random),
        }
    }

    /// Returns the first segment of all paths.
    pub(crate) fn secret(&self) -> &str {
        &self.secret
    }

    /// Returns `None` for a request that is not admitted.
    pub(crate) fn admit<'a>(&self, path: &'a str, headers: &HeaderMap) -> Option<Admitted<'a>> {
        let (secret, rest) = path.strip_prefix('/')?.split_once('/')?;
        let host = headers.get(header::HOST)?.to_str().ok()?;
        // Any port, because an SSH tunnel can change it. Another name may have been rebound by another site.
        let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
        let is_local = matches!(name, "127.0.0.1" | "localhost" | "[::1]");
        let origin = headers.get(header::ORIGIN);
        let is_own_page = origin.is_none_or(|origin| *origin == format!("http://{host}"));
        let admitted = match secret {
            "console" => Some(Admitted::File(rest)),
            _ => self.is_secret(secret).then_some(Admitted::Owner(rest)),
        };
        admitted.filter(|_| is_local && is_own_page)
    }

    /// Compares in a time that does not tell how many characters are right.
    fn is_secret(&self, text: &str) -> bool {
        let pairs = self.secret.bytes().zip(text.bytes());
        let difference = pairs.fold(0, |sum, (a, b)| std::hint::black_box(sum | (a ^ b)));
        text.len() == self.secret.len() && difference == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_need_the_secret_a_local_name_and_the_own_origin() {
        let guard = Guard::new([0xab; 16]);
        let admit = |path: &str, host: &str, origin: Option<&str>| {
            let mut headers = HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]);
            headers.extend(origin.map(|origin| (header::ORIGIN, origin.parse().unwrap())));
            guard
                .admit(path, &headers)
                .map(|admitted| format!("{admitted:?}"))
        };
        let path = format!("/{}/v3/kv/txn", guard.secret());
        assert_eq!(
            admit(&path, "127.0.0.1:80", None).unwrap(),
            r#"Owner("v3/kv/txn")"#
        );
        assert!(admit(&path, "localhost:81", Some("http://localhost:81")).is_some());
        for origin in ["http://localhost:82", "https://other.example", "null"] {
            assert_eq!(admit(&path, "localhost:81", Some(origin)), None);
        }
        assert_eq!(admit(&path, "other.example:81", None), None);
        for wrong in ["", "ab", &"ab".repeat(17), &"ac".repeat(16)] {
            assert_eq!(admit(&format!("/{wrong}/v3/kv/txn"), "127.0.0.1:80", None), None);
        }
        assert_eq!(admit("/v3/kv/txn", "127.0.0.1:80", None), None);
        assert_eq!(
            admit("/console/v3/kv/txn", "127.0.0.1:80", None).unwrap(),
            r#"File("v3/kv/txn")"#
        );
        assert_eq!(admit("/console/", "other.example:80", None), None);
    }
}
