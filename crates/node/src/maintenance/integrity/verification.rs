//! Reads all files regularly, so that damage is found while other members still have the data.

use super::{Integrity, IntegrityBug};
use crate::jobs::job::{Job, NEVER};
use crate::state::shared::Shared;
use startup::repair::Part;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::{Pace, Verified};
use support::seeded_bugs::seeded_bug;

/// A tenth of a cheap disk's rate. 20 GB take ten minutes.
const BYTES_PER_SECOND: u64 = 32 << 20;

/// Longest wait for the first pass, and after a pass that could not run. A member that restarts daily is verified too.
const FIRST_WAIT_MAX: Duration = Duration::from_secs(10 * 60);

/// Schedule of the verifications.
pub(crate) struct Verification {
    node: Arc<Shared>,
    integrity: Arc<Integrity>,
    due: Option<Duration>,
    /// Without a thread of its own, the job must not pause.
    is_paced: bool,
}

impl Verification {
    pub(crate) fn new(node: Arc<Shared>, integrity: Arc<Integrity>, is_paced: bool) -> Verification {
        Verification {
            node,
            integrity,
            due: None,
            is_paced,
        }
    }

    fn verify_store(&self, pace: Pace<'_>) -> Result<Verified, String> {
        let store = self.node.store.backend();
        let verified = store.verify(&self.integrity.scratch("verify"), pace);
        verified.map_err(|error| self.integrity.note_store_error(&store, error).to_string())
    }

    fn verify_log(&self, pace: Pace<'_>) -> Result<Verified, String> {
        let integrity = &self.integrity;
        let reader = self.node.log_reader.get().ok_or("the log is not open")?;
        match reader.verify(&|bytes| pace.after(bytes)) {
            Ok(None) => Ok(Verified::Interrupted),
            Ok(Some(bytes)) => {
                // A damaged segment has been released.
                *integrity.log.lock() = None;
                Ok(Verified::Intact { bytes })
            }
            Err(wal::Error::Corrupt { file, offset, reason }) => {
                let reason = format!("{file} at offset {offset}: {reason}");
                *integrity.log.lock() = Some(reason.clone());
                self.node.wakeups.integrity.wake();
                Err(reason)
            }
            Err(error) => Err(crate::error::error_chain(error).to_string()),
        }
    }

    /// Returns whether the part is intact.
    fn report(&self, part: Part, result: Result<Verified, String>) -> bool {
        let (metrics, part) = (&self.integrity.metrics, part.name());
        match result {
            Ok(Verified::Intact { bytes }) => {
                let time = self.node.clock.time_of_day().as_secs() as i64;
                metrics.verified_at.with_label_values(&[part]).set(time);
                metrics.verified_bytes.with_label_values(&[part]).inc_by(bytes);
                tracing::info!(part, bytes, "verified files");
                return true;
            }
            Ok(Verified::Interrupted) => {}
            Err(error) => tracing::warn!(part, error, "verification of files failed; will retry"),
        }
        false
    }
}

impl Job for Verification {
    /// Runs a whole pass. It ends early if the node stops.
    #[seeded_bug(IntegrityBug::StoreNotVerified, self.report(Part::Store, self.verify_store(pace)) => true)]
    #[seeded_bug(IntegrityBug::LogNotVerified, self.report(Part::Log, self.verify_log(pace)) => true)]
    fn turn(&mut self, now: Duration) -> Duration {
        let node = self.node.clone();
        let has_begun = self.integrity.is_verifying.load(Ordering::Relaxed);
        let Some(interval) = node.options.verify_files_interval.filter(|_| has_begun) else {
            return NEVER;
        };
        // Members that start together must not find their damage, and stop, at the same moment.
        let share = || 50 + (node.resources.environment.random() as u64 % 51) as u32;
        let due = *self
            .due
            .get_or_insert_with(|| now + interval.min(FIRST_WAIT_MAX) * share() / 100);
        if now < due {
            return due;
        }
        let pause = |time: Duration| {
            node.wakeups.verification.wait(Duration::ZERO, time);
            !node.is_stopping()
        };
        let pace = Pace {
            bytes_per_second: self.is_paced.then_some(BYTES_PER_SECOND),
            pause: &pause,
        };
        let store = self.report(Part::Store, self.verify_store(pace));
        let log = self.report(Part::Log, self.verify_log(pace));
        let wait = if store && log {
            interval
        } else {
            interval.min(FIRST_WAIT_MAX)
        };
        *self.due.insert(node.clock.now().saturating_add(wait))
    }
}
