//! Runs a member: starts listeners, raft and the client gateway, and stops them in reverse order.

use crate::data::repairs::{Corrupt, cause, record_diagnosis};
use crate::data::{data_dir, store};
use crate::environment::Process;
use crate::options::start_settings;
use crate::process::fd_budget::FdBudget;
use crate::process::host::Host;
use crate::process::notify::ServiceManager;
use crate::process::occupancy::Occupancy;
use crate::running::{Prepared, Running, SHUTDOWN_TIMEOUT, from_start_error};
use anyhow::Context;
use config::Config;
use config::address::texts;
use config::command_line::{ETCD_VERSION, VERSION};
use node::Environment;
use std::time::Duration;
use support::Backoff;
use tracing::info;

/// The pause before a repair. It doubles, so that a disk that corrupts every copy does not keep the others busy.
const REPAIR_BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(60));

/// Runs a member until it is stopped, is removed from the cluster, or fails. After a signal, it ends the process, without
/// waiting for long jobs or freeing memory.
pub fn run(config: Config, process: Occupancy) -> anyhow::Result<()> {
    let host = Host {
        process,
        open_store: None,
        ready: None,
        events: Default::default(),
    };
    let result = run_hosted(config, host).map(drop);
    // The caller may end the process.
    telemetry::logging::flush();
    result
}

/// Runs a member, and starts it again after each repair, and for a promotion.
pub(crate) fn run_hosted(config: Config, mut host: Host) -> anyhow::Result<Option<i32>> {
    let (mut pause, mut backoff) = (Duration::ZERO, REPAIR_BACKOFF);
    loop {
        let error = match run_once(&config, &mut host, pause) {
            Ok(ended) => return Ok(ended),
            Err(error) if error.downcast_ref() == Some(&startup::Error::Restart) => {
                info!("{error}");
                // As after a repair, the watchdog is running.
                pause = pause.max(Duration::from_millis(1));
                continue;
            }
            Err(error) => error,
        };
        let cause = cause(&error);
        let begun = host.open_store.as_ref().map(|open_store| {
            let known = error.downcast_ref::<Corrupt>().map(|corrupt| corrupt.0.clone());
            let now = node::SystemEnvironment.time_of_day().as_secs();
            startup::begin_repair(&start_settings(&config), open_store, (known, cause), now)
        });
        match begun {
            Some(Ok(true)) => {
                record_diagnosis(&config, &error, &host.events);
                pause = backoff.pause();
            }
            Some(Err(cause)) => {
                let advice = "remove that cause and start the member again, which then repairs itself";
                return Err(error.context(format!("cannot begin a repair: {cause:#}; {advice}. The damage")));
            }
            Some(Ok(false)) | None => return Err(error),
        }
    }
}

fn run_once(config: &Config, host: &mut Host, pause: Duration) -> anyhow::Result<Option<i32>> {
    // For listeners, peer connections and the node's background tasks. The gateway serves clients on its own runtimes.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_name("quorate")
        .enable_all()
        .build()
        .context("cannot start threads")?;
    let result = runtime.block_on(serve(config, host, pause));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    result.map_err(|error| data_dir::explain(error, config))
}

/// Starts the member, waits for its end, and stops it. `pause` precedes a repair.
async fn serve(config: &Config, host: &mut Host, pause: Duration) -> anyhow::Result<Option<i32>> {
    let service = match host.process.is_shared() {
        true => ServiceManager::default(),
        false => ServiceManager::from_environment(),
    };
    log_start(config);
    // After a repair, the watchdog is running.
    let starting = (!pause.is_zero()).then(|| service.keep_alive());
    let Some(mut member) = start(config, host, &service, pause).await? else {
        return Ok(None);
    };
    data_dir::log_placeholder(config);
    service.status("waiting for a quorum");
    let ended = member.wait(config, host, &service, starting).await;
    member.stop(config, &service, &ended, host).await;
    ended
}

/// Starts the node. Returns `None` if the member was removed from its cluster, or is to stop.
async fn start(
    config: &Config,
    host: &mut Host,
    service: &ServiceManager,
    pause: Duration,
) -> anyhow::Result<Option<Running>> {
    data_dir::prepare(config)?;
    crate::data::log_disk::make_room(config);
    let fd_budget = FdBudget::allocate()?;
    let open_store = match &host.open_store {
        Some(opener) => opener.clone(),
        None => {
            store::check_engine(config)?;
            host.open_store
                .insert(store::opener(config, fd_budget.store)?)
                .clone()
        }
    };
    // Everything that can reject the configuration comes first, so that such a start leaves the data as it was.
    let prepared = Prepared::new(config, open_store.clone(), fd_budget)?;
    let (settings, mut process) = (
        start_settings(config),
        Process::new(config, open_store, service, host.events.clone())?,
    );
    let started = tokio::select! {
        started = startup::start(&settings, &mut process, pause) => started,
        () = host.process.stopped_early() => return Ok(None),
    };
    let enrollment = std::mem::take(&mut process.enrollment);
    let running = match started {
        Ok(started) => Running::start(config, prepared, process, started, &host.process)
            .await
            .map(Some),
        Err(error) => from_start_error(error).map(|_| None),
    };
    if running.is_err() {
        enrollment.withdraw(config).await;
    }
    running
}

fn log_start(config: &Config) {
    info!(
        "etcd-version" = ETCD_VERSION,
        "quorate-version" = VERSION,
        "tls-library" = net::tls::library(),
        name = config.name,
        "data-dir" = %config.data_dir.display(),
        "storage-backend" = config.engine.name(),
        "heartbeat-interval" = ?config.node.heartbeat,
        "election-timeout" = ?config.node.election_timeout,
        "snapshot-count" = config.node.raft.snapshot_count,
        "snapshot-catchup-entries" = config.node.raft.log_retain_entries,
        "v2-deprecation" = "write-only",
        "listen-peer-urls" = ?texts(&config.listen_peer),
        "listen-client-urls" = ?texts(&config.listen_client),
        "advertise-client-urls" = ?texts(&config.advertise_client),
        "initial-cluster" = config.initial_cluster,
        "initial-cluster-state" = if config.join { "existing" } else { "new" },
        "starting an etcd server"
    );
}
