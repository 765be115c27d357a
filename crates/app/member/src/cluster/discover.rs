//! Discovery of the initial members: in DNS, in a running cluster, or at a discovery URL.

use crate::cluster::peer_urls;
use anyhow::{Context, bail};
use client::{Client, Tls};
use config::Config;
use config::address::texts;
use discovery::{DiscoveryClient, Resolver};
use membership::{Cluster, InitialCluster};
use model::MemberId;
use tracing::{info, warn};

pub use config::discover::{RegistryOptions, Source};

async fn connect(options: &RegistryOptions) -> Result<Client, client::Error> {
    Client::connect(client::Options {
        endpoints: options.endpoints.clone(),
        dial_timeout: options.dial_timeout,
        timeout: Some(options.request_timeout),
        keep_alive: Some(options.keepalive).filter(|(time, _)| !time.is_zero()),
        credentials: options.credentials.clone(),
        tls: options.tls.then(|| Tls {
            trusted_ca: options.trusted_ca.clone(),
            identity: options.identity.clone(),
            server_name: None,
            insecure_skip_verify: options.skip_verify,
        }),
        ..client::Options::default()
    })
    .await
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
            let members = InitialCluster::parse(&config.initial_cluster)?;
            let advertised = match members.members.get(&config.name) {
                _ if config.join => None,
                Some(listed) => Some(peer_urls::spell_as(advertised, listed).await),
                None => Some(advertised),
            };
            return Ok(InitialMembers {
                members,
                token: config.initial_cluster_token.clone(),
                advertised,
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
            let mut backoff = discovery::BACKOFF;
            let client = loop {
                match connect(options).await {
                    Ok(client) => break client,
                    Err(error @ (client::Error::Endpoint { .. } | client::Error::Certificate { .. })) => {
                        return Err(error).context("discovery");
                    }
                    Err(error) => {
                        let pause = backoff.pause();
                        warn!(%error, backoff = ?pause, "retry connecting to discovery service");
                        tokio::time::sleep(pause).await;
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
