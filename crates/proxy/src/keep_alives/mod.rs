//! Keep-alive streams. Renewals can be repeated, so the proxy moves a stream away from a member that hangs, and its
//! client notices only a delay. On their own, most clients would wait there until their leases have expired.

mod requests;
mod unanswered;

use crate::call::{forward, messages};
use crate::proxy::Proxy;
use crate::upstream::{self, Connection, Lane, Retry};
use crate::watches::SmallBuffers;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::stream::ReadyChunks;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{Request, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use model::pb::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use requests::Requests;
use rpc_client::PooledChannel;
use std::sync::Arc;
use std::time::Duration;
use tonic::body::Body;
use tonic::codec::Codec;
use tonic::{Code, Status, Streaming};

/// Time after which a member that owes a response is probed, and that it has for the probe. Clients renew after a third
/// of the TTL, so a lease of five seconds outlasts both.
const PATIENCE: Duration = Duration::from_secs(1);
/// Number of messages that share a frame.
const BATCH_MAX: usize = 256;

/// The stream of a client.
struct KeepAlives {
    proxy: Arc<Proxy>,
    head: Parts,
    requests: Requests,
}

/// Its stream to a member.
struct MemberStream {
    connection: Connection,
    responses: ReadyChunks<Streaming<LeaseKeepAliveResponse>>,
    /// Error that follows the responses of the last batch.
    error: Option<Status>,
    _pooled: PooledChannel,
}

/// Handles the stream of a client.
pub(crate) async fn serve(proxy: Arc<Proxy>, request: Request<Body>) -> Result<Response<Body>, Status> {
    let (mut head, body) = request.into_parts();
    head.headers.remove(CONTENT_LENGTH);
    head.headers.remove("grpc-accept-encoding");
    let memory = std::mem::take(&mut head.extensions).remove();
    let stream = KeepAlives {
        proxy,
        head,
        requests: Requests::new(body),
    };
    let member = Box::pin(stream.open()).await?;
    let frames = futures::stream::unfold((stream, member), |(stream, mut member)| async move {
        let batch = stream.next_batch(&mut member).await;
        Some((batch.map(Frame::data), (stream, member)))
    });
    let body = Body::new(StreamBody::new(frames));
    Ok(messages::response_with(forward::relayed(
        body,
        Lane::Relayed,
        memory,
    )))
}

impl KeepAlives {
    async fn open(&self) -> Result<MemberStream, Status> {
        let attempt = |connection: Connection| async move {
            let pooled = Lane::Relayed.acquire(&connection).await?;
            let request = Request::from_parts(self.head.clone(), self.requests.restart());
            let (head, body) = upstream::send(pooled.channel(), request).await?.into_parts();
            if let Some(status) = Status::from_header_map(&head.headers) {
                return Err(status);
            }
            let decoder = SmallBuffers::<LeaseKeepAliveRequest, LeaseKeepAliveResponse>::default().decoder();
            let responses = Streaming::new_response(decoder, body, head.status, None, None);
            Ok(MemberStream {
                connection,
                responses: responses.ready_chunks(BATCH_MAX),
                error: None,
                _pooled: pooled,
            })
        };
        match self.proxy.upstream.call_with(Retry::Idempotent, attempt).await {
            // etcd sends no headers before the end of a stream without requests.
            Err(status) if status.code() == Code::Ok => Err(self.requests.end()),
            opened => opened,
        }
    }

    /// Waits until the member owes a response, and another one is better.
    async fn stall(&self, connection: &Connection) {
        self.requests.outstanding().await;
        let failover = self.proxy.upstream.failover();
        // Once the proxy has left the member, its other streams need no probes of their own.
        let left = async {
            loop {
                tokio::time::sleep(PATIENCE / 2).await;
                if !Arc::ptr_eq(&failover.current(), connection) {
                    return;
                }
            }
        };
        tokio::select! {
            () = left => {}
            () = failover.replaced(connection, PATIENCE) => {}
        }
    }

    /// Returns the next responses, encoded, or the status that ends the stream, which can be `Ok`.
    async fn next_batch(&self, member: &mut MemberStream) -> Result<Bytes, Status> {
        loop {
            if let Some(error) = member.error.take() {
                return Err(error);
            }
            let responses = tokio::select! {
                biased;
                responses = member.responses.next() => Some(responses.ok_or_else(|| self.requests.end())?),
                () = self.stall(&member.connection) => None,
            };
            let Some(responses) = responses else {
                // Boxed, because the state of all streams would grow.
                *member = Box::pin(self.open()).await?;
                continue;
            };
            let mut batch = BytesMut::new();
            for response in responses {
                match response {
                    Ok(response) => {
                        self.requests.answered(response.id);
                        batch.extend_from_slice(&messages::encode(&response));
                    }
                    Err(error) => drop(member.error.get_or_insert(error)),
                }
            }
            if !batch.is_empty() {
                return Ok(batch.freeze());
            }
        }
    }
}
