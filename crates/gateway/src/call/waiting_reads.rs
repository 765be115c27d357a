//! Gets of the direct path for whose response there was no memory. They are read again when there is.

use super::kv_calls::OpenRead;
use admission::memory::{Charge, ConnectionMemory};
use http2::StreamId;
use node::ReadPermit;
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;

#[derive(Default)]
pub(super) struct WaitingReads {
    /// With the length of each response.
    reads: VecDeque<(OpenRead, ReadPermit, usize)>,
    /// For the first of them.
    memory: Option<futures::future::BoxFuture<'static, Result<Charge, Status>>>,
}

impl WaitingReads {
    pub(super) fn push(&mut self, read: OpenRead, permit: ReadPermit, len: usize) {
        self.reads.push_back((read, permit, len));
    }

    pub(super) fn cancel(&mut self, stream: StreamId) {
        self.reads.retain(|(read, ..)| read.call.stream != stream);
        if self.reads.is_empty() {
            self.memory = None;
        }
    }

    pub(super) fn needs_poll(&self) -> bool {
        self.memory.is_none() && !self.reads.is_empty()
    }

    /// Returns the first read if it should be repeated now, or must fail.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        memory: &Arc<ConnectionMemory>,
    ) -> Option<(OpenRead, Result<ReadPermit, Status>)> {
        let (.., len) = self.reads.front()?;
        // With room for the state of a response that its client does not read at once.
        let wait = || Box::pin(Arc::clone(memory).charge_in_turn(len + (16 << 10))) as _;
        let Poll::Ready(charge) = self.memory.get_or_insert_with(wait).as_mut().poll(cx) else {
            return None;
        };
        self.memory = None;
        let (read, permit, _) = self.reads.pop_front()?;
        Some((read, charge.map(|_| permit)))
    }
}
