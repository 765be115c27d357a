//! Watches: connects the [`WatchHub`] with the streams of clients, and with those to the cluster.

use crate::namespace::Namespace;
use crate::upstream::{Upstream, connection_failure};
use crate::watch_hub::{Action, Caller, Limits, NO_WATCH, WatchHub};
use api::etcdserverpb::watch_client::WatchClient;
use futures::StreamExt;
use futures::stream::BoxStream;
use model::Rejection;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::{Code, Request, Response, Status, Streaming};

/// Pause before a lost watch is opened again.
const PAUSE: Duration = Duration::from_millis(100);
/// Time after which a request for progress is repeated. Members ignore it until the watch has caught up.
const PROGRESS_RETRY: Duration = Duration::from_secs(1);

/// The watches of all clients.
pub struct Watches {
    upstream: Arc<Upstream>,
    namespace: Namespace,
    state: Mutex<State>,
}

struct State {
    hub: WatchHub,
    /// Wakes the streams of clients.
    streams: HashMap<u64, Arc<Notify>>,
    tasks: HashMap<u64, UpstreamTask>,
}

/// Task that receives the responses of an upstream watch.
struct UpstreamTask {
    task: AbortHandle,
    /// Makes the task request a progress response.
    progress: Arc<Notify>,
}

/// Stream of a client. Its watches end when it is dropped.
struct ClientStream {
    id: u64,
    watches: Arc<Watches>,
    wake: Arc<Notify>,
    /// `None` when the client has closed its side.
    requests: Option<Streaming<WatchRequest>>,
}

impl Watches {
    /// Creates an empty set of watches.
    pub fn new(upstream: Arc<Upstream>, namespace: Namespace) -> Arc<Watches> {
        Arc::new(Watches {
            upstream,
            namespace,
            state: Mutex::new(State {
                hub: WatchHub::new(Limits::default()),
                streams: HashMap::new(),
                tasks: HashMap::new(),
            }),
        })
    }

    /// Returns the number of coalesced watchers, and that of coalesced events since the last call.
    pub fn take_coalesced(&self) -> (usize, u64) {
        let hub = &mut self.state.lock().hub;
        (hub.coalesced_watchers(), hub.take_coalesced_events())
    }

    /// Handles the stream of a client.
    pub async fn serve(
        self: Arc<Self>,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<BoxStream<'static, Result<WatchResponse, Status>>>, Status> {
        let stream = self.open(caller(request.metadata()), Some(request.into_inner()));
        let responses = futures::stream::unfold(stream, |mut stream| async move {
            let response = stream.next().await;
            Some((response, stream))
        });
        Ok(Response::new(responses.boxed()))
    }

    /// Returns whether the cluster confirms a watch.
    pub async fn check(self: &Arc<Self>) -> Result<(), Status> {
        let mut stream = self.open(Caller::default(), None);
        let request = WatchCreateRequest {
            key: "a".into(),
            ..WatchCreateRequest::default()
        };
        self.update(|hub| hub.create(stream.id, &request));
        stream.next().await.map(drop)
    }

    fn open(self: &Arc<Self>, caller: Caller, requests: Option<Streaming<WatchRequest>>) -> ClientStream {
        let wake = Arc::new(Notify::new());
        let mut state = self.state.lock();
        let id = state.hub.open(caller);
        state.streams.insert(id, wake.clone());
        ClientStream {
            id,
            watches: self.clone(),
            wake,
            requests,
        }
    }

    /// Changes the state, and carries out the resulting actions.
    fn update<T>(self: &Arc<Self>, change: impl FnOnce(&mut WatchHub) -> T) -> T {
        let mut state = self.state.lock();
        let result = change(&mut state.hub);
        for action in state.hub.take_actions() {
            match action {
                Action::Open(id) => {
                    let progress = Arc::new(Notify::new());
                    let task = tokio::spawn(self.clone().follow(id, progress.clone())).abort_handle();
                    state.tasks.insert(id, UpstreamTask { task, progress });
                }
                Action::RequestProgress(id) => {
                    if let Some(upstream) = state.tasks.get(&id) {
                        upstream.progress.notify_one();
                    }
                }
                Action::Close(id) => {
                    if let Some(upstream) = state.tasks.remove(&id) {
                        upstream.task.abort();
                    }
                }
                Action::Wake(id) => {
                    if let Some(wake) = state.streams.get(&id) {
                        wake.notify_one();
                    }
                }
            }
        }
        result
    }

    /// Receives the responses of an upstream watch. Continues it after a lost connection.
    async fn follow(self: Arc<Self>, id: u64, progress: Arc<Notify>) {
        let mut failures = 0;
        loop {
            let request = self.state.lock().hub.upstream_request(id);
            let Some((mut request, caller)) = request else {
                return;
            };
            self.namespace.watch(&mut request);
            let connection = self.upstream.connection();
            let client = WatchClient::new(connection.channel.clone())
                .max_decoding_message_size(self.upstream.options().response_bytes_max);
            let error = self
                .receive(id, client, request, &caller, &progress, &mut failures)
                .await;
            failures += 1;
            let error = connection_failure(error);
            if let Some(error) = final_error(error, caller.requires_leader && failures >= self.upstream.len())
            {
                self.update(|hub| hub.fail(id, &error));
                return;
            }
            self.upstream.skip(&connection);
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Receives the responses of one stream. Returns the error that ended it.
    async fn receive(
        self: &Arc<Self>,
        id: u64,
        mut client: WatchClient<tonic::transport::Channel>,
        request: WatchCreateRequest,
        caller: &Caller,
        progress: &Notify,
        failures: &mut usize,
    ) -> Status {
        let (requests, receiver) = mpsc::channel(4);
        // Cannot fail: the channel is new and empty.
        _ = requests.try_send(wrap(RequestUnion::CreateRequest(request)));
        let mut request = Request::new(ReceiverStream::new(receiver));
        set_caller(request.metadata_mut(), caller);
        let mut responses = match client.watch(request).await {
            Ok(responses) => responses.into_inner(),
            Err(status) => return status,
        };
        // First fragments of a response.
        let mut fragments: Option<WatchResponse> = None;
        // A response to a request for progress could arrive before the confirmation and events that precede it.
        let mut is_created = false;
        let mut awaits_progress = false;
        loop {
            let response = tokio::select! {
                response = responses.message() => Some(response),
                () = progress.notified(), if is_created => None,
                () = tokio::time::sleep(PROGRESS_RETRY), if awaits_progress => None,
            };
            let Some(response) = response else {
                // A full channel already contains such a request.
                _ = requests.try_send(wrap(RequestUnion::ProgressRequest(WatchProgressRequest {})));
                awaits_progress = true;
                continue;
            };
            let mut response = match response {
                Ok(Some(response)) => response,
                Ok(None) => return Status::unavailable("the member closed the watch"),
                Err(status) => return status,
            };
            *failures = 0;
            is_created |= response.created;
            awaits_progress &= response.watch_id != NO_WATCH;
            self.namespace.strip_events(&mut response.events);
            if let Some(mut first) = fragments.take() {
                first.events.append(&mut response.events);
                first.fragment = response.fragment;
                response = first;
            }
            if response.fragment {
                fragments = Some(response);
            } else {
                self.update(|hub| hub.receive(id, response));
            }
        }
    }
}

impl ClientStream {
    /// Returns the next response. Reads the client's requests only while no response waits, so that a client that does not
    /// read responses cannot fill the queue with requests.
    async fn next(&mut self) -> Result<WatchResponse, Status> {
        loop {
            let id = self.id;
            let (response, is_ready) = self.watches.update(|hub| (hub.pop(id), hub.is_ready(id)));
            if let Some(response) = response {
                return response;
            }
            let requests = self.requests.as_mut().filter(|_| is_ready);
            let request = async {
                match requests {
                    Some(requests) => requests.message().await,
                    None => std::future::pending().await,
                }
            };
            let request = tokio::select! {
                () = self.wake.notified() => continue,
                request = request => request?,
            };
            match request {
                Some(request) => self.handle(request),
                None => self.requests = None,
            }
        }
    }

    fn handle(&self, request: WatchRequest) {
        self.watches.update(|hub| match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => hub.create(self.id, &request),
            Some(RequestUnion::CancelRequest(request)) => hub.cancel(self.id, request.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => {
                hub.request_progress(self.id, self.watches.upstream.newest_revision());
            }
            // Sent by a newer client. Ignored, as it should not end the stream.
            None => {}
        });
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        self.watches.state.lock().streams.remove(&self.id);
        self.watches.update(|hub| hub.close(self.id));
    }
}

/// Returns the error for the clients if a watch cannot be continued. A server that dies while it sends causes Unknown and
/// Internal, and one that shuts down Cancelled.
fn final_error(error: Status, has_no_leader: bool) -> Option<Status> {
    let no_leader = Rejection::NoLeader.message();
    match error.code() {
        _ if has_no_leader => Some(Status::unavailable(no_leader)),
        Code::Unavailable | Code::Unknown | Code::Internal | Code::Cancelled => None,
        _ => Some(error),
    }
}

fn caller(metadata: &MetadataMap) -> Caller {
    Caller {
        token: token(metadata),
        requires_leader: metadata.get("hasleader").is_some_and(|value| value == "true"),
    }
}

/// Returns the caller's authentication token; empty without one.
pub fn token(metadata: &MetadataMap) -> bytes::Bytes {
    let token = metadata.get("token").or_else(|| metadata.get("authorization"));
    token.map_or_else(bytes::Bytes::new, |token| {
        bytes::Bytes::copy_from_slice(token.as_encoded_bytes())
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
