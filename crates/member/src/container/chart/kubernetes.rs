//! Requests to the API server of the Kubernetes cluster that this pod runs in.

use crate::container::variables::required;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::{Method, Request, StatusCode};
use serde_json::Value;
use std::error::Error;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

/// Where Kubernetes mounts the credentials of a pod.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const TIMEOUT: Duration = Duration::from_secs(30);
/// Far above the size limit of an object.
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// The objects in the namespace of this pod.
pub(super) struct Api {
    host: String,
    port: u16,
    token: String,
    namespace: String,
    tls: net::tls::Client,
}

impl Api {
    pub(super) fn from_environment() -> Result<Api, String> {
        let read = |name| {
            let text = std::fs::read_to_string(format!("{ACCOUNT}/{name}"));
            text.map(|text| text.trim().to_owned())
                .map_err(|error| format!("cannot read {ACCOUNT}/{name}: {error}"))
        };
        let options = net::tls::Options {
            trusted_ca: Some(format!("{ACCOUNT}/ca.crt").into()),
            ..net::tls::Options::default()
        };
        Ok(Api {
            host: required("KUBERNETES_SERVICE_HOST")?,
            port: required("KUBERNETES_SERVICE_PORT")?,
            token: read("token")?,
            namespace: read("namespace")?,
            tls: net::tls::Client::new(options).map_err(|error| error.to_string())?,
        })
    }

    /// Returns an object, or `None` if the API server says that it does not exist. `group` is a path such as `api/v1`.
    pub(super) async fn get(&self, group: &str, resource: &str, name: &str) -> Result<Option<Value>, String> {
        let path = format!("/{group}/namespaces/{}/{resource}/{name}", self.namespace);
        self.call(Method::GET, &path, String::new(), StatusCode::NOT_FOUND)
            .await
    }

    /// Creates a Secret from YAML, and returns whether it is new. Never changes an existing one.
    pub(super) async fn create_secret(&self, manifest: String) -> Result<bool, String> {
        let path = format!("/api/v1/namespaces/{}/secrets", self.namespace);
        let created = self
            .call(Method::POST, &path, manifest, StatusCode::CONFLICT)
            .await?;
        Ok(created.is_some())
    }

    /// Returns `None` for the status `tolerated`.
    async fn call(
        &self,
        method: Method,
        path: &str,
        body: String,
        tolerated: StatusCode,
    ) -> Result<Option<Value>, String> {
        let failure =
            |cause: &dyn std::fmt::Display| format!("{method} {path} failed at the Kubernetes API: {cause}");
        let exchange = tokio::time::timeout(TIMEOUT, self.exchange(&method, path, body)).await;
        let (status, object) = exchange
            .map_err(|error| failure(&error))?
            .map_err(|error| failure(&error))?;
        match status {
            _ if status.is_success() => Ok(Some(object)),
            _ if status == tolerated => Ok(None),
            _ => Err(failure(&object["message"].as_str().unwrap_or(status.as_str()))),
        }
    }

    async fn exchange(
        &self,
        method: &Method,
        path: &str,
        body: String,
    ) -> Result<(StatusCode, Value), Box<dyn Error>> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, "kubernetes.default.svc")
            .header(AUTHORIZATION, format!("Bearer {}", self.token))
            .header(CONTENT_TYPE, "application/yaml")
            .body(Bytes::from(body))?;
        let socket = TcpStream::connect((&*self.host, self.port)).await?;
        let name = ServerName::try_from(self.host.clone())?;
        let socket = TlsConnector::from(self.tls.config()?)
            .connect(name, socket)
            .await?;
        let response = net::http1::exchange(socket, request, RESPONSE_BYTES_MAX).await?;
        Ok((response.status(), serde_json::from_slice(response.body())?))
    }
}
