//! Discovery of the initial members: in DNS, in a running cluster, or at a discovery URL.

use crate::address::texts;
use crate::config::Config;
use crate::settings::{Settings, SettingsError};
use crate::value;
use anyhow::{Context, bail};
use client::{Client, Tls};
use discovery::{DiscoveryClient, Resolver};
use membership::{Cluster, InitialCluster};
use model::MemberId;
use std::path::PathBuf;
use std::time::Duration;
use tracing::{info, warn};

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
    dial_timeout: Duration,
    request_timeout: Duration,
    keepalive: (Duration, Duration),
    credentials: Option<(String, String)>,
    trusted_ca: Option<PathBuf>,
    identity: Option<(PathBuf, PathBuf)>,
    tls: bool,
    skip_verify: bool,
}

impl Source {
    /// Reads the flags. The errors are etcd's.
    pub fn from_settings(settings: &Settings) -> Result<Source, SettingsError> {
        let invalid = |reason: &str| Err(SettingsError(reason.to_owned()));
        let text = |name: &str| settings.get(name).to_owned();
        let endpoints = settings.get("discovery-endpoints");
        let (url, domain) = (text("discovery"), text("discovery-srv"));
        let sources = [
            settings.is_set("initial-cluster") && !settings.get("initial-cluster").is_empty(),
            !domain.is_empty(),
            !endpoints.is_empty(),
            !url.is_empty(),
        ];
        if sources.into_iter().filter(|is_set| *is_set).count() > 1 {
            return invalid(
                "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", \
                 \"discovery-endpoints\" or \"discovery-srv\"",
            );
        }
        if endpoints.is_empty() != settings.get("discovery-token").is_empty() {
            return invalid("both --discovery-token and --discovery-endpoints must be set");
        }
        if !url.is_empty() {
            return Ok(Source::Url(url));
        }
        if !domain.is_empty() {
            let suffix = text("discovery-srv-name");
            return Ok(Source::Srv { domain, suffix });
        }
        if endpoints.is_empty() {
            return Ok(Source::Flag);
        }
        if endpoints.split(',').any(|endpoint| endpoint.trim().is_empty()) {
            return invalid("--discovery-endpoints must not contain empty endpoints");
        }
        RegistryOptions::from_settings(settings).map(|options| Source::Registry(Box::new(options)))
    }

    /// Returns whether an external service provides the members.
    pub fn is_service(&self) -> bool {
        matches!(self, Source::Registry(_) | Source::Url(_))
    }
}

impl RegistryOptions {
    fn from_settings(settings: &Settings) -> Result<RegistryOptions, SettingsError> {
        let flag = |name: &str| value::boolean(settings.get(name)).unwrap_or_default();
        let duration = |name: &str| value::duration(settings.get(name)).unwrap_or_default();
        let file = |name: &str| {
            Some(settings.get(name))
                .filter(|file| !file.is_empty())
                .map(PathBuf::from)
        };
        let identity = match (file("discovery-cert"), file("discovery-key")) {
            (None, None) => None,
            (Some(certificate), Some(key)) => Some((certificate, key)),
            _ => {
                return Err(SettingsError(
                    "both --discovery-cert and --discovery-key must be set".to_owned(),
                ));
            }
        };
        let trusted_ca = file("discovery-cacert");
        let skip_verify = flag("discovery-insecure-skip-tls-verify");
        let plain = flag("discovery-insecure-transport");
        let endpoints = value::list(settings.get("discovery-endpoints"));
        let credentials = match (settings.get("discovery-user"), settings.get("discovery-password")) {
            ("", _) => None,
            (user, "") => user
                .split_once(':')
                .map(|(user, password)| (user.to_owned(), password.to_owned())),
            (user, password) => Some((user.to_owned(), password.to_owned())),
        };
        if credentials.is_none() && !settings.get("discovery-user").is_empty() {
            return Err(SettingsError(
                "--discovery-user needs a password: --discovery-password, or user:password".to_owned(),
            ));
        }
        Ok(RegistryOptions {
            token: settings.get("discovery-token").to_owned(),
            dial_timeout: duration("discovery-dial-timeout"),
            request_timeout: duration("discovery-request-timeout"),
            keepalive: (
                duration("discovery-keepalive-time"),
                duration("discovery-keepalive-timeout"),
            ),
            credentials,
            tls: trusted_ca.is_some() || identity.is_some() || skip_verify || !plain,
            trusted_ca,
            identity,
            skip_verify,
            endpoints,
        })
    }

    async fn connect(&self) -> Result<Client, client::Error> {
        Client::connect(client::Options {
            endpoints: self.endpoints.clone(),
            dial_timeout: self.dial_timeout,
            timeout: Some(self.request_timeout),
            keep_alive: Some(self.keepalive).filter(|(time, _)| !time.is_zero()),
            credentials: self.credentials.clone(),
            tls: self.tls.then(|| Tls {
                trusted_ca: self.trusted_ca.clone(),
                identity: self.identity.clone(),
                server_name: None,
                insecure_skip_verify: self.skip_verify,
            }),
            ..client::Options::default()
        })
        .await
    }
}

/// Initial members of a new cluster.
pub struct InitialMembers {
    /// Names and peer URLs.
    pub members: InitialCluster,
    /// Distinguishes clusters with the same URLs: the discovery token, if there is one.
    pub token: String,
    /// Peer URLs that this member must advertise to match its entry; `None` if they were already checked.
    pub advertised: Option<Vec<String>>,
}

impl InitialMembers {
    /// Returns the cluster of these members, and the ID of the one with this name.
    pub fn cluster(&self, name: &str) -> anyhow::Result<(Cluster, MemberId)> {
        self.members.verify(name, self.advertised.as_deref())?;
        let cluster = Cluster::bootstrap(&self.members, &self.token)?;
        let own = cluster
            .member_by_name(name)
            .context("--initial-cluster lacks this member")?
            .id;
        Ok((cluster, own))
    }
}

/// Determines the initial members. Waits until all of them have registered, if a discovery service is used.
pub async fn first_members(config: &Config) -> anyhow::Result<InitialMembers> {
    let advertised = texts(&config.advertise_peer);
    let (found, token) = match &config.discovery {
        Source::Flag => {
            return Ok(InitialMembers {
                members: InitialCluster::parse(&config.initial_cluster)?,
                token: config.initial_cluster_token.clone(),
                advertised: (!config.join).then_some(advertised),
            });
        }
        service if service.is_service() && config.join => {
            bail!("discovery URL should not be set when joining existing initial cluster");
        }
        Source::Srv { domain, suffix } => {
            let found = Resolver::from_system_config()?
                .initial_cluster(domain, suffix, &config.name, &advertised)
                .await
                .with_context(|| format!("SRV discovery of {domain}"))?;
            for member in found.split(',') {
                info!(node = member, "got bootstrap from DNS for etcd-server");
            }
            let members = InitialCluster::parse(&found)?;
            if !members.members.contains_key(&config.name) && config.replacement.is_none() {
                bail!(
                    "cannot find local etcd member {:?} in SRV records: no record resolves to an address of \
                     --initial-advertise-peer-urls {}",
                    config.name,
                    advertised.join(",")
                );
            }
            return Ok(InitialMembers {
                members,
                token: config.initial_cluster_token.clone(),
                // A record may contain a host name where the flag has an address.
                advertised: None,
            });
        }
        Source::Registry(options) => {
            let (id, member) = registration(config, &advertised, &options.token)?;
            let mut pause = Duration::from_secs(2);
            let client = loop {
                match options.connect().await {
                    Ok(client) => break client,
                    Err(error @ (client::Error::Endpoint { .. } | client::Error::Certificate { .. })) => {
                        return Err(error).context("discovery");
                    }
                    Err(error) => {
                        warn!(%error, backoff = ?pause, "retry connecting to discovery service");
                        tokio::time::sleep(pause).await;
                        pause = (pause * 2).min(Duration::from_secs(256));
                    }
                }
            };
            let registry = DiscoveryClient::new(client, &options.token);
            (registry.join(&id, &member).await, options.token.clone())
        }
        Source::Url(url) => {
            let (id, member) = registration(config, &advertised, url)?;
            (discovery::join_by_url(url, &id, &member).await, url.clone())
        }
    };
    let found = match found {
        // A replacement only needs the addresses of the running cluster.
        Err(discovery::Error::Full(members)) if config.replacement.is_some() => Ok(members),
        found => found,
    };
    let cluster = found.inspect_err(|error| {
        if matches!(error, discovery::Error::Full(_) | discovery::Error::DuplicateId) {
            warn!("do not reuse discovery token; generate a new one to bootstrap a cluster");
        }
    })?;
    info!(cluster, "discovery joined cluster successfully");
    Ok(InitialMembers {
        members: InitialCluster::parse(&cluster).context("discovery: invalid peer URL")?,
        token,
        advertised: Some(advertised),
    })
}

/// Returns the ID and the entry with which this member registers.
fn registration(config: &Config, advertised: &[String], token: &str) -> anyhow::Result<(String, String)> {
    let own = InitialCluster {
        members: [(config.name.clone(), membership::check_urls(advertised)?)].into(),
    };
    let cluster = Cluster::bootstrap(&own, token)?;
    let member = cluster
        .members()
        .next()
        .context("a cluster of one has a member")?;
    Ok((member.id.to_string(), own.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(line: &str) -> Result<Source, SettingsError> {
        let (settings, _) = Settings::from_args(line.split_whitespace().map(str::to_owned)).unwrap();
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
