//! Causes and remedies for common failures. The first line of an error keeps etcdctl's text, which scripts parse.

mod tls_probe;

use crate::context::Context;
use crate::exit::Failure;
use client::Outcome;
use client::pb::etcdserverpb::StatusRequest;
use model::Rejection;
use std::time::Duration;

/// Time limit for asking an endpoint about its state after a timeout.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// A member that lags refuses requests with the same error as one without a leader. Neither tells how the others are.
pub const NO_LEADER: &str = "The member has no leader, or lags far behind it: 'quoratectl top' shows all members. If the \
                         others work, check this member's disk and network. If a majority is down, start the missing \
                         members. See docs/emergency.md#no-quorum";
const NO_RESPONSE: &str = "No endpoint responds in time. A member that accepts connections without responding is frozen, \
     overloaded, or waits for its first quorum since its start. See docs/emergency.md#no-member-responds";
const NO_LOGIN: &str = "Login timed out. Check that most members are running. If they are only slow, raise --dial-timeout. \
     See docs/emergency.md#no-member-responds";
pub const EXPECTS_TLS: &str = "The server expects TLS, or this is its peer port: use https:// with --cacert, and a client URL in --endpoints.";
const PEER_PORT: &str =
    "This looks like the peer port (2380 by default): set --endpoints to a client URL (2379 by default).";

/// Parts of errors whose cause is certain, and the advice. The first match counts.
const KNOWN: &[(&str, &str)] = &[
    ("etcdserver: no leader", NO_LEADER),
    (
        "CertificateRequired",
        "The server requires a client certificate: set --cert and --key.",
    ),
    (
        "received fatal alert",
        "The server rejected the client certificate: check --cert and --key, and that the server trusts their CA.",
    ),
    ("try https://", EXPECTS_TLS),
    (
        "InvalidContentType",
        "The server does not use TLS there: leave out https:// and the certificate flags.",
    ),
    (
        "etcdserver: user name is empty",
        "The cluster requires a login: set --user, or a client certificate with --cert and --key.",
    ),
    (
        "etcdserver: mvcc: database space exceeded",
        "The store has reached its quota: 'quoratectl top' shows how much of it is old revisions, and what to do. \
         Members with the setting compact-when-full discard old revisions by themselves.",
    ),
];

/// Adds the cause and the remedy to the error of a command, if they are known.
pub async fn explain(context: &Context, failure: Failure) -> Failure {
    // An error of several lines has its advice already.
    let Some(message) = failure.message.as_ref().filter(|text| !text.contains('\n')) else {
        return failure;
    };
    let denial = message.contains(Rejection::PermissionDenied.message());
    let denial = denial.then(|| missing_permission(context));
    let advice = find(context, message).await.or(denial.as_deref());
    let message = Some(without_transport_errors(message));
    Failure { message, ..failure }.with_line(advice)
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
pub async fn find(context: &Context, message: &str) -> Option<&'static str> {
    match known(message) {
        None if has_unclear_cause(message) => {
            let (lacks_tls, advice) = tokio::join!(lacks_tls(context), probe(context, message));
            if lacks_tls { Some(EXPECTS_TLS) } else { advice }
        }
        known => known,
    }
}

/// Returns the advice for an error whose text tells the cause.
fn known(message: &str) -> Option<&'static str> {
    if is_refusal(message) {
        return Some(NO_LEADER);
    }
    let found = KNOWN.iter().find(|(part, _)| message.contains(part));
    found.map(|(_, advice)| *advice)
}

fn is_refusal(message: &str) -> bool {
    message.contains("a member refuses requests")
}

/// Replaces the nested errors of a failed connection, which name the layers of the transport.
pub fn without_transport_errors(message: &str) -> String {
    let Some((before, error)) = message.split_once("rpc error") else {
        return message.to_owned();
    };
    let after = if before.ends_with('(') { ")" } else { "" };
    match transport_cause(error) {
        _ if is_refusal(message) => format!("{before}etcdserver: no leader{after}"),
        Some(cause) => format!("{before}rpc error: code = Unavailable desc = {cause}{after}"),
        None => message.to_owned(),
    }
}

/// Returns the cause of a failed connection in plain words. Errors of TLS keep their text, which has the cause.
fn transport_cause(error: &str) -> Option<&'static str> {
    let error = error.to_lowercase();
    let has = |parts: &[&str]| parts.iter().any(|part| error.contains(part));
    if has(&[
        "certificate",
        "handshake",
        "alert",
        "invalidcontenttype",
        "lookup",
    ]) {
        None
    } else if has(&["connection refused"]) {
        Some("connection refused")
    } else if has(&["keep-alive timed out"]) {
        Some("the member has stopped responding")
    } else {
        let layers = [
            "transport error",
            "h2 protocol error",
            "http2 error",
            "operation was canceled",
        ];
        has(&layers).then_some("the connection to the member failed")
    }
}

/// Returns an error for a screen or a page: without codes, and without Go's words for a timeout.
pub fn plain(error: &client::Error) -> String {
    let text = without_transport_errors(&error.to_string());
    match (error, text.split_once(" desc = ")) {
        (client::Error::Timeout, _) => "no response in time".to_owned(),
        (_, Some((_, reason))) => reason.to_owned(),
        (_, None) => text,
    }
}

fn has_unclear_cause(message: &str) -> bool {
    let symptoms = [
        "context deadline exceeded",
        "request timed out",
        "code = Unimplemented",
        "code = Unavailable",
        "the connection to the member failed",
        "does not have this service",
    ];
    symptoms.iter().any(|symptom| message.contains(symptom))
}

/// Returns whether a command, such as `quoratectl lease grant`, makes one change and ends.
pub fn is_write(command: &str) -> bool {
    let mut words = command.split(' ').skip(1);
    match words.next().unwrap_or_default() {
        "put" | "del" | "txn" | "compaction" | "move-leader" => true,
        "lease" | "member" | "alarm" | "downgrade" | "auth" | "user" | "role" => !matches!(
            words.next(),
            Some("list" | "get" | "status" | "timetolive" | "owners" | "keep-alive" | "validate")
        ),
        _ => false,
    }
}

/// Returns what is known about the write of a failed command, unless the error is a rejection, which tells that.
pub fn outcome(context: &Context, failure: &Failure) -> Option<&'static str> {
    let message = failure.message.as_deref()?;
    let is_outage = has_unclear_cause(message) || message.contains("cannot connect to");
    match context.last_client().and_then(|client| client.last_write()) {
        Some(Outcome::Unknown) => Some(
            "The outcome is unknown: the write may have been applied, or may still be. Check before you repeat it.",
        ),
        Some(Outcome::Applied) => Some("The write was applied before this error."),
        Some(Outcome::NotApplied) | None => is_outage.then_some("The write was not applied."),
    }
}

/// Returns whether an endpoint that is used without TLS requires it.
pub async fn lacks_tls(context: &Context) -> bool {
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

/// Asks the endpoints for their state, if the error can have several causes.
async fn probe(context: &Context, message: &str) -> Option<&'static str> {
    let status = async {
        let client = match context.last_client() {
            Some(client) => client,
            None => context.status_client().await.ok()?,
        };
        Some(client.status(StatusRequest {}).await)
    };
    let has_timed_out = message.contains("context deadline exceeded");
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
pub fn of_endpoint(error: &client::Error) -> Option<&'static str> {
    match error.is_unimplemented() {
        true => Some(PEER_PORT),
        false => known(&error.to_string()),
    }
}

/// Returns the reason of a failure in a message that names the endpoint already.
pub fn reason(error: &client::Error) -> String {
    match error {
        client::Error::Unreachable(endpoints) if endpoints.len() == 1 => endpoints[0].reason.clone(),
        error => without_transport_errors(&error.to_string()),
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
        assert_eq!(plain(&client::Error::Timeout), "no response in time");
    }

    fn tonic_error(message: &str) -> client::Error {
        client::Error::Rejected {
            code: 14.into(),
            message: message.into(),
        }
    }

    #[test]
    fn a_refusal_is_one_short_error() {
        let nested = "rpc error: code = Unavailable desc = rpc error: code = Unavailable desc = h2 protocol error; a \
                      member refuses requests, probably because it has no leader or lags";
        assert_eq!(known(nested), Some(NO_LEADER));
        assert_eq!(without_transport_errors(nested), "etcdserver: no leader");
        assert_eq!(
            without_transport_errors(&format!("failed to grant lease ({nested})")),
            "failed to grant lease (etcdserver: no leader)"
        );
        let other = "rpc error: code = Unknown desc = lessor is not primary";
        assert_eq!((known(other), &*without_transport_errors(other)), (None, other));
    }
}
