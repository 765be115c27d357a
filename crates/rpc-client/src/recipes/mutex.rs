//! etcd's lock recipe: the first key of a queue holds the lock.

use super::queue::Holder;
use crate::{Result, Session};
use bytes::Bytes;

/// A held lock. Lost when its session ends or its key is deleted, and released by [`Mutex::unlock`]. Dropping it does
/// not release it, and calls with the same session do not exclude each other.
pub struct Mutex(Holder);

impl Mutex {
    /// Waits until the session holds the lock `name`. A canceled call leaves the queue.
    pub async fn lock(session: &Session, name: &str) -> Result<Mutex> {
        Ok(Mutex(Holder::acquire(session, name, None).await?))
    }

    /// Like [`Mutex::lock`], but returns `None` instead of waiting for another client.
    pub async fn try_lock(session: &Session, name: &str) -> Result<Option<Mutex>> {
        Ok(Holder::try_acquire(session, name).await?.map(Mutex))
    }

    /// Returns the key of the holder.
    pub fn key(&self) -> &Bytes {
        &self.0.entry.key
    }

    /// Returns a revision at which the lock was held.
    pub fn revision(&self) -> i64 {
        self.0.revision
    }

    /// Returns the create revision of the key. It grows from holder to holder.
    pub fn fencing_token(&self) -> i64 {
        self.0.entry.created
    }

    /// Waits until another client may hold the lock: the key is deleted, or the lease was not renewed in time.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Releases the lock. Does nothing if it was lost before.
    pub async fn unlock(self) -> Result<()> {
        self.release().await.map(drop)
    }

    /// Like [`Mutex::unlock`]. Returns `false` if the lock was certainly lost before.
    pub async fn release(self) -> Result<bool> {
        self.0.leave().await
    }
}
