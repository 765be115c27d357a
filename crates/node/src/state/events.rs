//! Records what happens to this node, for its monitor.

use crate::{Environment, Resources};
use model::{EventQueue, MemberEvent};
use std::sync::Arc;

pub(crate) struct Events {
    pub(crate) queue: EventQueue,
    environment: Arc<dyn Environment>,
}

impl Events {
    pub(crate) fn new(resources: &Resources) -> Events {
        Events {
            queue: resources.events.clone(),
            environment: Arc::clone(&resources.environment),
        }
    }

    pub(crate) fn record(&self, event: MemberEvent) {
        self.queue.push(self.environment.time_of_day(), event);
    }
}
