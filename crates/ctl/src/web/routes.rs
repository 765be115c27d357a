//! Responses to the requests of the browser.

use super::calls::{Reply, call};
use super::guard::{Admitted, Guard};
use super::json::{CallError, Codec, INVALID_ARGUMENT, UNIMPLEMENTED};
use super::plain::Plain;
use super::watch;
use crate::exit::Result;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use futures::StreamExt;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use rpc_client::{Client, Outcome};
use std::convert::Infallible;
use std::sync::Arc;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;

type Body = UnsyncBoxBody<Bytes, Infallible>;

/// Largest request: more than the largest one that a member accepts by default, in base64.
const REQUEST_BYTES_MAX: usize = 16 << 20;

const HTML: &str = "text/html; charset=utf-8";
const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

/// State of all connections.
pub(crate) struct Server {
    client: Client,
    /// Replaces the console service, if the cluster does not have it.
    plain: Plain,
    has_service: bool,
    guard: Guard,
    codec: Codec,
    /// The first page.
    index: Bytes,
}

impl Server {
    /// Creates a server that acts as `client`. `user` is its login, if it has one.
    pub(crate) fn new(
        client: Client,
        plain: Plain,
        has_service: bool,
        guard: Guard,
        user: Option<&str>,
    ) -> Result<Server> {
        let index = console::ui::index_with_login(&BASE64_STANDARD.encode(user.unwrap_or_default()));
        Ok(Server {
            client,
            plain,
            has_service,
            guard,
            codec: Codec::new()?,
            index: index.into(),
        })
    }

    /// Returns the response to a request.
    pub(crate) async fn handle(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<Body>, Infallible> {
        let path = request.uri().path().to_owned();
        let mut response = match self.guard.admit(&path, request.headers()) {
            Some(Admitted::Owner(path)) => self.route(path, request).await,
            Some(Admitted::File("")) => whole(StatusCode::OK, HTML, console::ui::index_with_login("")),
            Some(Admitted::File(name)) => file(name),
            None => {
                let reason = "Open the whole address that 'quoratectl console' printed.\n";
                whole(StatusCode::FORBIDDEN, TEXT, reason)
            }
        };
        let fixed = [("cache-control", "no-store")].iter();
        for (name, value) in fixed.chain(console::ui::SECURITY_HEADERS) {
            response
                .headers_mut()
                .insert(*name, HeaderValue::from_static(value));
        }
        Ok(response)
    }

    async fn route(&self, path: &str, request: Request<Incoming>) -> Response<Body> {
        match (request.method(), path.split_once('/')) {
            (&Method::GET, Some(("console", ""))) => whole(StatusCode::OK, HTML, self.index.clone()),
            (&Method::GET, Some(("console", name))) => file(name),
            (&Method::GET, Some(("v3", "watch"))) => self.upgrade(request),
            (&Method::POST, Some(("v3", method))) => self.respond(method, request).await,
            _ => not_found(),
        }
    }

    async fn respond(&self, method: &str, request: Request<Incoming>) -> Response<Body> {
        let client = self.client.with_own_outcome();
        match self.call(&client, method, request).await {
            Ok(Reply::Whole(json)) => whole(StatusCode::OK, JSON, json),
            Ok(Reply::Lines(lines)) => {
                let frames = lines.map(|line| Ok(Frame::data(Bytes::from(line))));
                response(StatusCode::OK, JSON, StreamBody::new(frames).boxed_unsync())
            }
            Err(error) => {
                // The pages read the code in the body, and the outcome of a write in the header that members send.
                let mut response = whole(StatusCode::BAD_GATEWAY, JSON, error.to_json());
                let outcome = client.last_write().unwrap_or(Outcome::NotApplied);
                response
                    .headers_mut()
                    .insert(Outcome::HEADER, HeaderValue::from_static(outcome.name()));
                response
            }
        }
    }

    async fn call(
        &self,
        client: &Client,
        method: &str,
        request: Request<Incoming>,
    ) -> Result<Reply, CallError> {
        let body = Limited::new(request.into_body(), REQUEST_BYTES_MAX)
            .collect()
            .await;
        let body = body.map_err(|error| CallError::new(INVALID_ARGUMENT, error))?;
        let body = body.to_bytes();
        let Some(query) = method.strip_prefix("console/") else {
            return call(client, &self.codec, method, &body).await;
        };
        if self.has_service {
            match call(client, &self.codec, method, &body).await {
                // A minimal server has the overview, but no queries of keys.
                Err(error) if error.code == UNIMPLEMENTED => {}
                result => return result,
            }
        }
        self.plain.call(&self.codec, query, &body).await
    }

    fn upgrade(&self, request: Request<Incoming>) -> Response<Body> {
        match create_response_with_body(&request, Body::default) {
            Ok(response) => {
                let upgrade = hyper::upgrade::on(request);
                tokio::spawn(watch::serve(upgrade, self.client.clone(), self.codec.clone()));
                response
            }
            Err(error) => whole(StatusCode::BAD_REQUEST, TEXT, error.to_string()),
        }
    }
}

fn file(name: &str) -> Response<Body> {
    if name == "docs" {
        let mut response = whole(StatusCode::TEMPORARY_REDIRECT, TEXT, "");
        let location = HeaderValue::from_static("docs/");
        response.headers_mut().insert("location", location);
        return response;
    }
    match console::ui::find(name) {
        Some(page) => whole(StatusCode::OK, page.content_type, page.content.into_owned()),
        None => not_found(),
    }
}

fn not_found() -> Response<Body> {
    whole(StatusCode::NOT_FOUND, TEXT, "404 page not found\n")
}

fn whole(status: StatusCode, kind: &'static str, bytes: impl Into<Bytes>) -> Response<Body> {
    response(status, kind, Full::new(bytes.into()).boxed_unsync())
}

fn response(status: StatusCode, kind: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let kind = HeaderValue::from_static(kind);
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response
}
