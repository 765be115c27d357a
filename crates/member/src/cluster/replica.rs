//! Adds a replica to its cluster.
//!
//! It uses the client API, which etcd has too, and which checks permissions and writes the audit log.
//!
//! A replica never bootstraps or restores a cluster, and `--replica` only decides how it joins: a member with data keeps
//! its role. A replica that has lost its data replaces its own entry in the member list. If it cannot open its files, or
//! nothing reaches its peer URL, it removes the entry that it has just added. After a later failure, the entry stays.

use super::preflight::{self, Finding};
use config::Config;
use config::address::texts;
use model::pb::etcdserverpb::{Member, MemberAddRequest, MemberRemoveRequest};
use model::{MemberId, Rejection};
use peer::Connector;
use rpc_client::{Client, Options, Tls};
use startup::{Addition, NewReplica};
use tracing::{info, warn};

/// The attempts of one start to add this member.
#[derive(Default)]
pub(crate) struct Enrollment {
    is_checked: bool,
    added: Option<Added>,
}

struct Added {
    id: u64,
    client_urls: Vec<String>,
}

impl Enrollment {
    /// Compares the settings with the cluster, and then asks the voters to add this member as a learner.
    pub(crate) async fn add(
        &mut self,
        config: &Config,
        replica: &NewReplica,
        connector: &dyn Connector,
    ) -> Addition {
        if !self.is_checked {
            let findings = match preflight::run(config, &replica.url, connector).await {
                Ok(preflight) => preflight.findings,
                Err(error) => return Addition::Retry(error.to_string()),
            };
            for finding in findings {
                match finding {
                    Finding::Fits(_) => {}
                    Finding::Note(note) => info!("{note}"),
                    Finding::Warning(reason) => {
                        warn!(reason, "the settings of this replica may not fit its cluster")
                    }
                    Finding::Obstacle(reason) => {
                        return Addition::Refused(format!("{reason}. The cluster is unchanged"));
                    }
                }
            }
            self.is_checked = true;
        }
        match request(config, replica).await {
            Ok(member) => {
                self.added = member.map(|member| Added {
                    id: member.id,
                    client_urls: replica.client_urls.clone(),
                });
                Addition::Done
            }
            // The response to an earlier attempt was lost.
            Err(error) if error.is(Rejection::PeerUrlExists) => Addition::Done,
            Err(error) => explain(config, replica, &error),
        }
    }

    /// Removes the member that this start has added. Call only if its node has never received an entry.
    pub(crate) async fn withdraw(self, config: &Config) {
        let Some(Added { id, client_urls }) = self.added else {
            return;
        };
        let removal = async {
            let client = Client::connect(client_options(config, client_urls)).await?;
            client.member_remove(MemberRemoveRequest { id }).await
        };
        let member = MemberId(id);
        match removal.await {
            Ok(_) => info!(%member, "removed this replica from the cluster again, because it cannot start"),
            Err(error) => {
                warn!(%member, %error, "this replica cannot start, but stays listed; run `quoratectl member remove`")
            }
        }
    }
}

/// Returns the advice for a replica that cannot add itself.
pub(crate) fn by_hand(config: &Config) -> String {
    let urls = texts(&config.advertise_peer).join(",");
    format!(
        "add it with `quoratectl member add {} --learner --peer-urls {urls}`",
        config.name
    )
}

fn explain(config: &Config, replica: &NewReplica, error: &rpc_client::Error) -> Addition {
    let removal = replica
        .predecessor
        .map(|id| format!("run `quoratectl member remove {id}` if that is listed, and "));
    let by_hand = removal.unwrap_or_default() + &by_hand(config);
    if error.is(Rejection::TooManyLearners) {
        Addition::TooManyLearners
    } else if matches!(error, rpc_client::Error::Unreachable(_)) {
        Addition::Retry(format!(
            "cannot add this replica: {error}; check --trusted-ca-file and --client-cert-file, or {by_hand}"
        ))
    } else if error.is_transient() || error.is(Rejection::MemberNotFound) {
        // An ID depends on the URLs and the second of the addition, so it can be that of the removed predecessor.
        Addition::Retry(format!("cannot add this replica yet: {error}"))
    } else {
        Addition::Refused(format!(
            "cannot add this replica: {error}; {by_hand}, and start it again"
        ))
    }
}

async fn request(config: &Config, replica: &NewReplica) -> rpc_client::Result<Option<Member>> {
    let client = Client::connect(client_options(config, replica.client_urls.clone())).await?;
    if let Some(MemberId(id)) = replica.predecessor {
        match client.member_remove(MemberRemoveRequest { id }).await {
            Err(error) if !error.is(Rejection::MemberNotFound) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    let request = MemberAddRequest {
        peer_urls: texts(&config.advertise_peer),
        is_learner: true,
    };
    Ok(client.member_add(request).await?.member)
}

/// Returns the options with which this member calls the client ports of the voters.
pub(crate) fn client_options(config: &Config, endpoints: Vec<String>) -> Options {
    let has_tls = |url: &String| url.starts_with("https:") || url.starts_with("unixs:");
    Options {
        tls: endpoints.iter().any(has_tls).then(|| tls(config)),
        endpoints,
        connect_first: true,
        ..Options::default()
    }
}

/// Returns the settings of this member's client port, or else those of its peer port.
fn tls(config: &Config) -> Tls {
    let sides = [&config.security.client.tls, &config.security.peer.tls];
    let trusted_ca = sides.iter().find_map(|it| it.trusted_ca.clone());
    let identity = sides
        .iter()
        .find_map(|it| it.client_certificate.clone().or(it.certificate.clone()));
    Tls {
        // No authority has signed the certificates of `--auto-tls`.
        insecure_skip_verify: config.security.client.auto && config.security.client.tls.trusted_ca.is_none(),
        trusted_ca,
        identity: identity.map(|pair| (pair.certificate, pair.key)),
        server_name: None,
    }
}
