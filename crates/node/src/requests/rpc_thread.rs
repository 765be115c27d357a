//! The completion queue of the current thread.

use super::completion::CompletionQueue;
use crate::state::core::Core;
use crate::state::shared::Shared;
use std::cell::RefCell;
use std::sync::{Arc, Weak};

thread_local! {
    /// Queue of this thread and its node, while [`Core::run_completion_queue`] runs on the thread.
    static QUEUE: RefCell<Option<(Weak<Shared>, Arc<CompletionQueue>)>> = const { RefCell::new(None) };
}

/// Closes the queue and unregisters it from the thread when dropped.
struct QueueGuard(Arc<CompletionQueue>);

impl Drop for QueueGuard {
    fn drop(&mut self) {
        self.0.close();
        // Fails only while the thread exits, which drops the queue as well.
        let _ = QUEUE.try_with(|queue| queue.take());
    }
}

impl Core {
    /// Returns the queue of the current thread, if it has one for this node.
    pub(crate) fn completion_queue(&self) -> Option<Arc<CompletionQueue>> {
        QUEUE.with_borrow(|queue| {
            let (node, queue) = queue.as_ref()?;
            std::ptr::eq(node.as_ptr(), &*self.shared).then(|| queue.clone())
        })
    }

    /// Runs the completion queue of the current thread until dropped. The thread's runtime must be single-threaded.
    pub(crate) async fn run_completion_queue(&self) {
        let guard = QueueGuard(Arc::default());
        QUEUE.set(Some((Arc::downgrade(&self.shared), guard.0.clone())));
        guard.0.run(&self.engine, &self.requests).await;
    }
}
