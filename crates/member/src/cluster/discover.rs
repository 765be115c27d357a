//! Discovery of the initial members: in DNS, in a running cluster, or at a discovery URL.

mod sources;

use crate::cluster::peer_urls;
use anyhow::{Context, bail};
use config::Config;
use config::address::texts;
use model::MemberId;
use state_machine::membership::{Cluster, InitialCluster};

pub use config::discover::{RegistryOptions, Source};

/// Initial members of a new cluster.
pub(crate) struct InitialMembers {
    /// Names and peer URLs.
    pub(crate) members: InitialCluster,
    /// Distinguishes clusters with the same URLs: the discovery token, if there is one.
    pub(crate) token: String,
    /// Peer URLs that this member must advertise to match its entry; `None` if they were already checked.
    pub(crate) advertised: Option<Vec<String>>,
}

impl InitialMembers {
    /// Returns the cluster of these members, and the ID of the one with this name.
    pub(crate) fn cluster(&self, name: &str) -> anyhow::Result<(Cluster, MemberId)> {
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
pub(crate) async fn first_members(config: &Config) -> anyhow::Result<InitialMembers> {
    let advertised = texts(&config.advertise_peer);
    match &config.discovery {
        Source::Flag => {
            let members = InitialCluster::parse(&config.initial_cluster)?;
            let advertised = match members.members.get(&config.name) {
                _ if config.join => None,
                Some(listed) => Some(peer_urls::spell_as(advertised, listed).await),
                None => Some(advertised),
            };
            Ok(InitialMembers {
                members,
                token: config.initial_cluster_token.clone(),
                advertised,
            })
        }
        service if service.is_service() && config.join => {
            bail!("discovery URL should not be set when joining existing initial cluster");
        }
        Source::Srv { domain, suffix } => sources::from_dns(config, &advertised, domain, suffix).await,
        Source::Registry(options) => sources::from_registry(config, advertised, options).await,
        Source::Url(url) => sources::from_url(config, advertised, url).await,
    }
}
