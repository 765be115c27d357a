//! The sources of the initial members other than the flag.

use super::{InitialMembers, RegistryOptions};
use anyhow::{Context, bail};
use config::Config;
use rpc_client::discovery::{DiscoveryClient, Resolver};
use rpc_client::{Client, Tls};
use state_machine::membership::{Cluster, InitialCluster};
use tracing::{info, warn};

async fn connect(options: &RegistryOptions) -> Result<Client, rpc_client::Error> {
    Client::connect(rpc_client::Options {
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
        ..rpc_client::Options::default()
    })
    .await
}

pub(super) async fn from_dns(
    config: &Config,
    advertised: &[String],
    domain: &str,
    suffix: &str,
) -> anyhow::Result<InitialMembers> {
    let found = Resolver::from_system_config()?
        .initial_cluster(domain, suffix, &config.name, advertised)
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
    Ok(InitialMembers {
        members,
        token: config.initial_cluster_token.clone(),
        // A record may contain a host name where the flag has an address.
        advertised: None,
    })
}

pub(super) async fn from_registry(
    config: &Config,
    advertised: Vec<String>,
    options: &RegistryOptions,
) -> anyhow::Result<InitialMembers> {
    let (id, member) = registration(config, &advertised, &options.token)?;
    let mut backoff = rpc_client::discovery::BACKOFF;
    let client = loop {
        match connect(options).await {
            Ok(client) => break client,
            Err(error @ (rpc_client::Error::Endpoint { .. } | rpc_client::Error::Certificate { .. })) => {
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
    joined(
        config,
        advertised,
        options.token.clone(),
        registry.join(&id, &member).await,
    )
}

pub(super) async fn from_url(
    config: &Config,
    advertised: Vec<String>,
    url: &str,
) -> anyhow::Result<InitialMembers> {
    let (id, member) = registration(config, &advertised, url)?;
    joined(
        config,
        advertised,
        url.to_owned(),
        rpc_client::discovery::join_by_url(url, &id, &member).await,
    )
}

/// Returns the members that a service has named.
fn joined(
    config: &Config,
    advertised: Vec<String>,
    token: String,
    found: Result<String, rpc_client::discovery::Error>,
) -> anyhow::Result<InitialMembers> {
    let found = match found {
        // A replacement only needs the addresses of the running cluster.
        Err(rpc_client::discovery::Error::Full(members)) if config.replacement.is_some() => Ok(members),
        found => found,
    };
    let cluster = found.inspect_err(|error| {
        if matches!(
            error,
            rpc_client::discovery::Error::Full(_) | rpc_client::discovery::Error::DuplicateId
        ) {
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
        members: [(
            config.name.clone(),
            state_machine::membership::check_urls(advertised)?,
        )]
        .into(),
    };
    let cluster = Cluster::bootstrap(&own, token)?;
    let member = cluster
        .members()
        .next()
        .context("a cluster of one has a member")?;
    Ok((member.id.to_string(), own.to_string()))
}
