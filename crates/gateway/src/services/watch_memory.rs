//! Keeps a watch stream within the memory for clients, whatever the size of a revision and the speed of the client.

use crate::messages::json_memory::text_bytes;
use crate::messages::long_lived_body::put_header;
use crate::messages::responses::Responses;
use admission::memory::{Charge, ConnectionMemory, QueueCharge};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use model::pb::etcdserverpb::WatchResponse;
use prost::Message;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::Semaphore;
use tonic::Status;
use watch::{QueueMemory, StoredResponse, StoredSize, WatchReceiver};

/// A large revision is read and sent in pieces of this size, or of one larger event.
pub(super) const PIECE_BYTES: usize = 96 << 10;

/// Thousands of watchers can get a large revision at once, and must leave threads for other work.
static READERS: Semaphore = Semaphore::const_new(4);

/// Interval at which a response that waits for memory shows that its client is not to blame, and asks again after a failure.
const WAIT_INTERVAL: Duration = Duration::from_millis(500);

struct ChargedQueue {
    charge: QueueCharge,
    connection: Arc<ConnectionMemory>,
    is_json: bool,
}

impl ChargedQueue {
    /// Returns the memory for sending `bytes` of responses. Once they have left the queue, it cannot be refused any more.
    fn cost(&self, bytes: usize) -> usize {
        bytes + if self.is_json { text_bytes(bytes) } else { 0 }
    }

    /// Waits for the memory to send `bytes`, however long other clients take to read their responses.
    async fn wait_for(&self, bytes: usize) -> Result<Charge, Status> {
        let bytes = self.cost(bytes).min(self.connection.limit());
        let ask = || Arc::clone(&self.connection).charge_in_turn(bytes);
        let mut asking = pin!(async {
            loop {
                match ask().await {
                    Ok(charge) => return Ok(charge),
                    // So much may never be free, and others wait in the same line.
                    Err(error) if bytes > self.connection.limit() / 2 => {
                        return Err(Status::unavailable(error.message()));
                    }
                    Err(_) => tokio::time::sleep(WAIT_INTERVAL).await,
                }
            }
        });
        loop {
            self.charge.note_progress();
            if let Ok(result) = tokio::time::timeout(WAIT_INTERVAL, &mut asking).await {
                return result;
            }
        }
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> Result<T, watch::Error> + Send + 'static,
    ) -> Result<T, Status> {
        let _work = self.connection.begin_work();
        read_stored(read).await
    }
}

impl QueueMemory for ChargedQueue {
    fn resize(&self, bytes: usize, is_awaited: bool) -> bool {
        self.charge.resize(self.cost(bytes), is_awaited)
    }

    fn is_scarce(&self) -> bool {
        self.charge.is_scarce()
    }
}

/// The memory of one watch stream.
pub(super) struct WatchMemory {
    queue: Arc<ChargedQueue>,
    waiting: Option<BoxFuture<'static, ()>>,
    expiry: Option<BoxFuture<'static, ()>>,
}

impl WatchMemory {
    pub(super) fn new(connection: Arc<ConnectionMemory>, is_json: bool) -> WatchMemory {
        let queue = Arc::new(ChargedQueue {
            charge: QueueCharge::new(Arc::clone(&connection)),
            connection,
            is_json,
        });
        WatchMemory {
            queue,
            waiting: None,
            expiry: None,
        }
    }

    pub(super) fn of_queue(&self) -> Arc<dyn QueueMemory> {
        self.queue.clone()
    }

    /// Begins to wait for memory. The other watchers of the stream continue meanwhile.
    pub(super) fn request(&mut self, bytes: usize) {
        let queue = Arc::clone(&self.queue);
        self.expiry = None;
        self.waiting.get_or_insert_with(|| {
            // A task, because a stream is not polled while its client does not read, and must not hold up the line then.
            let mut task = tokio::task::JoinSet::new();
            task.spawn(async move { queue.charge.wait_for(queue.cost(bytes)).await });
            Box::pin(async move { drop(task.join_next().await) })
        });
    }

    /// Resumes the blocked watchers once the requested memory is there.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, responses: &WatchReceiver) {
        let mut has_ended = |future: &mut BoxFuture<'static, ()>| future.as_mut().poll(cx) == Poll::Ready(());
        if self.waiting.take_if(&mut has_ended).is_some() {
            let queue = Arc::clone(&self.queue);
            self.expiry = Some(Box::pin(async move { queue.charge.expire_credit().await }));
            responses.resume();
        }
        self.expiry.take_if(has_ended);
    }

    /// Returns a stored response in wire format. A revision is atomic, so that is a single message unless the client
    /// accepts fragments.
    pub(super) fn pieces(
        &self,
        response: Box<StoredResponse>,
        count: impl Fn(WatchResponse) + Clone + Send + 'static,
    ) -> Responses<Bytes> {
        let queue = Arc::clone(&self.queue);
        let progress = Progress {
            response,
            left: None,
            reserved: None,
        };
        Box::pin(futures::stream::try_unfold(progress, move |progress| {
            next_piece(progress, Arc::clone(&queue), count.clone())
        }))
    }
}

/// A stored response that is being sent.
struct Progress {
    response: Box<StoredResponse>,
    /// Size of the remaining events, once the first piece has been sent.
    left: Option<StoredSize>,
    /// Memory for the remaining pieces, if they are all needed at once.
    reserved: Option<Charge>,
}

async fn next_piece(
    progress: Progress,
    queue: Arc<ChargedQueue>,
    count: impl Fn(WatchResponse),
) -> Result<Option<(Bytes, Progress)>, Status> {
    let (response, is_first) = (progress.response, progress.left.is_none());
    let (mut left, mut response) = match progress.left {
        Some(left) => (left, response),
        None => queue.read(move || Ok((response.size()?, response))).await?,
    };
    if left.total == 0 {
        return Ok(None);
    }
    // JSON needs the whole message. If many streams each waited for memory with a part of theirs, none would finish.
    let is_collected =
        queue.is_json && !response.accepts_fragments() && left.total <= queue.connection.limit();
    let charge = match progress.reserved {
        Some(charge) => charge,
        None if is_collected => queue.wait_for(left.total).await?,
        None => {
            queue
                .wait_for(left.largest.max(PIECE_BYTES).min(left.total))
                .await?
        }
    };
    let (events, mut response) = queue
        .read(move || Ok((response.read(PIECE_BYTES)?, response)))
        .await?;
    let events = WatchResponse {
        events,
        ..Default::default()
    };
    let (len, mut piece) = (events.encoded_len(), BytesMut::new());
    if len == 0 || len > left.total {
        return Err(Status::internal(
            "internal error: the size of a revision has changed",
        ));
    }
    if is_first || response.accepts_fragments() {
        response.message.fragment = response.accepts_fragments() && len < left.total;
        let events_len = if response.message.fragment {
            len
        } else {
            left.total
        };
        put_header(&mut piece, response.message.encoded_len() + events_len)?;
        response.message.encode_raw(&mut piece);
    }
    piece.reserve(len);
    events.encode_raw(&mut piece);
    count(events);
    left.total -= len;
    let reserved = (is_collected && left.total > 0).then_some(charge);
    if let Some(reserved) = &reserved {
        // Cannot fail, because it does not grow.
        let _ = reserved.resize(queue.cost(left.total).min(queue.connection.limit()));
    }
    let progress = Progress {
        response,
        left: Some(left),
        reserved,
    };
    Ok(Some((
        queue.connection.transfer(len).attach(piece.freeze()),
        progress,
    )))
}

/// After the error, a client resumes its watch, and learns whether the revision is compacted.
pub(super) async fn read_stored<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, watch::Error> + Send + 'static,
) -> Result<T, Status> {
    let reader = READERS.acquire().await;
    let result = tokio::task::spawn_blocking(move || (read(), reader).0).await;
    let result = result.map_err(|error| Status::internal(error.to_string()))?;
    result.map_err(|error| Status::unavailable(error.to_string()))
}
