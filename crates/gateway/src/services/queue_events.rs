//! The watches with which locks and elections follow their queue.

use super::queue::decode;
use super::watch_memory::{PIECE_BYTES, WatchMemory, read_stored};
use crate::status::rejected;
use admission::memory::{Charge, ConnectionMemory};
use bytes::Bytes;
use futures::future::poll_fn;
use model::Rejection;
use model::pb::etcdserverpb as pb;
use model::pb::mvccpb::Event;
use std::sync::Arc;
use tonic::Status;
use watch::{Delivery, Hub, StoredResponse, StreamOptions, WatchReceiver};

/// Events of an internal watch.
pub(super) struct Events {
    responses: WatchReceiver,
    /// A large revision that has been read in part.
    stored: Option<Box<StoredResponse>>,
    memory: Option<Memory>,
}

struct Memory {
    connection: Arc<ConnectionMemory>,
    queue: WatchMemory,
    /// The caller holds the last events until it asks for more.
    returned: Option<Arc<Charge>>,
}

impl Events {
    /// Opens a watch whose events are charged to `connection`.
    pub(super) fn open(
        hub: &Hub,
        request: &pb::WatchCreateRequest,
        connection: Option<Arc<ConnectionMemory>>,
    ) -> Events {
        let memory = connection.map(|connection| Memory {
            queue: WatchMemory::new(Arc::clone(&connection), false),
            connection,
            returned: None,
        });
        let of_queue = memory.as_ref().map(|memory| memory.queue.of_queue());
        let (control, responses) = hub.open_charged(StreamOptions::default(), of_queue);
        control.create(request);
        Events {
            responses,
            stored: None,
            memory,
        }
    }

    /// Returns the next events and their revision; `None` if the watch was canceled because its start is compacted.
    pub(super) async fn next(&mut self) -> Result<Option<(i64, Vec<Event>)>, Status> {
        if let Some(memory) = &mut self.memory {
            memory.returned = None;
        }
        loop {
            let response = self.next_response().await?;
            if response.canceled {
                return Ok(None);
            }
            if response.events.is_empty() {
                continue;
            }
            if let Some(memory) = &mut self.memory {
                let bytes = response.events.iter().map(Bytes::len).sum();
                memory.returned = Some(memory.connection.transfer(bytes));
            }
            let events = response
                .events
                .into_iter()
                .map(decode)
                .collect::<Result<_, _>>()?;
            let revision = response.header.map_or(0, |header| header.revision);
            return Ok(Some((revision, events)));
        }
    }

    async fn next_response(&mut self) -> Result<pb::WatchResponse, Status> {
        loop {
            if let Some(mut stored) = self.stored.take() {
                let (events, stored) = read_stored(move || Ok((stored.read(PIECE_BYTES)?, stored))).await?;
                let response = pb::WatchResponse {
                    events,
                    ..stored.message.clone()
                };
                self.stored = (!response.events.is_empty()).then_some(stored);
                return Ok(response);
            }
            let delivery = poll_fn(|cx| {
                if let Some(memory) = &mut self.memory {
                    memory.queue.poll(cx, &self.responses);
                }
                self.responses.poll_delivery(cx)
            });
            match delivery.await.ok_or_else(|| rejected(Rejection::Stopped))? {
                Delivery::Ready(response) => return Ok(response.into_message()),
                Delivery::Stored(stored) => self.stored = Some(stored),
                Delivery::NeedsMemory(bytes) => {
                    if let Some(memory) = &mut self.memory {
                        memory.queue.request(bytes);
                    }
                }
            }
        }
    }
}
