//! TLS settings: certificate files of each listener, and checks for contradictions.

use crate::settings::{Settings, SettingsError};
use crate::value;
use std::path::PathBuf;
use tls::{AllowedNames, KeyPairPaths, Options, Protocol};

/// TLS settings of a member.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// Settings for client connections.
    pub client: TlsEndpointConfig,
    /// Settings for connections between members.
    pub peer: TlsEndpointConfig,
    /// Validity of generated certificates, in years.
    pub self_signed_years: u32,
}

/// TLS settings for clients or for peers.
#[derive(Clone, Debug, Default)]
pub struct TlsEndpointConfig {
    /// Options given by flags.
    pub tls: Options,
    /// Generate a certificate if none is given.
    pub auto: bool,
    /// Do not require that a peer's address is named in its certificate.
    pub skip_san_verification: bool,
}

/// Names of the flags for one [`TlsEndpointConfig`].
struct FlagNames {
    certificate: &'static str,
    key: &'static str,
    client_certificate: &'static str,
    client_key: &'static str,
    trusted_ca: &'static str,
    client_auth: &'static str,
    crl: &'static str,
    common_names: &'static str,
    hostnames: &'static str,
    auto: &'static str,
}

const CLIENT: FlagNames = FlagNames {
    certificate: "cert-file",
    key: "key-file",
    client_certificate: "client-cert-file",
    client_key: "client-key-file",
    trusted_ca: "trusted-ca-file",
    client_auth: "client-cert-auth",
    crl: "client-crl-file",
    common_names: "client-cert-allowed-cn",
    hostnames: "client-cert-allowed-hostname",
    auto: "auto-tls",
};

const PEER: FlagNames = FlagNames {
    certificate: "peer-cert-file",
    key: "peer-key-file",
    client_certificate: "peer-client-cert-file",
    client_key: "peer-client-key-file",
    trusted_ca: "peer-trusted-ca-file",
    client_auth: "peer-client-cert-auth",
    crl: "peer-crl-file",
    common_names: "peer-cert-allowed-cn",
    hostnames: "peer-cert-allowed-hostname",
    auto: "peer-auto-tls",
};

impl Security {
    /// Reads the flags. The errors are etcd's.
    pub fn new(settings: &Settings) -> Result<Security, SettingsError> {
        let protocol = Protocol::new(
            settings.get("tls-min-version"),
            settings.get("tls-max-version"),
            &value::list(settings.get("cipher-suites")),
        )
        .map_err(|error| SettingsError(error.to_string()))?;
        let mut peer = endpoint(settings, &PEER, &protocol)?;
        peer.skip_san_verification =
            value::boolean(settings.get("peer-skip-client-san-verification")).unwrap_or_default();
        Ok(Security {
            client: endpoint(settings, &CLIENT, &protocol)?,
            peer,
            self_signed_years: settings.get("self-signed-cert-validity").parse().unwrap_or(1),
        })
    }
}

impl TlsEndpointConfig {
    /// Returns whether a certificate is available, so that connections can use TLS.
    pub fn has_certificate(&self) -> bool {
        self.tls.certificate.is_some() || self.auto
    }

    /// Returns whether client certificates identify users.
    pub fn has_users(&self) -> bool {
        self.tls.require_certificate && self.tls.certificate.is_some()
    }

    /// Formats the file settings as etcd does in its log.
    pub fn summary(&self) -> String {
        let show = |path: Option<&PathBuf>| path.map(|path| path.display().to_string()).unwrap_or_default();
        let pair = |pair: &Option<KeyPairPaths>| match pair {
            Some(pair) => (show(Some(&pair.certificate)), show(Some(&pair.key))),
            None => Default::default(),
        };
        let (certificate, key) = pair(&self.tls.certificate);
        let (client_certificate, client_key) = pair(&self.tls.client_certificate);
        format!(
            "cert = {certificate}, key = {key}, client-cert={client_certificate}, client-key={client_key}, \
             trusted-ca = {}, client-cert-auth = {}, crl-file = {}",
            show(self.tls.trusted_ca.as_ref()),
            self.tls.require_certificate,
            show(self.tls.crl.as_ref()),
        )
    }
}

fn endpoint(
    settings: &Settings,
    names: &FlagNames,
    protocol: &Protocol,
) -> Result<TlsEndpointConfig, SettingsError> {
    let flag = |name| value::boolean(settings.get(name)).unwrap_or_default();
    let file = |name| {
        Some(settings.get(name))
            .filter(|path| !path.is_empty())
            .map(PathBuf::from)
    };
    let texts = |name| value::list(settings.get(name));
    let pair = |certificate, key, wrong: fn(&str, &str) -> String| match (file(certificate), file(key)) {
        (None, None) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some(KeyPairPaths { certificate, key })),
        _ => Err(SettingsError(wrong(settings.get(certificate), settings.get(key)))),
    };
    let certificate = pair(names.certificate, names.key, |certificate, key| {
        format!("KeyFile and CertFile must both be present[key: {key}, cert: {certificate}]")
    })?;
    let client_certificate = pair(names.client_certificate, names.client_key, |certificate, key| {
        format!(
            "ClientKeyFile and ClientCertFile must both be present or both absent: key: {key}, cert: {certificate}]"
        )
    })?;
    let allowed = match (texts(names.common_names), texts(names.hostnames)) {
        (common_names, hostnames) if !common_names.is_empty() && !hostnames.is_empty() => {
            return Err(SettingsError(format!(
                "AllowedCNs and AllowedHostnames are mutually exclusive (cns={common_names:?}, hostnames={hostnames:?})"
            )));
        }
        (common_names, _) if !common_names.is_empty() => AllowedNames::CommonNames(common_names),
        (_, hostnames) if !hostnames.is_empty() => AllowedNames::Hosts(hostnames),
        _ => AllowedNames::Any,
    };
    Ok(TlsEndpointConfig {
        tls: Options {
            certificate,
            client_certificate,
            trusted_ca: file(names.trusted_ca),
            require_certificate: flag(names.client_auth),
            crl: file(names.crl),
            allowed,
            insecure_skip_verify: false,
            protocol: protocol.clone(),
        },
        auto: flag(names.auto),
        skip_san_verification: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn security(line: &str) -> Result<Security, String> {
        let (settings, _) = Settings::from_args(line.split_whitespace().map(str::to_owned)).unwrap();
        Security::new(&settings).map_err(|error| error.0)
    }

    #[test]
    fn clients_and_peers_have_separate_settings() {
        let line = "--cert-file a --key-file b --peer-cert-file c --peer-key-file d --peer-client-cert-auth \
                    --peer-cert-allowed-cn x,y";
        let security = security(line).unwrap();
        let pair = security.client.tls.certificate.unwrap();
        assert_eq!((pair.certificate, pair.key), ("a".into(), "b".into()));
        assert!(!security.client.tls.require_certificate && security.peer.tls.require_certificate);
        let names = vec!["x".to_owned(), "y".to_owned()];
        assert_eq!(security.peer.tls.allowed, AllowedNames::CommonNames(names));
    }

    #[test]
    fn contradictions_are_rejected_with_etcds_messages() {
        let message = |line| security(line).unwrap_err();
        assert_eq!(
            message("--cert-file a"),
            "KeyFile and CertFile must both be present[key: , cert: a]"
        );
        assert!(
            message("--peer-client-key-file a").starts_with("ClientKeyFile and ClientCertFile must both")
        );
        assert_eq!(
            message("--peer-cert-allowed-cn a --peer-cert-allowed-hostname b"),
            "AllowedCNs and AllowedHostnames are mutually exclusive (cns=[\"a\"], hostnames=[\"b\"])"
        );
        assert_eq!(
            message("--tls-min-version TLS1.3 --tls-max-version TLS1.2"),
            "min version (TLS1.3) is greater than max version (TLS1.2)"
        );
        assert_eq!(message("--cipher-suites X"), "unexpected TLS cipher suite \"X\"");
    }
}
