//! Transfer of a store to a member that repairs itself. That member does not take part in raft, so it asks for it.
//!
//! ```text
//! POST /quorate/store   the files of a verified checkpoint
//! ```
//!
//! The response is a sequence of `SnapshotChunk`s, each after its length in four bytes. Empty chunks show that the sender
//! is still verifying. A list of files with a message is a refusal, and the message its reason.

use super::receive::Partial;
use super::send::{PartReader, blocking, list};
use super::{CHUNK_BYTES_MAX, check_files};
use crate::http::foundings::{STAGE, caller_of};
use crate::http::text;
use crate::identity::{CLUSTER, CLUSTER_MISMATCH, MEMBER, REMOVED};
use crate::proof::Callee;
use crate::proof::wire::{PROOF, UNPROVEN};
use crate::server::connection_handle::ConnectionHandle;
use crate::shared::Shared;
use crate::{Authenticator, Connector, LocalMember, StoreRequest, checksum};
use api::quorate::peer::snapshot_chunk::Part;
use api::quorate::peer::{SnapshotBegin, SnapshotChunk};
use bytes::{Buf, Bytes, BytesMut};
use http::header::HOST;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty, StreamBody};
use hyper::body::{Frame, Incoming};
use model::{ClusterId, Rejection};
use net::http1;
use prost::Message;
use startup::founding::Stage;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use url::Url;

pub(crate) const PATH: &str = "/quorate/store";
const INDEX_MIN: &str = "quorate-index-min";
const ENGINE: &str = "quorate-store-engine";
const NEW_ENTRY: &str = "quorate-new-entry";

/// Interval of empty chunks.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for the next data of the other side.
const STALL: Duration = Duration::from_secs(30);

/// Reason why no store was fetched.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The requesting member is no longer a part of the cluster.
    #[error("{REMOVED}")]
    Removed,
    /// The source doesn't know the requesting member's key.
    #[error("{}", UNPROVEN)]
    Unproven,
    /// Any other reason. A later attempt may succeed.
    #[error("{0}")]
    Failed(String),
}

fn failed(reason: impl ToString) -> FetchError {
    FetchError::Failed(reason.to_string())
}

/// Fetches the store of the member at a peer URL into `dir`, durably. `dir` must not exist, and does not after an error.
/// `founding` is that of the requesting member, if it has a record. A source with another storage engine than `engine` sends
/// rows, which need [`startup::engines::import`]. Returns the size of the files.
pub async fn fetch_store(
    (engine, own): (Option<&str>, Option<&Authenticator>),
    connector: &dyn Connector,
    url: &str,
    (cluster, founding): (ClusterId, Option<Stage>),
    request: StoreRequest,
    dir: &Path,
) -> Result<u64, FetchError> {
    let target = Url::parse(url).map_err(failed)?;
    let mut head = Request::post(PATH)
        .header(HOST, target.host_str().unwrap_or("peer"))
        .header(CLUSTER, cluster.to_string())
        .header(MEMBER, request.member.to_string())
        .header(INDEX_MIN, request.index_min)
        .header(NEW_ENTRY, request.needs_new_entry.to_string());
    if let Some(stage) = founding {
        head = head.header(STAGE, stage.to_string());
    }
    if let Some(engine) = engine {
        head = head.header(ENGINE, engine);
    }
    if let Some(own) = own
        && let Some(proof) = own.introduce(url, Callee::Any).await.map_err(failed)?
    {
        head = head.header(PROOF, proof.0);
    }
    let head = head.body(Empty::<Bytes>::new()).map_err(failed)?;
    let exchange = async {
        let socket = connector.connect(target).await.map_err(failed)?;
        let mut connection = http1::Connection::new(socket).await.map_err(failed)?;
        let response = connection.send(head).await.map_err(failed)?;
        match response.status() {
            StatusCode::OK => Ok((connection, response.into_body())),
            StatusCode::GONE => Err(FetchError::Removed),
            StatusCode::UNAUTHORIZED => Err(FetchError::Unproven),
            StatusCode::NOT_FOUND => Err(failed("it runs etcd, or a version that cannot supply a store")),
            status => {
                let reason = http1::read(response, 4096).await.map_err(failed)?.into_body();
                Err(failed(format!(
                    "{status}: {}",
                    String::from_utf8_lossy(&reason).trim()
                )))
            }
        }
    };
    let (_connection, body) = timeout(crate::http::TIMEOUT, exchange)
        .await
        .map_err(|_| failed("timed out"))??;
    let buffer = BytesMut::new();
    save(Chunks { body, buffer }, dir).await
}

async fn save(mut chunks: Chunks, dir: &Path) -> Result<u64, FetchError> {
    let Part::Begin(begin) = chunks.next().await? else {
        return Err(failed("the response does not begin with the list of files"));
    };
    if begin.crc != checksum::of_begin(&begin) {
        return Err(failed("checksum mismatch in the list of files"));
    }
    if !begin.message.is_empty() {
        return Err(failed(String::from_utf8_lossy(&begin.message)));
    }
    check_files(&begin.files).map_err(failed)?;
    let bytes = begin.files.iter().map(|file| file.bytes).sum();
    let mut partial = Partial::new(begin, dir.to_owned());
    while !partial.is_complete() {
        let Part::Data(data) = chunks.next().await? else {
            return Err(failed("the response has a second list of files"));
        };
        let (returned, written) = blocking(move || Ok(partial.write(&data))).await.map_err(failed)?;
        written.map_err(|error| failed(error.into_status().message()))?;
        partial = returned;
    }
    blocking(move || partial.finish()).await.map_err(failed)?;
    Ok(bytes)
}

/// Decodes the chunks of a response.
struct Chunks {
    body: Incoming,
    buffer: BytesMut,
}

impl Chunks {
    /// Returns the next chunk that is not empty.
    async fn next(&mut self) -> Result<Part, FetchError> {
        loop {
            let length = self.take(4).await?.get_u32() as usize;
            if length > CHUNK_BYTES_MAX {
                return Err(failed(format!("a chunk of {length} bytes")));
            }
            if let Some(part) = SnapshotChunk::decode(self.take(length).await?)
                .map_err(failed)?
                .part
            {
                return Ok(part);
            }
        }
    }

    async fn take(&mut self, bytes: usize) -> Result<Bytes, FetchError> {
        while self.buffer.len() < bytes {
            let frame = timeout(STALL, self.body.frame()).await;
            let frame = frame.map_err(|_| failed("timed out waiting for the sender"))?;
            let frame = frame
                .ok_or_else(|| failed("the response ended early"))?
                .map_err(failed)?;
            self.buffer
                .extend_from_slice(&frame.into_data().unwrap_or_default());
        }
        Ok(self.buffer.split_to(bytes).freeze())
    }
}

/// Handles a request for [`PATH`] whose founding was checked.
pub(crate) fn respond(
    request: &Request<Incoming>,
    shared: &Arc<Shared>,
    local: &Arc<LocalMember>,
) -> Response<Body> {
    let refuse = |status, reason: &str| text(status, format!("{reason}\n")).map(Body::new);
    let header = |name| request.headers().get(name)?.to_str().ok();
    let parsed = || {
        let (cluster, member) = caller_of(request.headers())?;
        let wanted = StoreRequest {
            member,
            index_min: header(INDEX_MIN)?.parse().ok()?,
            needs_new_entry: header(NEW_ENTRY)?.parse().ok()?,
        };
        Some((cluster, wanted))
    };
    let wanted = match parsed() {
        None => return refuse(StatusCode::BAD_REQUEST, "a header is missing or invalid"),
        Some((cluster, _)) if cluster != shared.identity.cluster => {
            return refuse(StatusCode::PRECONDITION_FAILED, CLUSTER_MISMATCH);
        }
        Some((_, wanted)) if shared.is_removed(wanted.member) => return refuse(StatusCode::GONE, REMOVED),
        Some((_, wanted)) => wanted,
    };
    if let Some(connection) = request.extensions().get::<ConnectionHandle>() {
        connection.set_authenticated();
    }
    let engine = header(ENGINE).map(str::to_owned);
    let (chunks, stream) = mpsc::channel(2);
    let (shared, local) = (shared.clone(), local.clone());
    tokio::spawn(async move {
        let peer = wanted.member;
        match supply(&shared, &local, (wanted, engine), &chunks).await {
            Ok(()) => tracing::info!(%peer, "sent a copy of the store for a repair"),
            Err(reason) => tracing::warn!(%peer, reason, "failed to send a copy of the store for a repair"),
        }
    });
    Response::new(Body::new(StreamBody::new(ReceiverStream::new(stream))))
}

type ChunkSender = mpsc::Sender<Result<Frame<Bytes>, Infallible>>;

async fn supply(
    shared: &Shared,
    local: &LocalMember,
    (wanted, engine): (StoreRequest, Option<String>),
    chunks: &ChunkSender,
) -> Result<(), String> {
    let mut prepare = std::pin::pin!(async {
        let permit = shared
            .sending
            .acquire()
            .await
            .map_err(|error| error.to_string())?;
        let node = local.node.upgrade().ok_or(Rejection::Stopped.message())?;
        let checkpoint = node.maintenance().store_for_repair(
            engine,
            wanted.member,
            wanted.index_min,
            wanted.needs_new_entry,
        );
        let checkpoint = checkpoint.await.map_err(|error| error.to_string())?;
        let dir = checkpoint.path().to_owned();
        let files = blocking(move || list(&dir))
            .await
            .map_err(|error| error.to_string())?;
        Ok::<_, String>((permit, checkpoint, files))
    });
    let prepared = loop {
        match timeout(KEEP_ALIVE_INTERVAL, &mut prepare).await {
            Ok(prepared) => break prepared,
            Err(_) => send(chunks, None).await?,
        }
    };
    let mut begin = SnapshotBegin::default();
    match &prepared {
        Ok((_, _, files)) => begin.files.clone_from(files),
        Err(reason) => begin.message = format!("refused: {reason}").into(),
    }
    begin.crc = checksum::of_begin(&begin);
    send(chunks, Some(Part::Begin(begin))).await?;
    let (_permit, checkpoint, files) = prepared?;
    let mut reader = PartReader::new(checkpoint.path(), &files, 0);
    loop {
        let (returned, part) = blocking(move || reader.next())
            .await
            .map_err(|error| error.to_string())?;
        let Some(part) = part else { return Ok(()) };
        send(chunks, Some(Part::Data(part))).await?;
        reader = returned;
    }
}

async fn send(chunks: &ChunkSender, part: Option<Part>) -> Result<(), String> {
    let chunk = SnapshotChunk { part };
    let mut bytes = (chunk.encoded_len() as u32).to_be_bytes().to_vec();
    chunk.encode(&mut bytes).map_err(|error| error.to_string())?;
    let sent = chunks.send_timeout(Ok(Frame::data(bytes.into())), STALL).await;
    sent.map_err(|_| "the receiver has gone or does not read".to_owned())
}
