//! HTTP requests to members that run etcd.
//!
//! Every failure to get a response has the same remedy, so its error is only a text for the log. Decisions need an
//! [`Answer`], whose reasons `codec::reasons` reads.

use crate::rafthttp::codec::headers;
use crate::{Connector, Identity};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use model::MemberId;
use net::http1;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

/// Largest accepted response: far above a list of members, or the keys of a lease.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// Body of a request.
pub(crate) type RequestBody = http_body_util::combinators::UnsyncBoxBody<Bytes, io::Error>;

/// Opens connections to one member.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) identity: Identity,
    pub(crate) connector: Arc<dyn Connector>,
    pub(crate) connect_timeout: Duration,
    pub(crate) to: MemberId,
}

/// A connection. Closed when it and the last response are dropped.
pub(crate) struct Connection {
    sender: http1::Connection<RequestBody>,
    url: Url,
    client: Client,
    /// Token of the user on whose behalf requests are sent.
    pub(crate) token: Option<String>,
}

/// Response to a request whose body was read.
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) body: Bytes,
}

impl Answer {
    /// Returns the first line of the body, which is etcd's reason for an error.
    pub(crate) fn reason(&self) -> String {
        let body = String::from_utf8_lossy(&self.body[..self.body.len().min(200)]).into_owned();
        format!("{}: {}", self.status, body.lines().next().unwrap_or_default())
    }
}

impl Client {
    /// Connects to a peer URL.
    pub(crate) async fn connect(&self, url: &str) -> Result<Connection, String> {
        let url = Url::parse(url).map_err(|error| error.to_string())?;
        let connect = async {
            let io = self
                .connector
                .connect(url.clone())
                .await
                .map_err(|error| error.to_string())?;
            http1::Connection::new(io)
                .await
                .map_err(|error| error.to_string())
        };
        let connected = tokio::time::timeout(self.connect_timeout, connect).await;
        let sender = connected.map_err(|_| "timed out connecting".to_owned())??;
        Ok(Connection {
            sender,
            url,
            client: self.clone(),
            token: None,
        })
    }

    /// Connects to the first peer URL that is reachable.
    pub(crate) async fn connect_any(&self, urls: &[String]) -> Result<Connection, String> {
        let mut result = Err("the member has no peer URL".to_owned());
        for url in urls {
            result = self.connect(url).await;
            if result.is_ok() {
                break;
            }
        }
        result
    }
}

impl Connection {
    /// Sends a request and returns the response without its body.
    pub(crate) async fn send(
        &mut self,
        method: Method,
        path: &str,
        content_type: &'static str,
        body: RequestBody,
    ) -> Result<Response<Incoming>, String> {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(CONTENT_TYPE, content_type);
        if let Some(token) = &self.token {
            request = request.header(http::header::AUTHORIZATION, token);
        }
        let request = headers::sign(request, &self.client.identity, self.client.to, &self.url);
        let request = request.body(body).map_err(|error| error.to_string())?;
        self.sender.send(request).await.map_err(|error| error.to_string())
    }

    /// Sends a request and reads the whole response.
    pub(crate) async fn ask(
        &mut self,
        method: Method,
        path: &str,
        content_type: &'static str,
        body: Bytes,
    ) -> Result<Answer, String> {
        let response = self.send(method, path, content_type, whole(body)).await?;
        read(response).await
    }
}

/// Reads the body of a response.
pub(crate) async fn read(response: Response<Incoming>) -> Result<Answer, String> {
    let response = http1::read(response, RESPONSE_BYTES_MAX).await;
    let response = response.map_err(|error| error.to_string())?;
    Ok(Answer {
        status: response.status(),
        body: response.into_body(),
    })
}

/// Returns a body of known length.
pub(crate) fn whole(bytes: Bytes) -> RequestBody {
    Full::new(bytes)
        .map_err(|never: Infallible| match never {})
        .boxed_unsync()
}
