//! A stream of requests and responses that many handles share, and what its end means.

use crate::call::PAUSE;
use crate::transport::direct::TransportError;
use crate::transport::failover::HEAD_START;
use crate::transport::failure::{handshake_failure, is_broken, is_wrong_endpoint};
use crate::{Client, Error, Link, Result, is_resumable};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use http_body_util::BodyExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::body::Body;
use tonic::{Request, Response, Status, Streaming};
use tower::ServiceExt;
use tower::util::BoxCloneService;

const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Responses that are handled at a time, so that the requests that follow from them share a frame.
const BATCH_MAX: usize = 256;

type Transport = BoxCloneService<http::Request<Body>, http::Response<Body>, TransportError>;

pub(crate) struct Duplex<Q, A> {
    client: Client,
    link: Arc<Link<()>>,
    connection: u64,
    /// The logins of the client before the stream took its token.
    logins: u64,
    requests: mpsc::UnboundedSender<Q>,
    responses: BoxStream<'static, Vec<Result<A, End>>>,
    has_data: Arc<AtomicBool>,
    has_answered: bool,
}

/// The status with which a stream has ended.
pub(crate) struct End {
    status: Status,
    was_open: bool,
}

/// What can be done about the end of a stream.
pub(crate) enum Failure {
    /// Another stream may work.
    Transient(Error),
    /// A stream with a new token may work.
    Token(Error),
    Permanent(Error),
}

/// The number of streams in a row that have ended without a response.
#[derive(Default)]
pub(crate) struct Streak(usize);

impl Streak {
    /// Returns the pause before the next stream. There is none until each endpoint has been tried.
    pub(crate) fn pause(&self, client: &Client) -> Duration {
        match self.0.is_multiple_of(client.failover().len()) {
            true => PAUSE,
            false => Duration::ZERO,
        }
    }
}

impl<Q: Send + 'static, A: Send + 'static> Duplex<Q, A> {
    /// Opens a stream at the endpoint in use. It takes requests at once.
    pub(crate) fn open<F>(
        client: &Client,
        call: impl FnOnce(Transport, Request<UnboundedReceiverStream<Q>>) -> F,
    ) -> Duplex<Q, A>
    where
        F: Future<Output = Result<Response<Streaming<A>>, Status>> + Send + 'static,
    {
        let (link, logins) = (client.failover().current(), client.logins());
        let (connection, has_data) = (link.connection(), Arc::new(AtomicBool::new(false)));
        let noted = Arc::clone(&has_data);
        let transport = client
            .channel(&link)
            .map_response(move |response: http::Response<Body>| {
                response.map(|body| {
                    Body::new(body.map_frame(move |frame| {
                        noted.store(true, Ordering::Relaxed);
                        frame
                    }))
                })
            });
        let (requests, receiver) = mpsc::unbounded_channel();
        let request = client.request(UnboundedReceiverStream::new(receiver));
        let end = |was_open| move |status| End { status, was_open };
        let responses = call(BoxCloneService::new(transport), request)
            .map_err(end(false))
            .map_ok(move |response| response.into_inner().map_err(end(true)))
            .try_flatten_stream();
        let closed = end(true)(Status::unavailable("the member has closed the stream"));
        Duplex {
            client: client.clone(),
            link,
            connection,
            logins,
            requests,
            responses: responses
                .chain(stream::iter([Err(closed)]))
                .ready_chunks(BATCH_MAX)
                .boxed(),
            has_data,
            has_answered: false,
        }
    }

    pub(crate) fn send(&self, request: Q) {
        // The responses tell why the stream is closed.
        _ = self.requests.send(request);
    }

    /// Waits for responses. The first error is the end. Safe to cancel.
    pub(crate) async fn receive(&mut self) -> Vec<Result<A, End>> {
        let Some(responses) = self.responses.next().await else {
            return std::future::pending().await;
        };
        if !self.has_answered && matches!(responses.first(), Some(Ok(_))) {
            self.has_answered = true;
            self.client.failover().report_success(&self.link);
        }
        responses
    }

    pub(crate) fn has_answered(&self) -> bool {
        self.has_answered
    }

    /// Returns whether bytes have arrived since the last call. A large response can take long on a slow link.
    pub(crate) fn take_has_data(&self) -> bool {
        self.has_data.swap(false, Ordering::Relaxed)
    }

    /// Waits until the endpoint does not work while another one does. Probes it at the given interval, or by default
    /// as a call does that waits for its response.
    pub(crate) fn replaced(&self, interval: Option<Duration>) -> impl Future<Output = ()> + use<Q, A> {
        let (client, link) = (self.client.clone(), Arc::clone(&self.link));
        async move {
            let interval = interval.unwrap_or(HEAD_START);
            client.failover().replaced(&link, interval).await;
        }
    }

    /// Sends later calls to another endpoint, or at least over another connection. Pings notice a dead one too late.
    /// Unless a response has shown that the server has `checked_token`, it may be the token that it waits for.
    pub(crate) fn report_silence(&self, checked_token: bool) {
        self.link.reconnect(self.connection);
        self.client.failover().skip(&self.link);
        if !checked_token {
            self.client.doubt_token(self.logins);
        }
    }

    /// Judges the end of the stream, and leaves its endpoint if that may help.
    pub(crate) fn fail(&self, End { status, was_open }: End, streak: &mut Streak) -> Failure {
        let failover = self.client.failover();
        let status = self.link.dialer.alert().take().map_or(status, handshake_failure);
        streak.0 = if self.has_answered { 0 } else { streak.0 + 1 };
        if self.client.may_renew_token(status.message()) {
            return Failure::Token(status.into());
        }
        let may_resume = is_broken(&status)
            || (was_open && is_resumable(status.code()))
            || (is_wrong_endpoint(&status) && streak.0 < failover.len());
        let error = Error::from(status);
        if !may_resume && !error.is_transient() {
            return Failure::Permanent(error);
        }
        if !self.has_answered {
            failover.report(&self.link, &error.to_string());
        }
        failover.skip(&self.link);
        Failure::Transient(error)
    }

    /// Replaces the token of this stream for later ones.
    pub(crate) fn log_in(&self) -> impl Future<Output = Result<()>> + use<Q, A> {
        let (client, logins) = (self.client.clone(), self.logins);
        async move {
            let login = tokio::time::timeout(LOGIN_TIMEOUT, Box::pin(client.renew_token(logins)));
            login.await.unwrap_or(Err(Error::Timeout))
        }
    }
}
