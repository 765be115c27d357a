//! Calls to a collector.

use crate::otlp::{Environment, Error};
use http::Uri;
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use prost::Message;
use rustls::pki_types::ServerName;
use std::io;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::Status;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

/// Client of one collector.
pub(crate) struct Client {
    grpc: Grpc<Channel>,
    environment: Environment,
}

/// Returns the endpoint for `host:port`. A scheme is allowed if it is that of connections without TLS.
fn endpoint(address: &str) -> Option<Endpoint> {
    let authority = address.strip_prefix("http://").unwrap_or(address);
    let authority: http::uri::Authority = authority.parse().ok()?;
    authority.port()?;
    Endpoint::from_shared(format!("http://{authority}")).ok()
}

impl Client {
    /// Prepares a client. Does not connect yet. Must be called within a tokio runtime.
    pub(crate) fn new(address: &str, environment: &Environment) -> Result<Client, Error> {
        let endpoint = endpoint(address).ok_or_else(|| Error::Address(address.to_owned()))?;
        let endpoint = endpoint.connect_timeout(environment.timeout);
        // As in etcd, a missing file does not prevent the start. Unlike there, nothing is sent without TLS then.
        let channel = match environment.tls.clone().map(Arc::new) {
            None => endpoint.connect_lazy(),
            Some(options) => {
                let mut origin = endpoint.uri().clone().into_parts();
                origin.scheme = Some(http::uri::Scheme::HTTPS);
                let origin = Uri::from_parts(origin).map_err(|_| Error::Address(address.to_owned()))?;
                let connector = tower::service_fn(move |uri| connect_with_tls(uri, Arc::clone(&options)));
                endpoint.origin(origin).connect_with_connector_lazy(connector)
            }
        };
        Ok(Client {
            grpc: Grpc::new(channel),
            environment: environment.clone(),
        })
    }

    /// Calls a method. Waits for at most the timeout of the environment.
    pub(crate) async fn call<R: Message + Default + 'static>(
        &mut self,
        method: &'static str,
        request: impl Message + 'static,
    ) -> Result<R, Status> {
        let mut request = tonic::Request::new(request);
        for (key, value) in &self.environment.headers {
            request.metadata_mut().append(key, value.clone());
        }
        let response = tokio::time::timeout(self.environment.timeout, async {
            let ready = self.grpc.ready().await;
            ready.map_err(|error| Status::unavailable(chain(&error)))?;
            let path = PathAndQuery::from_static(method);
            Ok(self
                .grpc
                .unary(request, path, ProstCodec::default())
                .await?
                .into_inner())
        });
        let response = response.await;
        response.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response from the collector")))
    }
}

/// Reads the certificates for each connection, so that renewed ones take effect.
async fn connect_with_tls(
    uri: Uri,
    options: Arc<net::tls::Options>,
) -> io::Result<TokioIo<TlsStream<TcpStream>>> {
    let config = net::tls::Client::with_protocols(net::tls::Options::clone(&options), &["h2"]);
    let config = config
        .and_then(|client| client.config())
        .map_err(io::Error::other)?;
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let stream = TcpStream::connect((host, uri.port_u16().unwrap_or_default())).await?;
    stream.set_nodelay(true)?;
    Ok(TokioIo::new(
        TlsConnector::from(config).connect(name, stream).await?,
    ))
}

/// Returns whether `address` is valid as [`crate::otlp::Options::address`].
pub fn is_address(address: &str) -> bool {
    endpoint(address).is_some()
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
