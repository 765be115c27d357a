//! What a watch has received, and its consumer has not read yet.

use crate::{Error, Result};
use bytes::Bytes;
use model::pb::etcdserverpb::WatchResponse;
use std::collections::VecDeque;
use std::task::Waker;

/// Unread bytes at which a watch leaves the stream. It returns when half of them are read.
const BYTES_MAX: usize = if cfg!(test) { 2000 } else { 4 << 20 };
/// Unread notices from which events are copied. A slice keeps the events of other watches in memory too.
const SHARED_MAX: usize = 16;

/// What a watch learns from its stream.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Notice {
    /// A new stream has confirmed the watch. The cluster may have been restored since the last one.
    Confirmed {
        /// The confirmation.
        response: WatchResponse,
        /// The watch has had all events up to this revision, and continues after it.
        after: i64,
    },
    /// Events, or a progress report.
    Response(WatchResponse),
    /// The stream has ended. A confirmation follows when there is another.
    Interrupted(Error),
    /// The stream is open, but may be missing changes. Only for [audited](crate::Watcher::audited) watches.
    Doubted(Error),
    /// The doubt is gone.
    Reassured,
}

#[derive(Default)]
pub(super) struct Queue {
    items: VecDeque<(Result<Notice>, usize)>,
    bytes: usize,
    reader: Option<Waker>,
}

impl Queue {
    pub(super) fn push(&mut self, mut item: Result<Notice>) {
        let mut bytes = size_of_val(&item);
        if let Ok(Notice::Response(response)) = &mut item {
            for event in &mut response.events {
                bytes += size_of::<Bytes>() + event.len();
                if self.items.len() >= SHARED_MAX {
                    *event = Bytes::copy_from_slice(event);
                }
            }
        }
        self.bytes += bytes;
        self.items.push_back((item, bytes));
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }

    /// Returns the next item. If there is none, the next one wakes `reader`.
    pub(super) fn pop(&mut self, reader: &Waker) -> Option<Result<Notice>> {
        let Some((item, bytes)) = self.items.pop_front() else {
            self.items.shrink_to(4);
            self.reader = Some(reader.clone());
            return None;
        };
        self.bytes -= bytes;
        Some(item)
    }

    /// The first item does not count, because one large response does not show that its consumer is slow.
    pub(super) fn is_full(&self) -> bool {
        self.bytes - self.items.front().map_or(0, |(_, bytes)| *bytes) > BYTES_MAX
    }

    pub(super) fn has_room(&self) -> bool {
        self.bytes <= BYTES_MAX / 2
    }
}
