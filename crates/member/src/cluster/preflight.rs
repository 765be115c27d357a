//! Compares the settings of a new replica with its cluster, and changes nothing.

use super::voter_space::{self, VoterSpace};
use super::{mixed_cluster, replica};
use config::Config;
use config::address::texts;
use model::pb::etcdserverpb::Member;
use peer::Connector;
use state_machine::membership::Version;

/// The first version of etcd that allows more than one learner.
const HAS_MAX_LEARNERS: Version = Version::new(3, 6);

const UNREADABLE: &str =
    "the voters do not reveal --max-request-bytes and --auth-token; give this replica their values";
const OLD_ETCD: &str = "before 3.7, etcd's members diverge after a writing transaction with a rejected read; see docs/etcd/migrate.md#clusters-with-etcd-members";

#[derive(Debug)]
pub(crate) enum Finding {
    Fits(String),
    /// A condition that cannot be checked.
    Note(&'static str),
    Warning(String),
    /// The replica must not add itself.
    Obstacle(String),
}

pub(crate) struct Preflight {
    pub(crate) findings: Vec<Finding>,
    /// The client ports of the voters.
    pub(crate) voters: rpc_client::Options,
    /// Whether an operator has added this member already.
    pub(crate) is_awaited: bool,
}

/// Examines the cluster of the member at the peer URL `url`. Fails if that does not respond.
pub(crate) async fn run(
    config: &Config,
    url: &str,
    connector: &dyn Connector,
) -> Result<Preflight, peer::Error> {
    let own_urls = texts(&config.advertise_peer);
    let members = peer::members_of(connector, url).await?.members.into_iter();
    let (own, others): (Vec<Member>, Vec<Member>) =
        members.partition(|member| member.peer_urls.iter().any(|url| own_urls.contains(url)));
    let peer_urls = others.iter().map(|member| member.peer_urls.clone());
    let programs = mixed_cluster::check_before_join(config, url, peer_urls, connector).await?;
    let voters = others.iter().filter(|member| !member.is_learner);
    let voters = replica::client_options(
        config,
        voters.flat_map(|voter| voter.client_urls.clone()).collect(),
    );
    let has_old_etcd = matches!(programs, Ok(Some(version)) if version < Version::new(3, 7));
    let mut findings = match programs {
        Err(error) => vec![Finding::Obstacle(error.to_string())],
        Ok(etcd) => vec![
            Finding::Fits(format!("versions of the cluster at {url}")),
            learners(
                config.node.learners_max,
                others.iter().filter(|member| member.is_learner).count(),
                etcd,
            ),
            quota(config, voter_space::read(&voters).await),
        ],
    };
    findings.extend(has_old_etcd.then_some(Finding::Note(OLD_ETCD)));
    findings.push(Finding::Note(UNREADABLE));
    let client_urls = texts(&config.advertise_client);
    let is_twin = |member: &&Member| {
        member.name == config.name || member.client_urls.iter().any(|url| client_urls.contains(url))
    };
    findings.extend(others.iter().filter(is_twin).map(|member| {
        Finding::Warning(format!(
            "the member {} has the same --name or --advertise-client-urls",
            member.name
        ))
    }));
    let holder = own
        .iter()
        .find(|member| !member.is_learner && !member.client_urls.is_empty());
    findings.extend(holder.map(|voter| {
        Finding::Obstacle(format!(
            "--initial-advertise-peer-urls has the address of the voter {}",
            voter.name
        ))
    }));
    Ok(Preflight {
        findings,
        voters,
        is_awaited: own.iter().any(|member| member.client_urls.is_empty()),
    })
}

fn learners(own_max: usize, present: usize, etcd: Option<Version>) -> Finding {
    let (allows_one, number) = (
        etcd.is_some_and(|version| version < HAS_MAX_LEARNERS),
        present + 1,
    );
    if allows_one && present > 0 {
        Finding::Obstacle(
            "etcd 3.5 allows one learner, and the cluster has one; promote or remove it first".to_owned(),
        )
    } else if number > own_max {
        Finding::Obstacle(format!(
            "this replica would be learner number {number}; raise --max-learners on all members"
        ))
    } else if allows_one && own_max > 1 {
        Finding::Warning(
            "etcd 3.5 allows one learner; remove --max-learners, which must be equal on all members"
                .to_owned(),
        )
    } else {
        Finding::Fits(format!(
            "learner {number} of {own_max}, if the voters have the same --max-learners"
        ))
    }
}

fn quota(config: &Config, voters: Option<VoterSpace>) -> Finding {
    let Some(voters) = voters else {
        return Finding::Warning(
            "cannot read the quota from /metrics at the client URLs of the voters".to_owned(),
        );
    };
    let theirs = voters
        .quota
        .map_or("unlimited".to_owned(), |bytes| format!("{bytes} bytes"));
    let is_smaller = |own: &u64| config.has_own_quota && *own < voters.quota.unwrap_or(u64::MAX);
    let advice = format!("leave it out to take the quota of the voters ({theirs})");
    match config.node.quota_bytes.filter(is_smaller) {
        None => Finding::Fits(format!("quota of the voters ({theirs})")),
        Some(own) if own < voters.in_use => Finding::Obstacle(format!(
            "--quota-backend-bytes is {own}, but the cluster has {} bytes of data; {advice}",
            voters.in_use
        )),
        Some(own) => Finding::Warning(format!("--quota-backend-bytes is only {own}; {advice}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a replica proposes its addition although some members must reject it.
    #[test]
    fn etcd_3_5_has_one_place_whatever_the_setting_is() {
        let [old, new] = [5, 6].map(|minor| Some(Version::new(3, minor)));
        assert!(matches!(learners(3, 1, old), Finding::Obstacle(_)));
        assert!(matches!(learners(3, 0, old), Finding::Warning(_)));
        assert!(matches!(learners(1, 0, old), Finding::Fits(_)));
        assert!(matches!(learners(2, 1, new), Finding::Fits(_)));
        assert!(matches!(learners(2, 2, None), Finding::Obstacle(_)));
    }

    /// Fault: a replica joins with a quota that cannot hold the data, or is rejected although the data fits.
    #[test]
    fn only_a_quota_below_the_size_of_the_data_is_an_obstacle() {
        let voters = VoterSpace {
            quota: Some(8 << 30),
            in_use: 4 << 30,
        };
        // Without a setting, the replica takes the quota of the voters.
        for (gib, expected) in [
            (0u64, "Fits"),
            (3, "Obstacle"),
            (4, "Warning"),
            (8, "Fits"),
            (9, "Fits"),
        ] {
            let config = crate::configure([format!("--quota-backend-bytes={}", gib << 30)])
                .unwrap()
                .0;
            let finding = format!("{:?}", quota(&config, Some(voters)));
            assert!(finding.starts_with(expected), "{gib} GiB: {finding}");
        }
    }
}
