//! Keeps a watch stream within the memory for clients, whatever the size of a revision and the speed of the client.

use crate::messages::long_lived_body::put_header;
use crate::messages::responses::Responses;
use admission::memory::{ConnectionMemory, QueueCharge};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use model::pb::etcdserverpb::WatchResponse;
use prost::Message;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::Semaphore;
use tonic::Status;
use watch::{QueueMemory, StoredResponse, StoredSize, WatchReceiver};

/// A large revision is read and sent in pieces of this size, or of one larger event.
pub(super) const PIECE_BYTES: usize = 96 << 10;

/// Thousands of watchers can get a large revision at once, and must leave threads for other work.
static READERS: Semaphore = Semaphore::const_new(4);

struct ChargedQueue(QueueCharge);

impl QueueMemory for ChargedQueue {
    fn resize(&self, bytes: usize, is_awaited: bool) -> bool {
        self.0.resize(bytes, is_awaited)
    }

    fn is_scarce(&self) -> bool {
        self.0.is_scarce()
    }
}

/// The memory of one watch stream.
pub(super) struct WatchMemory {
    connection: Arc<ConnectionMemory>,
    queue: Arc<ChargedQueue>,
    waiting: Option<BoxFuture<'static, ()>>,
    expiry: Option<BoxFuture<'static, ()>>,
}

impl WatchMemory {
    pub(super) fn new(connection: Arc<ConnectionMemory>) -> WatchMemory {
        let queue = Arc::new(ChargedQueue(QueueCharge::new(Arc::clone(&connection))));
        WatchMemory {
            connection,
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
            task.spawn(async move { queue.0.wait_for(bytes).await });
            Box::pin(async move { drop(task.join_next().await) })
        });
    }

    /// Resumes the blocked watchers once the requested memory is there.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, responses: &WatchReceiver) {
        let mut has_ended = |future: &mut BoxFuture<'static, ()>| future.as_mut().poll(cx) == Poll::Ready(());
        if self.waiting.take_if(&mut has_ended).is_some() {
            let queue = Arc::clone(&self.queue);
            self.expiry = Some(Box::pin(async move { queue.0.expire_credit().await }));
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
        let connection = Arc::clone(&self.connection);
        Box::pin(futures::stream::try_unfold((response, None), move |state| {
            next_piece(state, Arc::clone(&connection), count.clone())
        }))
    }
}

/// A response, and the size of its remaining events once its first piece has been sent.
type Progress = (Box<StoredResponse>, Option<StoredSize>);

async fn next_piece(
    (response, left): Progress,
    memory: Arc<ConnectionMemory>,
    count: impl Fn(WatchResponse),
) -> Result<Option<(Bytes, Progress)>, Status> {
    let is_first = left.is_none();
    let (mut left, mut response) = match left {
        Some(left) => (left, response),
        None => read_stored(move || Ok((response.size()?, response))).await?,
    };
    if left.total == 0 {
        return Ok(None);
    }
    let bytes = left.largest.max(PIECE_BYTES).min(left.total).min(memory.limit());
    let _charge = Arc::clone(&memory)
        .charge_in_turn(bytes)
        .await
        .map_err(|error| Status::unavailable(error.message()))?;
    let (events, mut response) = read_stored(move || Ok((response.read(PIECE_BYTES)?, response))).await?;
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
    Ok(Some((
        memory.transfer(len).attach(piece.freeze()),
        (response, Some(left)),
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
