//! Watch service. Each client stream has one stream of the watch hub.
//!
//! There is no task and no queue here. The response stream alternates between reading a request and passing on a
//! response. A client that does not read responses therefore cannot send requests, and its memory is bounded by the
//! hub. Responses bypass tonic's codec, which would copy events shared by many watchers (see [`LongLivedBody`]).

use super::watch_memory::WatchMemory;
use super::watch_permissions::WatchPermissions;
use crate::messages::grpc_body::GrpcBody;
use crate::messages::long_lived_body::{LongLivedBody, Outgoing};
use crate::messages::request_body::RequestBody;
use crate::messages::small_codec::SmallCodec;
use crate::messages::unary;
use crate::shared::Shared;
use crate::shared::accounting::CallAccount;
use crate::shared::caller::Credentials;
use crate::shared::library::Library;
use crate::status::{go_text, rejected, status};
use admission::client_identity::ClientIdentity;
use admission::client_limits::OpenWatches;
use admission::saturation::Limit;
use bytes::Bytes;
use futures::Stream;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::{KeyRange, Rejection};
use node::Caller;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;
use tonic::codec::Codec;
use tonic::{Code, Request, Status, Streaming};
use watch::Delivery;

pub(crate) struct Watch(pub Arc<Shared>);

impl Watch {
    /// Handles a call and returns the stream of its responses.
    pub(crate) fn handle(&self, request: http::Request<RequestBody>) -> http::Response<GrpcBody> {
        if let Some(name) = compression(request.headers()) {
            let text = format!("grpc: Decompressor is not installed for grpc-encoding {name:?}");
            return unary::error_response(Status::unimplemented(text));
        }
        let decoder = SmallCodec::<pb::WatchResponse, pb::WatchRequest>::default().decoder();
        let connection = Arc::clone(request.body().memory());
        let memory = WatchMemory::new(Arc::clone(&connection), request.body().is_json());
        let account = request.body().account().cloned();
        // The body enforces the size limit, with grpc-go's message.
        let request = request.map(|body| Streaming::new_request(decoder, body, None, Some(usize::MAX)));
        let request = Request::from_http(request);
        let options = watch::StreamOptions {
            fragment_bytes: self.0.options.message_bytes_max(),
        };
        let (control, responses) = self
            .0
            .node
            .watch_hub()
            .open_charged(options, Some(memory.of_queue()));
        let owner = crate::shared::attribution::lease_client(&request);
        control.set_client(owner.clone());
        let stream = WatchStream {
            owner,
            permissions: WatchPermissions::new(&self.0, request.extensions().get().cloned()),
            credentials: Credentials::of(&request),
            library: Library::from_headers(request.metadata().as_ref()),
            client: request.extensions().get().cloned(),
            requests: Some(request.into_inner()),
            check: None,
            control,
            responses,
            memory,
            held: None,
            sending: None,
            open_watches: account.as_ref().and_then(|account| account.open_watches()),
            account,
            shared: Arc::clone(&self.0),
        };
        unary::ok_response(GrpcBody::Watch(Box::new(LongLivedBody::new(
            Box::pin(stream),
            connection,
        ))))
    }
}

/// Returns the compression of the requests, if any.
fn compression(headers: &http::HeaderMap) -> Option<&str> {
    let name = headers.get("grpc-encoding")?.to_str().ok()?;
    (name != "identity").then_some(name)
}

struct WatchStream {
    shared: Arc<Shared>,
    credentials: Credentials,
    library: Library,
    /// The client, as the list of a key's watchers shows it.
    owner: Arc<node::attribution::LeaseClient>,
    client: Option<Arc<ClientIdentity>>,
    /// `None` once the client has half-closed the call. It can still receive responses.
    requests: Option<Streaming<pb::WatchRequest>>,
    /// Pending permission check of a watcher that is to be created.
    check: Option<Check>,
    permissions: WatchPermissions,
    control: watch::WatchSender,
    responses: watch::WatchReceiver,
    memory: WatchMemory,
    /// A response that must wait for a check of permissions.
    held: Option<Delivery>,
    /// The last response passed on, and the time.
    sending: Option<(Sending, Instant)>,
    /// Counts the watches for the limit of the client.
    open_watches: Option<OpenWatches>,
    /// Records the watches in the audit log.
    account: Option<Arc<CallAccount>>,
}

/// Type of a response, for the metrics.
enum Sending {
    Events(usize),
    Control,
    Progress,
}

type Check = Pin<Box<dyn Future<Output = (pb::WatchCreateRequest, Result<Option<Caller>, Status>)> + Send>>;

impl Stream for WatchStream {
    type Item = Result<Outgoing, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        this.record_send();
        loop {
            if !this
                .permissions
                .recheck(&this.shared, &this.credentials, &this.control)?
            {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            let request = match this.poll_request(cx) {
                Poll::Ready(Err(status)) => {
                    if status.code() != Code::Cancelled {
                        this.shared.metrics.stream_receive_failed("watch");
                    }
                    return Poll::Ready(Some(Err(status)));
                }
                Poll::Ready(Ok(())) => Poll::Ready(()),
                Poll::Pending => Poll::Pending,
            };
            this.memory.poll(cx, &this.responses);
            match this.poll_response(cx) {
                Poll::Ready(Some(delivery)) => {
                    if let Some(outgoing) = this.deliver(delivery) {
                        return Poll::Ready(Some(Ok(outgoing)));
                    }
                }
                Poll::Ready(None) => return Poll::Ready(Some(Err(rejected(Rejection::Stopped)))),
                Poll::Pending if request.is_pending() => return Poll::Pending,
                // A request was handled. Another one or a response to it may be ready.
                Poll::Pending => {}
            }
        }
    }
}

impl WatchStream {
    /// Returns the next response. Holds it back while users or roles have changed since the watchers were checked.
    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<Option<Delivery>> {
        let response = match self.held.take() {
            Some(response) => response,
            None => match std::task::ready!(self.responses.poll_delivery(cx)) {
                Some(response) => response,
                None => return Poll::Ready(None),
            },
        };
        if self.permissions.is_current(&self.shared) {
            return Poll::Ready(Some(response));
        }
        self.held = Some(response);
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn deliver(&mut self, mut delivery: Delivery) -> Option<Outgoing> {
        let message = match &mut delivery {
            Delivery::Ready(response) => Some(&mut response.message),
            Delivery::Stored(stored) => Some(&mut stored.message),
            Delivery::NeedsMemory(_) => None,
        };
        if message.is_some_and(|message| self.permissions.is_revoked(message, &self.control)) {
            return None;
        }
        match delivery {
            Delivery::Ready(response) => {
                if response.message.canceled
                    && response.message.cancel_reason == Rejection::TooManyRequests.message()
                {
                    self.shared.memory.saturation().reach(Limit::Watchers);
                }
                if let Some(client) = &self.client
                    && response.events() > 0
                {
                    self.shared
                        .load
                        .count_events(client, self.permissions.user_name(), &response);
                }
                Some(Outgoing::Whole(self.complete(response)))
            }
            Delivery::Stored(mut stored) => {
                self.shared.fill(&mut stored.message.header);
                let (shared, client) = (Arc::clone(&self.shared), self.client.clone());
                let user = self.permissions.user_name().to_owned();
                let count = move |events: pb::WatchResponse| {
                    if let Some(client) = &client {
                        shared.load.count_events(client, &user, &events.into());
                    }
                };
                Some(Outgoing::Pieces(self.memory.pieces(stored, count)))
            }
            Delivery::NeedsMemory(bytes) => {
                self.memory.request(bytes);
                None
            }
        }
    }

    /// Records the send latency of the last response: the stream asks for the next once it has been sent.
    fn record_send(&mut self) {
        let Some((sending, since)) = self.sending.take() else {
            return;
        };
        let seconds = since.elapsed().as_secs_f64();
        let send = &self.shared.metrics.watch_send;
        match sending {
            Sending::Events(count) => {
                send.events.observe(seconds);
                send.per_event.observe(seconds / count as f64);
            }
            Sending::Control => send.control.observe(seconds),
            Sending::Progress => send.progress.observe(seconds),
        }
    }

    /// Handles one request, if one has arrived and its response has room.
    fn poll_request(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        if let Some(check) = &mut self.check {
            let (request, permission) = std::task::ready!(check.as_mut().poll(cx));
            self.check = None;
            match permission {
                Ok(None) => self.start(&request, None),
                Ok(Some(caller)) => {
                    self.owner = Arc::clone(&self.owner).with_user(&caller.username);
                    self.control.set_client(self.owner.clone());
                    self.start(&request, Some(&caller.username));
                    self.permissions.set_user(caller);
                }
                Err(status) => {
                    if let Some(end) =
                        self.permissions
                            .end_for_dead_token(&self.shared, self.library, &status)
                    {
                        self.record(&request, None, status.code());
                        return Poll::Ready(Err(end));
                    }
                    self.reject(&request, &status);
                }
            }
            return Poll::Ready(Ok(()));
        }
        let Some(requests) = &mut self.requests else {
            return Poll::Pending;
        };
        std::task::ready!(self.control.poll_ready(cx));
        match std::task::ready!(Pin::new(requests).poll_next(cx)) {
            Some(Ok(request)) => self.handle(request),
            Some(Err(status)) => return Poll::Ready(Err(status)),
            None => self.requests = None,
        }
        Poll::Ready(Ok(()))
    }

    fn handle(&mut self, request: pb::WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => self.create(request),
            Some(RequestUnion::CancelRequest(request)) => self.control.cancel(request.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => self.control.request_progress(),
            // Sent by a newer client, or empty. Ignored, as it should not end the stream.
            None => {}
        }
    }

    fn create(&mut self, mut request: pb::WatchCreateRequest) {
        // Copied, because the watcher would otherwise keep the whole receive buffer alive.
        request.key = Bytes::copy_from_slice(&request.key);
        request.range_end = Bytes::copy_from_slice(&request.range_end);
        if let Some(open_watches) = &mut self.open_watches
            && let Err(status) = open_watches.begin(now())
        {
            return self.reject(&request, &status);
        }
        // Otherwise the watch would begin before a write that a follower has acknowledged.
        let must_catch_up = request.start_revision == 0 && self.shared.node.is_behind_followers();
        // As in etcd, a negative start revision is rejected before the permission check.
        if request.start_revision < 0 || !(must_catch_up || self.shared.node.auth().is_enabled()) {
            return self.start(&request, None);
        }
        let shared = Arc::clone(&self.shared);
        let credentials = self.credentials.clone();
        self.check = Some(Box::pin(async move {
            if must_catch_up {
                shared.node.catch_up_with_followers().await;
            }
            let permission = match shared.node.auth().is_enabled() {
                true => check_permission(&shared, &credentials, &request).await.map(Some),
                false => Ok(None),
            };
            (request, permission)
        }));
    }

    /// Creates a watcher for a request that has passed the checks, on behalf of `user` if it is known.
    fn start(&self, request: &pb::WatchCreateRequest, user: Option<&str>) {
        let code = match self.control.create(request) {
            Some(_) => Code::Ok,
            None => Code::Cancelled,
        };
        self.record(request, user, code);
    }

    fn reject(&self, request: &pb::WatchCreateRequest, status: &Status) {
        self.control.reject(request, &go_text(status));
        let keys = KeyRange::new(request.key.clone(), request.range_end.clone());
        self.permissions.record(
            &self.shared,
            &self.shared.user_of(&self.credentials),
            &keys,
            status,
        );
        self.record(request, None, status.code());
    }

    fn record(&self, request: &pb::WatchCreateRequest, user: Option<&str>, code: Code) {
        let audited = self.account.as_ref().and_then(|account| account.audited.as_ref());
        if let Some(audited) = audited {
            audited.record_watch(request, user, code);
        }
    }

    /// Completes the header of a response. The revision is the hub's, even if it is 0.
    fn complete(&mut self, mut response: watch::Response) -> watch::Response {
        support::failpoint::point!("beforeSendWatchResponse");
        let message = &mut response.message;
        let revision = message.header.take().map_or(0, |header| header.revision);
        message.header = Some(pb::ResponseHeader {
            revision,
            ..self.shared.header()
        });
        let is_control = message.created || message.canceled;
        if message.canceled
            && let Some(open_watches) = &mut self.open_watches
        {
            open_watches.end();
        }
        let sending = match response.events() {
            0 if is_control => Sending::Control,
            0 => Sending::Progress,
            events => Sending::Events(events),
        };
        self.sending = Some((sending, now()));
        response
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "an edge: how long sending takes is what a clock shows"
)]
fn now() -> Instant {
    Instant::now()
}

async fn check_permission(
    shared: &Shared,
    credentials: &Credentials,
    request: &pb::WatchCreateRequest,
) -> Result<Caller, Status> {
    let caller = shared.identify(credentials).await?;
    // An empty key stands for the lowest possible key.
    let key = if request.key.is_empty() {
        Bytes::from_static(&[0])
    } else {
        request.key.clone()
    };
    let keys = KeyRange::new(key, request.range_end.clone());
    shared
        .node
        .keys()
        .authorize_watch(&keys, &caller)
        .map_err(status)?;
    Ok(caller)
}
