//! Connects the start of a member with the founding of a cluster from its backup.

use crate::discover;
use anyhow::{Context, bail};
use config::Config;
use futures::stream::BoxStream;
use node::StoreOpener;
use peer::{Connector, IncomingConnection};
use restore_cluster::{Outcome, Settings};
use std::io;

/// Restores an empty data directory if the settings ask for it. Returns the configuration to bootstrap with.
pub async fn run(
    config: &Config,
    open_store: &StoreOpener,
    connector: &dyn Connector,
    incoming: &mut BoxStream<'static, io::Result<IncomingConnection>>,
) -> anyhow::Result<Config> {
    const FAILED: &str = "cannot found the cluster from its backup";
    let is_empty = restore_cluster::prepare(&config.data_dir, &config.log_dir()).context(FAILED)?;
    let is_wanted = config.restore_on_start && is_empty && !config.join;
    let Some(backup) = config.backup.as_ref().filter(|_| is_wanted) else {
        return Ok(config.clone());
    };
    let (initial, own) = discover::first_members(config).await?.cluster(&config.name)?;
    let settings = Settings {
        data_dir: config.data_dir.clone(),
        log_dir: config.log_dir(),
        open_store: open_store.clone(),
        location: backup.location.clone(),
        key: backup.key_file.as_deref().map(archive::Key::read).transpose()?,
        initial,
        own,
    };
    let outcome = restore_cluster::run(settings, connector, incoming).await;
    let join = match outcome.context(FAILED)? {
        Outcome::Continue => false,
        Outcome::Lost if config.replacement.is_none() => bail!(
            "member {own} has already been bootstrapped: its data directory is lost or wrong; remove the member from \
             the cluster, add it again, and start it with --initial-cluster-state existing"
        ),
        Outcome::Join | Outcome::Lost => true,
    };
    let mut config = config.clone();
    config.join = join;
    Ok(config)
}
