//! The task that renews all leases of a client on one stream.

use super::renewals::{Renewals, Stream};
use super::waiter::Waiter;
use crate::background::optional;
use crate::call::PAUSE;
use crate::clock::{Moment, report_wakeups};
use crate::duplex::{Duplex, End, Failure, Streak};
use crate::{Client, Error};
use api::etcdserverpb::lease_client::LeaseClient;
use futures::future::{BoxFuture, FutureExt};
use model::Rejection;
use model::pb::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

type LeaseStream = Duplex<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
type Responses = Vec<Result<LeaseKeepAliveResponse, End>>;

/// Pause after an error that the next attempt will probably get too.
const LONG_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Renewer {
    client: Client,
    current: Option<LeaseStream>,
    previous: Option<LeaseStream>,
    /// Looks for a better endpoint while a response is due.
    replaced: Option<BoxFuture<'static, ()>>,
    paused_until: Option<Instant>,
    streak: Streak,
    /// Whether the token is newer than the last response.
    has_logged_in: bool,
}

impl Renewer {
    pub(super) fn new(client: &Client) -> Renewer {
        Renewer {
            client: client.with_timeout(None),
            current: None,
            previous: None,
            replaced: None,
            paused_until: None,
            streak: Streak::default(),
            has_logged_in: false,
        }
    }

    pub(super) async fn run(self, began: Moment) {
        let wakeups = self.client.wakeups().clone();
        tokio::select! {
            () = self.renew() => {}
            () = report_wakeups(began, &wakeups) => {}
        }
    }

    async fn renew(mut self) {
        while !self.stop_if_idle() {
            self.send();
            let (late_at, next_at) = self.with(|renewals| (renewals.late_at(), renewals.next_request_at()));
            let (current, previous) = (self.current.as_mut(), self.previous.as_mut());
            tokio::select! {
                biased;
                responses = optional(current.map(Duplex::receive)) => self.receive(Stream::Current, responses).await,
                responses = optional(previous.map(Duplex::receive)) => self.receive(Stream::Previous, responses).await,
                () = optional(late_at.map(sleep_until)) => {
                    if let Some(stream) = &self.current {
                        stream.report_silence(stream.has_answered());
                    }
                    self.replace_current();
                }
                () = optional(self.replaced.as_mut()) => self.replace_current(),
                () = optional(self.paused_until.or(next_at).map(sleep_until)) => self.paused_until = None,
                () = self.client.leases().changed() => {}
            }
        }
    }

    fn stop_if_idle(&self) -> bool {
        self.client.leases().stop_if(|leases| {
            if leases.handles == 0 {
                leases.renewals = Renewals::default();
            }
            leases.handles == 0
        })
    }

    fn send(&mut self) {
        if !self.with(Renewals::needs_previous) {
            self.previous = None;
        }
        if self.paused_until.is_some() {
            return;
        }
        for id in self.with(|renewals| renewals.take_requests(Moment::now())) {
            let stream = self.current.get_or_insert_with(|| {
                Duplex::open(&self.client, |transport, request| {
                    async move { LeaseClient::new(transport).lease_keep_alive(request).await }.boxed()
                })
            });
            stream.send(LeaseKeepAliveRequest { id });
        }
        if self.replaced.is_none() && self.with(|renewals| renewals.late_at().is_some()) {
            self.replaced = self.current.as_ref().map(|stream| stream.replaced(None).boxed());
        }
    }

    async fn receive(&mut self, from: Stream, responses: Responses) {
        if from == Stream::Current {
            self.replaced = None;
        }
        let now = Moment::now();
        for response in responses {
            let response = match response {
                Ok(response) => response,
                Err(end) if from == Stream::Current => return self.fail(end).await,
                Err(_) => return self.with(|renewals| renewals.close(from)),
            };
            self.has_logged_in = false;
            if let Some((waiter, sent)) = self.with(|renewals| renewals.receive(from, response.id, now)) {
                _ = waiter.answer.send((sent, response));
            }
        }
    }

    fn replace_current(&mut self) {
        let stream = self.current.take();
        self.replaced = None;
        if self.with(Renewals::replace_current) {
            self.previous = stream;
        }
    }

    async fn fail(&mut self, end: End) {
        let Some(stream) = self.current.take() else {
            return;
        };
        let (error, pause) = match stream.fail(end, &mut self.streak) {
            Failure::Permanent(error) if error.is(Rejection::PermissionDenied) => {
                return self.with(|renewals| renewals.deny().map_or((), |waiter| waiter.report(&error)));
            }
            Failure::Token(error) if std::mem::take(&mut self.has_logged_in) => (Some(error), LONG_PAUSE),
            Failure::Token(_) => match stream.log_in().await {
                Ok(()) => {
                    self.has_logged_in = true;
                    (None, Duration::ZERO)
                }
                Err(error) if error.is_transient() => (Some(error), PAUSE),
                Err(error) => (Some(error), LONG_PAUSE),
            },
            Failure::Transient(error) => (Some(error), self.streak.pause(&self.client)),
            Failure::Permanent(error) => (Some(error), LONG_PAUSE),
        };
        self.close(error.as_ref(), pause);
    }

    fn close(&mut self, error: Option<&Error>, pause: Duration) {
        self.paused_until = Some(Instant::now() + pause);
        self.with(|renewals| {
            renewals.close(Stream::Current);
            if let Some(error) = error {
                renewals.waiters().for_each(|waiter| waiter.report(error));
            }
        });
    }

    fn with<A>(&self, access: impl FnOnce(&mut Renewals<Waiter>) -> A) -> A {
        self.client.leases().with(|leases| access(&mut leases.renewals))
    }
}
