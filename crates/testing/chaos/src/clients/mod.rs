//! The clients of a run. They report a violation as soon as they see it.

pub(crate) mod leases;
pub(crate) mod ledger;
mod list_history;
pub(crate) mod lists;
pub(crate) mod unusual;
pub(crate) mod watch;

use crate::history::{Check, History, Request};
use crate::security::{Entrances, PASSWORD, USER};
use etcd_client::{Client, ConnectOptions, GetOptions};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Timeout of a call. It is longer than that of a member, so that the member's error arrives.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns a client with a connection of its own. The member need not be running.
pub(crate) async fn connect(address: SocketAddr) -> Client {
    let client = Client::connect([format!("http://{address}")], Some(options())).await;
    client.expect("connections are made lazily")
}

/// Like [`connect`], but logs in if the cluster has users, and again whenever a call finds that the token is gone.
async fn log_in(entrances: Entrances) -> anyhow::Result<Client> {
    let Some(address) = entrances.login else {
        return Ok(connect(entrances.root).await);
    };
    let options = options().with_user(USER, PASSWORD).with_auto_token_refresh(true);
    Ok(Client::connect([format!("http://{address}")], Some(options)).await?)
}

fn options() -> ConnectOptions {
    ConnectOptions::new()
        .with_connect_timeout(Duration::from_secs(1))
        .with_keep_alive(Duration::from_secs(1), Duration::from_secs(5))
        .with_timeout(TIMEOUT)
}

/// Client of one member that makes one call after the other.
#[derive(Clone)]
pub(crate) struct Caller {
    pub client: Client,
    pub member: usize,
    pub history: Arc<History>,
    pause: Duration,
    has_token: bool,
    /// Whether a call must succeed unless a fault excuses it.
    is_strict: bool,
    /// Start of the previous call, if that has succeeded.
    last_success: Option<Duration>,
}

impl Caller {
    pub(crate) async fn new(testbed: &crate::testbed::Testbed, member: usize) -> anyhow::Result<Caller> {
        let shape = &testbed.plan.shape;
        Ok(Caller {
            client: log_in(testbed.hosts[member].entrances).await?,
            has_token: shape.is_secure,
            member,
            history: testbed.history.clone(),
            pause: testbed.options.pause(),
            // The exceptions of docs/about/guarantees.md#requests-in-flight: leaders that do not repeat writes, and members that need a snapshot.
            is_strict: shape.others == 0 && !shape.has_short_log,
            last_success: None,
        })
    }

    /// Makes a call and records it.
    async fn call<T>(
        &mut self,
        request: Request,
        call: impl Future<Output = Result<T, etcd_client::Error>>,
    ) -> Result<T, etcd_client::Error> {
        let (member, began) = (self.member, self.history.now());
        let result = call.await;
        self.history.call(request, member, began, result.is_ok());
        let previous = std::mem::replace(&mut self.last_success, result.is_ok().then_some(began));
        if let (Err(error), Some(since)) = (&result, previous)
            && self.is_strict
            && !self.history.excuses_request(member, since)
        {
            let text = format!(
                "{request:?} at m{member} from {began:.3?} has failed, although at most one other member was faulty"
            );
            self.history
                .violation(Check::Availability, format!("{text}: {error}"));
        }
        result
    }

    /// Waits before the next call.
    async fn rest(&self) {
        let factor = if self.last_success.is_some() { 1 } else { 3 };
        tokio::time::sleep(factor * self.pause).await;
    }

    /// Waits before the next attempt to open a stream. The library replaces a lost token only in calls with one response.
    async fn rest_after_stream(&self) {
        self.rest().await;
        if self.has_token {
            let local = GetOptions::new().with_serializable();
            let _ = self.client.clone().get("0", Some(local)).await;
        }
    }
}
