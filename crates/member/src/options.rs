//! Adds to the configured options what only a running process knows: the size of its machine, and its files.

use crate::data::etcd_database::backup_source;
use crate::data::{log_disk, store};
use crate::process::occupancy::Occupancy;
use crate::process::system_memory;
use anyhow::Context;
use config::Config;
use config::address::texts;
use node::SnapshotSource;
use std::io;
use std::path::Path;
use std::sync::Arc;

pub(crate) fn start_settings(config: &Config) -> startup::Settings {
    let mut settings = startup::Settings::default();
    settings.name.clone_from(&config.name);
    settings.peer_urls = texts(&config.advertise_peer);
    settings.data_dir.clone_from(&config.data_dir);
    settings.wal_dir.clone_from(&config.wal_dir);
    if config.discovery == config::discover::Source::Flag {
        settings.initial_cluster.clone_from(&config.initial_cluster);
    }
    settings.token.clone_from(&config.initial_cluster_token);
    settings.is_existing = config.join;
    settings.unused_member_id = config.unused_member_id.map(model::MemberId);
    settings.unsafe_allow.clone_from(&config.unsafe_allow);
    settings.force_new_cluster = config.force_new_cluster;
    settings.restore_on_start = config.restore_on_start && config.backup.is_some();
    settings.target_voters = config.replacement.map(|policy| policy.target_voters);
    settings.is_replica = config.node.is_replica;
    settings.learners_max = config.node.learners_max;
    settings.auto_repair = config.auto_repair;
    settings.campaigns_early = config.node.raft.initial_election_tick_advance;
    settings.keeps_placeholder = crate::data::data_dir::is_run_by_k0s();
    settings.has_random_ports = config
        .listen_peer
        .iter()
        .all(|url| !url.is_unix() && url.port == 0);
    settings
}

/// Returns the options of the node, with the sizes that depend on this machine.
pub(crate) fn node_options(config: &Config, occupancy: &Occupancy) -> node::Options {
    let mut options = config.node.clone();
    options.raft.kept_segments = log_disk::KEPT_SEGMENTS;
    occupancy.adapt_log(&mut options.wal);
    options.mvcc.row_cache_bytes = store::memory(config).row_cache;
    options.watch.ring_bytes_max = options.watch.ring_bytes_max.min(system_memory::available() / 64);
    options.watch.short_replay_bytes = 32 << 10;
    options.watch.watcher_bytes_max = watcher_bytes_max(config);
    crate::cluster::inherited_quota::load(config, &mut options);
    options
}

/// Returns the memory for watchers: the half that the store and the clients leave, less what the member itself needs during
/// a large delete. More memory for clients raises it, so that an operator has a way past the limit.
fn watcher_bytes_max(config: &Config) -> usize {
    const OWN_BYTES: usize = 64 << 20;
    let half = system_memory::available() / 2;
    let left = half.saturating_sub(OWN_BYTES).max(half / 2);
    left.max(config.client_memory_bytes.saturating_mul(2))
}

/// Returns the options of the gateway, without its resources.
pub(crate) fn gateway_options(config: &Config) -> gateway::Options {
    gateway::Options {
        client_memory_max: match config.client_memory_bytes {
            0 => system_memory::share_of_clients(1),
            bytes => bytes,
        },
        print_headers: prints_headers(),
        snapshots_without_quorum: crate::cluster::peer_access::gives_snapshots_to_anyone(config),
        ..config.gateway.clone()
    }
}

/// Returns the resources of the gateway that depend only on the settings. Reads the file that they name.
pub(crate) fn gateway_resources(config: &Config) -> anyhow::Result<gateway::Resources> {
    let descriptors = config.console_descriptors.as_deref().map(read_descriptors);
    Ok(gateway::Resources {
        snapshot_writer: Some(Arc::new(snapshot)),
        audit: config.audit.options(&config.name),
        listed_members: listed_members(config),
        memory_in_use: Some(system_memory::anonymous_bytes),
        memory_limit: system_memory::available(),
        descriptors: descriptors.transpose()?,
        data_dir: config.data_dir.clone(),
        ..gateway::Resources::default()
    })
}

fn read_descriptors(file: &Path) -> anyhow::Result<gateway::Descriptors> {
    let context = || format!("cannot use the file {} for --console-descriptors", file.display());
    let set = std::fs::read(file).with_context(context)?;
    gateway::Descriptors::decode(&set).with_context(context)
}

/// Returns the names of the other members in `--initial-cluster`.
pub(crate) fn listed_members(config: &Config) -> Vec<String> {
    let listed =
        state_machine::membership::InitialCluster::parse(&config.initial_cluster).unwrap_or_default();
    // A single entry is this member, whatever its name.
    if listed.members.len() < 2 {
        return Vec::new();
    }
    listed
        .members
        .into_keys()
        .filter(|name| *name != config.name)
        .collect()
}

/// Returns whether GODEBUG requests logging of request headers, as in programs written in Go.
fn prints_headers() -> bool {
    std::env::var("GODEBUG")
        .is_ok_and(|settings| settings.split(',').any(|setting| setting == "http2debug=2"))
}

/// Creates the response of `Maintenance/Snapshot`.
fn snapshot(source: SnapshotSource) -> io::Result<gateway::Backup> {
    let plan = snapshot::compute_layout(&backup_source(&source)).map_err(io::Error::other)?;
    Ok(gateway::Backup {
        bytes: plan.bytes(),
        write: Box::new(move |mut out| {
            snapshot::write(&backup_source(&source), plan, &mut out).map_err(io::Error::other)
        }),
    })
}
