//! Watches: connects the [`WatchHub`] with the streams of clients, and with those to the cluster.
//!
//! Each upstream watch has a stream of its own. A server reports progress for a whole stream, and only when all its
//! watches have caught up: on a shared stream, one watch would delay the reports of all others.

mod keep_up;
pub(crate) mod memory;
pub(crate) mod outage;
mod queue;
pub(crate) mod stream;

use crate::namespace::Namespace;
use crate::upstream::{Connection, Lane, PROBE_INTERVAL, Upstream, connection_failure};
use crate::watch_hub::{Action, Caller, Limits, NO_WATCH, WatchHub};
use admission::memory::ConnectionMemory;
use api::etcdserverpb::kv_client::KvClient;
use futures::StreamExt;
use http::HeaderMap;
use http::uri::PathAndQuery;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use outage::Outage;
use parking_lot::Mutex;
use prost::Message;
use queue::QueueMemory;
use rpc_client::{Continuity, ProgressCheck};
use std::collections::HashMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tonic::codec::{BufferSettings, Codec};
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::{Request, Status, Streaming};
use tonic_prost::{ProstDecoder, ProstEncoder};

/// Pause before a lost watch is opened again.
const PAUSE: Duration = Duration::from_millis(100);
/// Time after which a request for progress is repeated. Members ignore it until the watch has caught up.
const PROGRESS_RETRY: Duration = Duration::from_secs(1);
/// Average time between two requests for progress that no client waits for. With more, the last of many quiet watches
/// would be older than a short history.
const PROGRESS_SPACING: Duration = Duration::from_millis(1);

/// The watches of all clients.
pub(crate) struct Watches {
    upstream: Arc<Upstream>,
    namespace: Namespace,
    state: Mutex<State>,
}

struct State {
    hub: WatchHub,
    streams: HashMap<u64, StreamState>,
    tasks: HashMap<u64, UpstreamTask>,
}

impl State {
    fn request_progress(&self, id: u64) {
        if let Some(upstream) = self.tasks.get(&id) {
            upstream.progress.notify_one();
        }
    }
}

/// Task that receives the responses of an upstream watch.
struct UpstreamTask {
    task: AbortHandle,
    /// Makes the task request a progress response.
    progress: Arc<Notify>,
}

/// What an upstream watch carries from one stream to the next.
#[derive(Default)]
struct Resumption {
    outage: Outage,
    continuity: Continuity,
}

/// The part of a client's stream that other tasks use.
struct StreamState {
    wake: Arc<Notify>,
    /// `None` for streams of the proxy itself.
    memory: Option<QueueMemory>,
}

impl Watches {
    /// Creates an empty set of watches. Needs a runtime.
    pub(crate) fn new(upstream: Arc<Upstream>, namespace: Namespace) -> Arc<Watches> {
        let watches = Arc::new(Watches {
            upstream,
            namespace,
            state: Mutex::new(State {
                hub: WatchHub::new(Limits::default()),
                streams: HashMap::new(),
                tasks: HashMap::new(),
            }),
        });
        tokio::spawn(keep_up::run(Arc::downgrade(&watches)));
        watches
    }

    /// Returns the number of coalesced watchers, and that of coalesced events since the last call.
    pub(crate) fn take_coalesced(&self) -> (usize, u64) {
        let hub = &mut self.state.lock().hub;
        (hub.coalesced_watchers(), hub.take_coalesced_events())
    }

    /// Opens a stream. Returns its ID, and the notification for new responses.
    pub(crate) fn open(&self, caller: Caller, memory: Option<Arc<ConnectionMemory>>) -> (u64, Arc<Notify>) {
        let wake = Arc::new(Notify::new());
        let stream = StreamState {
            wake: Arc::clone(&wake),
            memory: memory.map(QueueMemory::new),
        };
        let mut state = self.state.lock();
        let id = state.hub.open(caller);
        state.streams.insert(id, stream);
        (id, wake)
    }

    /// Closes a stream with all its watchers.
    pub(crate) fn close(self: &Arc<Self>, id: u64) {
        self.state.lock().streams.remove(&id);
        self.update(|hub| hub.close(id));
    }

    /// Returns the next response of a stream, and whether it can take another request.
    pub(crate) fn pop(self: &Arc<Self>, id: u64) -> (Option<Result<WatchResponse, Status>>, bool) {
        let mut state = self.state.lock();
        let response = state.hub.pop(id);
        if response.is_some()
            && let Some(memory) = state.streams.get(&id).and_then(|stream| stream.memory.as_ref())
        {
            memory.shrink(state.hub.memory_bytes(id));
        }
        self.act(&mut state);
        (response, state.hub.is_ready(id))
    }

    /// Requests progress responses for the watchers of a stream.
    pub(crate) fn request_progress(self: &Arc<Self>, id: u64) {
        self.update(|hub| hub.request_progress(id, self.upstream.newest_revision()));
    }

    /// Changes the state, and carries out the resulting actions.
    pub(crate) fn update<T>(self: &Arc<Self>, change: impl FnOnce(&mut WatchHub) -> T) -> T {
        let mut state = self.state.lock();
        state.hub.set_newest_revision(self.upstream.newest_revision());
        let result = change(&mut state.hub);
        self.act(&mut state);
        result
    }

    /// Passes a response of the cluster to its watchers, as far as there is memory for it.
    fn deliver(self: &Arc<Self>, id: u64, response: WatchResponse) {
        let state = &mut *self.state.lock();
        state
            .hub
            .receive_within(id, response, &mut |stream, queued, more| {
                let memory = state
                    .streams
                    .get_mut(&stream)
                    .and_then(|stream| stream.memory.as_mut());
                memory.is_none_or(|memory| memory.grow(queued, more, self, stream))
            });
        self.act(state);
    }

    fn act(self: &Arc<Self>, state: &mut State) {
        loop {
            let actions = state.hub.take_actions();
            if actions.is_empty() {
                return;
            }
            for action in actions {
                match action {
                    Action::Open(id) => {
                        let progress = Arc::new(Notify::new());
                        let task = tokio::spawn(self.clone().follow(id, progress.clone())).abort_handle();
                        state.tasks.insert(id, UpstreamTask { task, progress });
                    }
                    Action::RequestProgress(id) => state.request_progress(id),
                    Action::Close(id) => {
                        if let Some(upstream) = state.tasks.remove(&id) {
                            upstream.task.abort();
                        }
                    }
                    Action::Wake(id) => {
                        if let Some(stream) = state.streams.get(&id) {
                            stream.wake.notify_one();
                        }
                    }
                }
            }
        }
    }

    /// Receives the responses of an upstream watch. Continues it after a lost connection.
    async fn follow(self: Arc<Self>, id: u64, progress: Arc<Notify>) {
        let mut resumption = Resumption::default();
        loop {
            let request = self.state.lock().hub.upstream_request(id);
            let Some((mut request, caller)) = request else {
                return;
            };
            self.namespace.watch(&mut request);
            let failover = self.upstream.failover();
            let connection = failover.current();
            let error = tokio::select! {
                biased;
                error = self.receive(id, &connection, request, &caller, &progress, &mut resumption) => error,
                () = failover.replaced(&connection, PROBE_INTERVAL) => continue,
            };
            let is_leaderless = rpc_client::is_leaderless(&error);
            let error = match connection_failure(error) {
                error if !rpc_client::is_resumable(error.code()) => Some(error),
                _ if caller.requires_leader => resumption.outage.failed(is_leaderless, Instant::now()),
                _ => None,
            };
            if let Some(error) = error {
                self.update(|hub| hub.fail(id, &error));
                return;
            }
            failover.skip(&connection);
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Receives the responses of one stream. Returns the error that ended it.
    async fn receive(
        self: &Arc<Self>,
        id: u64,
        connection: &Connection,
        request: WatchCreateRequest,
        caller: &Caller,
        progress: &Notify,
        Resumption { outage, continuity }: &mut Resumption,
    ) -> Status {
        let wants_progress = Arc::new(Notify::new());
        // A stream stays open for as long as it could have further requests, even if nobody reads its responses.
        let (_in_use, ended) = oneshot::channel::<()>();
        // Boxed, because its state would stay allocated as long as the watch.
        let opened = Box::pin(self.create(
            connection,
            request.clone(),
            caller,
            Arc::clone(&wants_progress),
            ended,
        ));
        let (mut responses, _pooled) = match opened.await {
            Ok(opened) => opened,
            Err(status) => return status,
        };
        let read = |range| async {
            let mut range = Request::new(range);
            set_caller(range.metadata_mut(), caller);
            Ok(KvClient::new(connection.channel())
                .range(range)
                .await?
                .into_inner())
        };
        match Box::pin(continuity.check(&request, read)).await {
            Ok(None) => {}
            Ok(Some(ended)) => {
                self.upstream.forget_revision();
                self.update(|hub| hub.receive(id, ended));
            }
            Err(rpc_client::Error::Rejected { message, .. }) => return Status::unavailable(message),
            Err(error) => return Status::unavailable(error.to_string()),
        }
        // First fragments of a response.
        let mut fragments: Option<WatchResponse> = None;
        let mut check = ProgressCheck::default();
        let mut awaits_progress = false;
        loop {
            let response = tokio::select! {
                response = responses.message() => Some(response),
                () = progress.notified(), if check.is_reliable() => None,
                () = async { tokio::time::sleep(self.paced(PROGRESS_RETRY)).await }, if awaits_progress => None,
            };
            let Some(response) = response else {
                wants_progress.notify_one();
                awaits_progress = true;
                continue;
            };
            let mut response = match response {
                Ok(Some(response)) => response,
                Ok(None) => return Status::unavailable("the member closed the watch"),
                Err(status) => return status,
            };
            *outage = Outage::default();
            if !check.admit(&response) {
                continue;
            }
            awaits_progress &= response.watch_id != NO_WATCH;
            continuity.observe(&response);
            self.namespace.strip_events(&mut response.events);
            if let Some(mut first) = fragments.take() {
                first.events.append(&mut response.events);
                first.fragment = response.fragment;
                response = first;
            }
            if response.fragment {
                fragments = Some(response);
            } else {
                self.deliver(id, response);
            }
        }
    }

    /// Stretches the pause between two requests for progress if there are many watches.
    fn paced(&self, pause: Duration) -> Duration {
        let watches = u32::try_from(self.state.lock().tasks.len()).unwrap_or(u32::MAX);
        pause.max(PROGRESS_SPACING * watches)
    }

    /// Opens a stream at a member with one watch. Each notification of `wants_progress` sends a request for progress.
    async fn create(
        &self,
        connection: &Connection,
        request: WatchCreateRequest,
        caller: &Caller,
        wants_progress: Arc<Notify>,
        ended: oneshot::Receiver<()>,
    ) -> Result<(Streaming<WatchResponse>, rpc_client::PooledChannel), Status> {
        let progress = futures::stream::unfold(wants_progress, |wanted| async {
            wanted.notified().await;
            Some((RequestUnion::ProgressRequest(WatchProgressRequest {}), wanted))
        });
        let requests =
            futures::stream::iter(ProgressCheck::opening(request)).chain(progress.take_until(ended));
        let mut request = Request::new(requests.map(wrap).boxed());
        set_caller(request.metadata_mut(), caller);
        let pooled = Lane::Waiting.acquire(connection).await?;
        let mut client = tonic::client::Grpc::new(pooled.channel())
            .max_decoding_message_size(self.upstream.options().response_bytes_max);
        client
            .ready()
            .await
            .map_err(|error| Status::from_error(Box::new(error)))?;
        let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
        let responses = client.streaming(request, path, SmallBuffers::default()).await?;
        Ok((responses.into_inner(), pooled))
    }
}

/// Codec whose buffers start small. Those of tonic take 16 KiB for each stream, and most watches are idle.
#[derive(Default)]
pub(crate) struct SmallBuffers<E, D>(PhantomData<(E, D)>);

impl<E, D> SmallBuffers<E, D> {
    fn settings() -> BufferSettings {
        BufferSettings::new(256, 32 << 10)
    }
}

impl<E: Message + 'static, D: Message + Default + 'static> Codec for SmallBuffers<E, D> {
    type Encode = E;
    type Decode = D;
    type Encoder = ProstEncoder<E>;
    type Decoder = ProstDecoder<D>;

    fn encoder(&mut self) -> ProstEncoder<E> {
        ProstEncoder::new(Self::settings())
    }

    fn decoder(&mut self) -> ProstDecoder<D> {
        ProstDecoder::new(Self::settings())
    }
}

/// Returns the caller's authentication token; empty without one.
pub(crate) fn token(metadata: &HeaderMap) -> bytes::Bytes {
    let token = metadata.get("token").or_else(|| metadata.get("authorization"));
    token.map_or_else(bytes::Bytes::new, |token| {
        bytes::Bytes::copy_from_slice(token.as_bytes())
    })
}

fn set_caller(metadata: &mut MetadataMap, caller: &Caller) {
    if !caller.token.is_empty()
        && let Ok(token) = MetadataValue::<Ascii>::try_from(&caller.token[..])
    {
        metadata.insert("token", token);
    }
    if caller.requires_leader {
        metadata.insert("hasleader", MetadataValue::from_static("true"));
    }
}

fn wrap(request: RequestUnion) -> WatchRequest {
    WatchRequest {
        request_union: Some(request),
    }
}
