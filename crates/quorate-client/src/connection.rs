//! The client, and the ways to create one.

use crate::revocation::{OwnedLease, Revocations};
use crate::{Error, Result};
use rpc_client::{Lane, Options, Outcome};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A client of a Quorate or etcd cluster. It is cheap to clone, and clones share their connections and their login.
#[derive(Clone)]
pub struct Client {
    pub(crate) raw: rpc_client::Client,
    revocations: Arc<Revocations>,
    pub(crate) ttl_seconds: u32,
}

impl Client {
    /// Connects to a cluster. List all of its members, as `host:port` or as URLs. Fails if none can be reached.
    ///
    /// The client uses one of them, chosen at random, until that fails.
    pub async fn connect(endpoints: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Client> {
        let endpoints = endpoints
            .into_iter()
            .map(|endpoint| endpoint.as_ref().to_owned())
            .collect();
        Client::connect_with(Options {
            endpoints,
            ..Options::default()
        })
        .await
    }

    /// Like [`Client::connect`], with TLS, a password or other timeouts. It always connects first.
    ///
    /// ```no_run
    /// # use quorate_client::{Client, Options, Tls};
    /// # async fn example(password: String) -> quorate_client::Result<()> {
    /// let client = Client::connect_with(Options {
    ///     endpoints: vec!["https://10.0.0.1:2379".into(), "https://10.0.0.2:2379".into()],
    ///     credentials: Some(("shop".into(), password)),
    ///     tls: Some(Tls { trusted_ca: Some("ca.pem".into()), ..Tls::default() }),
    ///     ..Options::default()
    /// })
    /// .await?;
    /// # Ok(()) }
    /// ```
    pub async fn connect_with(options: Options) -> Result<Client> {
        Ok(rpc_client::Client::connect_to_any(Options {
            connect_first: true,
            ..options
        })
        .await?
        .into())
    }

    /// Connects with the variables that `quoratectl` and `etcdctl` read: `ETCDCTL_ENDPOINTS`, `ETCDCTL_USER`,
    /// `ETCDCTL_PASSWORD`, `ETCDCTL_CACERT`, `ETCDCTL_CERT` and `ETCDCTL_KEY`. The default endpoint is `127.0.0.1:2379`.
    pub async fn from_env() -> Result<Client> {
        Client::connect_with(crate::environment::options(|name| std::env::var(name).ok())?).await
    }

    /// Returns the same client with another TTL, which is how long its registrations and locks outlive a crash of your
    /// program. The default is ten seconds. It is rounded up to whole seconds.
    #[must_use]
    pub fn with_ttl(&self, ttl: Duration) -> Client {
        Client {
            ttl_seconds: (ttl.as_secs_f64().ceil() as u32).max(1),
            ..self.clone()
        }
    }

    /// Returns the underlying client, which has transactions, administration and every other call of etcd's API.
    pub fn raw(&self) -> &rpc_client::Client {
        &self.raw
    }

    pub(crate) fn ttl(&self) -> Duration {
        Duration::from_secs(self.ttl_seconds.into())
    }

    pub(crate) fn own(&self, lease: i64) -> OwnedLease {
        OwnedLease::new(lease, &self.revocations)
    }

    /// Repeats a small call for as long as its error is transient. It must be safe to execute twice.
    pub(crate) async fn persist<A, F>(&self, call: impl FnMut() -> F) -> rpc_client::Result<A>
    where
        F: Future<Output = rpc_client::Result<A>>,
    {
        self.raw.persist(Lane::Ordinary, call).await
    }

    /// Sends a write, and tells from its failure whether it may have been applied.
    pub(crate) async fn write<A, F>(&self, call: impl FnOnce(rpc_client::Client) -> F) -> Result<A>
    where
        F: Future<Output = rpc_client::Result<A>>,
    {
        let raw = self.raw.with_own_outcome();
        call(raw.clone())
            .await
            .map_err(|error| match (error.into(), raw.last_write()) {
                (Error::Unavailable(cause), Some(Outcome::Unknown | Outcome::Applied)) => {
                    Error::UnknownOutcome(cause)
                }
                (Error::Other(cause), Some(Outcome::Unknown)) => Error::UnknownOutcome(cause.to_string()),
                (error, _) => error,
            })
    }
}

impl From<rpc_client::Client> for Client {
    fn from(raw: rpc_client::Client) -> Client {
        Client {
            revocations: Revocations::new(&raw),
            raw,
            ttl_seconds: 10,
        }
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("endpoints", &self.raw.endpoints())
            .finish_non_exhaustive()
    }
}
