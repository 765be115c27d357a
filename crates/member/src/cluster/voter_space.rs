//! Reads the quota and the size of the voters from their metrics. Their status needs a user, and lacks the quota in etcd 3.5.

use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct VoterSpace {
    /// `None` for no limit.
    pub(crate) quota: Option<u64>,
    pub(crate) in_use: u64,
}

/// Returns the space of the voter with the smallest quota, among those that respond at the endpoints.
pub(crate) async fn read(voters: &rpc_client::Options) -> Option<VoterSpace> {
    let asked = voters.endpoints.iter().map(|url| async move {
        parse(
            &tokio::time::timeout(TIMEOUT, rpc_client::metrics(url, voters))
                .await
                .ok()?
                .ok()?,
        )
    });
    let spaces = futures::future::join_all(asked).await.into_iter().flatten();
    spaces.min_by_key(|space| space.quota.unwrap_or(u64::MAX))
}

fn parse(metrics: &str) -> Option<VoterSpace> {
    let value = |name: &str| {
        metrics
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse::<f64>().ok())
    };
    // etcd reports 0 for a moment during its start.
    let quota = value("etcd_server_quota_backend_bytes").filter(|quota| *quota != 0.0)?;
    Some(VoterSpace {
        quota: (quota > 0.0).then_some(quota as u64),
        in_use: value("etcd_mvcc_db_total_size_in_use_in_bytes")? as u64,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: Go's notation, or a disabled quota, becomes a quota of nothing.
    #[test]
    fn quotas_are_read_as_etcd_prints_them() {
        for (text, expected) in [
            ("8.589934592e+09", Some(Some(8 << 30))),
            ("-1", Some(None)),
            ("0", None),
        ] {
            let page = format!(
                "etcd_mvcc_db_total_size_in_use_in_bytes 7\netcd_server_quota_backend_bytes {text}\n"
            );
            assert_eq!(
                parse(&page),
                expected.map(|quota| VoterSpace { quota, in_use: 7 })
            );
        }
    }
}
