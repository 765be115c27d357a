//! Tells the member's [`Rejections`](telemetry::rejections::Rejections) about calls that lack credentials or a permission.
//!
//! All the work happens after a call has failed, so a successful put or get pays nothing for it.

use super::Shared;
use super::caller::Credentials;
use super::request_keys;
use crate::messages::large_txns::operations_if_large;
use admission::client_identity::ClientIdentity;
use api::methods::Rpc;
use model::pb::etcdserverpb::{self as pb, request_op};
use model::{KeyRange, Rejection};
use node::RequestStats;
use prost::Message;
use state_machine::auth::{AuthSnapshot, NoLeases, Principal};
use support::quoting::Name;
use telemetry::rejections::{Kind, Rejected, User, quote_key};
use tonic::Status;

/// Returns what the client of a failed call lacks, or `None` if the error has another cause.
pub(crate) fn kind_of(status: &Status) -> Option<Kind> {
    // By the message, because locks and elections replace the code, as in etcd.
    let is = |rejection: Rejection| status.message() == rejection.message();
    if is(Rejection::InvalidAuthToken) || is(Rejection::AuthOldRevision) {
        return Some(Kind::Token);
    }
    (is(Rejection::PermissionDenied) || is(Rejection::UserEmpty)).then_some(Kind::Permission)
}

impl Shared {
    /// Records a call with this request message if its error is a rejection. The message can be empty.
    #[cold]
    pub(crate) fn record_call(
        &self,
        client: &ClientIdentity,
        method: Rpc,
        credentials: &Credentials,
        message: &[u8],
        status: &Status,
    ) {
        if kind_of(status).is_none() {
            return;
        }
        let user = self.user_of(credentials);
        let keys = match method {
            _ if message.is_empty() => None,
            Rpc::Txn if operations_if_large(message).is_some() => None,
            Rpc::Txn => pb::TxnRequest::decode(message)
                .ok()
                .and_then(|txn| denied_keys(&self.node.auth(), &user, txn)),
            _ => request_keys::of(method, message),
        };
        self.record_request(client, &noun(method), &user, keys.as_ref(), status);
    }

    /// Like [`record_call`](Self::record_call), with the facts that the node has collected.
    #[cold]
    pub(crate) fn record_stats(
        &self,
        client: &ClientIdentity,
        method: Rpc,
        stats: &RequestStats,
        status: &Status,
    ) {
        // The first key of a transaction need not be the one that was denied.
        let keys = (method != Rpc::Txn && !stats.key.is_empty())
            .then(|| KeyRange::new(stats.key.clone(), stats.range_end.clone()));
        self.record_request(client, &noun(method), &stats.user, keys.as_ref(), status);
    }

    /// Records a request if its error is a rejection. `request` is a noun, and `user` is empty if it is not known.
    #[cold]
    pub(crate) fn record_request(
        &self,
        client: &ClientIdentity,
        request: &str,
        user: &str,
        keys: Option<&KeyRange>,
        status: &Status,
    ) {
        let Some(kind) = kind_of(status) else {
            return;
        };
        self.options.resources.rejections.record(Rejected {
            kind,
            request,
            keys: keys.map(describe),
            user: self.named(user),
            address: &client.address,
            reason: status.message(),
        });
    }

    /// Records a failed login under any name.
    pub(crate) fn record_login(&self, address: &str, name: &str, cause: Rejection) {
        let (user, reason) = match self.named(name) {
            user @ User::Existing(_) => (user, cause.message().to_owned()),
            _ => (
                User::Missing(Name::new(name)),
                format!("{} (no such user)", cause.message()),
            ),
        };
        self.options.resources.rejections.record(Rejected {
            kind: Kind::Credentials,
            request: "login",
            keys: None,
            user,
            address,
            reason: &reason,
        });
    }

    /// Returns the user of credentials that may be invalid, or an empty name.
    pub(crate) fn user_of(&self, credentials: &Credentials) -> String {
        match (self.identify_now(credentials), credentials) {
            (Some(Ok(caller)), _) => caller.username,
            (_, Credentials::Token(token)) => self.options.resources.rejections.user_of_dead_token(token, ""),
            _ => String::new(),
        }
    }

    fn named(&self, user: &str) -> User {
        match self.node.auth().credentials(user) {
            _ if user.is_empty() => User::Unknown { lease_owner: None },
            Err(Rejection::AuthFailed) => User::Missing(Name::new(user)),
            _ => User::Existing(Name::new(user)),
        }
    }
}

fn noun(method: Rpc) -> String {
    match method {
        Rpc::Range | Rpc::RangeStream => "read".into(),
        Rpc::Put => "write".into(),
        Rpc::DeleteRange => "deletion".into(),
        Rpc::Txn => "transaction".into(),
        Rpc::Watch => "watch".into(),
        Rpc::LeaseKeepAlive => "lease renewal".into(),
        _ => format!("call of {}", method.name()),
    }
}

fn describe(keys: &KeyRange) -> String {
    match keys {
        KeyRange::Single(key) => format!("the key {}", quote_key(key)),
        _ if *keys == KeyRange::all() => "all keys".into(),
        _ if *keys == KeyRange::prefix(keys.start().clone()) => {
            format!("the prefix {}", quote_key(keys.start()))
        }
        KeyRange::Interval(start, end) => format!("the range {} to {}", quote_key(start), quote_key(end)),
        KeyRange::From(start) => format!("all keys from {} on", quote_key(start)),
    }
}

/// Returns whether the roles of a user forbid a part of a transaction.
pub(crate) fn is_denied(auth: &AuthSnapshot, user: &str, txn: &pb::TxnRequest) -> bool {
    let revision = auth.revision();
    auth.authorize_txn(Principal { user, revision }, txn, &NoLeases)
        .is_err()
}

/// Returns the keys of the first part of a transaction that is denied.
fn denied_keys(auth: &AuthSnapshot, user: &str, txn: pb::TxnRequest) -> Option<KeyRange> {
    let revision = auth.revision();
    let compared = txn
        .compare
        .into_iter()
        .map(|compare| KeyRange::new(compare.key, compare.range_end));
    for keys in compared {
        if auth.require_read(Principal { user, revision }, &keys).is_err() {
            return Some(keys);
        }
    }
    txn.success.into_iter().chain(txn.failure).find_map(|op| {
        let keys = match op.request {
            Some(request_op::Request::RequestTxn(nested)) => return denied_keys(auth, user, nested),
            Some(request_op::Request::RequestRange(ref range)) => {
                KeyRange::new(range.key.clone(), range.range_end.clone())
            }
            Some(request_op::Request::RequestPut(ref put)) => KeyRange::Single(put.key.clone()),
            Some(request_op::Request::RequestDeleteRange(ref delete)) => {
                KeyRange::new(delete.key.clone(), delete.range_end.clone())
            }
            None => return None,
        };
        let alone = pb::TxnRequest {
            success: vec![op],
            ..Default::default()
        };
        is_denied(auth, user, &alone).then_some(keys)
    })
}
