//! Decides whether a call begins. The direct path, the services and JSON all ask [`admit`].

use super::connection::Connection;
use super::guard::RpcMetricsGuard;
use crate::shared::caller::is_status_login;
use crate::status::rejected;
use crate::transport::refusal::refusal;
use admission::memory::CallCharge;
use api::methods::{Learners, Rpc};
use http::{HeaderMap, HeaderValue};
use model::Rejection;
use std::time::Duration;
use tonic::Status;

/// Headers that decide whether a call is admitted.
#[derive(Clone, Copy)]
pub(crate) struct AdmissionHeaders<'a> {
    /// `client-api-version`.
    pub(crate) version: Option<&'a [u8]>,
    /// `hasleader`: whether the call must fail without a leader.
    pub(crate) needs_leader: bool,
    /// Whether the call is a login that needs no quorum, see [`api::status_login`].
    is_status_login: bool,
}

impl<'a> AdmissionHeaders<'a> {
    /// Creates them from the values of `client-api-version` and `hasleader`.
    pub(crate) fn new(version: Option<&'a [u8]>, has_leader: Option<&[u8]>) -> AdmissionHeaders<'a> {
        AdmissionHeaders {
            version,
            needs_leader: has_leader == Some(b"true"),
            is_status_login: false,
        }
    }

    pub(crate) fn of(method: Rpc, headers: &HeaderMap) -> AdmissionHeaders<'_> {
        let value = |name: &str| headers.get(name).map(HeaderValue::as_bytes);
        AdmissionHeaders {
            is_status_login: method == Rpc::Authenticate && is_status_login(headers),
            ..AdmissionHeaders::new(value("client-api-version"), value("hasleader"))
        }
    }
}

/// A call that may begin.
pub(super) struct Admitted {
    /// To be held until the response has been sent.
    pub(crate) charge: CallCharge,
    /// Time for which the call must wait first, because of the limits of its client.
    pub(crate) delay: Duration,
}

/// Runs the checks that precede every handler, in etcd's order: learner, client version, quorum, leader. Then come the
/// limits of the client, and its memory. etcd first checks whether its API is enabled, which mattered only for clusters
/// that mixed versions 2 and 3.
pub(super) fn admit(
    connection: &Connection,
    call: &RpcMetricsGuard,
    headers: AdmissionHeaders<'_>,
) -> Result<Admitted, Status> {
    let (rpc_thread, method) = (&*connection.rpc_thread, call.method);
    let node = &rpc_thread.shared.node;
    // With this check, our clients look for a member that can take their writes and watches.
    let is_probe = method == Rpc::HealthCheck && headers.needs_leader;
    if !node.is_voter_or_replica() && (is_probe || method.rules().learners == Learners::Refused) {
        return Err(rejected(Rejection::NotSupportedForLearner));
    }
    connection.version.count(rpc_thread, method, headers.version)?;
    if rpc_thread.shared.quorum_loss.refuses(method) && !headers.is_status_login {
        return Err(refusal());
    }
    if headers.needs_leader && rpc_thread.shared.lacks_leader_for(method) {
        return Err(rejected(Rejection::NoLeader));
    }
    let delay = match &call.account {
        Some(account) => account.admit(call.started)?,
        None => Duration::ZERO,
    };
    let charge = connection.client.memory.start_call()?;
    Ok(Admitted { charge, delay })
}

/// Fault: any call passes a member without a quorum, with the header of a status login.
#[cfg(test)]
#[test]
fn only_a_login_with_the_header_needs_no_quorum() {
    let mut headers = HeaderMap::new();
    assert!(!AdmissionHeaders::of(Rpc::Authenticate, &headers).is_status_login);
    headers.insert(api::status_login::HEADER, HeaderValue::from_static("true"));
    for method in Rpc::ALL.iter().copied() {
        let is_status_login = AdmissionHeaders::of(method, &headers).is_status_login;
        assert_eq!(is_status_login, method == Rpc::Authenticate, "{method:?}");
    }
}
