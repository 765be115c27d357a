//! Holds calls back until this member has found its first quorum.
//!
//! Its data may be older than what it served before its restart. But if the quorum is lost, it may also be the last copy, so
//! operators get its status and a snapshot.

use super::Shared;
use super::caller::is_status_login;
use crate::status::rejected;
use crate::transport::refusal::refusal;
use api::methods::{Method, Quorum};
use http::HeaderMap;
use model::Rejection;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;
use tonic::Status;

pub(crate) struct Opening {
    /// `None` if clients are served from the beginning.
    state: Option<watch::Receiver<bool>>,
    /// Spares every request the lock of `state`.
    has_opened: AtomicBool,
}

impl Opening {
    pub fn new(state: Option<watch::Receiver<bool>>) -> Opening {
        Opening {
            state,
            has_opened: AtomicBool::new(false),
        }
    }

    pub fn is_open(&self) -> bool {
        if self.has_opened.load(Ordering::Relaxed) {
            return true;
        }
        let is_open = self.state.as_ref().is_none_or(|state| *state.borrow());
        self.has_opened.fetch_or(is_open, Ordering::Relaxed);
        is_open
    }

    pub fn holds_back(&self, method: Method, headers: &HeaderMap) -> bool {
        let is_for_operators = || match method {
            Method::Authenticate => is_status_login(headers),
            _ => method == Method::Snapshot || api::status_login::accepts_token(method),
        };
        !self.is_open() && !is_for_operators()
    }
}

impl Shared {
    /// Waits until this member serves all calls. Refuses a client that can use another member.
    pub async fn opened(&self) -> Result<(), Status> {
        let Some(mut state) = self.opening.state.clone() else {
            return Ok(());
        };
        let mut phase = self.phase.clone();
        tokio::select! {
            biased;
            true = async { state.wait_for(|is_open| *is_open).await.is_ok() } => Ok(()),
            () = self.quorum_loss.wait_until_lost(Quorum::Always) => Err(refusal()),
            _ = phase.changed() => Err(rejected(Rejection::Stopped)),
        }
    }
}
