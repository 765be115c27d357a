//! Raft messages to a member running etcd: on the streams that it has opened, otherwise in single requests.

use crate::rafthttp::client::Connection;
use crate::rafthttp::codec::message::Message;
use crate::rafthttp::codec::reasons;
use crate::rafthttp::codec::stream::{Encoder, StreamKind};
use crate::rafthttp::codec::translate::to_etcd;
use crate::rafthttp::receive::SILENCE_TIMEOUT;
use crate::rafthttp::remote_member::{OpenStream, Program, RemoteMember};
use crate::rafthttp::shared::Shared;
use crate::{ConnectionHandle, HttpBody};
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http::{Method, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use model::MemberId;
use parking_lot::Mutex;
use state_machine::membership::Version;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Longest pause on a stream. A third of the receiver's timeout, as in etcd.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(5000 / 3);

/// Pause after a failed request.
const POST_PAUSE: Duration = Duration::from_millis(100);

/// Decodes messages, translates them, and drops those that would stop an etcd.
fn translate(peer: MemberId, etcd: Version, messages: Vec<Bytes>) -> impl Iterator<Item = Message> {
    messages.into_iter().filter_map(move |encoded| {
        let translated = Message::decode(encoded).and_then(|message| to_etcd(message, etcd));
        translated
            .inspect_err(|reason| {
                tracing::error!(%peer, reason, "not sending a raft message that would stop etcd");
            })
            .ok()
    })
}

/// Returns the response body of a stream. The connection is closed if the member stops reading.
pub(crate) fn stream_body(
    member: Arc<RemoteMember>,
    shared: Arc<Shared>,
    kind: StreamKind,
    etcd: Version,
    connection: Option<ConnectionHandle>,
) -> HttpBody {
    let progress = Arc::new(Mutex::new(Instant::now()));
    if let Some(connection) = connection {
        let progress = Arc::downgrade(&progress);
        shared.runtime.clone().spawn(async move {
            while let Some(progress) = progress.upgrade() {
                if progress.lock().elapsed() > HEARTBEAT_INTERVAL + SILENCE_TIMEOUT {
                    return connection.close();
                }
                drop(progress);
                tokio::time::sleep(HEARTBEAT_INTERVAL).await;
            }
        });
    }
    let writer = StreamWriter {
        stream: member.open_stream(kind, etcd),
        encoder: Encoder::new(kind),
        started: false,
        member,
        shared,
        kind,
        etcd,
        progress,
    };
    let frames = futures::stream::unfold(writer, |mut writer| async move {
        let frame = writer.next().await?;
        Some((Ok(Frame::data(frame)), writer))
    });
    StreamBody::new(frames.boxed()).boxed_unsync()
}

/// Encodes the messages for one stream.
struct StreamWriter {
    stream: OpenStream,
    encoder: Encoder,
    started: bool,
    member: Arc<RemoteMember>,
    shared: Arc<Shared>,
    kind: StreamKind,
    etcd: Version,
    /// When the connection last took data.
    progress: Arc<Mutex<Instant>>,
}

impl StreamWriter {
    /// Waits for messages and encodes a batch of them, or a heartbeat. Returns `None` if a newer stream has replaced
    /// this one.
    async fn next(&mut self) -> Option<Bytes> {
        *self.progress.lock() = Instant::now();
        let mut out = BytesMut::new();
        // The first frame makes the receiver see the head of the response at once.
        if !std::mem::replace(&mut self.started, true) {
            self.encoder.heartbeat(&mut out);
            return Some(out.freeze());
        }
        while out.is_empty() {
            let messages = tokio::select! {
                messages = tokio::time::timeout(HEARTBEAT_INTERVAL, self.stream.outbox.batch()) => messages,
                () = self.stream.outbox.overflowed() => {
                    self.shared.report_unreachable(self.member.id);
                    continue;
                }
                () = self.stream.replaced.notified() => return None,
            };
            match messages {
                Ok(messages) => {
                    for message in translate(self.member.id, self.etcd, messages) {
                        self.encoder.message(&message, &mut out);
                    }
                }
                Err(_) => self.encoder.heartbeat(&mut out),
            }
        }
        Some(out.freeze())
    }
}

impl Drop for StreamWriter {
    fn drop(&mut self) {
        self.member.close_stream(self.kind, self.stream.number);
        // Messages in flight are lost, even if none are queued.
        self.shared.report_unreachable(self.member.id);
    }
}

/// Sends messages for which there is no stream, one request for each.
pub(crate) async fn post_messages(member: Arc<RemoteMember>, shared: Arc<Shared>) {
    loop {
        let messages = member.posts.batch().await;
        match member.known_program().await {
            Program::Etcd(etcd) => {
                let messages = translate(member.id, etcd, messages);
                if let Err(reason) = post(&member, &shared, messages).await {
                    tracing::debug!(peer = %member.id, reason, "failed to send raft messages");
                    member.posts.clear();
                    shared.report_unreachable(member.id);
                    tokio::time::sleep(POST_PAUSE).await;
                }
            }
            Program::Quorate | Program::Unknown => shared.send(member.id, messages),
        }
    }
}

async fn post(
    member: &RemoteMember,
    shared: &Shared,
    messages: impl Iterator<Item = Message>,
) -> Result<(), String> {
    let mut connection: Option<Connection> = None;
    for message in messages {
        let connection = match &mut connection {
            Some(connection) => connection,
            none => none.insert(shared.client(member.id).connect_any(&member.urls()).await?),
        };
        let body = message.encoded().clone();
        let request = connection.ask(Method::POST, "/raft", "application/protobuf", body);
        let answer = tokio::time::timeout(SILENCE_TIMEOUT, request)
            .await
            .map_err(|_| "timed out waiting for a response".to_owned())??;
        match answer.status {
            StatusCode::NO_CONTENT => {}
            status => {
                let reason = answer.reason();
                if reasons::is_removal(status, &reason) {
                    shared.on_removed();
                }
                return Err(reason);
            }
        }
    }
    Ok(())
}
