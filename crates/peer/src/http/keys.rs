//! Serves the key of this member; see `proof/mod.rs`.

use super::foundings::caller_of;
use super::join::serve_without_member;
use super::{json, read_body, text};
use crate::IncomingConnection;
use crate::proof::wire::{PATH, PROOF};
use crate::proof::{Authenticator, Claim, Signature};
use bytes::Bytes;
use futures::stream::BoxStream;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use std::io;
use std::sync::Arc;

/// Largest accepted introduction: one with all its endorsements, and its longest chain.
const INTRODUCTION_BYTES_MAX: usize = 40 << 10;

/// Returns the sender that a request names, and its proof.
pub(crate) fn claim_of(headers: &HeaderMap) -> Claim {
    let proof = headers.get(PROOF).and_then(|value| value.to_str().ok());
    Claim::new(
        caller_of(headers).map(|(_, member)| member),
        proof.map(|proof| Signature(proof.to_owned())),
    )
}

/// Handles a request for [`PATH`].
pub(crate) async fn respond(request: Request<Incoming>, own: &Arc<Authenticator>) -> Response<Full<Bytes>> {
    if request.method() != Method::POST {
        return json(&own.greet(None).await);
    }
    let body = read_body(request, INTRODUCTION_BYTES_MAX).await;
    match body.and_then(|body| serde_json::from_slice(&body).ok()) {
        Some(introduction) => json(&own.greet(Some(introduction)).await),
        None => text(StatusCode::BAD_REQUEST, "invalid introduction\n"),
    }
}

/// Serves only the key of a member that repairs itself, until `incoming` ends or the future is dropped.
pub async fn serve_key(
    incoming: &mut BoxStream<'static, io::Result<IncomingConnection>>,
    own: &Authenticator,
) {
    let greeting = own.anonymous_greeting();
    let respond = |request: &Request<Incoming>| (request.uri().path() == PATH).then(|| json(&greeting));
    serve_without_member(incoming, || true, respond).await;
}
