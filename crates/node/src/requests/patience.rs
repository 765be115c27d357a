//! Whether a request keeps waiting when its member gives up waiting for a leader.

tokio::task_local! {
    static CURRENT: Patience;
}

/// The effect of [`Handle::withdraw_waiting`](crate::Handle::withdraw_waiting) on the requests of one client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Patience {
    /// They fail, because the client can use another member. So do requests without a patience.
    Leaves,
    /// They wait until their timeout.
    Waits,
}

impl Patience {
    /// Applies to all requests that `future` makes.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, future)
    }

    /// Returns the patience of the enclosing [`scope`](Self::scope).
    pub fn current() -> Option<Patience> {
        CURRENT.try_with(|patience| *patience).ok()
    }
}
