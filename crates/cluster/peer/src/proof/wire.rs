//! The requests for keys, and the header with the proof.

use super::Authenticator;
use super::keys::Signature;
use super::trust::{Claim, Greeting, Introduction};
use crate::http::foundings::caller_of;
use crate::http::{call, is_not_found, json, read_body, text};
use crate::{Connector, Error, IncomingConnection, members_of};
use bytes::Bytes;
use futures::stream::BoxStream;
use http::{HeaderMap, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use model::ClusterId;
use std::io;
use std::sync::Arc;

pub(crate) const PATH: &str = "/quorate/key";
pub(crate) const PROOF: &str = "quorate-proof";

/// Largest accepted introduction: one with all its endorsements.
const INTRODUCTION_BYTES_MAX: usize = 8 << 10;

/// The response to a request for a key.
pub(super) enum Answer {
    Greeting(Greeting),
    /// From a member of this cluster that runs etcd or Quorate 0.6.
    NoKey(ClusterId),
}

/// Sends the requests for keys.
#[tonic::async_trait]
pub(super) trait Network: Send + Sync {
    async fn ask(&self, url: &str, own: Option<Introduction>) -> Result<Answer, Error>;
}

#[tonic::async_trait]
impl Network for Arc<dyn Connector> {
    async fn ask(&self, url: &str, own: Option<Introduction>) -> Result<Answer, Error> {
        // Fails only for maps whose keys are not strings.
        let body = own.map(|own| serde_json::to_vec(&own).unwrap_or_default().into());
        match call(&**self, url, PATH, body).await {
            Ok((_, greeting)) => Ok(Answer::Greeting(greeting)),
            // Any web server lacks the path, so only the member list says what runs there.
            Err(error) if is_not_found(&error) => Ok(Answer::NoKey(members_of(&**self, url).await?.cluster)),
            Err(error) => Err(error),
        }
    }
}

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
    crate::http::join::serve_without_member(incoming, || true, respond).await;
}
