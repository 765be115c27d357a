//! Opens a direct stream.

use super::{PATH, PROTOCOL};
use crate::BoxIo;
use crate::shared::Shared;
use http::header::{CONNECTION, HOST, UPGRADE};
use model::MemberId;
use std::io;
use std::time::Duration;
use support::Backoff;
use tonic::metadata::MetadataMap;

/// Each attempt costs a connection, and behind some proxies none succeeds.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(600));

/// Fails with an older member, behind a proxy that does not pass upgrades on, and until the peer has admitted this member.
/// The gRPC stream reports every error that matters.
pub(crate) async fn attempt(shared: &Shared, to: MemberId, url: &str, timeout: Duration) -> Option<BoxIo> {
    let opened = tokio::time::timeout(timeout, open(shared, to, url)).await;
    opened.ok()?.ok()
}

/// Returns the result of the `first` attempt, or tries until one succeeds.
pub(crate) async fn retry(first: Option<BoxIo>, shared: &Shared, to: MemberId, url: &str) -> BoxIo {
    if let Some(socket) = first {
        return socket;
    }
    let mut backoff = BACKOFF;
    loop {
        if let Some(socket) = attempt(shared, to, url, shared.connect_timeout).await {
            tracing::info!(peer = %to, url, "opened a direct stream after a failed attempt");
            return socket;
        }
        tokio::time::sleep(backoff.pause()).await;
    }
}

async fn open(shared: &Shared, to: MemberId, url: &str) -> io::Result<BoxIo> {
    let socket = shared
        .connector
        .connect(url.parse().map_err(io::Error::other)?)
        .await?;
    let request = http::Request::get(PATH)
        .header(HOST, "peer")
        .header(CONNECTION, "upgrade")
        .header(UPGRADE, PROTOCOL);
    let mut request = request.body(()).map_err(io::Error::other)?;
    let mut identity = MetadataMap::new();
    shared.add_sender_headers(&mut identity, to);
    request.headers_mut().extend(identity.into_headers());
    let socket = net::http1::upgrade(socket, request).await;
    Ok(Box::new(socket.map_err(io::Error::other)?))
}
