//! One endpoint of a cluster: its connections, and whether it works.

use super::connection::{Dialer, lazy_channel, origin, transport};
use super::direct::DirectChannel;
use crate::{Options, Result};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// The connection to one endpoint of a [`Failover`](crate::Failover), with data of its user.
pub struct Link<T> {
    address: String,
    transport: Endpoint,
    pub(crate) dialer: Dialer,
    state: Mutex<State>,
    /// Held during a probe, so that concurrent calls share its result.
    probing: tokio::sync::Mutex<()>,
    data: T,
}

struct State {
    channel: Channel,
    /// What a `Client` uses instead, for each [`Route`]. Probes take the same way as calls.
    direct: [DirectChannel; 2],
    probes_directly: bool,
    /// The number of channels that came before it.
    connection: u64,
    /// The last finding, and the time until which it holds.
    health: Option<(Health, Instant)>,
}

/// One of a client's two connections to an endpoint. Each is opened by its first request.
///
/// TCP delivers in order, so on a slow link, a second stream would still wait for the events that are under way.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Route {
    /// Calls, renewals, and the watches of the client's own keys, which tell it that it has lost a lock.
    Main,
    /// All other watches. Their backlog can be of any size.
    Events,
}

/// State of an endpoint that does not hang.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Health {
    Works,
    /// It responds, but has no leader, is a learner, or lacks the health service.
    Limited,
    Unreachable,
}

impl<T> Link<T> {
    pub(crate) fn new(address: &str, options: &Options, data: T) -> Result<Link<T>> {
        let dialer = Dialer::new(address, options, "h2")?;
        let transport = transport(address, &dialer, options)?;
        let direct = DirectChannel::new(&dialer, origin(address, &dialer)?, options);
        Ok(Link {
            address: address.to_owned(),
            state: Mutex::new(State {
                channel: lazy_channel(&transport, &dialer),
                direct: [direct.another(), direct],
                probes_directly: false,
                connection: 0,
                health: None,
            }),
            transport,
            dialer,
            probing: tokio::sync::Mutex::new(()),
            data,
        })
    }

    /// Returns the address of the endpoint.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the channel that all calls share.
    pub fn channel(&self) -> Channel {
        self.state().channel.clone()
    }

    pub(crate) fn direct(&self, route: Route) -> DirectChannel {
        self.state().direct[route as usize].clone()
    }

    pub(crate) fn probe_directly(&self) {
        self.state().probes_directly = true;
    }

    /// Returns the data of the user.
    pub fn data(&self) -> &T {
        &self.data
    }

    /// Names the connection that calls use now.
    pub(crate) fn connection(&self) -> u64 {
        self.state().connection
    }

    /// Uses new connections for later calls, unless this one has been replaced already. A network can drop the packets
    /// of one connection without closing it.
    pub(crate) fn reconnect(&self, failed: u64) {
        let mut state = self.state();
        if state.connection == failed {
            state.connection += 1;
            state.direct = state.direct.each_ref().map(DirectChannel::another);
            state.channel = lazy_channel(&self.transport, &self.dialer);
        }
    }

    /// Returns the state of the endpoint, if that is known without a probe.
    pub(crate) fn health(&self) -> Option<Health> {
        let (health, until) = self.state().health?;
        (Instant::now() < until).then_some(health)
    }

    pub(crate) fn record(&self, health: Health) {
        let valid = Duration::from_millis(if health == Health::Works { 500 } else { 100 });
        self.state().health = Some((health, Instant::now() + valid));
    }

    pub(crate) fn forget_health(&self) {
        self.state().health = None;
    }

    /// Asks the endpoint whether it has a leader. The health service needs no login, so no denied request is logged.
    pub(crate) async fn probe(&self) -> Health {
        if let Some(health) = self.health() {
            return health;
        }
        let _probing = self.probing.lock().await;
        if let Some(health) = self.health() {
            return health;
        }
        let mut request = tonic::Request::new(HealthCheckRequest::default());
        require_leader(&mut request);
        let probes_directly = self.state().probes_directly;
        let response = match probes_directly {
            true => HealthClient::new(self.direct(Route::Main)).check(request).await,
            false => HealthClient::new(self.channel()).check(request).await,
        };
        let health = match response {
            Ok(response) if response.get_ref().status() == ServingStatus::Serving => Health::Works,
            Err(status) if super::failure::is_broken(&status) => Health::Unreachable,
            _ => Health::Limited,
        };
        self.record(health);
        health
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes a call fail when the member has no leader.
pub(crate) fn require_leader<Q>(request: &mut tonic::Request<Q>) {
    let value = MetadataValue::from_static("true");
    request.metadata_mut().insert("hasleader", value);
}
