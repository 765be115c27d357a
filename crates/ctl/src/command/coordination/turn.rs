//! What `lock` and `elect` share: waiting in the queue, and staying first in it.

use super::lock_loss::Loss;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go::quote;
use crate::job::Signals;
use crate::print::Report;
use bytes::Bytes;
use lease::lock::{self, Queue};
use model::LeaseId;
use rpc_client::pb::etcdserverpb::RangeRequest;
use rpc_client::{Client, Session, outlast_outage};
use std::convert::Infallible;
use std::io::IsTerminal;
use std::time::Duration;

/// TTL of etcdctl's sessions, in seconds. It also stands in for a TTL that is not positive.
pub(super) const SESSION_TTL: i64 = 60;
/// A shorter wait is not worth a message.
const NOTICE_DELAY: Duration = Duration::from_millis(300);

/// Begins a session. From then on, SIGINT and SIGTERM are left to the caller.
pub(super) async fn begin(client: &Client, ttl: i64) -> Result<(Session, Signals)> {
    let mut signals = Signals::catch().map_err(Failure::io)?;
    tokio::select! {
        session = Session::begin(client, ttl) => Ok((session?, signals)),
        _ = signals.next() => Err(canceled(&mut signals)),
    }
}

/// Waits for a lock or a leadership. Adds the cause if the place in the queue is lost.
pub(super) async fn wait_for_turn<T>(
    session: &Session,
    name: &str,
    turn: impl Future<Output = rpc_client::Result<T>>,
) -> Result<T> {
    let result = tokio::select! {
        biased;
        result = turn => result,
        never = announce_wait(session, name) => match never {},
    };
    match result {
        Err(error @ rpc_client::Error::SessionExpired) => {
            Err(Loss::note(session, Duration::ZERO).explain(error).await)
        }
        result => Ok(result?),
    }
}

/// Tells a user at a terminal which key is first in the queue.
async fn announce_wait(session: &Session, name: &str) -> Infallible {
    let queue = Queue::new(name.as_bytes());
    while std::io::stderr().is_terminal() {
        tokio::time::sleep(NOTICE_DELAY).await;
        let response = session.client().range(queue.first()).await;
        let first = response.ok().and_then(|response| lock::found(&response).ok()?);
        let Some(first) = first.filter(|first| first.lease != session.lease()) else {
            continue;
        };
        let key = quote(&first.key);
        match first.key == queue.key(LeaseId(first.lease)) {
            true => print_error!("Waiting for {name}, which is held by {key}."),
            false => print_error!(
                "Waiting for {name}, which is blocked by {key}. Every older key under {name}/ has to be deleted first."
            ),
        }
        break;
    }
    std::future::pending().await
}

/// Prints the key of a lock or a leadership, and waits for SIGINT or SIGTERM.
pub(super) async fn hold(context: &Context, session: &Session, key: &Bytes, signals: &mut Signals) -> Result {
    let request = RangeRequest {
        key: key.clone(),
        ..Default::default()
    };
    let print = async {
        let response = outlast_outage(|| session.client().range(request.clone())).await?;
        if response.kvs.is_empty() {
            return Err(Failure::error("lock lost on init"));
        }
        context.print(Report::Get(&response))?;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        _ = signals.next() => Ok(()),
        failure = print => failure,
    }
}

/// Leaves the queue after a signal. Always fails.
pub(super) async fn cancel(context: &Context, session: Session, signals: &mut Signals) -> Result {
    leave(context, session).await;
    Err(canceled(signals))
}

/// Leaves the queue by revoking the lease.
pub(super) async fn leave(context: &Context, session: Session) {
    // Best effort: the lease expires anyway.
    _ = tokio::time::timeout(context.timeout, session.close()).await;
}

fn canceled(signals: &mut Signals) -> Failure {
    signals.attribute(Failure::error("context canceled"))
}
