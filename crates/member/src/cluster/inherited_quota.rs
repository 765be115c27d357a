//! Gives a replica without `--quota-backend-bytes` the quota of its voters.
//!
//! The value matters once the replica votes, and the voters may be lost by then. So a file keeps it.

use super::{replica, voter_space};
use config::Config;
use node::Handle;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use support::member_dir;
use tracing::{info, warn};

/// Interval at which a replica asks again while its store is nearly full, because the quota may have been raised.
const INTERVAL: Duration = Duration::from_secs(60);

fn path(config: &Config) -> PathBuf {
    member_dir::join(&config.data_dir, member_dir::INHERITED_QUOTA)
}

/// Gives the node the stored quota. Its replay of the log could otherwise raise an alarm.
pub(crate) fn load(config: &Config, options: &mut node::Options) {
    if config.has_own_quota {
        return;
    }
    let text = std::fs::read_to_string(path(config)).unwrap_or_default();
    let stored = text.trim().parse::<i64>().ok();
    if let Some(quota) = stored {
        info!(
            quota,
            "using the quota that this member has taken from its voters; --quota-backend-bytes overrides it"
        );
        options.quota_bytes = u64::try_from(quota).ok();
    }
    options.is_quota_inherited = stored.is_some() || options.is_replica;
}

/// Follows the quota of the voters until this member votes itself.
pub(crate) async fn follow(config: Config, node: Handle) {
    if config.has_own_quota || !config.node.is_replica {
        return;
    }
    node.ready().await;
    let mut is_due = true;
    while node.is_learner() {
        if is_due {
            update(&config, &node).await;
        }
        tokio::time::sleep(INTERVAL).await;
        let status = node.maintenance().status(&node.root()).unwrap_or_default();
        is_due = status.db_size_quota > 0 && status.db_size > status.db_size_quota / 4 * 3;
    }
}

async fn update(config: &Config, node: &Handle) {
    let urls = node
        .cluster()
        .voters()
        .flat_map(|voter| voter.client_urls.clone())
        .collect();
    let Some(space) = voter_space::read(&replica::client_options(config, urls)).await else {
        return warn!(
            "cannot read the quota from the voters' metrics; set --quota-backend-bytes before this replica votes"
        );
    };
    let file = path(config);
    let stored = tokio::task::spawn_blocking(move || store(&file, space.quota)).await;
    if let Err(error) = stored.unwrap_or_else(|error| Err(error.into())) {
        warn!(%error, "cannot store the quota of the voters; set --quota-backend-bytes before this replica votes");
    }
    node.maintenance().inherit_quota(space.quota);
}

fn store(path: &Path, quota: Option<u64>) -> io::Result<()> {
    let unfinished = path.with_extension("tmp");
    let mut file = std::fs::File::create(&unfinished)?;
    writeln!(file, "{}", quota.map_or(-1, |quota| quota as i64))?;
    file.sync_all()?;
    std::fs::rename(unfinished, path)?;
    support::fs::sync_parent(path)
}
