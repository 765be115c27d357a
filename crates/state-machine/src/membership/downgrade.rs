//! Cluster version and downgrade decisions (etcd server/etcdserver/version).

use crate::membership::{Error, Version};
use model::Rejection;

/// Downgrade state of the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Downgrade {
    /// No downgrade.
    #[default]
    Off,
    /// Downgrade to this cluster version.
    To(Version),
}

/// Returns the cluster version that the leader should propose, or `None` for no change. `members` are the server
/// versions of all members, `None` for those that did not respond.
pub fn decide_cluster_version(
    current: Option<Version>,
    downgrade: Downgrade,
    members: &[Option<Version>],
) -> Result<Option<Version>, Error> {
    let known = members.iter().copied().collect::<Option<Vec<Version>>>();
    let lowest = known
        .and_then(|versions| versions.into_iter().min())
        .map(Version::cluster);
    let Some(current) = current else {
        return Ok(Some(lowest.unwrap_or(Version::LOWEST)));
    };
    let Some(lowest) = lowest else {
        return Ok(None);
    };
    match downgrade {
        Downgrade::To(target) if target == current => Ok(None),
        Downgrade::To(target) if one_below(current) != Some(target) || one_below(lowest) != Some(target) => {
            Err(Error::BadDowngrade(target))
        }
        Downgrade::To(target) => Ok(Some(target)),
        // The major version is never changed automatically.
        Downgrade::Off => Ok(Some(lowest).filter(|to| to.major == current.major && current < *to)),
    }
}

/// Returns the version that a server counts as for the other members. That is the version of a newer cluster which it
/// understands, because no member may be below the cluster version, and a downgrade only starts without such a member.
///
/// It follows the cluster version and never precedes it, so that it raises none and closes no way back.
pub fn version_in_cluster(server: Version, cluster: Option<Version>) -> Version {
    let understood = cluster.filter(|cluster| *cluster <= Version::NEWEST);
    understood.map_or(server, |cluster| server.max(cluster))
}

/// Returns whether a server may join a running cluster of version `cluster`.
pub fn may_join(server: Version, cluster: Version, downgrade: Downgrade) -> bool {
    match downgrade {
        Downgrade::Off => (Version::LOWEST..=server.cluster()).contains(&cluster),
        Downgrade::To(_) => one_below(cluster) == Some(server.cluster()),
    }
}

/// Checks whether a downgrade to `target` (`3.6` or `3.6.0`) may start, and returns the target.
pub fn validate_downgrade(
    current: Option<Version>,
    downgrade: Downgrade,
    target: &str,
) -> Result<Version, Rejection> {
    let target: Version = target.parse().map_err(|_| Rejection::WrongDowngradeFormat)?;
    let target = target.cluster();
    let current = current.ok_or(Rejection::ClusterVersionUnavailable)?;
    if one_below(current) != Some(target) {
        return Err(Rejection::InvalidDowngradeTarget);
    }
    match downgrade {
        Downgrade::Off => Ok(target),
        Downgrade::To(_) => Err(Rejection::DowngradeInProgress),
    }
}

fn one_below(version: Version) -> Option<Version> {
    Some(Version::new(version.major, version.minor.checked_sub(1)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const V36: Version = Version::new(3, 6);
    const V37: Version = Version::new(3, 7);
    const V371: Version = Version { patch: 1, ..V37 };

    #[test]
    fn the_cluster_version_is_the_lowest_member_version() {
        let decide = |current, members: &[Option<Version>]| {
            decide_cluster_version(current, Downgrade::Off, members).unwrap()
        };
        assert_eq!(decide(None, &[Some(V371), None]), Some(Version::LOWEST));
        assert_eq!(decide(None, &[Some(V371), Some(V36)]), Some(V36));
        assert_eq!(decide(Some(Version::LOWEST), &[Some(V371), Some(V36)]), Some(V36));
        assert_eq!(decide(Some(V36), &[Some(V371), Some(V371)]), Some(V37));
        assert_eq!(decide(Some(V37), &[Some(V371), Some(V36)]), None);
        assert_eq!(decide(Some(V37), &[Some(V371), None]), None);
        assert_eq!(decide(Some(V37), &[Some(Version::new(4, 0))]), None);
    }

    #[test]
    fn a_downgrade_lowers_the_cluster_version_once() {
        let down =
            |current, member| decide_cluster_version(Some(current), Downgrade::To(V36), &[Some(member)]);
        assert_eq!(down(V37, V371), Ok(Some(V36)));
        assert_eq!(down(V36, V371), Ok(None));
        assert_eq!(down(Version::new(3, 8), V371), Err(Error::BadDowngrade(V36)));
    }

    #[test]
    fn a_server_follows_a_cluster_of_3_8_and_its_downgrade() {
        let (v38, v39) = (Version::new(3, 8), Version::new(3, 9));
        let counted = |cluster| version_in_cluster(V371, Some(cluster));
        assert!(may_join(counted(v38), v38, Downgrade::Off));
        assert!(!may_join(counted(v39), v39, Downgrade::Off));
        assert_eq!(version_in_cluster(V371, None), V371);

        let decide = |current, downgrade| {
            decide_cluster_version(Some(current), downgrade, &[Some(counted(current)), Some(v38)])
        };
        assert_eq!(decide(v38, Downgrade::Off), Ok(None));
        assert_eq!(decide(v38, Downgrade::To(V37)), Ok(Some(V37)));
        assert_eq!(decide(V37, Downgrade::Off), Ok(None), "3.7 is not raised");
    }

    #[test]
    fn downgrades_go_one_minor_version() {
        let validate = |target| validate_downgrade(Some(V37), Downgrade::Off, target);
        assert_eq!(validate("3.6"), Ok(V36));
        assert_eq!(validate("3.6.9"), Ok(V36));
        for target in ["3.7", "3.5", "4.6", "3.8"] {
            assert_eq!(
                validate(target),
                Err(Rejection::InvalidDowngradeTarget),
                "{target}"
            );
        }
        assert_eq!(validate("six"), Err(Rejection::WrongDowngradeFormat));
        assert_eq!(
            validate_downgrade(None, Downgrade::Off, "3.6"),
            Err(Rejection::ClusterVersionUnavailable)
        );
        assert_eq!(
            validate_downgrade(Some(V37), Downgrade::To(V36), "3.6"),
            Err(Rejection::DowngradeInProgress)
        );
    }

    #[test]
    fn servers_below_the_cluster_version_may_not_join() {
        assert!(may_join(V371, V36, Downgrade::Off) && !may_join(V36, V37, Downgrade::Off));
        assert!(may_join(V36, V37, Downgrade::To(V36)) && !may_join(V371, V37, Downgrade::To(V36)));
    }
}
