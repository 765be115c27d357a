//! TLS versions and cipher suites, with the names used by Go and etcd.

use crate::tls::Error;
use crate::tls::provider::default_provider;
use rustls::crypto::CryptoProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{CipherSuite, SupportedCipherSuite, SupportedProtocolVersion};
use std::sync::Arc;

/// Enabled TLS versions and cipher suites.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Protocol {
    /// Listed suites that are supported. Without any listed suite, all are enabled. Those of TLS 1.3 are not configurable, as in Go.
    suites: Vec<CipherSuite>,
    /// Listed suites that are not supported, and therefore not offered.
    ignored: Vec<&'static str>,
    without_12: bool,
    without_13: bool,
}

/// Supported suites with Go's names. The last two are Go's former names.
const AVAILABLE: &[(&str, CipherSuite)] = &[
    ("TLS_AES_128_GCM_SHA256", CipherSuite::TLS13_AES_128_GCM_SHA256),
    ("TLS_AES_256_GCM_SHA384", CipherSuite::TLS13_AES_256_GCM_SHA384),
    (
        "TLS_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
        CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    (
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    (
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
];

/// Suites that Go supports, most of them only if they are enabled explicitly, and this server does not.
const UNSUPPORTED: &[&str] = &[
    "TLS_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
];

impl Protocol {
    /// Parses `--tls-min-version`, `--tls-max-version` and `--cipher-suites`. An empty version sets no limit. Versions
    /// before TLS 1.2 are never enabled.
    pub fn new(min: &str, max: &str, suites: &[String]) -> Result<Protocol, Error> {
        let (least, greatest) = (version(min)?, version(max)?);
        let without_12 = least == Some(Version::Tls13);
        let without_13 = greatest == Some(Version::Tls12);
        if without_12 && without_13 {
            return Err(Error::EmptyVersionRange {
                min: min.to_owned(),
                max: max.to_owned(),
            });
        }
        if without_12 && !suites.is_empty() {
            return Err(Error::SuitesWithoutTls12);
        }
        let mut protocol = Protocol {
            without_12,
            without_13,
            ..Protocol::default()
        };
        for name in suites {
            match AVAILABLE.iter().find(|(known, _)| known == name) {
                Some((_, suite)) if is_provided(*suite) => protocol.suites.push(*suite),
                Some((known, _)) => protocol.ignored.push(known),
                None => {
                    let known = UNSUPPORTED.iter().find(|known| *known == name);
                    protocol
                        .ignored
                        .push(known.ok_or_else(|| Error::UnknownSuite(name.clone()))?);
                }
            }
        }
        Ok(protocol)
    }

    /// Returns whether every handshake that these settings allow is also allowed by `other`.
    pub fn is_within(&self, other: &Protocol) -> bool {
        let offered = |protocol: &Protocol| {
            let (versions, provider) = (protocol.versions(), protocol.provider());
            let suites = provider.cipher_suites.iter();
            let enabled = suites.filter(|suite| versions.contains(&suite.version()));
            Vec::from_iter(enabled.map(SupportedCipherSuite::suite))
        };
        let allowed = offered(other);
        offered(self).iter().all(|suite| allowed.contains(suite))
    }

    /// Logs the listed suites that are not offered.
    pub(crate) fn log_ignored_suites(&self) {
        if !self.ignored.is_empty() {
            tracing::warn!(
                "cipher-suites" = self.ignored.join(","),
                "ignoring cipher suites without {}",
                match cfg!(feature = "fips") {
                    true => "forward secrecy, authenticated encryption or FIPS approval",
                    false => "forward secrecy or authenticated encryption",
                }
            );
        }
    }

    /// Explains why rustls rejects the combination of versions and suites.
    pub(crate) fn no_handshake(&self, error: &rustls::Error) -> Error {
        let Some(suite) = self.ignored.first() else {
            return Error::Setup(error.to_string());
        };
        let current = AVAILABLE[..AVAILABLE.len() - 2].iter();
        let provided = current.filter_map(|(name, suite)| is_provided(*suite).then_some(*name));
        let for_12: Vec<_> = provided.filter(|name| name.contains("ECDHE")).collect();
        Error::UnsupportedSuite {
            suite: (*suite).to_owned(),
            available: for_12.join(", "),
        }
    }

    pub(crate) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let all = [(!self.without_13, &TLS13), (!self.without_12, &TLS12)];
        all.into_iter()
            .filter_map(|(enabled, version)| enabled.then_some(version))
            .collect()
    }

    /// Returns the library's algorithms, with the configured suites in their order of preference.
    pub(crate) fn provider(&self) -> Arc<CryptoProvider> {
        let mut provider = default_provider();
        if !self.suites.is_empty() || !self.ignored.is_empty() {
            let all = std::mem::take(&mut provider.cipher_suites);
            let is_13 = |suite: &&SupportedCipherSuite| suite.version() == &TLS13;
            provider.cipher_suites = all.iter().filter(is_13).copied().collect();
            for enabled in &self.suites {
                let found = all.iter().find(|suite| suite.suite() == *enabled);
                provider
                    .cipher_suites
                    .extend(found.filter(|suite| !is_13(suite)).copied());
            }
        }
        Arc::new(provider)
    }
}

/// A build for FIPS lacks the suites with ChaCha20.
fn is_provided(suite: CipherSuite) -> bool {
    let all = default_provider().cipher_suites;
    all.iter().any(|provided| provided.suite() == suite)
}

#[derive(Clone, Copy, PartialEq)]
enum Version {
    Tls12,
    Tls13,
}

fn version(name: &str) -> Result<Option<Version>, Error> {
    match name {
        "" => Ok(None),
        "TLS1.2" => Ok(Some(Version::Tls12)),
        "TLS1.3" => Ok(Some(Version::Tls13)),
        _ => Err(Error::UnknownVersion(name.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Number of the suites of TLS 1.3.
    const OF_13: usize = if cfg!(feature = "fips") { 2 } else { 3 };

    fn protocol(min: &str, max: &str, suites: &[&str]) -> Result<Protocol, String> {
        let suites: Vec<_> = suites.iter().map(|suite| (*suite).to_owned()).collect();
        Protocol::new(min, max, &suites).map_err(|error| error.to_string())
    }

    #[test]
    fn contradictions_are_rejected_with_etcds_messages() {
        let error = |min, max, suites: &[&str]| protocol(min, max, suites).unwrap_err();
        assert_eq!(
            error("TLS1.1", "", &[]),
            "unexpected TLS version \"TLS1.1\" (must be one of: TLS1.2, TLS1.3)"
        );
        assert_eq!(
            error("TLS1.3", "TLS1.2", &[]),
            "min version (TLS1.3) is greater than max version (TLS1.2)"
        );
        assert_eq!(
            error("TLS1.3", "", &["TLS_AES_128_GCM_SHA256"]),
            "cipher suites cannot be configured when only TLS1.3 is enabled"
        );
        assert_eq!(
            error("", "", &["TLS_NONSENSE"]),
            "unexpected TLS cipher suite \"TLS_NONSENSE\""
        );
    }

    #[test]
    fn old_suites_are_ignored_unless_no_handshake_remains() {
        let (old, new) = (
            "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
            "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        );
        let offered = |max, suites: &[&str]| {
            let protocol = protocol("", max, suites).unwrap();
            rustls::ServerConfig::builder_with_provider(protocol.provider())
                .with_protocol_versions(&protocol.versions())
                .map(|builder| builder.crypto_provider().cipher_suites.len())
                .map_err(|error| protocol.no_handshake(&error))
        };
        assert_eq!(offered("TLS1.2", &[old, new]).unwrap(), OF_13 + 1);
        assert_eq!(offered("", &[old]).unwrap(), OF_13, "only those of TLS 1.3");
        let refusal = offered("TLS1.2", &[old]).unwrap_err().to_string();
        assert!(refusal.contains(old) && refusal.contains(new), "{refusal}");
    }

    #[test]
    fn default_versions_are_1_2_and_1_3() {
        let versions = |min, max| protocol(min, max, &[]).unwrap().versions().len();
        assert_eq!(versions("", ""), 2);
        assert_eq!(versions("TLS1.2", "TLS1.3"), 2);
        assert_eq!(versions("TLS1.3", ""), 1);
        assert_eq!(versions("", "TLS1.2"), 1);
    }

    #[test]
    #[cfg(feature = "fips")]
    fn a_build_for_fips_ignores_chacha20() {
        let chacha = "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305";
        let protocol = protocol("", "", &[chacha, "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"]).unwrap();
        assert_eq!(protocol.ignored, [chacha]);
        assert_eq!(protocol.provider().cipher_suites.len(), OF_13 + 1);
        assert!(protocol.provider().fips());
    }

    #[test]
    #[cfg(not(feature = "fips"))]
    fn cipher_suites_restrict_only_tls_1_2() {
        let protocol = protocol("", "", &["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305"]).unwrap();
        let suites: Vec<_> = protocol
            .provider()
            .cipher_suites
            .iter()
            .map(|suite| suite.suite())
            .collect();
        assert_eq!(
            suites.len(),
            4,
            "three of TLS 1.3 and the configured one: {suites:?}"
        );
        assert!(suites.contains(&CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256));
    }

    #[test]
    fn suite_names_and_supported_suites_correspond() {
        let all = default_provider().cipher_suites;
        for (name, suite) in AVAILABLE {
            let is_left_out = cfg!(feature = "fips") && name.contains("CHACHA20");
            assert_eq!(is_provided(*suite), !is_left_out, "{name}");
        }
        let current = &AVAILABLE[..AVAILABLE.len() - 2];
        let named = current.iter().filter(|(_, suite)| is_provided(*suite));
        assert_eq!(all.len(), named.count(), "a suite has no name");
    }
}
