//! Reads the usage of quotas while the store does not count. Counting begins with a write, and an idle cluster has none.

use super::{Parts, QuotaUsage, ScopeUsage};
use crate::space::SpaceBug;
use mvcc::{Store, View};
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};
use support::seeded_bugs::seeded_bug;

/// Remembers the view whose usage is published, so that it is read only once.
#[derive(Default)]
pub(super) struct IdleMeasurement(Weak<View>);

impl IdleMeasurement {
    /// Publishes the usage in `view`. Gives up once the store changes, so that it never delays the measurement with counts.
    #[seeded_bug(SpaceBug::IdleNotMeasured, usage.idle.store(..) => ())]
    pub(super) fn measure(
        &mut self,
        parts: &Parts,
        store: &Store,
        view: &Arc<View>,
        usage: &QuotaUsage,
        is_stopping: &dyn Fn() -> bool,
    ) -> mvcc::Result<()> {
        if self.0.as_ptr() == Arc::as_ptr(view) {
            return Ok(());
        }
        let flow = || match is_stopping() || !Arc::ptr_eq(view, &store.view()) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        };
        let live = (0..=parts.starts.len()).map(|part| parts.read(part, view, &flow));
        let live = live.collect::<mvcc::Result<Vec<_>>>()?;
        let mut history = vec![0; live.len()];
        view.visit_history_sizes(&mut |key, bytes| {
            history[parts.starts.partition_point(|start| &start[..] <= key)] += bytes as i64;
            flow()
        })?;
        let sum = |numbers: &Vec<usize>| {
            let mut sum = ScopeUsage::default();
            for &part in numbers {
                sum.live += live[part];
                sum.history += history[part];
            }
            sum
        };
        if flow().is_continue() {
            let sums = parts.of_quotas.iter().map(sum).collect();
            usage.idle.store(Some(Arc::new(sums)));
            self.0 = Arc::downgrade(view);
        }
        Ok(())
    }
}
