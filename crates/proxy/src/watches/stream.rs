//! The watch stream of a client.

use super::memory::WatchMemory;
use super::{SmallBuffers, Watches, token};
use crate::call::messages;
use crate::watch_hub::Caller;
use admission::memory::ConnectionMemory;
use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use http::{HeaderMap, Request, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use std::sync::Arc;
use tokio::sync::Notify;
use tonic::body::Body;
use tonic::codec::Codec;
use tonic::{Status, Streaming};

/// Responses that are ready are sent in one frame up to this size.
const BATCH_BYTES: usize = 32 << 10;

/// Stream of a client. Its watches end when it is dropped.
struct ClientStream {
    id: u64,
    watches: Arc<Watches>,
    wake: Arc<Notify>,
    /// `None` when the client has closed its side.
    requests: Option<Streaming<WatchRequest>>,
    /// `None` for streams of the proxy itself.
    watchers: Option<WatchMemory>,
    /// Error that follows the responses of the last frame.
    error: Option<Status>,
}

impl Watches {
    /// Handles the stream of a client.
    pub(crate) fn serve(self: Arc<Self>, request: Request<Body>) -> Response<Body> {
        let (mut head, body) = request.into_parts();
        let caller = Caller {
            token: token(&head.headers),
            requires_leader: head.headers.get("hasleader").is_some_and(|value| value == "true"),
        };
        let mut stream = ClientStream::new(self, caller, head.extensions.remove());
        let decoder = SmallBuffers::<WatchResponse, WatchRequest>::default().decoder();
        // The transport limits the size.
        stream.requests = Some(Streaming::new_request(decoder, body, None, Some(usize::MAX)));
        let frames = futures::stream::unfold(Some(stream), |stream| async move {
            let mut stream = stream?;
            Some(match stream.next_batch().await {
                Ok(data) => (Ok(Frame::data(data)), Some(stream)),
                Err(status) => {
                    let mut trailers = HeaderMap::new();
                    (
                        status
                            .add_header(&mut trailers)
                            .map(|()| Frame::trailers(trailers)),
                        None,
                    )
                }
            })
        });
        messages::response_with(Body::new(StreamBody::new(frames)))
    }

    /// Returns whether the cluster confirms a watch.
    pub(crate) async fn check(self: &Arc<Self>) -> Result<(), Status> {
        let mut stream = ClientStream::new(Arc::clone(self), Caller::default(), None);
        stream.create(&WatchCreateRequest {
            key: "a".into(),
            ..WatchCreateRequest::default()
        });
        stream.next().await.map(drop)
    }
}

impl ClientStream {
    fn new(watches: Arc<Watches>, caller: Caller, memory: Option<Arc<ConnectionMemory>>) -> ClientStream {
        let (id, wake) = watches.open(caller, memory.clone());
        ClientStream {
            id,
            watches,
            wake,
            requests: None,
            watchers: memory.map(WatchMemory::new),
            error: None,
        }
    }

    /// Returns the next responses, encoded.
    async fn next_batch(&mut self) -> Result<Bytes, Status> {
        if let Some(error) = self.error.take() {
            return Err(error);
        }
        let mut batch = BytesMut::from(messages::encode(&self.next().await?));
        while batch.len() < BATCH_BYTES && self.error.is_none() {
            match self.next().now_or_never() {
                Some(Ok(response)) => batch.extend_from_slice(&messages::encode(&response)),
                Some(Err(status)) => self.error = Some(status),
                None => break,
            }
        }
        Ok(batch.freeze())
    }

    /// Returns the next response. Reads the client's requests only while no response waits, so that a client that does not
    /// read responses cannot fill the queue with requests. Can be canceled without a loss.
    async fn next(&mut self) -> Result<WatchResponse, Status> {
        loop {
            let (response, is_ready) = self.watches.pop(self.id);
            if let Some(response) = response {
                if let (Some(watchers), Ok(response)) = (&mut self.watchers, &response) {
                    watchers.observe(response);
                }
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
            match request.map(|request| request.request_union) {
                Some(Some(RequestUnion::CreateRequest(request))) => self.create(&request),
                Some(Some(RequestUnion::CancelRequest(request))) => {
                    self.watches.update(|hub| hub.cancel(self.id, request.watch_id));
                }
                Some(Some(RequestUnion::ProgressRequest(_))) => self.watches.request_progress(self.id),
                // Sent by a newer client. Ignored, as it should not end the stream.
                Some(None) => {}
                None => self.requests = None,
            }
        }
    }

    fn create(&mut self, request: &WatchCreateRequest) {
        if let Some(Err(status)) = self.watchers.as_mut().map(|watchers| watchers.begin(request)) {
            return self.watches.update(|hub| hub.reject(self.id, status.message()));
        }
        let is_coalesced = self.watches.update(|hub| {
            let before = hub.upstream_watches();
            hub.create(self.id, request);
            hub.upstream_watches() == before
        });
        if let (true, Some(watchers)) = (is_coalesced, &mut self.watchers) {
            watchers.coalesced();
        }
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        self.watches.close(self.id);
    }
}
