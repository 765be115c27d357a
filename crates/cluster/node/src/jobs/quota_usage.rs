//! Measures the usage of quotas after the start, and whenever their keys change.

use super::Job;
use crate::quotas::{Measured, Parts};
use crate::shared::Shared;
use auth::AuthSnapshot;
use mvcc::{Usage, UsageChanges, View};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

/// Interval of checks whether permissions have changed or a snapshot has replaced the store.
const INTERVAL: Duration = Duration::from_secs(1);

/// Reads each part of the key space that quotas limit once. The writer counts what changes from then on.
pub(crate) struct QuotaMeasurement {
    node: Arc<Shared>,
    /// Permissions of users that `parts` follow from.
    auth: Option<Arc<AuthSnapshot>>,
    parts: Parts,
    /// The count that `base` belongs to, and the usage of the parts that are read already.
    count: Option<Arc<UsageChanges>>,
    base: Vec<Usage>,
}

impl QuotaMeasurement {
    pub fn new(node: Arc<Shared>) -> QuotaMeasurement {
        QuotaMeasurement {
            node,
            auth: None,
            parts: Parts::default(),
            count: None,
            base: Vec::new(),
        }
    }

    /// Requests new counts if the keys of the quotas have changed.
    fn update_parts(&mut self) {
        let node = &self.node;
        let auth = node.state.auth();
        if self.auth.as_ref().is_some_and(|known| Arc::ptr_eq(known, &auth)) {
            return;
        }
        let quotas = &node.options.space.quotas;
        let parts = Parts::new(quotas, &auth);
        if self.auth.replace(auth).is_none() || parts != self.parts {
            let view = node.state.store.view();
            let last = (0..quotas.len()).map(|quota| node.quota_usage.get(quota, &view));
            if let Some(last) = last.collect() {
                node.quota_usage.set(Measured::Last(last));
            }
            node.state.store.count_usage(parts.starts.clone());
            self.parts = parts;
            self.count = None;
        }
    }

    /// Reads the next part. Returns `None` if the node stops.
    fn measure(&self, part: usize, view: &View, changes: &UsageChanges) -> mvcc::Result<Option<Usage>> {
        let mut usage = Usage::default();
        if let Some(range) = self.parts.range(part) {
            view.visit(&range, 0, &mut |found| {
                usage += Usage {
                    keys: 1,
                    bytes: found.bytes() as i64,
                };
                Ok(match self.node.is_stopping() {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                })
            })?;
        }
        Ok((!self.node.is_stopping()).then(|| usage - changes.changes()[part]))
    }
}

impl Job for QuotaMeasurement {
    /// Reads one part.
    fn turn(&mut self, now: Duration) -> Duration {
        self.update_parts();
        let view = self.node.state.store.view();
        let changes = view.usage_changes();
        let Some(changes) = changes.filter(|changes| changes.starts() == self.parts.starts) else {
            // Counting begins with the next write.
            return now + INTERVAL;
        };
        let is_same = |count: &Arc<UsageChanges>| changes.is_same_count(count);
        if !self.count.as_ref().is_some_and(is_same) {
            self.count = Some(changes.clone());
            self.base.clear();
        }
        if self.base.len() > self.parts.starts.len() {
            return now + INTERVAL;
        }
        match self.measure(self.base.len(), &view, changes) {
            Ok(Some(usage)) => self.base.push(usage),
            Ok(None) => return now + INTERVAL,
            Err(error) => {
                tracing::warn!(%error, "cannot measure the usage of quotas; will retry");
                return now + INTERVAL;
            }
        }
        if self.base.len() > self.parts.starts.len() {
            self.node.quota_usage.set(Measured::Counted {
                parts: self.parts.clone(),
                count: changes.clone(),
                base: self.base.clone(),
            });
        }
        now
    }
}
