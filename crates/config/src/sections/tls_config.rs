//! TLS settings: certificate files of each listener, and checks for contradictions.

use crate::flag::Values;
use crate::settings::SettingsError;
use crate::value;
use net::tls::{AllowedNames, KeyPairPaths, Options, Protocol};
use std::path::PathBuf;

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

/// The flags for one [`TlsEndpointConfig`].
pub(crate) struct EndpointFlags<'a> {
    pub(crate) certificate: (&'a str, &'a str),
    client_certificate: (&'a str, &'a str),
    pub(crate) trusted_ca: &'a str,
    client_auth: bool,
    pub(crate) crl: &'a str,
    pub(crate) common_names: &'a [String],
    pub(crate) hostnames: &'a [String],
    pub(crate) auto: bool,
    skip_san_verification: bool,
}

impl EndpointFlags<'_> {
    pub(crate) fn client(values: &Values) -> EndpointFlags<'_> {
        EndpointFlags {
            certificate: (&values.cert_file, &values.key_file),
            client_certificate: (&values.client_cert_file, &values.client_key_file),
            trusted_ca: &values.trusted_ca_file,
            client_auth: values.client_cert_auth,
            crl: &values.client_crl_file,
            common_names: &values.client_cert_allowed_cn,
            hostnames: &values.client_cert_allowed_hostname,
            auto: values.auto_tls,
            skip_san_verification: false,
        }
    }

    pub(crate) fn peer(values: &Values) -> EndpointFlags<'_> {
        EndpointFlags {
            certificate: (&values.peer_cert_file, &values.peer_key_file),
            client_certificate: (&values.peer_client_cert_file, &values.peer_client_key_file),
            trusted_ca: &values.peer_trusted_ca_file,
            client_auth: values.peer_client_cert_auth,
            crl: &values.peer_crl_file,
            common_names: &values.peer_cert_allowed_cn,
            hostnames: &values.peer_cert_allowed_hostname,
            auto: values.peer_auto_tls,
            skip_san_verification: values.peer_skip_client_san_verification,
        }
    }
}

impl Security {
    /// Reads the flags. The errors are etcd's.
    pub(crate) fn new(values: &Values) -> Result<Security, SettingsError> {
        let protocol = Protocol::new(
            &values.tls_min_version,
            &values.tls_max_version,
            &values.cipher_suites,
        )
        .map_err(|error| SettingsError(error.to_string()))?;
        Ok(Security {
            peer: endpoint(&EndpointFlags::peer(values), &protocol)?,
            client: endpoint(&EndpointFlags::client(values), &protocol)?,
            self_signed_years: match values.self_signed_cert_validity.try_into() {
                Ok(0) | Err(_) => 1,
                Ok(years) => years,
            },
        })
    }
}

impl TlsEndpointConfig {
    /// Returns whether a certificate is available, so that connections can use TLS.
    pub fn has_certificate(&self) -> bool {
        self.tls.certificate.is_some() || self.auto
    }

    /// Returns whether client certificates identify users.
    pub(crate) fn has_users(&self) -> bool {
        self.tls.require_certificate && self.has_certificate()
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

fn endpoint(flags: &EndpointFlags, protocol: &Protocol) -> Result<TlsEndpointConfig, SettingsError> {
    let pair = |(certificate, key), wrong: fn(&str, &str) -> String| match (
        value::path(certificate),
        value::path(key),
    ) {
        (None, None) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some(KeyPairPaths { certificate, key })),
        _ => Err(SettingsError(wrong(certificate, key))),
    };
    let certificate = pair(flags.certificate, |certificate, key| {
        format!("KeyFile and CertFile must both be present[key: {key}, cert: {certificate}]")
    })?;
    let client_certificate = pair(flags.client_certificate, |certificate, key| {
        format!(
            "ClientKeyFile and ClientCertFile must both be present or both absent: key: {key}, cert: {certificate}]"
        )
    })?;
    let allowed = match (flags.common_names.to_vec(), flags.hostnames.to_vec()) {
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
            trusted_ca: value::path(flags.trusted_ca),
            require_certificate: flags.client_auth,
            crl: value::path(flags.crl),
            allowed,
            insecure_skip_verify: false,
            protocol: protocol.clone(),
        },
        auto: flags.auto,
        skip_san_verification: flags.skip_san_verification,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;

    fn security(line: &str) -> Result<Security, String> {
        let (settings, _) =
            Settings::from_args(line.split_whitespace().map(str::to_owned), Default::default()).unwrap();
        Security::new(&settings.values()).map_err(|error| error.0)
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
