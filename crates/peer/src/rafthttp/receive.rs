//! Streams that this member opens to hear from a member running etcd.

use crate::rafthttp::client::{Client, read, whole};
use crate::rafthttp::codec::stream::{Decoder, Frame, StreamKind};
use crate::rafthttp::remote_member::RemoteMember;
use crate::rafthttp::shared::Shared;
use bytes::{Bytes, BytesMut};
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::time::Duration;

/// Longest silence on a stream; etcd's value.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Messages passed to raft at once.
const BATCH_MESSAGES_MAX: usize = 256;

/// Opens both streams and passes their messages to raft until one of them ends. Returns an error if they cannot be
/// opened.
pub(crate) async fn receive_streams(member: &RemoteMember, shared: &Shared, url: &str) -> Result<(), String> {
    let client = shared.client(member.id);
    let (append, message) = tokio::try_join!(
        open(&client, shared, url, StreamKind::Append),
        open(&client, shared, url, StreamKind::Message),
    )?;
    tracing::info!(peer = %member.id, url, "peer became active");
    // Bitnami's start script waits for this text of etcd.
    tracing::info!("remote-peer-id" = %member.id, "established TCP streaming connection with remote peer");
    member.set_connected(true);
    let reason = tokio::select! {
        reason = receive(member, shared, StreamKind::Append, append) => reason,
        reason = receive(member, shared, StreamKind::Message, message) => reason,
    };
    member.set_connected(false);
    tracing::warn!(peer = %member.id, url, reason, "peer became inactive");
    Ok(())
}

async fn open(client: &Client, shared: &Shared, url: &str, kind: StreamKind) -> Result<Incoming, String> {
    let mut connection = client.connect(url).await?;
    let path = format!("/raft/stream/{}/{}", kind.name(), shared.identity.member);
    let request = connection.send(Method::GET, &path, "text/plain", whole(Bytes::new()));
    let response = tokio::time::timeout(SILENCE_TIMEOUT, request)
        .await
        .map_err(|_| "timed out waiting for a stream".to_owned())??;
    match response.status() {
        StatusCode::OK => return Ok(response.into_body()),
        // Only removed members get this status.
        StatusCode::GONE => shared.on_removed(),
        _ => {}
    }
    let answer = tokio::time::timeout(SILENCE_TIMEOUT, read(response)).await;
    let answer = answer.map_err(|_| "timed out reading a response".to_owned())??;
    Err(format!("rejected stream {}: {}", kind.name(), answer.reason()))
}

async fn receive(member: &RemoteMember, shared: &Shared, kind: StreamKind, mut body: Incoming) -> String {
    let mut decoder = Decoder::new(kind, member.id.0, shared.identity.member.0);
    let mut buffer = BytesMut::new();
    loop {
        let mut messages = Vec::new();
        let decoded = loop {
            match decoder.decode(&mut buffer) {
                Ok(Some(Frame::Message(message))) => messages.push(message),
                Ok(Some(Frame::Heartbeat)) => {}
                Ok(None) => break Ok(()),
                Err(reason) => break Err(reason),
            }
            if messages.len() >= BATCH_MESSAGES_MAX {
                shared.step(member.id, std::mem::take(&mut messages));
            }
        };
        if !messages.is_empty() {
            shared.step(member.id, messages);
        }
        if let Err(reason) = decoded {
            return format!("invalid data on stream {}: {reason}", kind.name());
        }
        match tokio::time::timeout(SILENCE_TIMEOUT, body.frame()).await {
            Ok(Some(Ok(frame))) => {
                if let Ok(data) = frame.into_data() {
                    buffer.extend_from_slice(&data);
                }
            }
            Ok(Some(Err(error))) => return format!("lost stream {}: {error}", kind.name()),
            Ok(None) => return format!("stream {} closed by peer", kind.name()),
            Err(_) => return format!("timed out waiting for data on stream {}", kind.name()),
        }
    }
}
