//! The HTTP client for cloud storage: reqwest with time limits, proxies, and the TLS library of the server.

use crate::destination::progress::transfer_time;
use crate::{Error, Result};
use async_trait::async_trait;
use object_store::ClientConfigKey;
use object_store::client::{
    ClientOptions, HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpService,
};
use reqwest::{NoProxy, Proxy};
use rpc_client::{Tls, tls_config};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit up to the headers of a response, and between two parts of its body.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for a whole request. Ends a response that trickles.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(180);

/// Size of a body from which the time limit depends on it.
const LARGE_BODY_BYTES: usize = 64 << 10;

/// Creates the HTTP clients of one destination.
#[derive(Debug)]
pub(crate) struct Connector {
    tls: Arc<rustls::ClientConfig>,
}

impl Connector {
    /// Trusts the certificates in `ca_bundle`, or else those of the system.
    pub(crate) fn new(ca_bundle: Option<PathBuf>) -> Result<Connector> {
        let tls = Tls {
            trusted_ca: ca_bundle,
            ..Tls::default()
        };
        let tls = tls_config(&tls, &["http/1.1"]).map_err(|error| {
            Error::Destination(format!(
                "cannot load the CA certificates for cloud storage: {error}"
            ))
        })?;
        Ok(Connector { tls })
    }

    fn builder(&self) -> reqwest::ClientBuilder {
        self.unlimited()
            .read_timeout(READ_TIMEOUT)
            .timeout(REQUEST_TIMEOUT)
    }

    fn unlimited(&self) -> reqwest::ClientBuilder {
        reqwest::Client::builder()
            .tls_backend_preconfigured(rustls::ClientConfig::clone(&self.tls))
            .http1_only()
            // A signature is valid for one host, and a redirect would pass a session token to another.
            .redirect(reqwest::redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
    }

    fn service(&self, options: &ClientOptions) -> reqwest::Result<Service> {
        // Without a proxy of its own, reqwest reads HTTP_PROXY, HTTPS_PROXY, ALL_PROXY and NO_PROXY.
        let (mut storage, mut uploads) = (self.builder(), self.unlimited());
        if let Some(url) = options.get_config_value(&ClientConfigKey::ProxyUrl) {
            let excluded = match options.get_config_value(&ClientConfigKey::ProxyExcludes) {
                Some(hosts) => NoProxy::from_string(&hosts),
                None => NoProxy::from_env(),
            };
            let proxy = Proxy::all(url)?.no_proxy(excluded);
            (storage, uploads) = (storage.proxy(proxy.clone()), uploads.proxy(proxy));
        }
        Ok(Service {
            storage: storage.build()?,
            uploads: uploads.build()?,
            metadata: self.builder().no_proxy().build()?,
        })
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let service = self
            .service(options)
            .map_err(|error| object_store::Error::Generic {
                store: "HTTP client",
                source: root_cause(&error).into(),
            })?;
        Ok(HttpClient::new(service))
    }
}

#[derive(Debug)]
struct Service {
    storage: reqwest::Client,
    /// Has no read timeout, because that of reqwest also runs while the body is being sent.
    uploads: reqwest::Client,
    /// Never uses a proxy, which would return the credentials of the proxy's machine.
    metadata: reqwest::Client,
}

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let bytes = request.body().content_length();
        let client = match is_metadata_service(request.uri().host().unwrap_or_default()) {
            true => &self.metadata,
            false if bytes >= LARGE_BODY_BYTES => &self.uploads,
            false => &self.storage,
        };
        let limit = READ_TIMEOUT + transfer_time(bytes as u64);
        let response = tokio::time::timeout(limit, client.call(request)).await;
        let response =
            response.unwrap_or_else(|elapsed| Err(HttpError::new(HttpErrorKind::Timeout, elapsed)));
        response.map_err(|error| HttpError::new_boxed(error.kind(), root_cause(&error).into()))
    }
}

/// Returns whether a cloud serves the identity of the machine at this host.
fn is_metadata_service(host: &str) -> bool {
    host == "metadata.google.internal"
        || host.starts_with("[fd00:ec2::")
        || host.parse().is_ok_and(|ip: Ipv4Addr| ip.is_link_local())
}

/// Returns the text of the innermost error, because the outer ones do not name the cause.
fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::client::HttpRequestBody;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// Fault: a response that stops in its body blocks all later snapshots.
    #[tokio::test]
    async fn a_stalled_body_ends_with_an_error() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
            let head = b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nstart";
            stream.write_all(head).await.unwrap();
            stream
        });
        let client = Connector::new(None).unwrap().builder().no_proxy();
        let mut request = HttpRequest::new(HttpRequestBody::empty());
        *request.uri_mut() = url.parse().unwrap();
        let response = client.build().unwrap().call(request).await.unwrap();
        let _open = server.await.unwrap();
        tokio::time::pause();
        let error = response.into_body().bytes().await.unwrap_err();
        assert_eq!(error.kind(), HttpErrorKind::Timeout);
    }

    /// Fault: on a slow link, no part of a base snapshot ever passes the time limit.
    #[tokio::test]
    async fn a_large_upload_may_take_longer_than_a_response() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let connector = Connector::new(None).unwrap();
        let limited = connector.builder().no_proxy().build().unwrap();
        let service = Service {
            storage: limited.clone(),
            uploads: connector.unlimited().no_proxy().build().unwrap(),
            metadata: limited,
        };
        let mut request = HttpRequest::new(vec![0; 4 << 20].into());
        *request.uri_mut() = format!("http://{}/", listener.local_addr().unwrap())
            .parse()
            .unwrap();
        let server = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_exact(&mut vec![0; 4 << 20]).await.unwrap();
            tokio::time::pause();
            tokio::time::advance(REQUEST_TIMEOUT + READ_TIMEOUT).await;
            tokio::time::resume();
            stream
                .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
                .await
                .unwrap();
            stream
        };
        let (response, _open) = tokio::join!(service.call(request), server);
        assert_eq!(response.unwrap().status(), 200);
    }

    #[test]
    fn only_metadata_services_bypass_the_proxy() {
        for host in ["169.254.0.1", "metadata.google.internal", "[fd00:ec2::23]"] {
            assert!(is_metadata_service(host), "{host}");
        }
        for host in ["127.0.0.1", "10.0.0.1", "storage.example"] {
            assert!(!is_metadata_service(host), "{host}");
        }
    }
}
