//! The oldest release of Quorate that this one works with.
//!
//! The requests of 0.5 look like those of 0.6, but every release names itself in its response to `GET /version`. So a member
//! asks whenever it connects to a peer. Only that response counts: etcd, a silent peer and a member of another cluster at the
//! same address are never outdated. A member sends no Raft messages to an outdated peer, and rejects its calls.

use crate::Versions;
use state_machine::membership::Version;
use thiserror::Error;

const OLDEST: Version = Version::new(0, 6);

/// A release of Quorate that is too old to be a peer. Its text says what to do.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[error(
    "Quorate {0} cannot be in a cluster with this version, which needs 0.6 or later; upgrade all members to 0.6 first, \
     and only then to this version (docs/operate/upgrade.md)"
)]
pub struct Outdated(String);

impl Versions {
    /// Returns the release if it is one of Quorate that is too old.
    pub fn outdated(&self) -> Option<Outdated> {
        let release: Version = self.quorate.parse().ok()?;
        (release.cluster() < OLDEST).then(|| Outdated(self.quorate.clone()))
    }
}

/// What a peer has last said about its release.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Release {
    #[default]
    NotAsked,
    /// There is no evidence of an outdated one.
    Accepted,
    Outdated(Outdated),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_releases_of_quorate_before_0_6_are_outdated() {
        let is_outdated = |quorate: &str| {
            let versions = Versions {
                server: "3.7.1".to_owned(),
                cluster: "3.7.0".to_owned(),
                storage: String::new(),
                quorate: quorate.to_owned(),
            };
            versions.outdated().is_some()
        };
        for release in ["0.1.0", "0.5.0", "0.5.10"] {
            assert!(is_outdated(release), "{release}");
        }
        for release in [
            "",
            "unknown",
            "0.6.0",
            "0.6.0-rc.1",
            "0.10.0",
            "1.0.0",
            env!("CARGO_PKG_VERSION"),
        ] {
            assert!(!is_outdated(release), "{release}");
        }
    }
}
