//! The failure that leads to a repair, and the metrics of repairs.

use config::Config;
use model::{EventQueue, MemberEvent};
use node::Environment;
use prometheus::{IntCounter, IntGauge, Registry};
use startup::Cause;
use startup::repair::{Damage, Record};
use std::fmt;

/// The error of a member that has stopped because of damage.
#[derive(Debug)]
pub(crate) struct Corrupt(pub Damage);

impl fmt::Display for Corrupt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Damage { part, reason } = &self.0;
        write!(
            f,
            "the {} is corrupt: {reason}. The files are unchanged. Check the disk, and rebuild this member from the \
             others (see docs/operate/members.md#replace-one-member), or restore the cluster from a backup",
            part.name()
        )
    }
}

impl std::error::Error for Corrupt {}

/// Records the damage for which a repair has begun after this failure, unless the node has found and recorded it.
pub(crate) fn record_diagnosis(config: &Config, failure: &anyhow::Error, events: &EventQueue) {
    if !failure.is::<Corrupt>()
        && let Ok(Some(record)) = Record::load(&config.data_dir)
    {
        let (part, reason) = (record.damage.part.name(), record.damage.reason);
        let now = node::SystemEnvironment.time_of_day();
        events.push(now, MemberEvent::CorruptFiles { part, reason });
    }
}

/// Returns the cause of an error that has ended a member.
pub(crate) fn cause(error: &anyhow::Error) -> Option<Cause> {
    let of_start = error.downcast_ref().and_then(startup::Error::fault_cause);
    let typed = of_start.or_else(|| error.chain().find_map(Cause::of));
    // Some errors have passed an interface that returns only a text, such as `startup::Environment`.
    typed.or_else(|| Cause::of_system_message(&format!("{error:#}")))
}

/// Adds the metrics about earlier repairs. They come from the data directory, so they outlast restarts.
pub(crate) fn register_metrics(config: &Config, registry: &Registry) -> anyhow::Result<()> {
    let repairs = IntCounter::new(
        "quorate_repairs_total",
        "Completed repairs of this data directory.",
    )?;
    let help = "Time at which the last repair of this data directory began; 0 if there was none.";
    let last = IntGauge::new("quorate_repair_last_timestamp_seconds", help)?;
    if let Some(record) = Record::load(&config.data_dir)? {
        repairs.inc_by(record.completed);
        last.set(record.began as i64);
    }
    registry.register(Box::new(repairs))?;
    Ok(registry.register(Box::new(last))?)
}
