//! Records what happens to this node, for its monitor.

use crate::Environment;
use model::{EventQueue, MemberEvent};
use std::sync::Arc;

pub(crate) struct Events {
    pub(crate) queue: EventQueue,
    environment: Arc<dyn Environment>,
}

impl Events {
    pub(crate) fn new(environment: &Arc<dyn Environment>) -> Events {
        Events {
            queue: environment.event_queue().unwrap_or_default(),
            environment: Arc::clone(environment),
        }
    }

    pub(crate) fn record(&self, event: MemberEvent) {
        self.queue.push(self.environment.time_of_day(), event);
    }
}
