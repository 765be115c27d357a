//! Tells the peer transport who must prove to be a member.

use config::Config;
use config::address::Address;
use futures::FutureExt;
use node::Handle;
use peer::{Authenticator, Demand, Roster};
use startup::Supervisor;
use support::Unsafe;

/// Lets `authenticator` follow the members and users of `node`.
pub(crate) fn attach(authenticator: &Authenticator, config: &Config, node: &Handle, supervisor: &Supervisor) {
    let is_exempt = peers_need_certificates(config) || config.unsafe_allow.allows(Unsafe::OpenPeers);
    let has_tls = client_urls(config).any(|url| url.scheme.is_tls());
    let clients_need_certificates = has_tls && config.security.client.tls.requests_certificate();
    // Peers that were asked for certificates need a key instead at a plain URL.
    let is_closed = clients_need_certificates || config.security.peer.tls.requests_certificate();
    let (node, at_start) = (node.weak(), supervisor.members_at_start().to_vec());
    authenticator.attach(move || {
        let node = node.upgrade()?;
        let demand = if is_exempt {
            Demand::Nobody
        } else if is_closed || node.auth().is_enabled() {
            Demand::Everyone
        } else if node.leader().is_some() && node.ready().now_or_never().is_some() {
            Demand::Nobody
        } else {
            Demand::UntilCaughtUp
        };
        Some(Roster::new(node.member_id(), node.cluster(), &at_start, demand))
    });
}

/// Returns whether a member without a quorum gives its snapshot to every client that can connect.
pub(crate) fn gives_snapshots_to_anyone(config: &Config) -> bool {
    let is_certified = client_urls(config).all(|url| url.scheme.is_tls())
        && config.security.client.tls.requests_certificate();
    is_certified || config.unsafe_allow.allows(Unsafe::SnapshotWithoutQuorum)
}

fn client_urls(config: &Config) -> impl Iterator<Item = &Address> {
    config.listen_client.iter().chain(&config.listen_client_http)
}

fn peers_need_certificates(config: &Config) -> bool {
    let tls = &config.security.peer.tls;
    let has_own_ca = tls.certificate.is_some() && tls.trusted_ca.is_some();
    has_own_ca && config.listen_peer.iter().all(|url| url.scheme.is_tls())
}
