//! The receiving side.

use super::{PREFIX_LEN, PROTOCOL};
use crate::ConnectionHandle;
use crate::connection::{BATCH_TIMEOUT, beats};
use crate::identity::Sender;
use crate::server::service::Service;
use api::quorate::peer::RaftBatch;
use bytes::{Buf, BytesMut};
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use prost::Message;
use std::convert::Infallible;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;
use tonic::body::Body;

/// Size of a new read buffer. Log entries keep their buffer alive, so it is small, and used up before the next one.
const BUFFER_BYTES: usize = 8 << 10;

/// A large batch can take longer than [`BATCH_TIMEOUT`] on a narrow link, so each part of this size counts as progress. The
/// number of parts is limited, because a corrupted length looks the same.
const PART_BYTES: usize = 256 << 10;
const PARTS_MAX: usize = 8;

/// Answers an upgrade request. The task of the connection then receives the messages.
pub(crate) fn accept(service: Service, mut request: Request<Incoming>) -> Response<Body> {
    let refuse = |status, reason: &str| crate::http::text(status, reason.to_owned()).map(Body::new);
    let upgrade = request.extensions_mut().remove::<OnUpgrade>();
    let upgrade = upgrade.filter(|_| {
        request
            .headers()
            .get(UPGRADE)
            .is_some_and(|name| name == PROTOCOL)
    });
    let connection = request.extensions().get::<ConnectionHandle>().cloned();
    let (Some(upgrade), Some(connection)) = (upgrade, connection) else {
        return refuse(
            StatusCode::UPGRADE_REQUIRED,
            "this path is for raft messages between members",
        );
    };
    let sender = match service.authenticate(&tonic::Request::from_http(request)) {
        Ok(sender) => sender,
        Err(status) => return refuse(StatusCode::PRECONDITION_FAILED, status.message()),
    };
    connection.continue_with(Box::pin(async move {
        let Err(error) = receive(&service, &sender, upgrade).await;
        if error.kind() != io::ErrorKind::UnexpectedEof {
            service.shared.metrics.source(sender.member).failures.inc();
        }
        match error.kind() {
            io::ErrorKind::InvalidData => {
                tracing::warn!(peer = %sender.member, %error, "rejected raft messages")
            }
            _ => tracing::debug!(peer = %sender.member, %error, "stream of raft messages ended"),
        }
    }));
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    response
        .headers_mut()
        .insert(CONNECTION, HeaderValue::from_static("upgrade"));
    response
        .headers_mut()
        .insert(UPGRADE, HeaderValue::from_static(PROTOCOL));
    response
}

async fn receive(service: &Service, sender: &Sender, upgrade: OnUpgrade) -> io::Result<Infallible> {
    let mut socket = TokioIo::new(upgrade.await.map_err(io::Error::other)?);
    let metrics = service.shared.metrics.source(sender.member);
    let mut interval = beats();
    let mut last_progress = Instant::now();
    let mut input = BytesMut::new();
    let mut batches = Vec::new();
    let mut parts = 0;
    loop {
        while let Some(batch) = next_batch(&mut input, service.shared.message_bytes_max)? {
            last_progress = Instant::now();
            metrics.count(&batch);
            batches.push(batch);
        }
        let received_parts = (input.len() / PART_BYTES).min(PARTS_MAX);
        if std::mem::replace(&mut parts, received_parts) < received_parts {
            last_progress = Instant::now();
        }
        // All frames of one read share a turn of the raft loop.
        service
            .step(sender, batches.drain(..))
            .map_err(io::Error::other)?;
        if input.len() == input.capacity() {
            input.reserve(BUFFER_BYTES);
        }
        tokio::select! {
            read = socket.read_buf(&mut input) => if read? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            },
            _ = interval.tick() => {
                if Instant::now() > last_progress + BATCH_TIMEOUT {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                let sign_of_life = async { socket.write_u8(0).await.and(socket.flush().await) };
                tokio::time::timeout(BATCH_TIMEOUT, sign_of_life).await??;
            }
        }
    }
}

/// Removes a complete frame from `input`, or makes room for the rest of it.
fn next_batch(input: &mut BytesMut, len_max: usize) -> io::Result<Option<RaftBatch>> {
    let Some(prefix) = input.first_chunk() else {
        return Ok(None);
    };
    let len = u32::from_be_bytes(*prefix) as usize;
    if len > len_max {
        let reason = format!(
            "batch of {len} bytes exceeds {len_max}; use the same --max-request-bytes on all members"
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
    }
    if input.len() < PREFIX_LEN + len {
        input.reserve(PREFIX_LEN + len - input.len());
        return Ok(None);
    }
    input.advance(PREFIX_LEN);
    Ok(Some(RaftBatch::decode(input.split_to(len).freeze())?))
}
