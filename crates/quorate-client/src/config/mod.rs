//! Settings as a Rust type.

mod deserializer;
mod problem;
mod scalar;
#[cfg(test)]
mod tests;
mod tree;

use crate::keys::bytes;
use crate::updates::{feed, latest};
use crate::{Cache, Client, Error, Result, Staleness, Updates};
use futures::StreamExt;
use model::KeyRange;
use serde::de::DeserializeOwned;
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;

/// The last valid settings. See [`Client::config`]. It is cheap to clone.
pub struct Config<T> {
    /// The settings, and what is wrong with newer ones.
    state: watch::Receiver<(Arc<T>, Option<Error>)>,
    cache: Cache,
}

/// # Configuration
impl Client {
    /// Reads settings into a type, and follows their changes.
    ///
    /// If `name` ends with a slash, each key below it is a field. Otherwise, it is one key with a document, which is
    /// read as by `quoratectl import`: JSON, also with comments, or YAML, also with merge keys. A key that ends in `.json`,
    /// `.yaml`, `.toml`, `.properties` or `.env` must have that format.
    ///
    /// | key below `config/shop/` | value | field |
    /// | --- | --- | --- |
    /// | `workers` | `8` | `workers: u32` |
    /// | `database/host` | `db1` | `database: Database`, which has `host: String` |
    /// | `hosts/0` and `hosts/1` | `a` and `b` | `hosts: Vec<String>` |
    /// | `ports` | `[80, 443]` | `ports: Vec<u16>` |
    /// | `limit` | empty, `null`, `~` or missing | `limit: Option<u32>`, which is `None` |
    ///
    /// If a setting is missing or invalid now, the call fails with [`Error::InvalidSetting`], which names its key. If
    /// that happens later, the last valid settings stay, and the error is logged and reported. For rules of your own, use
    /// serde's `try_from` attribute. Errors never show a value, which may be a password, so values are removed from your
    /// own messages too.
    ///
    /// With serde's `flatten`, `tag` and `untagged`, the type of a field isn't known while its key is read. `8080` and
    /// `true` then can't be strings, and `0.50` can't be a number. Store such settings as a document, as well as maps
    /// whose names contain a slash, and empty lists or structs that must not become `None`.
    pub async fn config<T: DeserializeOwned + Send + Sync + 'static>(&self, name: &str) -> Result<Config<T>> {
        let range = match name.ends_with('/') {
            true => KeyRange::prefix(bytes(name)),
            false => KeyRange::Single(bytes(name)),
        };
        let (cache, name) = (self.cache_range(range).await?, name.to_owned());
        let mut changes = cache.updates();
        let snapshot = changes
            .next()
            .await
            .map_or_else(|| cache.snapshot(), |first| first.snapshot);
        let first = Arc::new(deserializer::parse(&name, &snapshot)?);
        let state = feed((first, None), |state| async move {
            while let Some(change) = changes.next().await {
                if change.events.is_empty() {
                    continue;
                }
                match deserializer::parse(&name, &change.snapshot) {
                    Ok(settings) => _ = state.send_replace((Arc::new(settings), None)),
                    Err(error) => {
                        tracing::warn!(%error, "keeping the last valid settings");
                        state.send_modify(|(_, latest)| *latest = Some(error));
                    }
                }
            }
        });
        Ok(Config { state, cache })
    }
}

impl<T: Send + Sync + 'static> Config<T> {
    /// Returns the last valid settings, without asking the cluster.
    pub fn get(&self) -> Arc<T> {
        Arc::clone(&self.state.borrow().0)
    }

    /// Returns what is wrong with the settings in the cluster, if [`Config::get`] returns older ones.
    pub fn error(&self) -> Option<Error> {
        self.state.borrow().1.clone()
    }

    /// See [`Cache::staleness`].
    pub fn staleness(&self) -> Option<Staleness> {
        self.cache.staleness()
    }

    /// Returns an endless stream that starts with the current settings. After each change, it has the new settings or the
    /// reason why they were rejected. A slow reader skips to the latest valid ones.
    pub fn updates(&self) -> Updates<Result<Arc<T>>> {
        let mut delivered: Option<Arc<T>> = None;
        Updates::new(latest(self.state.clone()).flat_map(move |(settings, error)| {
            let previous = delivered.replace(Arc::clone(&settings));
            let is_new = previous.is_none_or(|previous| !Arc::ptr_eq(&previous, &settings));
            futures::stream::iter(is_new.then_some(Ok(settings)).into_iter().chain(error.map(Err)))
        }))
    }
}

impl<T> Clone for Config<T> {
    fn clone(&self) -> Config<T> {
        Config {
            state: self.state.clone(),
            cache: self.cache.clone(),
        }
    }
}

/// Shows the settings as their type does, which may hide passwords.
impl<T: fmt::Debug> fmt::Debug for Config<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Config").field(&self.state.borrow().0).finish()
    }
}
