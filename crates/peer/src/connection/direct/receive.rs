//! The receiving side.

use super::threads::{ReceivingThreads, Registration};
use super::{PREFIX_LEN, PROTOCOL, socket};
use crate::ConnectionHandle;
use crate::connection::{BATCH_TIMEOUT, beats};
use crate::identity::Sender;
use crate::metrics::ReceiveMetrics;
use crate::server::service::Service;
use api::quorate::peer::RaftBatch;
use bytes::{Buf, BytesMut};
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use prost::Message;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncReadExt, AsyncWrite};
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

/// The state of a stream. Its task sends the signs of life, and reads only a socket that the receiving threads cannot.
struct Stream {
    service: Service,
    sender: Sender,
    metrics: ReceiveMetrics,
    socket: TokioIo<Upgraded>,
    input: BytesMut,
    /// Parts of the incomplete batch in `input`.
    parts: usize,
    last_progress: Instant,
    error: Option<io::Error>,
    task: Waker,
}

async fn receive(service: &Service, sender: &Sender, upgrade: OnUpgrade) -> io::Result<Infallible> {
    let stream = Arc::new(Mutex::new(Stream {
        socket: TokioIo::new(upgrade.await.map_err(io::Error::other)?),
        task: poll_fn(|context| Poll::Ready(context.waker().clone())).await,
        metrics: service.shared.metrics.source(sender.member),
        service: service.clone(),
        sender: sender.clone(),
        input: BytesMut::new(),
        parts: 0,
        last_progress: Instant::now(),
        error: None,
    }));
    let registration = pass_to_threads(service, &stream)?;
    let failure = poll_fn(|_| {
        let mut stream = stream.lock();
        if registration.is_none() {
            stream.read();
        }
        stream.error.take().map_or(Poll::Pending, Poll::Ready)
    });
    tokio::select! {
        biased;
        error = failure => Err(error),
        error = send_signs_of_life(&stream) => error,
    }
}

fn pass_to_threads(service: &Service, stream: &Arc<Mutex<Stream>>) -> io::Result<Option<Registration>> {
    let threads = service.shared.receiving_threads.get_or_init(|| {
        let log = |error: &io::Error| tracing::warn!(%error, "cannot start threads for raft messages; writes are slower");
        ReceivingThreads::start().inspect_err(log).ok()
    });
    let Some(threads) = threads else { return Ok(None) };
    let socket = socket::detach(|| stream.lock().read());
    let stream = stream.clone();
    let reader = Arc::new(move || {
        let mut stream = stream.lock();
        stream.read();
        stream.error.is_none()
    });
    socket.map(|socket| threads.watch(socket, reader)).transpose()
}

async fn send_signs_of_life(stream: &Mutex<Stream>) -> io::Result<Infallible> {
    let mut interval = beats();
    loop {
        interval.tick().await;
        if stream.lock().last_progress.elapsed() > BATCH_TIMEOUT {
            return Err(io::ErrorKind::TimedOut.into());
        }
        let sign_of_life = async {
            poll_fn(|context| Pin::new(&mut stream.lock().socket).poll_write(context, &[0])).await?;
            poll_fn(|context| Pin::new(&mut stream.lock().socket).poll_flush(context)).await
        };
        tokio::time::timeout(BATCH_TIMEOUT, sign_of_life).await??;
    }
}

impl Stream {
    /// Steps the messages that have arrived into raft. Wakes the task after an error.
    fn read(&mut self) {
        if self.error.is_none()
            && let Poll::Ready(Err(error)) = self.poll_read()
        {
            self.error = Some(error);
            self.task.wake_by_ref();
        }
    }

    fn poll_read(&mut self) -> Poll<io::Result<Infallible>> {
        let context = &mut Context::from_waker(&self.task);
        loop {
            if self.input.len() == self.input.capacity() {
                self.input.reserve(BUFFER_BYTES);
            }
            if ready!(pin!(self.socket.read_buf(&mut self.input)).poll(context))? == 0 {
                return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
            }
            let mut batches = Vec::new();
            while let Some(batch) = next_batch(&mut self.input, self.service.shared.message_bytes_max)? {
                self.metrics.count(&batch);
                batches.push(batch);
            }
            let parts = (self.input.len() / PART_BYTES).min(PARTS_MAX);
            if std::mem::replace(&mut self.parts, parts) < parts || !batches.is_empty() {
                self.last_progress = Instant::now();
            }
            // All frames of one read share a turn of the raft loop.
            self.service
                .step(&self.sender, batches)
                .map_err(io::Error::other)?;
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
