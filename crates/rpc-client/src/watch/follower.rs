//! The task that runs the stream of a client's watches on one route, and replaces it when it fails.

use super::liveness::{AUDIT_TIMEOUT, TICK};
use super::multiplexer::{Audit, Multiplexer};
use crate::background::optional;
use crate::call::PAUSE;
use crate::duplex::{Duplex, End, Failure, Streak};
use crate::transport::link::require_leader;
use crate::{Client, Error, Result, Route};
use api::etcdserverpb::watch_client::WatchClient;
use futures::future::{BoxFuture, FutureExt};
use model::pb::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

/// Interval at which the endpoint of the stream is probed, if there are others.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// Also replaces a token from before a restore, for which etcd would wait.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

type WatchStream = Duplex<WatchRequest, WatchResponse>;

/// Why a stream is given up.
enum Stop {
    Idle,
    LoggedIn,
    Ended(End),
    Interrupted(Error),
}

pub(super) async fn run(client: Client) {
    let (watches, mut streak) = (client.watches(), Streak::default());
    while !watches.stop_if(Multiplexer::reset_if_idle) {
        let mut stream = Duplex::open(&client, |transport, mut request| {
            require_leader(&mut request);
            // The limit is applied later, when it is known which watch the response is for.
            let mut service = WatchClient::new(transport).max_decoding_message_size(usize::MAX);
            async move { service.watch(request).await }.boxed()
        });
        let (cause, pause) = match follow(&client, &mut stream).await {
            Stop::Idle | Stop::LoggedIn => (None, Duration::ZERO),
            Stop::Interrupted(error) => (Some(error), PAUSE),
            Stop::Ended(end) => match stream.fail(end, &mut streak) {
                Failure::Transient(error) => (Some(error), streak.pause(&client)),
                Failure::Permanent(error) => {
                    watches.with(|watches| watches.fail(&error));
                    (None, PAUSE)
                }
                Failure::Token(rejection) => match stream.log_in().await {
                    Err(error) if error.is_transient() => (Some(error), PAUSE),
                    login => {
                        watches.with(|watches| watches.reject_token(&rejection));
                        if let Err(error) = login {
                            watches.with(|watches| watches.fail_login(&error));
                        }
                        (None, Duration::ZERO)
                    }
                },
            },
        };
        drop(stream);
        watches.with(|watches| watches.restart(cause.as_ref()));
        if let Some(cause) = cause {
            tracing::debug!(target: "quorate_client", %cause, "the watches were interrupted");
        }
        if !pause.is_zero() {
            sleep(pause).await;
        }
    }
}

async fn follow(client: &Client, stream: &mut WatchStream) -> Stop {
    let watches = client.watches();
    let mut ticks = interval_at(Instant::now() + TICK, TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut replaced = stream.replaced(None).boxed();
    let mut login: Option<BoxFuture<'_, Result<()>>> = None;
    let mut audit: Option<BoxFuture<'_, (Audit, Result<i64>)>> = None;
    loop {
        if watches.with(|watches| watches.is_idle()) {
            return Stop::Idle;
        }
        for request in watches.with(Multiplexer::take_requests) {
            stream.send(WatchRequest {
                request_union: Some(request),
            });
        }
        if login.is_none() && watches.with(|watches| watches.needs_login()) {
            login = Some(stream.log_in().boxed());
        }
        let had_answered = stream.has_answered();
        tokio::select! {
            responses = stream.receive() => {
                if !had_answered {
                    replaced = stream.replaced(Some(PROBE_INTERVAL)).boxed();
                }
                for response in responses {
                    if let Break(stop) = receive(client, response).await {
                        return stop;
                    }
                }
            }
            _ = ticks.tick() => {
                if !watches.with(|watches| watches.tick(stream.take_has_data())) {
                    // etcd 3.4 answers a request for progress without looking at the token.
                    stream.report_silence(watches.with(|watches| watches.has_confirmation()));
                    return Stop::Interrupted(Error::unavailable("the member has stopped sending changes"));
                }
                if audit.is_none() {
                    audit = watches.with(Multiplexer::take_audit).map(|audit| read(client, audit).boxed());
                }
            }
            (finished, found) = optional(audit.as_mut()) => {
                audit = None;
                if !watches.with(|watches| watches.audit(&finished, found)) {
                    return Stop::Interrupted(Error::unavailable("the revision of the cluster has gone back"));
                }
            }
            result = optional(login.as_mut()) => match result {
                Ok(()) => return Stop::LoggedIn,
                Err(error) if error.is_transient() => {
                    let again = stream.log_in();
                    login = Some(sleep(PAUSE).then(|()| again).boxed());
                }
                Err(error) => {
                    login = None;
                    watches.with(|watches| watches.fail_login(&error));
                }
            },
            () = &mut replaced => {
                return Stop::Interrupted(Error::unavailable("the member does not respond, or has no leader"));
            }
            () = watches.changed() => {}
        }
    }
}

async fn receive(client: &Client, response: Result<WatchResponse, End>) -> ControlFlow<Stop> {
    let response = match response {
        Ok(response) => response,
        Err(end) => return Break(Stop::Ended(end)),
    };
    let watches = client.watches();
    if let Some((continuity, key)) = watches.with(|watches| watches.take_check(&response)) {
        let reader = client.with_timeout(Some(CHECK_TIMEOUT));
        let request = WatchCreateRequest {
            key,
            start_revision: i64::MAX,
            ..WatchCreateRequest::default()
        };
        match Box::pin(continuity.check(&request, |request| reader.range(request))).await {
            Ok(None) => {}
            Ok(Some(ended)) => watches.with(|watches| watches.replace_history(ended)),
            Err(error) => return Break(Stop::Interrupted(error)),
        }
    }
    watches.with(|watches| watches.receive(response));
    Continue(())
}

async fn read(client: &Client, audit: Audit) -> (Audit, Result<i64>) {
    // Not behind the backlog that it measures. This also keeps a firewall from forgetting an idle main connection.
    let reader = client.on(Route::Main).with_timeout(Some(AUDIT_TIMEOUT));
    let response = reader.range(super::continuity::read_header(&audit.key)).await;
    (
        audit,
        response.map(|response| response.header.unwrap_or_default().revision),
    )
}
