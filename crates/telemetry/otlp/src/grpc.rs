//! Calls to a collector.

use http::uri::PathAndQuery;
use prost::Message;
use std::time::Duration;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use tonic_prost::ProstCodec;

/// Time limit for a request, as in OpenTelemetry's SDKs.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the endpoint for `host:port`. A scheme is allowed if it is that of connections without TLS.
pub(crate) fn endpoint(address: &str) -> Option<Endpoint> {
    let authority = address.strip_prefix("http://").unwrap_or(address);
    let authority: http::uri::Authority = authority.parse().ok()?;
    authority.port()?;
    let endpoint = Endpoint::from_shared(format!("http://{authority}")).ok()?;
    Some(endpoint.connect_timeout(REQUEST_TIMEOUT))
}

/// Calls a method. Waits for at most [`REQUEST_TIMEOUT`].
pub(crate) async fn call<R: Message + Default + 'static>(
    client: &mut Grpc<Channel>,
    method: &'static str,
    request: impl Message + 'static,
) -> Result<R, Status> {
    let response = tokio::time::timeout(REQUEST_TIMEOUT, async {
        let ready = client.ready().await;
        ready.map_err(|error| Status::unavailable(chain(&error)))?;
        let (request, path) = (tonic::Request::new(request), PathAndQuery::from_static(method));
        Ok(client
            .unary(request, path, ProstCodec::default())
            .await?
            .into_inner())
    });
    let response = response.await;
    response.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response from the collector")))
}

/// Returns whether `address` is valid as [`crate::Options::address`].
pub fn is_address(address: &str) -> bool {
    endpoint(address).is_some()
}

/// Returns whether a request can succeed later, according to the specification of OTLP.
pub(crate) fn is_retryable(code: Code) -> bool {
    matches!(
        code,
        Code::Cancelled
            | Code::DeadlineExceeded
            | Code::ResourceExhausted
            | Code::Aborted
            | Code::OutOfRange
            | Code::Unavailable
            | Code::DataLoss
    )
}

/// Joins the messages of an error and its causes.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
