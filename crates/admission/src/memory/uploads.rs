//! Lets large requests wait for memory that is only busy, as reads do.
//!
//! A waiting request keeps the part that has arrived, and its client can send another window meanwhile. So only a quarter
//! of the memory may be promised to waiting requests, which also keeps them from waiting for each other.

use super::account::Claim;
use super::charge::Charge;
use super::connection::{ConnectionMemory, UNREAD_BYTES};
use super::waiting::POLL_INTERVAL;
use api::status::rejected;
use model::Rejection;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tonic::Status;

/// Shorter than a write's timeout, so that its client learns that it was not applied.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The requests that wait.
#[derive(Default)]
pub(super) struct Uploads {
    line: tokio::sync::Mutex<()>,
    bytes: AtomicUsize,
}

/// A place among the waiting requests.
struct Place<'a>(&'a Uploads, usize);

impl Uploads {
    fn enter(&self, bytes: usize, bytes_max: usize) -> Option<Place<'_>> {
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        // Dropping it gives the bytes back.
        let place = Place(self, bytes);
        (before + bytes <= bytes_max).then_some(place)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.bytes.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl ConnectionMemory {
    /// Waits until a request that has arrived in part can be charged for all of its `bytes`.
    pub async fn charge_upload(
        self: Arc<Self>,
        part: Option<Charge>,
        bytes: usize,
    ) -> Result<Charge, Status> {
        let (uploads, busy) = (&self.account.uploads, || rejected(Rejection::TooManyRequests));
        let _place = uploads
            .enter(bytes + UNREAD_BYTES, self.limit() / 4)
            .ok_or_else(busy)?;
        let charge = part.map_or_else(|| self.charge(0), Ok)?;
        // The client now waits for the member, and has not stalled.
        charge.note_complete();
        let wait = async {
            let _turn = uploads.line.lock().await;
            while charge.resize_by_claim(bytes, Claim::Urgent).is_err() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        tokio::time::timeout(WAIT_MAX, wait).await.map_err(|_| busy())?;
        charge.note_progress();
        Ok(charge)
    }
}
