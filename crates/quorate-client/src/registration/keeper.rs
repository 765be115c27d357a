//! The task that keeps a key registered.
//!
//! It chooses the ID of its lease, and keeps that ID when the lease has to be granted again. A grant can then be repeated
//! or canceled without leaving a lease behind, and the key is recognized in any snapshot that the cluster is restored from.

use crate::keys::{put, swap};
use crate::retry::{jitter, pause, random};
use crate::{Client, Error, KeyValue, Result};
use bytes::Bytes;
use client::{ClientBug, KeepAlive, Lapse};
use model::pb::etcdserverpb::{LeaseGrantRequest, PutRequest};
use model::{KeyRange, Rejection};
use seeded_bugs::seeded_bug;
use std::convert::Infallible;
use std::fmt;
use std::time::Duration;
use support::Backoff;
use tokio::sync::watch;
use tokio::time::Instant;

/// Whether a registration is in effect.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum RegistrationState {
    /// The key is written, and its lease was renewed within the TTL.
    Registered,
    /// The key may be gone because of this error. The registration keeps trying.
    Retrying(Error),
    /// Somebody else has overwritten the key with this. The registration returns when that is deleted.
    Displaced(KeyValue),
}

impl RegistrationState {
    /// Returns whether the state is [`RegistrationState::Registered`].
    pub fn is_registered(&self) -> bool {
        matches!(self, RegistrationState::Registered)
    }
}

impl fmt::Display for RegistrationState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RegistrationState::Registered => write!(f, "registered"),
            RegistrationState::Retrying(error) => write!(f, "trying to register again: {error}"),
            RegistrationState::Displaced(kv) => write!(
                f,
                "somebody else wrote this key at revision {}; waiting until it is deleted",
                kv.revision()
            ),
        }
    }
}

pub(super) struct Keeper {
    client: Client,
    key: Bytes,
    pub(super) lease: i64,
    pub(super) value: watch::Sender<Bytes>,
    pub(super) state: watch::Sender<RegistrationState>,
}

impl Keeper {
    pub(super) fn new(client: &Client, key: Bytes, value: Bytes) -> Keeper {
        Keeper {
            client: client.clone(),
            key,
            lease: (random() >> 1).cast_signed().max(1),
            value: watch::Sender::new(value),
            state: watch::Sender::new(RegistrationState::Registered),
        }
    }

    /// Writes the key, whoever has it.
    pub(super) async fn begin(&self) -> Result<KeepAlive> {
        let attempt = || async {
            // Without the permission to read, a deletion would go unnoticed.
            self.client.read(self.key.clone()).await?;
            let renewals = self.grant().await?;
            self.client.raw.put(self.put()).await.map(|_| renewals)
        };
        loop {
            match self.client.retries.persist(attempt).await {
                Err(error) if error.is(Rejection::LeaseNotFound) => {}
                result => return Ok(result?),
            }
        }
    }

    pub(super) async fn run(self, renewals: KeepAlive) {
        let longest = Duration::from_secs(3).min(self.client.ttl() / 3);
        let mut backoff = Backoff::new(Duration::from_millis(100), longest);
        let mut renewals = Ok(renewals);
        loop {
            let error = match renewals {
                Ok(renewals) => tokio::select! {
                    error = keep_lease(renewals) => error,
                    Err(error) = self.keep_key() => error,
                },
                Err(error) => Error::from(error),
            };
            if self.state.borrow().is_registered() {
                backoff.reset();
            }
            self.report(RegistrationState::Retrying(error));
            jitter(backoff.pause()).await;
            renewals = self.client.retries.persist(|| self.revive()).await;
        }
    }

    /// Tries the old lease first. It survives an outage of the whole cluster, so the key need never disappear.
    async fn revive(&self) -> client::Result<KeepAlive> {
        let sent = Instant::now();
        match self.client.raw.keep_alive_once(self.lease).await?.ttl {
            ..=0 => self.grant().await,
            ttl => Ok(self.renewals(sent, ttl)),
        }
    }

    async fn grant(&self) -> client::Result<KeepAlive> {
        let (raw, sent) = (&self.client.raw, Instant::now());
        let request = LeaseGrantRequest {
            id: self.lease,
            ttl: self.client.ttl_seconds.into(),
        };
        let ttl = match raw.lease_grant(request).await {
            // An earlier attempt has succeeded after all.
            Err(error) if error.is(Rejection::LeaseExists) => raw.keep_alive_once(self.lease).await?.ttl,
            granted => granted?.ttl,
        };
        Ok(self.renewals(sent, ttl))
    }

    fn renewals(&self, sent: Instant, ttl: i64) -> KeepAlive {
        let mut renewals = self.client.raw.with_timeout(None).keep_alive(self.lease);
        renewals.renewed(sent, ttl);
        renewals
    }

    /// Corrects the key after each change.
    #[seeded_bug(ClientBug::FightsOverKey, kv.lease() != Some(self.lease) => false)]
    async fn keep_key(&self) -> Result<Infallible> {
        let (client, mut value) = (&self.client, self.value.subscribe());
        loop {
            let wanted = value.borrow_and_update().clone();
            let (current, revision) = client.retries.persist(|| client.read(self.key.clone())).await?;
            match current {
                Some(kv) if kv.lease() != Some(self.lease) => self.report(RegistrationState::Displaced(kv)),
                Some(kv) if kv.value() == wanted => self.report(RegistrationState::Registered),
                current => {
                    client
                        .retries
                        .persist(|| client.raw.txn(swap(current.as_ref(), self.put())))
                        .await?;
                    continue;
                }
            }
            tokio::select! {
                result = self.may_have_changed(revision) => result?,
                _ = value.changed() => {}
            }
        }
    }

    /// Waits for a change of the key, or for a gap in the watch, after which a read is cheaper and safer than resuming.
    async fn may_have_changed(&self, revision: i64) -> Result<()> {
        let mut watcher = self.client.watcher(&KeyRange::Single(self.key.clone()), revision);
        loop {
            match watcher.next_or_interruption().await {
                Ok(Some(response)) if response.events.is_empty() => {}
                Ok(Some(_)) => return Ok(()),
                Err(error) if !error.is(Rejection::Compacted) => return Err(error.into()),
                _ => break,
            }
        }
        pause().await;
        Ok(())
    }

    fn put(&self) -> PutRequest {
        PutRequest {
            lease: self.lease,
            ..put(&self.key, &*self.value.borrow())
        }
    }

    fn report(&self, state: RegistrationState) {
        if self.state.borrow().to_string() == state.to_string() {
            return;
        }
        let key = self.key.escape_ascii();
        match state.is_registered() {
            true => tracing::info!(%key, "registered again"),
            false => tracing::warn!(%key, "{state}"),
        }
        self.state.send_replace(state);
    }
}

/// Renews a lease for as long as that works, and returns why it has stopped working.
async fn keep_lease(mut renewals: KeepAlive) -> Error {
    while let Ok(Some(_)) = renewals.next().await {}
    match renewals.lapse() {
        Lapse::Failed(error) => Error::from(error),
        Lapse::Gone => Error::Other(client::Error::SessionExpired),
        _ => Error::Unavailable("the lease was not renewed in time".to_owned()),
    }
}
