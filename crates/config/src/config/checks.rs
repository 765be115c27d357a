//! Checks of settings that contradict each other or cannot work.

use super::Config;
use crate::address::Address;
use crate::sections::discover::Source;
use crate::settings::{Settings, SettingsError};

const ELECTION_MS_MAX: u64 = 50_000;

/// Rejects the settings of parts that were left out of this build. A file may still spell out their defaults.
pub(super) fn check_features(settings: &Settings) -> Result<(), SettingsError> {
    let destination = &settings.values().backup_destination;
    let is_cloud = ["s3:", "gs:", "az:"]
        .iter()
        .any(|scheme| destination.starts_with(scheme));
    let missing = crate::flag::FLAGS.iter().filter_map(|flag| {
        let (name, key) = (flag.name, flag.key);
        let feature = match name.split('-').next()? {
            "backup" if !cfg!(feature = "backup") && is_cloud => "cloud",
            "backup" if !cfg!(feature = "backup") => "backup",
            _ if name.trim_start_matches("enable-").starts_with("console") && !cfg!(feature = "console") => {
                "console"
            }
            _ => return None,
        };
        (!super::warnings::is_default(settings, flag)).then(|| format!(
            "--{name} ({key}) is not in this build; remove the setting, or build with --features {feature}"
        ))
    });
    match Vec::from_iter(missing).join("\n") {
        errors if errors.is_empty() => Ok(()),
        errors => Err(SettingsError(errors)),
    }
}

/// Returns the first error. The messages are etcd's.
pub(crate) fn run(config: &Config, settings: &Settings) -> Result<(), SettingsError> {
    let invalid = |reason: String| Err(SettingsError(reason));
    let bound = [
        &config.listen_peer,
        &config.listen_client,
        &config.listen_client_http,
        &config.listen_metrics,
    ];
    for address in bound.into_iter().flatten() {
        address.check_bindable()?;
    }
    check_certificates(config)?;
    config.audit.check()?;
    for (name, list) in [
        ("listen-peer-urls", &config.listen_peer),
        ("listen-client-urls", &config.listen_client),
    ] {
        if list.is_empty() {
            return invalid(format!("--{name} must name at least one URL"));
        }
    }
    for (name, list) in [
        ("initial-advertise-peer-urls", &config.advertise_peer),
        ("advertise-client-urls", &config.advertise_client),
    ] {
        if let Some(url) = list.iter().find(|url| url.host.is_empty()) {
            return invalid(format!(
                "--{name} {:?} must be \"host:port\" (unexpected empty host ({url}))",
                url.to_string()
            ));
        }
    }
    if let Some(url) = config.listen_client.iter().find(|url| {
        config
            .listen_client_http
            .iter()
            .any(|http| http.bind_target() == url.bind_target())
    }) {
        return invalid(format!(
            "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url {url}"
        ));
    }
    if settings.is_set("listen-client-urls") && !settings.is_set("advertise-client-urls") {
        return invalid(
            "--advertise-client-urls is required when --listen-client-urls is set explicitly".to_owned(),
        );
    }
    // Ignoring it would send the member's addresses past the proxy.
    if matches!(config.discovery, Source::Url(_)) && !settings.values().discovery_proxy.is_empty() {
        return invalid(
            "--discovery-proxy is not available in Quorate; remove the flag to start without it".to_owned(),
        );
    }
    let (heartbeat, election) = (
        config.node.heartbeat.as_millis() as u64,
        config.node.election_timeout.as_millis() as u64,
    );
    if heartbeat == 0 {
        return invalid("--heartbeat-interval must be >0 (set to 0ms)".to_owned());
    }
    if election == 0 {
        return invalid("--election-timeout must be >0 (set to 0ms)".to_owned());
    }
    if settings.values().compact_hash_check_time.is_zero() {
        return invalid("--compact-hash-check-time must be >0 (set to 0s)".to_owned());
    }
    if heartbeat.saturating_mul(5) > election {
        return invalid(format!(
            "--election-timeout[{election}ms] should be at least as 5 times as --heartbeat-interval[{heartbeat}ms]"
        ));
    }
    if election > ELECTION_MS_MAX {
        return invalid(format!(
            "--election-timeout[{election}ms] is too long, and should be set less than {ELECTION_MS_MAX}ms"
        ));
    }
    if config.node.request_bytes_max == 0 {
        return invalid("--max-request-bytes must be >0".to_owned());
    }
    config.check_strict()
}

impl Config {
    /// Fails if there is a warning in the strict mode.
    pub(crate) fn check_strict(&self) -> Result<(), SettingsError> {
        if self.strict && !self.warnings.is_empty() {
            return Err(SettingsError(format!(
                "--strict-config allows no warnings: {}",
                self.warnings.join("; ")
            )));
        }
        Ok(())
    }
}

/// Checks that there is a certificate if any URL uses TLS.
fn check_certificates(config: &Config) -> Result<(), SettingsError> {
    let first = |addresses: &[Address]| addresses.iter().find(|url| url.scheme.is_tls()).cloned();
    if !config.security.client.has_certificate() {
        let client = first(&config.listen_client).or_else(|| first(&config.listen_client_http));
        if let Some(url) = client {
            return Err(SettingsError(format!(
                "TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme"
            )));
        }
        if first(&config.listen_metrics).is_some() {
            return Err(SettingsError(
                "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"
                    .to_owned(),
            ));
        }
    }
    if !config.security.peer.has_certificate()
        && let Some(url) = first(&config.listen_peer)
    {
        return Err(SettingsError(format!(
            "cannot listen on TLS for {url}: KeyFile and CertFile are not presented \
                 (--peer-cert-file, --peer-key-file)"
        )));
    }
    Ok(())
}
