//! What the task that renews leases reports to their handles.

use super::renewals::Renewals;
use crate::Error;
use crate::clock::Moment;
use model::pb::etcdserverpb::LeaseKeepAliveResponse;
use tokio::sync::{oneshot, watch};

/// The reason why a lease was not renewed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Lapse {
    /// No attempt got a response.
    Unanswered,
    /// The last attempt that ended had this error.
    Failed(Error),
    /// The cluster does not have the lease: it was revoked, or has expired.
    Gone,
}

/// A response, and when its request was sent.
pub(super) type Answer = (Moment, LeaseKeepAliveResponse);

/// A handle that waits for a renewal.
pub(crate) struct Waiter {
    pub(super) answer: oneshot::Sender<Answer>,
    pub(super) lapse: watch::Sender<Lapse>,
}

impl Waiter {
    pub(super) fn report(&self, error: &Error) {
        self.lapse.send_if_modified(|lapse| {
            *lapse = Lapse::Failed(error.clone());
            // Nobody acts on an outage, and each attempt during one would wake all handles.
            !error.is_transient()
        });
    }
}

/// The renewals of one client.
#[derive(Default)]
pub(crate) struct Leases {
    pub(super) renewals: Renewals<Waiter>,
    /// The stream stays open between the renewals of these handles.
    pub(super) handles: usize,
}
