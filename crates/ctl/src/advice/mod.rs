//! Causes and remedies for common failures. The first line of an error keeps etcdctl's text, which scripts parse.

mod tls_probe;

use crate::context::Context;
use crate::exit::Failure;
use model::{Rejection, sentences};
use rpc_client::pb::etcdserverpb::StatusRequest;
use rpc_client::{Client, ConnectionFailure, Error, Outcome};
use std::time::Duration;

/// Time limit for asking an endpoint about its state after a timeout.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// A member that lags refuses requests with the same error as one without a leader. Neither tells how the others are.
pub(crate) const NO_LEADER: &str = "The member has no leader, or lags far behind it: 'quoratectl top' shows all members. If the \
                         others work, check this member's disk and network. If a majority is down, start the missing \
                         members. See docs/recover/outage.md#no-quorum";
const NO_RESPONSE: &str = "No endpoint responds in time. A member that accepts connections without responding is frozen, \
     overloaded, or waits for its first quorum since its start. See docs/recover/outage.md#no-member-responds";
const NO_LOGIN: &str = "Login timed out. Check that most members are running. If they are only slow, raise --dial-timeout. \
     See docs/recover/outage.md#no-member-responds";
pub(crate) const EXPECTS_TLS: &str = "The server expects TLS, or this is its peer port: use https:// with --cacert, and a client URL in --endpoints.";
const PEER_PORT: &str =
    "This looks like the peer port (2380 by default): set --endpoints to a client URL (2379 by default).";

/// Returns the advice for an error whose cause is certain.
pub(crate) fn known(error: &Error) -> Option<&'static str> {
    use ConnectionFailure::{
        CertificateRejected, CertificateRequired, RequestRefused, ServerExpectsTls, ServerLacksTls,
        UnknownHost, UntrustedServer,
    };
    Some(match (error.connection_failure(), error.rejection()) {
        (Some(RequestRefused), _) | (_, Some(Rejection::NoLeader)) => NO_LEADER,
        (Some(CertificateRequired), _) => "The server requires a client certificate: set --cert and --key.",
        (Some(CertificateRejected), _) => {
            "The server rejected the client certificate: check --cert and --key, and that the server trusts their CA. If the \
             certificate has expired or was revoked, you need a new one."
        }
        (Some(ServerExpectsTls), _) => EXPECTS_TLS,
        (Some(ServerLacksTls), _) => {
            "The server does not use TLS there: leave out https:// and the certificate flags."
        }
        (Some(UntrustedServer), _) => {
            "Set the CA that signed the server's certificate with --cacert, and use an address that the certificate has."
        }
        (Some(UnknownHost), _) => "Check the host name in --endpoints.",
        (_, Some(Rejection::UserEmpty)) => {
            "The cluster requires a login: set --user, or a client certificate with --cert and --key."
        }
        (_, Some(Rejection::NoSpace)) => {
            "The store has reached its quota: 'quoratectl top' shows how much of it is old revisions, and what to do. \
             Members with the setting compact-when-full discard old revisions by themselves."
        }
        _ => return None,
    })
}

/// Returns what to do about endpoints that cannot be reached. `are_given` is false for the default endpoint.
pub(crate) fn of_unreachable(error: &Error, are_given: bool) -> &'static str {
    known(error).unwrap_or(match are_given {
        true => "Check that the server is running and that --endpoints has its address.",
        false => {
            "Start the server, or set its address with --endpoints or the variable ETCDCTL_ENDPOINTS. With the \
             production setup, work on the machine that has quorate-setup/clients/root/env, and load that file."
        }
    })
}

/// Adds the cause and the remedy to the error of a command, if they are known.
pub(crate) async fn explain(context: &Context, failure: Failure) -> Failure {
    // An error of several lines has its advice already.
    let Some(error) = failure
        .request_error()
        .filter(|_| !failure.message().contains('\n'))
        .cloned()
    else {
        return failure;
    };
    let denial =
        (error.rejection() == Some(Rejection::PermissionDenied)).then(|| missing_permission(context));
    let advice = find(context, &error).await.or(denial.as_deref());
    failure
        .map_message(|message| message.replace(&error.to_string(), &short(&error)))
        .with_line(advice)
}

/// Names the user, who often comes from the environment.
fn missing_permission(context: &Context) -> String {
    let (who, name) = match context.user() {
        Some(user) => (format!("The user {user}"), user),
        None => ("The user of the certificate or token".to_owned(), "NAME"),
    };
    format!(
        "{who} has no permission for these keys or this command. 'quoratectl user get {name}' lists the user's roles, \
         and 'quoratectl role get ROLE' their keys."
    )
}

/// Returns the advice for an error.
pub(crate) async fn find(context: &Context, error: &Error) -> Option<&'static str> {
    match known(error) {
        None if has_unclear_cause(error) => {
            let (lacks_tls, advice) = tokio::join!(lacks_tls(context), probe(context, is_timeout(error)));
            if lacks_tls { Some(EXPECTS_TLS) } else { advice }
        }
        known => known,
    }
}

/// Replaces the nested errors of a failed connection, which name the layers of the transport. Errors of TLS keep their
/// text, which has the cause.
fn without_transport_errors(error: &Error) -> Error {
    let message = match error.connection_failure() {
        _ if !matches!(error, Error::Rejected { .. }) => return error.clone(),
        Some(ConnectionFailure::RequestRefused) => Rejection::NoLeader.message(),
        Some(ConnectionFailure::Refused) => "connection refused",
        Some(ConnectionFailure::Unresponsive) => "the member has stopped responding",
        Some(ConnectionFailure::Broken) => "the connection to the member failed",
        _ => return error.clone(),
    };
    Error::Rejected {
        code: (model::Code::Unavailable as i32).into(),
        message: message.to_owned(),
    }
}

/// Returns an error as etcdctl prints it, but with a failed connection in plain words.
pub(crate) fn short(error: &Error) -> String {
    without_transport_errors(error).to_string()
}

/// Like [`short`], without the code of gRPC, which does not help users.
pub(crate) fn without_code(error: &Error) -> String {
    sentences::status_message(&short(error)).to_owned()
}

/// Returns an error for a screen or a page: without codes, and without Go's words for a timeout.
pub(crate) fn plain(error: &Error) -> String {
    match error {
        Error::Timeout => "no response in time".to_owned(),
        error => without_code(error),
    }
}

fn is_timeout(error: &Error) -> bool {
    matches!(error, Error::Timeout) || error.connection_failure() == Some(ConnectionFailure::TimedOut)
}

/// Returns whether an error is a symptom of an outage or of a wrong endpoint.
fn has_unclear_cause(error: &Error) -> bool {
    use Rejection::{LeaderChanged, LeaderTransferTimeout, NoLeader, Stopped, UnhealthyCluster};
    match error.rejection() {
        Some(LeaderChanged | NoLeader | Stopped | UnhealthyCluster) => false,
        Some(LeaderTransferTimeout) => true,
        _ => is_timeout(error) || error.is_unavailable() || error.is_unimplemented(),
    }
}

/// Returns what is known about the write of a failed command, unless the error is a rejection, which tells that.
pub(crate) fn outcome(context: &Context, failure: &Failure) -> Option<&'static str> {
    let is_outage = |error| has_unclear_cause(error) || matches!(error, &Error::Unreachable(_));
    let is_outage = failure.request_error().is_some_and(is_outage);
    match context.last_client().and_then(|client| client.last_write()) {
        Some(Outcome::Unknown) => Some(
            "The outcome is unknown: the write may have been applied, or may still be. Check before you repeat it.",
        ),
        Some(Outcome::Applied) => Some("The write was applied before this error."),
        Some(Outcome::NotApplied) | None => is_outage.then_some("The write was not applied."),
    }
}

/// Returns whether an endpoint that is used without TLS requires it.
pub(crate) async fn lacks_tls(context: &Context) -> bool {
    let has_tls = context.options().tls.is_some();
    let plain = context
        .endpoints
        .iter()
        .filter_map(|endpoint| match endpoint.split_once("://") {
            Some((scheme, address)) => (scheme == "http").then_some(address.trim_end_matches('/')),
            None => (!has_tls).then_some(endpoint.as_str()),
        });
    futures::future::join_all(plain.map(tls_probe::requires_tls))
        .await
        .contains(&true)
}

/// Returns the advice for TLS settings with which no endpoint can be used. Unlike an outage, this does not end by itself.
pub(crate) async fn of_tls(context: &Context, client: &Client, timeout: Duration) -> Option<&'static str> {
    use ConnectionFailure::{CertificateRejected, CertificateRequired, ServerLacksTls, UntrustedServer};
    if lacks_tls(context).await {
        return Some(EXPECTS_TLS);
    }
    let status = tokio::time::timeout(timeout, client.status(StatusRequest {})).await;
    let error = status.ok()?.err()?;
    match error.connection_failure()? {
        CertificateRejected | CertificateRequired | ServerLacksTls | UntrustedServer => known(&error),
        _ => None,
    }
}

/// Asks the endpoints for their state, if the error can have several causes.
async fn probe(context: &Context, has_timed_out: bool) -> Option<&'static str> {
    let status = async {
        let client = match context.last_client() {
            Some(client) => client,
            None => context.status_client().await.ok()?,
        };
        Some(client.status(StatusRequest {}).await)
    };
    let limit = if has_timed_out {
        // The client needs time to pass each endpoint that hangs.
        PROBE_TIMEOUT * (2 * context.endpoints.len().clamp(1, 5) as u32 - 1)
    } else {
        context.timeout
    };
    match tokio::time::timeout(limit, status).await.ok().flatten() {
        Some(Ok(status)) => (status.leader == 0).then_some(NO_LEADER),
        Some(Err(error)) => of_endpoint(&error),
        // The question needs a login too.
        None if has_timed_out && context.user().is_some() && context.last_client().is_none() => {
            Some(NO_LOGIN)
        }
        None => has_timed_out.then_some(NO_RESPONSE),
    }
}

/// Returns the advice for the error of a method that every client port serves.
pub(crate) fn of_endpoint(error: &Error) -> Option<&'static str> {
    match error.is_unimplemented() {
        true => Some(PEER_PORT),
        false => known(error),
    }
}

/// Returns the reason of a failure in a message that names the endpoint already.
pub(crate) fn reason(error: &Error) -> String {
    match error {
        Error::Unreachable(endpoints) if endpoints.len() == 1 => endpoints[0].reason.clone(),
        error => short(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_connections_are_described_in_plain_words() {
        let shown = |message: &str| plain(&tonic_error(message));
        let lost = "h2 protocol error: error reading a body from connection: Connection reset by peer (os error 104)";
        assert_eq!(shown(lost), "the connection to the member failed");
        assert_eq!(
            shown("transport error: Connection refused (os error 111)"),
            "connection refused"
        );
        let tls = "transport error: invalid peer certificate: Expired";
        assert_eq!(shown(tls), tls);
        assert_eq!(plain(&Error::Timeout), "no response in time");
    }

    fn tonic_error(message: &str) -> Error {
        Error::Rejected {
            code: 14.into(),
            message: message.into(),
        }
    }

    #[test]
    fn a_refusal_is_one_short_error() {
        let nested = tonic_error(
            "rpc error: code = Unavailable desc = h2 protocol error; a member refuses requests, probably because it has no \
             leader or lags",
        );
        assert_eq!(
            (known(&nested), &*short(&nested)),
            (Some(NO_LEADER), "etcdserver: no leader")
        );
        let other = Error::Rejected {
            code: 2.into(),
            message: "lessor is not primary".into(),
        };
        assert_eq!(
            (known(&other), &*short(&other)),
            (None, "rpc error: code = Unknown desc = lessor is not primary")
        );
    }

    #[test]
    fn a_name_in_an_error_does_not_change_the_advice() {
        let reason = "invalid peer certificate: certificate not valid for name \"alertmanager\"".to_owned();
        let error = Error::Unreachable(vec![rpc_client::Unreachable {
            endpoint: "alertmanager:2379".to_owned(),
            reason,
        }]);
        assert!(of_unreachable(&error, true).contains("--cacert"));
        let quota = Error::Rejected {
            code: 8.into(),
            message: "prefix /transport error/ is full".into(),
        };
        assert_eq!(
            (known(&quota), &*plain(&quota)),
            (None, "prefix /transport error/ is full")
        );
    }
}
