//! Settings for the discovery of the initial members.

use crate::flag::Values;
use crate::settings::{Settings, SettingsError};
use crate::value;
use std::path::PathBuf;
use std::time::Duration;

/// Default of `--initial-cluster` in etcd, which its sample files repeat. It counts as not set.
pub(crate) const DEFAULT_INITIAL_CLUSTER: &str = "default=http://localhost:2380";

/// Source of the initial members.
#[derive(Clone, PartialEq, Debug)]
pub enum Source {
    /// The flag `--initial-cluster`.
    Flag,
    /// DNS SRV records.
    Srv {
        /// The domain.
        domain: String,
        /// Suffix of the service names, without the hyphen; may be empty.
        suffix: String,
    },
    /// Keys in a running cluster: etcd's v3 discovery.
    Registry(Box<RegistryOptions>),
    /// URL of a v2 discovery service.
    Url(String),
}

/// Discovery cluster and connection settings.
#[derive(Clone, PartialEq, Debug)]
pub struct RegistryOptions {
    /// Token that identifies the new cluster.
    pub token: String,
    /// Endpoints of the discovery cluster.
    pub endpoints: Vec<String>,
    /// Time limit for a connection.
    pub dial_timeout: Duration,
    /// Time limit for a request.
    pub request_timeout: Duration,
    /// Idle time before a ping, and the time limit for its response.
    pub keepalive: (Duration, Duration),
    /// User and password.
    pub credentials: Option<(String, String)>,
    /// File with the CAs of the discovery cluster.
    pub trusted_ca: Option<PathBuf>,
    /// Files with the certificate and key of this member.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// Connect with TLS.
    pub tls: bool,
    /// Accept any certificate.
    pub skip_verify: bool,
}

impl Source {
    /// Reads the flags. The errors are etcd's.
    pub(crate) fn from_settings(settings: &Settings) -> Result<Source, SettingsError> {
        let invalid = |reason: &str| Err(SettingsError(reason.to_owned()));
        let values = settings.values();
        let endpoints = &values.discovery_endpoints;
        let (url, domain) = (values.discovery.clone(), values.discovery_srv.clone());
        let sources = [
            (
                "initial-cluster",
                !["", DEFAULT_INITIAL_CLUSTER].contains(&&*values.initial_cluster),
            ),
            ("discovery", !url.is_empty()),
            ("discovery-endpoints", !endpoints.is_empty()),
            ("discovery-srv", !domain.is_empty()),
        ];
        let given = sources.into_iter().filter(|(_, is_set)| *is_set);
        let given = Vec::from_iter(given.map(|(name, _)| format!("{name:?}")));
        if given.len() > 1 {
            return invalid(&format!(
                "multiple discovery or bootstrap flags are set. Choose one of {}",
                given.join(" or ")
            ));
        }
        if endpoints.is_empty() != values.discovery_token.is_empty() {
            return invalid("both --discovery-token and --discovery-endpoints must be set");
        }
        if !url.is_empty() {
            return Ok(Source::Url(url));
        }
        if !domain.is_empty() {
            let suffix = values.discovery_srv_name.clone();
            return Ok(Source::Srv { domain, suffix });
        }
        if endpoints.is_empty() {
            return Ok(Source::Flag);
        }
        let has_empty_part = |list: &str| list.split(',').any(|part| part.trim().is_empty());
        if settings
            .iter()
            .any(|(name, list)| name == "discovery-endpoints" && has_empty_part(list))
        {
            return invalid("--discovery-endpoints must not contain empty endpoints");
        }
        RegistryOptions::new(&values).map(|options| Source::Registry(Box::new(options)))
    }

    /// Returns whether an external service provides the members.
    pub fn is_service(&self) -> bool {
        matches!(self, Source::Registry(_) | Source::Url(_))
    }
}

impl RegistryOptions {
    fn new(values: &Values) -> Result<RegistryOptions, SettingsError> {
        let identity = match (
            value::path(&values.discovery_cert),
            value::path(&values.discovery_key),
        ) {
            (None, None) => None,
            (Some(certificate), Some(key)) => Some((certificate, key)),
            _ => {
                return Err(SettingsError(
                    "both --discovery-cert and --discovery-key must be set".to_owned(),
                ));
            }
        };
        let trusted_ca = value::path(&values.discovery_cacert);
        let skip_verify = values.discovery_insecure_skip_tls_verify;
        let plain = values.discovery_insecure_transport;
        let endpoints = values.discovery_endpoints.clone();
        let credentials = match (&*values.discovery_user, &*values.discovery_password) {
            ("", _) => None,
            (user, "") => user
                .split_once(':')
                .map(|(user, password)| (user.to_owned(), password.to_owned())),
            (user, password) => Some((user.to_owned(), password.to_owned())),
        };
        if credentials.is_none() && !values.discovery_user.is_empty() {
            return Err(SettingsError(
                "--discovery-user needs a password: --discovery-password, or user:password".to_owned(),
            ));
        }
        Ok(RegistryOptions {
            token: values.discovery_token.clone(),
            dial_timeout: values.discovery_dial_timeout,
            request_timeout: values.discovery_request_timeout,
            keepalive: (
                values.discovery_keepalive_time,
                values.discovery_keepalive_timeout,
            ),
            credentials,
            tls: trusted_ca.is_some() || identity.is_some() || skip_verify || !plain,
            trusted_ca,
            identity,
            skip_verify,
            endpoints,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(line: &str) -> Result<Source, SettingsError> {
        let (settings, _) =
            Settings::from_args(line.split_whitespace().map(str::to_owned), Default::default()).unwrap();
        Source::from_settings(&settings)
    }

    #[test]
    fn one_source_is_selected_by_the_flags() {
        assert_eq!(source("--initial-cluster a=http://a:1"), Ok(Source::Flag));
        let Ok(Source::Registry(registry)) =
            source("--discovery-token t --discovery-endpoints http://a:1,http://b:1")
        else {
            panic!("a registry")
        };
        assert_eq!((registry.token.as_str(), registry.endpoints.len()), ("t", 2));
        assert!(!registry.tls);
        assert_eq!(
            source("--discovery-srv example.com --discovery-srv-name x"),
            Ok(Source::Srv {
                domain: "example.com".into(),
                suffix: "x".into()
            })
        );
        assert_eq!(
            source("--discovery http://a:1/discovery/t"),
            Ok(Source::Url("http://a:1/discovery/t".into()))
        );
    }

    #[test]
    fn contradictions_are_rejected_with_etcds_messages() {
        let message = |line| source(line).unwrap_err().0;
        assert!(
            message("--initial-cluster a=http://a:1 --discovery-srv example.com")
                .starts_with("multiple discovery or bootstrap flags are set")
        );
        assert!(
            message("--initial-cluster a=http://a:1 --discovery http://b/c")
                .ends_with(r#"one of "initial-cluster" or "discovery""#)
        );
        assert_eq!(
            message("--discovery-token t"),
            "both --discovery-token and --discovery-endpoints must be set"
        );
        assert_eq!(
            message("--discovery-token t --discovery-endpoints http://a:1,"),
            "--discovery-endpoints must not contain empty endpoints"
        );
    }
}
