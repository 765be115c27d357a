//! The task that keeps a key registered.
//!
//! It chooses the ID of its lease, and keeps that ID when the lease has to be granted again. A grant can then be repeated
//! or canceled without leaving a lease behind, and the key is recognized in any snapshot that the cluster is restored from.

use crate::keys::{put, swap};
use crate::retry::{jitter, pause, random};
use crate::{Client, Error, KeyValue, Result};
use bytes::Bytes;
use model::pb::etcdserverpb::{LeaseGrantRequest, PutRequest};
use model::{KeyRange, Rejection};
use rpc_client::{KeepAlive, Lapse, Moment, Notice, Route, Watcher};
use std::convert::Infallible;
use std::fmt;
use std::time::Duration;
use support::Backoff;
use tokio::sync::watch;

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
            let granted = self.grant().await?;
            self.client.raw.put(self.put()).await.map(|_| granted)
        };
        let (sent, ttl) = loop {
            match self.client.persist(attempt).await {
                Err(error) if error.is(Rejection::LeaseNotFound) => {}
                result => break result?,
            }
        };
        let mut renewals = self.client.raw.keep_alive(self.lease);
        renewals.granted(sent, ttl);
        Ok(renewals)
    }

    pub(super) async fn run(self, mut renewals: KeepAlive) {
        let longest = Duration::from_secs(3).min(self.client.ttl() / 3);
        let mut backoff = Backoff::new(Duration::from_millis(100), longest);
        let mut revived = Ok(());
        loop {
            let error = match revived {
                Ok(()) => tokio::select! {
                    error = keep_lease(&mut renewals) => error,
                    Err(error) = self.keep_key() => error,
                },
                Err(error) => Error::from(error),
            };
            if self.state.borrow().is_registered() {
                backoff.reset();
            }
            self.report(RegistrationState::Retrying(error));
            jitter(backoff.pause()).await;
            revived = self.revive(&mut renewals).await;
        }
    }

    /// Tries the old lease first. It survives an outage of the whole cluster, so the key need never disappear.
    async fn revive(&self, renewals: &mut KeepAlive) -> rpc_client::Result<()> {
        if !renewals.revive().await? {
            let (sent, ttl) = self.client.persist(|| self.grant()).await?;
            renewals.granted(sent, ttl);
        }
        Ok(())
    }

    /// Returns the TTL, and the time from which it counts.
    async fn grant(&self) -> rpc_client::Result<(Moment, i64)> {
        let (raw, sent) = (&self.client.raw, Moment::now());
        let request = LeaseGrantRequest {
            id: self.lease,
            ttl: self.client.ttl_seconds.into(),
        };
        let ttl = match raw.lease_grant(request).await {
            // An earlier attempt has succeeded after all.
            Err(error) if error.is(Rejection::LeaseExists) => raw.keep_alive_once(self.lease).await?.ttl,
            granted => granted?.ttl,
        };
        Ok((sent, ttl))
    }

    /// Corrects the key after each change.
    async fn keep_key(&self) -> Result<Infallible> {
        let (client, mut value) = (&self.client, self.value.subscribe());
        let mut watcher = None;
        loop {
            let wanted = value.borrow_and_update().clone();
            let (current, revision) = client.persist(|| client.read(self.key.clone())).await?;
            match current {
                Some(kv) if kv.lease() != Some(self.lease) => self.report(RegistrationState::Displaced(kv)),
                Some(kv) if kv.value() == wanted => self.report(RegistrationState::Registered),
                current => {
                    let write = || client.raw.txn(swap(current.as_ref(), self.put()));
                    client.persist(write).await?;
                    continue;
                }
            }
            let start = || client.watcher(Route::Main, &KeyRange::Single(self.key.clone()), revision);
            let changed = tokio::select! {
                changed = may_have_changed(watcher.get_or_insert_with(start)) => changed,
                _ = value.changed() => Ok(()),
            };
            match changed {
                Err(error) if error.is(Rejection::Compacted) => {
                    watcher = None;
                    pause().await;
                }
                changed => changed?,
            }
        }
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

/// Waits for a change of the key, or for a new stream, before which a restore may have changed it without an event.
async fn may_have_changed(watcher: &mut Watcher) -> rpc_client::Result<()> {
    while !matches!(
        watcher.next_notice().await?,
        Notice::Response(_) | Notice::Confirmed { .. }
    ) {}
    Ok(())
}

/// Renews a lease for as long as that works, and returns why it has stopped working.
async fn keep_lease(renewals: &mut KeepAlive) -> Error {
    while let Ok(Some(_)) = renewals.next().await {}
    match renewals.lapse() {
        Lapse::Failed(error) => Error::from(error),
        Lapse::Gone => Error::Other(rpc_client::Error::SessionExpired),
        _ => Error::Unavailable("the lease was not renewed in time".to_owned()),
    }
}
