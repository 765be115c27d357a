//! Requests that only the leader can serve.

use crate::Result;
use crate::state::core::Core;
use model::{MemberId, Rejection};
use std::time::Duration;

/// Interval between two attempts to reach a leader. An attempt has ended before it begins, so it does not depend on the
/// round trip.
const RETRY: Duration = Duration::from_millis(20);

impl Core {
    /// Runs a request on the leader, locally or remotely. Retries while there is no leader or the leader has changed.
    pub(crate) async fn forward_to_leader<T, Local, Remote>(
        &self,
        local: impl Fn() -> Local,
        remote: impl Fn(MemberId) -> Remote,
    ) -> Result<T>
    where
        Local: Future<Output = Result<T>>,
        Remote: Future<Output = Result<T>>,
    {
        let deadline = self.clock.now() + self.request_timeout();
        loop {
            let remaining = deadline.saturating_sub(self.clock.now());
            if remaining.is_zero() || self.is_stopping() {
                let rejection = if self.is_stopping() {
                    Rejection::Stopped
                } else if self.leader().is_none() {
                    Rejection::NoLeader
                } else {
                    Rejection::Timeout
                };
                return Err(rejection.into());
            }
            let changed = self.leadership.changed();
            let result = match self.leader() {
                None => None,
                Some(leader) if leader == self.member => tokio::time::timeout(remaining, local()).await.ok(),
                Some(leader) => {
                    // A leader that is frozen or cut off does not close its connections.
                    let replaced = async {
                        loop {
                            let changed = self.leadership.changed();
                            if *self.leadership.watch().borrow() != Some(leader) {
                                break;
                            }
                            changed.await;
                        }
                    };
                    tokio::select! {
                        biased;
                        result = tokio::time::timeout(remaining, remote(leader)) => result.ok(),
                        () = replaced => None,
                    }
                }
            };
            match result {
                Some(Ok(result)) => return Ok(result),
                // This member was the leader and has lost the quorum.
                Some(Err(crate::Error::Rejected(Rejection::Timeout))) if self.leader().is_none() => {}
                Some(Err(error)) if is_final(&error) => return Err(error),
                Some(Err(_)) | None => {}
            }
            // A new leader is asked at once.
            let _ = tokio::time::timeout(RETRY.min(remaining), changed).await;
        }
    }

    /// Confirms that a quorum follows this member, and waits until everything committed before the call is applied
    /// here.
    pub(crate) async fn confirm_leader_and_applied(&self) -> Result<()> {
        if !self.leads() {
            return Err(Rejection::NotPrimaryLessor.into());
        }
        self.read_barrier().await?;
        match self.leads() {
            true => Ok(()),
            false => Err(Rejection::NotPrimaryLessor.into()),
        }
    }
}

/// Returns whether a retry would fail with the same error.
fn is_final(error: &crate::Error) -> bool {
    match error {
        crate::Error::Rejected(rejection) => !matches!(
            rejection,
            Rejection::NotPrimaryLessor
                | Rejection::NoLeader
                | Rejection::NotLeader
                | Rejection::LeaderChanged
                | Rejection::Stopped
        ),
        crate::Error::QuotaExceeded(_) => true,
        // The connection to the leader broke, or it cannot read its store: it or the next leader may still succeed.
        crate::Error::DeadlineExceeded | crate::Error::Fault(_) => false,
    }
}
