//! Streams of changes, and the tasks behind them.

use futures::stream::{self, BoxStream, Stream, StreamExt};
use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// A [`Stream`] of changes. You don't need to import a trait to call [`Updates::next`].
#[must_use = "a stream does nothing unless it is read"]
pub struct Updates<T>(BoxStream<'static, T>);

impl<T> Updates<T> {
    pub(crate) fn new(stream: impl Stream<Item = T> + Send + 'static) -> Updates<T> {
        Updates(stream.fuse().boxed())
    }

    /// Waits for the next item. Nothing is lost if you cancel the call, for example in `select!`.
    pub async fn next(&mut self) -> Option<T> {
        self.0.next().await
    }
}

impl<T> Stream for Updates<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        self.0.poll_next_unpin(context)
    }
}

impl<T> fmt::Debug for Updates<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Updates").finish_non_exhaustive()
    }
}

/// Returns the current value of a channel, and then the latest one after each change.
pub(crate) fn latest<T: Clone>(mut values: watch::Receiver<T>) -> impl Stream<Item = T> {
    values.mark_changed();
    stream::unfold(values, |mut values| async move {
        values.changed().await.ok()?;
        let value = values.borrow_and_update().clone();
        Some((value, values))
    })
}

/// Runs `work` in the background until the channel has no more readers.
pub(crate) fn feed<T, F>(first: T, work: impl FnOnce(watch::Sender<T>) -> F) -> watch::Receiver<T>
where
    T: Send + Sync + 'static,
    F: Future<Output = ()> + Send + 'static,
{
    let (sender, receiver) = watch::channel(first);
    let work = work(sender.clone());
    tokio::spawn(async move {
        tokio::select! {
            () = work => {}
            () = sender.closed() => {}
        }
    });
    receiver
}

/// Ends a task when it is dropped.
pub(crate) struct Task(pub(crate) AbortHandle);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}
