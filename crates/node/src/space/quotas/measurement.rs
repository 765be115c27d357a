//! Reads each part of the key space that quotas limit once, and then the history. The store counts what changes from
//! then on.

use super::idle::IdleMeasurement;
use super::{Measured, Parts, Quota, QuotaUsage};
use crate::space::SpaceBug;
use mvcc::{Store, Usage, UsageChanges};
use state_machine::auth::AuthSnapshot;
use std::ops::ControlFlow;
use std::sync::Arc;
use support::seeded_bugs::seeded_bug;

/// Progress of measuring the usage of all quotas.
#[derive(Default)]
pub(crate) struct Measurement {
    /// Permissions of users that `parts` follow from.
    auth: Option<Arc<AuthSnapshot>>,
    parts: Parts,
    /// The count that `base` belongs to, and the usage of the parts that are read already.
    count: Option<Arc<UsageChanges>>,
    base: Vec<Usage>,
    is_complete: bool,
    idle: IdleMeasurement,
}

/// Result of a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Counting begins with the next write.
    NotCounting,
    /// A part was read.
    Read,
    /// The usage is known, or the node stops.
    Idle,
}

impl Measurement {
    /// Requests new counts if the keys of the quotas have changed.
    pub(crate) fn update_parts(
        &mut self,
        quotas: &[Quota],
        auth: Arc<AuthSnapshot>,
        store: &Store,
        usage: &QuotaUsage,
    ) {
        if self.auth.as_ref().is_some_and(|known| Arc::ptr_eq(known, &auth)) {
            return;
        }
        let parts = Parts::new(quotas, &auth);
        if self.auth.replace(auth.clone()).is_none() || parts != self.parts {
            let view = store.view();
            let last = (0..quotas.len()).map(|quota| usage.get(quota, &view));
            if let Some(last) = last.collect() {
                usage.set(Measured::Last(last));
            }
            store.count_usage(parts.starts.clone());
            self.parts = parts;
            self.count = None;
            self.idle = IdleMeasurement::default();
        }
        usage.auth.store(Some(auth));
    }

    /// Reads the next part. After the last one, reads the history and publishes the result in `usage`.
    #[seeded_bug(SpaceBug::HistoryNotMeasured, view.visit_history_sizes(..)? => ())]
    pub(crate) fn step(
        &mut self,
        store: &Store,
        usage: &QuotaUsage,
        is_stopping: &dyn Fn() -> bool,
    ) -> mvcc::Result<Step> {
        let view = store.view();
        let changes = view.usage_changes();
        let Some(changes) = changes.filter(|changes| changes.starts() == self.parts.starts) else {
            self.idle.measure(&self.parts, store, &view, usage, is_stopping)?;
            return Ok(Step::NotCounting);
        };
        let is_same = |count: &Arc<UsageChanges>| changes.is_same_count(count);
        if !self.count.as_ref().is_some_and(is_same) {
            self.count = Some(changes.clone());
            self.base.clear();
            self.is_complete = false;
        }
        if self.is_complete {
            return Ok(Step::Idle);
        }
        let flow = || match is_stopping() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        };
        let (part, parts) = (self.base.len(), self.parts.starts.len() + 1);
        if part < parts {
            let live = self.parts.read(part, &view, &flow)?;
            if is_stopping() {
                return Ok(Step::Idle);
            }
            self.base.push(live - changes.changes()[part]);
            return Ok(Step::Read);
        }
        let counted = (0..parts).filter_map(|part| changes.history_change(part));
        let mut history_base: Vec<i64> = counted.map(|change| -change).collect();
        view.visit_history_sizes(&mut |key, bytes| {
            history_base[changes.part_of(key)] += bytes as i64;
            flow()
        })?;
        if !is_stopping() {
            self.is_complete = true;
            usage.set(Measured::Counted {
                parts: self.parts.clone(),
                count: changes.clone(),
                base: self.base.clone(),
                history_base,
            });
        }
        Ok(Step::Idle)
    }
}
