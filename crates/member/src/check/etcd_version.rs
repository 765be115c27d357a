//! Checks whether the import understands the version of etcd that has written a database.

use anyhow::ensure;
use snapshot::BboltReader;
use state_machine::membership::Version;
use std::path::Path;

/// Describes the version. Passes a database that cannot be read, because etcd may be writing to it.
pub(super) fn check(path: &Path) -> anyhow::Result<String> {
    let Some((version, has_term)) = read(path) else {
        return Ok("etcd's version is not checked, because it cannot be read".to_owned());
    };
    ensure_importable(version, has_term)?;
    Ok(format!("the cluster version is {}", version.major_minor()))
}

/// Returns the cluster version, and whether the database has a term, which etcd stores from 3.5 on.
fn read(path: &Path) -> Option<(Version, bool)> {
    let database = BboltReader::open(path).ok()?;
    let version = String::from_utf8(database.get("cluster", b"clusterVersion").ok()??).ok()?;
    Some((
        version.parse().ok()?,
        database.get("meta", b"term").ok()?.is_some(),
    ))
}

fn ensure_importable(version: Version, has_term: bool) -> anyhow::Result<()> {
    let (found, newest) = (version.major_minor(), Version::NEWEST.major_minor());
    ensure!(
        has_term,
        "the data directory is from etcd {found}; upgrade etcd to 3.5 or newer first"
    );
    ensure!(
        version.cluster() <= Version::NEWEST,
        "the data directory is from etcd {found}; downgrade the cluster to {newest} first"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_that_the_import_refuses_fail() {
        let result = |version: &str, has_term| ensure_importable(version.parse().unwrap(), has_term);
        assert!(
            result("3.4.0", false)
                .unwrap_err()
                .to_string()
                .contains("upgrade etcd")
        );
        assert!(
            result("3.9.0", true)
                .unwrap_err()
                .to_string()
                .contains("downgrade the cluster")
        );
        // A new cluster has the version 3.0 until all members have responded.
        for version in ["3.0.0", "3.5.0", "3.8.0"] {
            result(version, true).unwrap();
        }
    }
}
