//! Requests: token, deadline, and the outcome of writes.

use crate::background::Background;
use crate::error::is_token_rejection;
use crate::lease::waiter::Leases;
use crate::login::Logins;
use crate::retries::{Lane, Retries, random};
use crate::transport::direct::DirectChannel;
use crate::transport::failure::{handshake_failure, is_refused, outcome};
use crate::watch::multiplexer::Multiplexer;
use crate::{Error, Failover, Link, Options, Result, Retry, Route};
use api::etcdserverpb::auth_client::AuthClient;
use api::outcome::Outcome;
use model::Rejection;
use model::pb::etcdserverpb::AuthenticateRequest;
use prost::Message;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::{Code, Request, Response, Status};

/// Pause before a long-running task tries again.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);
/// Time limit of a login in the background.
const DOUBT_TIMEOUT: Duration = Duration::from_secs(5);

/// A client of a cluster. Cheap to clone. Clones share connections, streams and token.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    timeout: Option<Duration>,
    last_write: Arc<Mutex<Option<Outcome>>>,
    login: Login,
    route: Route,
}

/// The token that a call asks for when it must log in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Login {
    Ordinary,
    /// Without a quorum, a status token will do. See [`api::status_login`].
    Status,
}

struct Shared {
    options: Options,
    failover: Failover<()>,
    token: Mutex<Option<MetadataValue<Ascii>>>,
    logins: Logins,
    // Users rely on `Client` being unwind safe, and none of their code runs while these are being changed.
    watches: AssertUnwindSafe<[Background<Multiplexer>; 2]>,
    leases: AssertUnwindSafe<Background<Leases>>,
    retries: AssertUnwindSafe<Retries>,
    wakeups: AssertUnwindSafe<watch::Sender<()>>,
}

impl Shared {
    /// The endpoints are tried in the order of `addresses`.
    fn new(
        options: Options,
        addresses: &[String],
        token: Option<MetadataValue<Ascii>>,
    ) -> Result<Arc<Shared>> {
        let watches = || Multiplexer::new(options.credentials.is_some(), options.response_bytes_max);
        Ok(Arc::new(Shared {
            failover: Failover::new(addresses, &options, |_| Ok(()))?.with_direct_probes(),
            token: Mutex::new(token),
            logins: Logins::default(),
            watches: AssertUnwindSafe([watches(), watches()].map(Background::new)),
            leases: AssertUnwindSafe(Background::new(Leases::default())),
            retries: AssertUnwindSafe(Retries::default()),
            wakeups: AssertUnwindSafe(watch::Sender::new(())),
            options,
        }))
    }
}

impl Client {
    /// Prepares the connections. Connects at once if the options ask for it, or to fetch a token for the credentials.
    pub async fn connect(options: Options) -> Result<Client> {
        Client::connect_with(options.endpoints.clone(), options, Login::Ordinary).await
    }

    /// Like [`Client::connect`], but tries the endpoints in a random order, so that programs spread over the members.
    #[doc(hidden)]
    pub async fn connect_to_any(options: Options) -> Result<Client> {
        let mut addresses = options.endpoints.clone();
        addresses.sort_by_cached_key(|_| random());
        Client::connect_with(addresses, options, Login::Ordinary).await
    }

    /// Like [`Client::connect`], but the login also succeeds at a member of Quorate that has no quorum. [`Client::status`],
    /// [`Client::member_list`] and [`Client::overview`] then work. Other calls log in again, which needs a quorum.
    pub async fn connect_for_status(options: Options) -> Result<Client> {
        Client::connect_with(options.endpoints.clone(), options, Login::Status).await
    }

    async fn connect_with(addresses: Vec<String>, options: Options, login: Login) -> Result<Client> {
        let usable = options.usable(&addresses);
        let token = options.token.as_deref().map(header).transpose()?;
        let client = Client {
            timeout: options.timeout,
            last_write: Arc::default(),
            login,
            route: Route::Main,
            shared: Shared::new(options, &usable, token)?,
        };
        if client.shared.options.connect_first {
            client.failover().connect().await?;
        }
        client.within(client.authenticate()).await?;
        Ok(Client {
            login: Login::Ordinary,
            ..client
        })
    }

    /// Returns the same client with another timeout for each call.
    pub fn with_timeout(&self, timeout: Option<Duration>) -> Client {
        Client {
            timeout,
            ..self.clone()
        }
    }

    /// Returns the same client with a [`Client::last_write`] of its own, for one of several concurrent writes.
    pub fn with_own_outcome(&self) -> Client {
        Client {
            last_write: Arc::default(),
            ..self.clone()
        }
    }

    /// Returns a client with the same login and new connections, which belong to the current runtime.
    #[doc(hidden)]
    pub fn with_new_connections(&self) -> Result<Client> {
        let token = lock(&self.shared.token).clone();
        Ok(Client {
            shared: Shared::new(self.options().clone(), &self.failover().addresses(), token)?,
            ..self.with_own_outcome()
        })
    }

    /// Returns the same client for a call that a status token suffices for.
    pub(crate) fn for_status(&self) -> Client {
        Client {
            login: Login::Status,
            ..self.clone()
        }
    }

    /// Returns the same client with the connection and the watch stream of a route.
    pub(crate) fn on(&self, route: Route) -> Client {
        Client {
            route,
            ..self.clone()
        }
    }

    pub(crate) fn channel(&self, link: &Link<()>) -> DirectChannel {
        link.direct(self.route)
    }

    /// Returns the endpoints of the options.
    pub fn endpoints(&self) -> &[String] {
        &self.shared.options.endpoints
    }

    /// Returns the outcome of the last write of this client and its clones, for callers that write one request at a time.
    /// An error alone does not tell it: a timeout can end a call before or after its request was sent.
    pub fn last_write(&self) -> Option<Outcome> {
        *lock(&self.last_write)
    }

    pub(crate) fn options(&self) -> &Options {
        &self.shared.options
    }

    pub(crate) fn failover(&self) -> &Failover<()> {
        &self.shared.failover
    }

    pub(crate) fn watches(&self) -> &Background<Multiplexer> {
        &self.shared.watches[self.route as usize]
    }

    pub(crate) fn leases(&self) -> &Background<Leases> {
        &self.shared.leases
    }

    /// Changes when the machine wakes up, as long as the client has a [`KeepAlive`](crate::KeepAlive).
    pub(crate) fn wakeups(&self) -> &watch::Sender<()> {
        &self.shared.wakeups
    }

    /// Like [`outlast_outage`], for the handles of a program. Only a few of their calls run at a time, and only one
    /// during an outage. So `call` must not wait for anything but the cluster's response.
    #[doc(hidden)]
    pub async fn persist<A, F>(&self, lane: Lane, call: impl FnMut() -> F) -> Result<A>
    where
        F: Future<Output = Result<A>>,
    {
        self.shared.retries.persist(lane, call).await
    }

    /// Sends one request and returns the response. Retries where that is safe.
    pub(crate) async fn unary<Q, A, F>(
        &self,
        retry: Retry,
        request: Q,
        call: impl Fn(DirectChannel, Request<Q>) -> F,
    ) -> Result<A>
    where
        Q: Message + Clone,
        F: Future<Output = Result<Response<A>, Status>>,
    {
        self.record(retry, Outcome::NotApplied);
        let (bytes, bytes_max) = (request.encoded_len(), self.shared.options.request_bytes_max);
        if bytes > bytes_max {
            return Err(Error::Rejected {
                code: Code::ResourceExhausted,
                message: format!("trying to send message larger than max ({bytes} vs. {bytes_max})"),
            });
        }
        let attempt = |link: &Arc<Link<()>>| call(self.channel(link), self.request(request.clone()));
        let logins = self.logins();
        let result = self.within(self.authorized(retry, attempt)).await;
        if matches!(result, Err(Error::Timeout)) {
            self.doubt_token(logins);
        }
        result
    }

    /// Logs in again in the background. A token names an index of the log, and after a restore, etcd waits for that index
    /// instead of rejecting the token.
    pub(crate) fn doubt_token(&self, logins: u64) {
        if self.login == Login::Ordinary
            && self.options().credentials.is_some()
            && self.shared.logins.may_doubt()
        {
            let client = self.with_timeout(self.timeout.or(Some(DOUBT_TIMEOUT)));
            tokio::spawn(async move { client.within(client.renew_token(logins)).await });
        }
    }

    /// Opens a stream. The timeout applies until the server has accepted it.
    pub(crate) async fn open<Q, A, F>(
        &self,
        request: Q,
        call: impl Fn(DirectChannel, Request<Q>) -> F,
    ) -> Result<A>
    where
        Q: Clone,
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let attempt = |link: &Arc<Link<()>>| call(self.channel(link), self.request(request.clone()));
        self.within(self.authorized(Retry::Idempotent, attempt)).await
    }

    /// Makes a call, and repeats it after a new login if its token is rejected. Only shared streams do this themselves.
    pub(crate) async fn authorized<A, F>(
        &self,
        retry: Retry,
        attempt: impl Fn(&Arc<Link<()>>) -> F,
    ) -> Result<A>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        // Only one member knows a status token, and a concurrent call can change the endpoint after the login.
        let mut logins_left = if self.login == Login::Status { 3 } else { 1 };
        loop {
            let logins = self.logins();
            match self.retried(retry, &attempt).await {
                Err(Error::Rejected { message, .. }) if logins_left > 0 && self.may_renew_token(&message) => {
                    logins_left -= 1;
                    // Boxed, because most calls never get here.
                    Box::pin(self.renew_token(logins)).await?;
                }
                result => return result,
            }
        }
    }

    async fn retried<A, F>(&self, retry: Retry, attempt: &impl Fn(&Arc<Link<()>>) -> F) -> Result<A>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let refused = &AtomicBool::new(false);
        let observed = |link: Arc<Link<()>>| async move {
            self.record(retry, Outcome::Unknown);
            let result = attempt(&link).await;
            let result =
                result.map_err(|status| link.dialer.alert().take().map_or(status, handshake_failure));
            let failure = result.as_ref().err();
            self.record(retry, failure.map_or(Outcome::Applied, outcome));
            refused.fetch_or(failure.is_some_and(is_refused), Ordering::Relaxed);
            result.map(Response::into_inner)
        };
        let result = self.failover().call(retry, observed).await;
        result.map_err(|status| match Error::from(status) {
            // A member that refuses a request also closes the next connection, which does not tell the reason.
            error if error.is_unavailable() && refused.load(Ordering::Relaxed) => error.after_refusal(),
            error => error,
        })
    }

    fn record(&self, retry: Retry, outcome: Outcome) {
        if retry == Retry::Unsent {
            *lock(&self.last_write) = Some(outcome);
        }
    }

    /// Applies the timeout to a call with all its retries.
    async fn within<A>(&self, call: impl Future<Output = Result<A>>) -> Result<A> {
        match self.timeout {
            None => call.await,
            Some(timeout) => tokio::time::timeout(timeout, call)
                .await
                .unwrap_or(Err(Error::Timeout)),
        }
    }

    pub(crate) fn request<Q>(&self, message: Q) -> Request<Q> {
        let mut request = Request::new(message);
        if let Some(token) = lock(&self.shared.token).clone() {
            request.metadata_mut().insert("token", token);
        }
        if let Some(timeout) = self.timeout {
            request.set_timeout(timeout);
        }
        request
    }

    /// Returns whether a new token may fix an error with this message.
    pub(crate) fn may_renew_token(&self, message: &str) -> bool {
        self.shared.options.credentials.is_some() && is_token_rejection(message)
    }

    pub(crate) fn logins(&self) -> u64 {
        self.shared.logins.count()
    }

    /// Replaces the token that was current after this number of logins.
    pub(crate) async fn renew_token(&self, logins: u64) -> Result<()> {
        match self.login {
            // It must not wait for a login that needs a quorum.
            Login::Status => self.authenticate().await,
            Login::Ordinary => self.shared.logins.renew(logins, self.authenticate()).await,
        }
    }

    /// Fetches a token. Does nothing without credentials, or if authentication is disabled in the cluster.
    async fn authenticate(&self) -> Result<()> {
        let Some((name, password)) = self.shared.options.credentials.clone() else {
            return Ok(());
        };
        let request = AuthenticateRequest { name, password };
        let attempt = |link: &Arc<Link<()>>| {
            let (mut service, mut request) =
                (AuthClient::new(self.channel(link)), Request::new(request.clone()));
            if self.login == Login::Status {
                request
                    .metadata_mut()
                    .insert(api::status_login::HEADER, MetadataValue::from_static("true"));
            }
            async move { service.authenticate(request).await }
        };
        let token = match self.retried(Retry::Idempotent, &attempt).await {
            Ok(response) => Some(header(&response.token)?),
            Err(error) if error.is(Rejection::AuthNotEnabled) => None,
            Err(error) => return Err(error),
        };
        *lock(&self.shared.token) = token;
        Ok(())
    }
}

/// Repeats a call for as long as its error [is transient](Error::is_transient). It must be safe to execute twice.
pub async fn outlast_outage<A, F: Future<Output = Result<A>>>(mut call: impl FnMut() -> F) -> Result<A> {
    loop {
        match call().await {
            Err(error) if error.is_transient() => tokio::time::sleep(PAUSE).await,
            result => return result,
        }
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn header(token: &str) -> Result<MetadataValue<Ascii>> {
    token
        .parse()
        .map_err(|_| Error::Malformed("the token cannot be sent in a header".into()))
}
