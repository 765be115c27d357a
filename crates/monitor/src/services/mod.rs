//! Counts the instances of the services under the prefixes that the operator has listed. As in `quoratectl services`, an
//! instance is a leased key that belongs to no lock or election, and its service is the parent of that key.
//!
//! The keys are read in the background, so that neither writes nor scrapes pay for them.

mod census;
#[cfg(test)]
mod tests;

use crate::monitor::Monitor;
use census::Census;
pub(crate) use census::Services;
use model::KeyRange;
use mvcc::{FoundVersion, Read};
use node::attribution::pb::leased_key::Origin;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const INTERVAL: Duration = Duration::from_secs(2);
/// The pause after a count, as a multiple of its duration. A large prefix gets 2% of a core.
const PAUSE_FACTOR: u32 = 50;
/// A count also takes long if the process stalls, and an old result would hide an outage.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Keys between two checks for a shutdown.
const CHECK_KEYS: usize = 1024;

/// Keeps the monitor's services up to date until it is dropped.
pub(crate) async fn observe(monitor: &Arc<Monitor>) {
    if monitor.options.service_prefixes.is_empty() {
        return;
    }
    let mut ticks = monitor.interval(INTERVAL);
    let (mut counted_revision, mut due) = (None, Instant::now());
    loop {
        ticks.tick().await;
        let expired = monitor.node.leases().take_expired_keys();
        let (revision, begin) = (Some(monitor.node.view().revision()), Instant::now());
        // A member that is still joining has no keys yet.
        if monitor.frontend.is_open() && revision != counted_revision && begin >= due {
            let shared = Arc::clone(monitor);
            match tokio::task::spawn_blocking(move || count(&shared)).await {
                Ok(Ok(Some(census))) => {
                    monitor
                        .services
                        .lock()
                        .update(census, monitor.options.started.elapsed());
                    counted_revision = revision;
                }
                Ok(Err(error)) => tracing::warn!(%error, "cannot count the instances of services"),
                Ok(Ok(None)) | Err(_) => {}
            }
            due = Instant::now() + (begin.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX);
        }
        let mut services = monitor.services.lock();
        expired.iter().for_each(|key| services.expired(key));
        services.forget_retired(monitor.options.started.elapsed());
    }
}

/// Reads the keys under all prefixes at one revision. Returns `None` if the member is stopping.
fn count(monitor: &Monitor) -> mvcc::Result<Option<Census>> {
    let mut census = monitor.services.lock().census();
    let (view, mut key, mut visited) = (monitor.node.view(), Vec::<u8>::new(), 0);
    for prefix in census.outermost_prefixes() {
        view.visit(&KeyRange::prefix(prefix.into()), 0, &mut |version| {
            key.clear();
            key.extend(version.key());
            if may_be_instance(monitor, version)? {
                census.add(&key);
            }
            visited += 1;
            Ok(
                match visited % CHECK_KEYS == 0 && monitor.frontend.is_stopping() {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                },
            )
        })?;
    }
    Ok((!monitor.frontend.is_stopping()).then_some(census))
}

/// After a restart, an election's candidate looks like an instance that is named after its lease. Both count, because a
/// false alert is better than a service that dies unnoticed.
fn may_be_instance(monitor: &Monitor, version: FoundVersion<'_>) -> mvcc::Result<bool> {
    let lease = version.lease()?;
    if lease == 0 {
        return Ok(false);
    }
    if node::attribution::lock_name(version.key(), lease).is_none() {
        return Ok(true);
    }
    let origin = monitor.node.ledger().lock().origin(version.key());
    Ok(match origin {
        Origin::Registration => true,
        Origin::Unknown => !version.full()?.value()?.is_empty(),
        Origin::Campaign => false,
    })
}
