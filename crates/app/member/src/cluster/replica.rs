//! Adds a replica to its cluster.
//!
//! It uses the client API, which etcd has too, and which checks permissions and writes the audit log.

use client::{Client, Options, Tls};
use config::Config;
use config::address::texts;
use model::pb::etcdserverpb::{MemberAddRequest, MemberRemoveRequest};
use model::{MemberId, Rejection};
use startup::{Addition, NewReplica};

/// Asks the voters to add this member as a learner.
pub async fn add(config: &Config, replica: &NewReplica) -> Addition {
    let error = match request(config, replica).await {
        // The response to an earlier attempt was lost.
        Err(error) if error.is(Rejection::PeerUrlExists) => return Addition::Done,
        Err(error) => error,
        Ok(()) => return Addition::Done,
    };
    let removal = replica
        .predecessor
        .map(|id| format!("run `quoratectl member remove {id}` if that is listed, and "));
    let by_hand = format!(
        "{}add it with `quoratectl member add {} --learner --peer-urls {}`",
        removal.unwrap_or_default(),
        config.name,
        texts(&config.advertise_peer).join(",")
    );
    if error.is(Rejection::TooManyLearners) {
        Addition::TooManyLearners
    } else if matches!(error, client::Error::Unreachable(_)) {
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

async fn request(config: &Config, replica: &NewReplica) -> client::Result<()> {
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
    client.member_add(request).await.map(drop)
}

/// Returns the options with which this member calls the client ports of the voters.
pub fn client_options(config: &Config, endpoints: Vec<String>) -> Options {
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
