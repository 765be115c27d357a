//! The protections that the settings in use provide.

use super::asked::{Port, Protection};
use crate::address::Address;
use crate::flag::Values;
use crate::sections::tls_config::EndpointFlags;
use crate::settings::SettingsError;
use crate::value;
use std::collections::BTreeSet;
use std::path::Path;

/// The most passwords that a member checks at a time if the number of cores decides.
const PASSWORD_CHECKS_DEFAULT_MAX: u64 = 16;

/// Why a protection is not in force.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Gap {
    /// No URL of the port uses TLS.
    NoTls(Port),
    /// Other machines can connect to this URL without TLS.
    PlainUrl(Port, String),
    /// Without a CA file, a member asks for no certificate, or accepts one from any public CA.
    NoCa(Port),
    /// The members have nothing to show to each other but self-signed certificates.
    SelfSignedPeers,
    /// The setting in use has a weaker value, or one that cannot be compared.
    OtherValue,
}

/// What a member with these values does.
pub(super) struct Effect<'a> {
    values: &'a Values,
    client_urls: Vec<Address>,
    peer_urls: Vec<Address>,
    metrics_urls: Vec<Address>,
    /// The operator accepts listeners without TLS.
    allows_plain: bool,
    is_same_file: fn(&Path, &Path) -> bool,
}

impl<'a> Effect<'a> {
    pub(super) fn new(
        values: &'a Values,
        allows_plain: bool,
        is_same_file: fn(&Path, &Path) -> bool,
    ) -> Result<Effect<'a>, SettingsError> {
        let parse = |urls: &[String]| {
            urls.iter()
                .map(|url| Address::parse(url))
                .collect::<Result<_, _>>()
        };
        Ok(Effect {
            values,
            client_urls: parse(&[&values.listen_client_urls[..], &values.listen_client_http_urls].concat())?,
            peer_urls: parse(&values.listen_peer_urls)?,
            metrics_urls: parse(&values.listen_metrics_urls)?,
            allows_plain,
            is_same_file,
        })
    }

    /// Returns `None` if the protection is in force, or if there is nothing that it would protect.
    pub(super) fn gap(&self, protection: &Protection) -> Option<Gap> {
        let values = self.values;
        let is_file = |used: &str, asked: &str| (self.is_same_file)(Path::new(used), Path::new(asked));
        let has_discovery = !values.discovery_endpoints.is_empty();
        let has_audit = !values.audit_output.is_empty();
        let is_in_force = match protection {
            Protection::Tls(port) => return self.tls_gap(*port),
            Protection::OnlyTls(port) if self.urls(*port).is_empty() => true,
            Protection::OnlyTls(port) => {
                let has_tls = self.urls(*port).iter().any(|url| url.scheme.is_tls());
                self.allows_plain || (has_tls && self.plain_url(*port).is_none())
            }
            Protection::Certificates(port) => return self.certificates_gap(*port),
            Protection::Identity(port) => !self.has_tls(*port) || !self.flags(*port).certificate.0.is_empty(),
            Protection::Ca(port, file) => is_file(self.flags(*port).trusted_ca, file),
            Protection::Crl(port, file) => is_file(self.flags(*port).crl, file),
            Protection::CommonNames(port, names) => is_within(self.flags(*port).common_names, names),
            Protection::Hostnames(port, names) => is_within(self.flags(*port).hostnames, names),
            Protection::Protocol(_) if !self.has_tls(Port::Client) && !self.has_tls(Port::Peer) => true,
            Protection::Protocol(asked) => {
                let (min, max) = (&values.tls_min_version, &values.tls_max_version);
                let used = net::tls::Protocol::new(min, max, &values.cipher_suites).ok();
                used.zip(asked.as_ref())
                    .is_some_and(|(used, asked)| used.is_within(asked))
            }
            Protection::Tokens(kind) => values.auth_token == *kind,
            Protection::TokenTtl(seconds) => {
                values.auth_token.starts_with("jwt") || or(values.auth_token_ttl, 300) <= *seconds
            }
            Protection::BcryptCost(cost) => values.bcrypt_cost >= *cost,
            Protection::PasswordChecks(count) => {
                or(values.max_password_checks, PASSWORD_CHECKS_DEFAULT_MAX) <= *count
            }
            Protection::PasswordCache(size) => values.password_cache_size <= *size,
            Protection::Origins(origins) => {
                values.cors.is_empty() || origins.contains("*") || is_within(&values.cors, origins)
            }
            Protection::Hosts(hosts) => {
                let has_plain = self.client_urls.iter().any(|url| !url.scheme.is_tls());
                !has_plain || hosts.contains("*") || is_within(&values.host_whitelist, hosts)
            }
            Protection::Audit => has_audit,
            Protection::AuditFiles(count) => !has_audit || values.audit_max_files >= *count,
            Protection::AuditFileSize(size) => !has_audit || values.audit_max_file_megabytes >= *size,
            Protection::DiscoveryTls => {
                let has_files = !values.discovery_cacert.is_empty() || !values.discovery_cert.is_empty();
                !has_discovery || has_files || !values.discovery_insecure_transport
            }
            Protection::DiscoveryCa(file) => !has_discovery || is_file(&values.discovery_cacert, file),
        };
        (!is_in_force).then_some(Gap::OtherValue)
    }

    fn tls_gap(&self, port: Port) -> Option<Gap> {
        // kubeadm 1.10 gives a single member peer certificates and a plain loopback URL, at which it has no peer to call.
        let is_alone = port == Port::Peer
            && self.peer_urls.iter().all(Address::is_local)
            && !self.values.initial_cluster.contains(',')
            && self.has_tls(Port::Client);
        (!self.has_tls(port) && !self.allows_plain && !is_alone).then_some(Gap::NoTls(port))
    }

    fn certificates_gap(&self, port: Port) -> Option<Gap> {
        if !self.has_tls(port) {
            return self.tls_gap(port);
        }
        let flags = self.flags(port);
        if port == Port::Peer && flags.auto && flags.certificate.0.is_empty() {
            return Some(Gap::SelfSignedPeers);
        }
        if flags.trusted_ca.is_empty() {
            return Some(Gap::NoCa(port));
        }
        self.plain_url(port)
            .map(|url| Gap::PlainUrl(port, url.to_string()))
    }

    /// Returns a URL at which other machines connect without TLS. A local one is a common way to run tools.
    fn plain_url(&self, port: Port) -> Option<&Address> {
        let mut urls = self.urls(port).iter().filter(|_| !self.allows_plain);
        urls.find(|url| !url.scheme.is_tls() && !url.is_local())
    }

    /// Returns whether any listener uses the TLS settings of the port.
    fn has_tls(&self, port: Port) -> bool {
        let metrics = self.metrics_urls.iter().filter(|_| port == Port::Client);
        self.urls(port)
            .iter()
            .chain(metrics)
            .any(|url| url.scheme.is_tls())
    }

    fn urls(&self, port: Port) -> &[Address] {
        match port {
            Port::Client => &self.client_urls,
            Port::Peer => &self.peer_urls,
            Port::Metrics => &self.metrics_urls,
        }
    }

    fn flags(&self, port: Port) -> EndpointFlags<'a> {
        match port {
            Port::Client | Port::Metrics => EndpointFlags::client(self.values),
            Port::Peer => EndpointFlags::peer(self.values),
        }
    }
}

/// Returns whether a list in use admits only what was asked for. An empty one admits everything.
fn is_within(used: &[String], asked: &BTreeSet<String>) -> bool {
    // The commas of an item in a file's list are lost in the text of an ignored value.
    !used.is_empty()
        && value::list(&used.join(","))
            .iter()
            .all(|item| asked.contains(item))
}

fn or(given: u64, default: u64) -> u64 {
    if given == 0 { default } else { given }
}
