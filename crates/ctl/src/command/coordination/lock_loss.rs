//! The cause of a lost lock or leadership.

use crate::advice;
use crate::exit::Failure;
use model::Rejection;
use rpc_client::pb::etcdserverpb::{LeaseTimeToLiveRequest, StatusRequest};
use rpc_client::{Lapse, Session};
use std::fmt::Display;
use std::time::Duration;

/// Time limit for asking the cluster about the cause.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const LEASE_GONE: &str = "The lease was revoked, or has expired.";
const UNANSWERED: &str = "The cluster has not answered the renewals of the lease in time.";

/// The state of a session when its key was lost.
pub(crate) struct Loss<'a> {
    session: &'a Session,
    lapse: Option<Lapse>,
}

impl<'a> Loss<'a> {
    /// Records the state at once, because a late renewal would hide it. `margin` is the time before the end of the
    /// lease at which the key counts as lost.
    pub(crate) fn note(session: &'a Session, margin: Duration) -> Loss<'a> {
        Loss {
            session,
            lapse: session.lapse(margin),
        }
    }

    /// Returns a failure with the cause in a line after `message`.
    pub(crate) async fn explain(self, message: impl Display) -> Failure {
        let cause = match &self.lapse {
            Some(Lapse::Gone) => LEASE_GONE.to_owned(),
            Some(Lapse::Failed(error)) => describe(error),
            Some(_) => self.silence().await,
            None => self.deletion().await.to_owned(),
        };
        Failure::error(message).with_line(Some(&cause))
    }

    /// Returns what is known about renewals without a response.
    async fn silence(&self) -> String {
        let client = self.session.client().with_timeout(Some(PROBE_TIMEOUT));
        match client.status(StatusRequest {}).await {
            Ok(status) if status.leader == 0 => format!("{UNANSWERED}\n{}", advice::NO_LEADER),
            _ => UNANSWERED.to_owned(),
        }
    }

    /// Returns why a key is gone although the last renewal has succeeded.
    async fn deletion(&self) -> &'static str {
        let request = LeaseTimeToLiveRequest {
            id: self.session.lease(),
            keys: false,
        };
        let client = self.session.client().with_timeout(Some(PROBE_TIMEOUT));
        match client.lease_time_to_live(request).await {
            Ok(lease) if lease.ttl < 0 => LEASE_GONE,
            Ok(_) => "The key was deleted.",
            Err(_) => "The key was deleted, or its lease has ended.",
        }
    }
}

fn describe(error: &rpc_client::Error) -> String {
    let advice = if error.is(Rejection::AuthFailed) {
        Some("The password has changed, or the user was deleted.")
    } else if error.is(Rejection::PermissionDenied) {
        Some("The user has lost a role or a permission.")
    } else {
        advice::of_endpoint(error)
    };
    let error = advice::short(error);
    let advice = advice.map(|advice| format!("\n{advice}")).unwrap_or_default();
    format!("The lease could not be renewed: {error}{advice}")
}
