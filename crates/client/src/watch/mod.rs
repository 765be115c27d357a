//! Watches that resume after a lost connection.

pub(crate) mod continuity;
pub mod progress;

use crate::call::PAUSE;
use crate::transport::failure::is_broken;
use crate::transport::link::require_leader;
use crate::{Client, Error, Link, ProgressCheck, Result, Retry, is_resumable, kv, outlast_outage};
use api::etcdserverpb::watch_client::WatchClient;
use continuity::Continuity;
use futures::StreamExt;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use progress::is_requested_report;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// A watch with its own stream. Ends when dropped.
pub struct Watcher {
    client: Client,
    request: WatchCreateRequest,
    stream: Option<WatchStream>,
    /// Received part of a fragmented response.
    fragments: Option<WatchResponse>,
    /// Whether the token must be renewed before the next stream.
    needs_login: bool,
    /// Rejected tokens since the last successful response.
    rejections: u32,
    /// The logins of the client before the last stream.
    logins: u64,
    continuity: Continuity,
}

struct WatchStream {
    link: Arc<Link<()>>,
    requests: mpsc::Sender<WatchRequest>,
    responses: Streaming<WatchResponse>,
    check: ProgressCheck,
    /// When to request the next progress report.
    progress_due: Instant,
    /// Whether the caller waits for a progress report. Requests and reports cannot be paired, because servers ignore
    /// some requests.
    is_report_owed: AtomicBool,
    /// Whether the last request for progress was not the caller's.
    is_report_own: AtomicBool,
}

impl WatchStream {
    /// Returns the next response, and requests progress while there is none.
    async fn receive(&mut self) -> Option<Result<WatchResponse, Status>> {
        loop {
            tokio::select! {
                biased;
                next = self.responses.next() => match next {
                    Some(Ok(response)) if !self.check.admit(&response) => {}
                    next => return next,
                },
                () = tokio::time::sleep_until(self.progress_due), if self.check.is_reliable() => {
                    self.progress_due = Instant::now() + self.check.request();
                    *self.is_report_own.get_mut() = true;
                    // A full queue has such a request already, and a closed stream ends the responses.
                    _ = self.requests.try_send(progress_request());
                }
            }
        }
    }

    /// Returns whether a response is a progress report that the caller has not asked for.
    fn hides(&mut self, response: &WatchResponse) -> bool {
        is_requested_report(response)
            && !std::mem::take(self.is_report_owed.get_mut())
            && *self.is_report_own.get_mut()
    }
}

/// Interval at which the endpoint of an idle watch is probed, if there are others.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// Logins in a row. A new token can be outdated at once by a change of users or roles.
const LOGINS_MAX: u32 = 3;

impl Client {
    /// Creates a watch. Sends nothing before the first [`Watcher::next`].
    ///
    /// The server ends the stream when it has no leader, and the watch then switches to another endpoint. A watch
    /// without events follows the revision of the cluster, so that it can resume after a compaction. If a restore
    /// has replaced the revisions that it has seen, it ends as if they were compacted.
    pub fn watch(&self, request: WatchCreateRequest) -> Watcher {
        Watcher {
            client: self.with_timeout(None),
            request,
            stream: None,
            fragments: None,
            needs_login: false,
            rejections: 0,
            logins: 0,
            continuity: Continuity::default(),
        }
    }
}

impl Watcher {
    /// Returns the next response: events, a progress report, or the confirmation that the watch was created. Reconnects
    /// after a lost connection, and then returns another confirmation. Safe to drop and call again.
    pub async fn next(&mut self) -> Result<WatchResponse> {
        loop {
            match self.next_or_interruption().await? {
                Some(response) => return Ok(response),
                None => tokio::time::sleep(PAUSE).await,
            }
        }
    }

    /// Like [`Watcher::next`], but returns `None` when the stream breaks. The next call reconnects without a pause.
    #[doc(hidden)]
    pub async fn next_or_interruption(&mut self) -> Result<Option<WatchResponse>> {
        loop {
            let stream = match &mut self.stream {
                Some(stream) => stream,
                None => {
                    let stream = Box::pin(self.connect()).await?;
                    self.stream.insert(stream)
                }
            };
            let (link, failover) = (Arc::clone(&stream.link), self.client.failover());
            let next = tokio::select! {
                biased;
                next = stream.receive() => next,
                () = failover.replaced(&link, PROBE_INTERVAL) => None,
            };
            match next {
                Some(Ok(response)) => {
                    let is_hidden = stream.hides(&response);
                    if is_requested_report(&response) && !stream.check.is_reliable() {
                        return Ok(Some(response));
                    }
                    if let Some(response) = self.accept(response)?.filter(|_| !is_hidden) {
                        return Ok(Some(response));
                    }
                }
                Some(Err(status)) if !is_resumable(status.code()) && !is_broken(&status) => {
                    if !self.retry_with_login(status.message()) {
                        return Err(status.into());
                    }
                }
                Some(Err(_)) | None => {
                    self.stream = None;
                    tracing::debug!(target: "quorate_client", endpoint = link.address(), "a watch was interrupted");
                    failover.skip(&link);
                    return Ok(None);
                }
            }
        }
    }

    /// Requests a progress report. [`Watcher::next`] returns it, with watch ID −1.
    pub async fn request_progress(&self) {
        if let Some(stream) = &self.stream {
            stream.is_report_owed.store(true, Ordering::Relaxed);
            stream.is_report_own.store(false, Ordering::Relaxed);
            // `next` handles a closed stream.
            _ = stream.requests.send(progress_request()).await;
        }
    }

    async fn connect(&mut self) -> Result<WatchStream> {
        self.fragments = None;
        let (client, create) = (&self.client, &self.request);
        if self.needs_login {
            outlast_outage(|| client.renew_token(self.logins)).await?;
            self.needs_login = false;
        }
        self.logins = client.logins();
        let bytes_max = client.options().response_bytes_max;
        let attempt = |link: &Arc<Link<()>>| {
            let (requests, receiver) = mpsc::channel(4);
            for request in ProgressCheck::opening(create.clone()) {
                // Cannot fail: the channel is new and has room.
                _ = requests.try_send(wrap(request));
            }
            let mut request = client.request(ReceiverStream::new(receiver));
            require_leader(&mut request);
            let mut service = WatchClient::new(link.channel()).max_decoding_message_size(bytes_max);
            let link = Arc::clone(link);
            async move {
                let response = service.watch(request).await?;
                Ok(response.map(|responses| WatchStream {
                    link,
                    requests,
                    responses,
                    check: ProgressCheck::default(),
                    progress_due: Instant::now() + ProgressCheck::INTERVAL,
                    is_report_owed: AtomicBool::new(false),
                    is_report_own: AtomicBool::new(false),
                }))
            }
        };
        // With a timeout, so that a token from before a restore is replaced. The stream then needs the new one too.
        let reader = client.with_timeout(Some(CHECK_TIMEOUT));
        outlast_outage(|| async {
            let (logins, opening) = (client.logins(), client.authorized(Retry::Idempotent, attempt));
            let stream = tokio::select! {
                biased;
                stream = opening => stream?,
                () = tokio::time::sleep(CHECK_TIMEOUT), if client.options().credentials.is_some() => {
                    reader.doubt_token(logins);
                    return Err(Error::Timeout);
                }
            };
            match self
                .continuity
                .check(create, |request| reader.range(request))
                .await?
            {
                Some(ended) => Err(Error::WatchEnded(Box::new(ended))),
                None => Ok(stream),
            }
        })
        .await
    }

    /// Prepares a new stream with a new token, if that may fix the error with this message. Returns whether it may.
    fn retry_with_login(&mut self, message: &str) -> bool {
        self.stream = None;
        self.rejections += 1;
        self.needs_login = self.rejections <= LOGINS_MAX && self.client.may_renew_token(message);
        self.needs_login
    }

    /// Records the progress of the watch. Returns `None` while fragments of the response are missing.
    fn accept(&mut self, mut response: WatchResponse) -> Result<Option<WatchResponse>> {
        if let Some(mut fragments) = self.fragments.take() {
            fragments.events.append(&mut response.events);
            fragments.fragment = response.fragment;
            response = fragments;
        }
        if response.fragment {
            self.fragments = Some(response);
            return Ok(None);
        }
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        if response.canceled {
            if self.retry_with_login(&response.cancel_reason) {
                return Ok(None);
            }
            return Err(Error::WatchEnded(Box::new(response)));
        }
        self.rejections = 0;
        self.continuity.observe(&response);
        let next = &mut self.request.start_revision;
        if let Some(last) = response.events.last() {
            *next = kv::event(last)?.kv.mod_revision + 1;
        } else if response.created {
            // Do not add 1: a change may have happened between the start of the watch and this response.
            if *next == 0 {
                *next = revision;
            }
        } else if revision >= *next {
            *next = revision + 1;
        }
        Ok(Some(response))
    }
}

fn progress_request() -> WatchRequest {
    wrap(RequestUnion::ProgressRequest(WatchProgressRequest {}))
}

fn wrap(request: RequestUnion) -> WatchRequest {
    WatchRequest {
        request_union: Some(request),
    }
}
