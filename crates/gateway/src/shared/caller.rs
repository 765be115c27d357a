//! Identifies the caller of a request by a token in the metadata or by the client's certificate.

use super::Shared;
use super::token_waiters::TokenWaiter;
use crate::status::{rejected, status};
use crate::transport::refusal::refusal;
use admission::client_identity::CertificateName;
use api::methods::{Quorum, Rpc};
use api::status_login;
use model::Rejection;
use node::Caller;
use state_machine::auth::{AuthSnapshot, Principal};
use std::sync::Arc;
use tonic::Status;

/// A caller without valid credentials can send this much of a request before it is rejected.
pub(crate) const ANONYMOUS_BYTES_MAX: usize = 16 << 10;

/// Credentials sent with a call. Streams keep them and check them again for every request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Credentials {
    /// None, which suffices while authentication is disabled.
    None,
    /// A token.
    Token(String),
    /// A certificate.
    Certificate(Arc<str>),
}

impl Credentials {
    /// Returns the first value of `token`, otherwise of `authorization`, both without `Bearer `, otherwise the
    /// certificate. The JSON gateway does not pass on certificates: a browser would send one for any page.
    pub(crate) fn of<T>(request: &tonic::Request<T>) -> Credentials {
        Credentials::from_headers(request.metadata().as_ref(), request.extensions())
    }

    /// Like [`of`](Self::of), for a request that has not been decoded.
    pub(crate) fn from_headers(headers: &http::HeaderMap, extensions: &http::Extensions) -> Credentials {
        let token = headers.get("token").or_else(|| headers.get("authorization"));
        Credentials::new(token.map(http::HeaderValue::as_bytes), extensions.get())
    }

    /// Returns the token if there is one, otherwise the certificate.
    pub(crate) fn new(token: Option<&[u8]>, certificate: Option<&CertificateName>) -> Credentials {
        if let Some(token) = token {
            // Invalid UTF-8 cannot be a valid token. The auth check rejects it.
            let token = String::from_utf8_lossy(token);
            return Credentials::Token(token.strip_prefix("Bearer ").unwrap_or(&token).to_owned());
        }
        match certificate {
            Some(name) => Credentials::Certificate(Arc::clone(&name.0)),
            _ => Credentials::None,
        }
    }
}

/// Returns whether the client of a login accepts a status token.
pub(crate) fn is_status_login(headers: &http::HeaderMap) -> bool {
    headers
        .get(status_login::HEADER)
        .is_some_and(|value| value == "true")
}

/// Returns the principal for checking an open stream or a waiting call again. These outlive their token, but not their user,
/// even if the name is used again. [`Shared::check_password`] covers their password.
pub(crate) fn stream_principal<'a>(auth: &AuthSnapshot, caller: &'a Caller) -> Result<Principal<'a>, Status> {
    let user = caller.username.as_str();
    let admitted = Principal {
        user,
        revision: caller.auth_revision,
    };
    if auth.is_enabled() && !user.is_empty() && !auth.has_same_user(admitted) {
        return Err(rejected(Rejection::PermissionDenied));
    }
    Ok(Principal {
        user,
        revision: auth.revision(),
    })
}

impl Shared {
    /// Returns the caller of a request. May refuse it, so call this before any part of it has been proposed.
    pub(crate) async fn caller<T>(&self, request: &tonic::Request<T>) -> Result<Caller, Status> {
        // Fast path for nearly all calls: authentication is disabled.
        if !self.node.auth().is_enabled() {
            return Ok(Caller::anonymous());
        }
        self.identify_or_refuse(&Credentials::of(request), Quorum::None)
            .await
    }

    /// Like [`caller`](Self::caller), but also accepts a status token if that suffices for the method.
    pub(crate) async fn caller_of<T>(
        &self,
        method: Rpc,
        request: &tonic::Request<T>,
    ) -> Result<Caller, Status> {
        self.identify_for(method, &Credentials::of(request)).await
    }

    /// Like [`caller_of`](Self::caller_of), for credentials.
    pub(crate) async fn identify_for(
        &self,
        method: Rpc,
        credentials: &Credentials,
    ) -> Result<Caller, Status> {
        match credentials {
            Credentials::Token(token)
                if token.starts_with(state_machine::auth::STATUS_TOKEN_PREFIX)
                    && (status_login::accepts_token(method) || self.promotes_without_quorum(method))
                    && self.node.auth().is_enabled() =>
            {
                self.node.logins().identify_for_status(token).map_err(status)
            }
            _ => self.identify_or_refuse(credentials, method.rules().quorum).await,
        }
    }

    /// Like [`identify`](Self::identify), but refuses the request instead of waiting for a new token while this member
    /// sends its clients away. The member that issued the token can serve it.
    async fn identify_or_refuse(&self, credentials: &Credentials, quorum: Quorum) -> Result<Caller, Status> {
        if let Some(result) = self.identify_now(credentials) {
            return result;
        }
        // Boxed, because the state of all calls would grow.
        Box::pin(async {
            tokio::select! {
                biased;
                result = self.identify(credentials) => result,
                () = self.quorum_loss.wait_until_lost(quorum) => Err(refusal()),
            }
        })
        .await
    }

    /// Rejects a token that names an index that the cluster has not reached, as soon as a read barrier shows that. The node
    /// would wait for seconds. A client with a token from before a restore would then never log in again, and anyone could
    /// fill the memory with waiting calls.
    async fn identify_token(&self, token: &str) -> node::Result<Caller> {
        let _waiter = TokenWaiter::enter(self.memory.limit())?;
        let is_from_the_future = async {
            // Most waits are for a login at another member, and end sooner.
            tokio::time::sleep(std::time::Duration::from_millis(2)).await;
            let is_ahead = || self.node.tokens().required_index(token) > Some(self.node.applied());
            is_ahead() && self.node.read_barrier().await.is_ok() && is_ahead()
        };
        tokio::select! {
            biased;
            result = self.node.logins().identify(token) => result,
            true = is_from_the_future => Err(model::Rejection::InvalidAuthToken.into()),
        }
    }

    /// Returns whether a request promotes a replica that has lost its voters. Its own users are then the only ones left.
    fn promotes_without_quorum(&self, method: Rpc) -> bool {
        method == Rpc::SitePromote && self.node.serves_as_learner() && self.node.leader().is_none()
    }

    /// Authenticates the credentials.
    pub(crate) async fn identify(&self, credentials: &Credentials) -> Result<Caller, Status> {
        match (self.identify_now(credentials), credentials) {
            (Some(result), _) => result,
            (None, Credentials::Token(token)) => Box::pin(self.identify_token(token)).await.map_err(status),
            (None, _) => Ok(Caller::anonymous()),
        }
    }

    /// Authenticates the credentials. Returns `None` for a token that this member may not know yet; see
    /// [`node::Logins::identify`].
    pub(crate) fn identify_now(&self, credentials: &Credentials) -> Option<Result<Caller, Status>> {
        let rules = self.node.auth();
        if !rules.is_enabled() {
            return Some(Ok(Caller::anonymous()));
        }
        match credentials {
            Credentials::Token(token) => Some(self.node.logins().identify_now(token)?.map_err(status)),
            Credentials::Certificate(name) => Some(Ok(Caller {
                username: name.to_string(),
                auth_revision: rules.revision(),
                memory: None,
            })),
            Credentials::None => Some(Ok(Caller::anonymous())),
        }
    }

    /// Rejects a caller without valid credentials before a large request of `len` bytes is received. Only a login has no
    /// credentials, and it must be short.
    pub(crate) async fn check_large_request(
        &self,
        credentials: Credentials,
        is_login: bool,
        len: usize,
    ) -> Result<(), Status> {
        /// Largest login that is received without credentials.
        const LOGIN_BYTES_MAX: usize = 64 << 10;
        if !self.node.auth().is_enabled() {
            return Ok(());
        }
        match credentials {
            Credentials::None if is_login && len <= LOGIN_BYTES_MAX => Ok(()),
            Credentials::None => Err(rejected(Rejection::UserEmpty)),
            credentials => self
                .identify_or_refuse(&credentials, Quorum::Request)
                .await
                .map(drop),
        }
    }

    /// Returns the caller. Fails early if the method requires root and the caller is not root.
    pub(crate) async fn root_caller<T>(&self, request: &tonic::Request<T>) -> Result<Caller, Status> {
        let caller = self.caller(request).await?;
        self.node.logins().authorize_root(&caller).map_err(status)?;
        Ok(caller)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Request;

    fn request(metadata: &[(&'static str, &str)]) -> Request<()> {
        let mut request = Request::new(());
        for (key, value) in metadata {
            request.metadata_mut().append(*key, value.parse().unwrap());
        }
        request
    }

    #[test]
    fn tokens_are_found_under_both_names_with_or_without_prefix() {
        let token = |metadata: &[(&'static str, &str)]| Credentials::of(&request(metadata));
        let abc = Credentials::Token("abc.1".into());
        assert_eq!(token(&[("token", "abc.1")]), abc);
        assert_eq!(token(&[("token", "Bearer abc.1")]), abc);
        assert_eq!(token(&[("authorization", "Bearer abc.1")]), abc);
        assert_eq!(token(&[("authorization", "other"), ("token", "abc.1")]), abc);
        assert_eq!(token(&[("token", "abc.1"), ("token", "second")]), abc);
        assert_eq!(token(&[("unrelated", "abc.1")]), Credentials::None);
    }

    #[test]
    fn certificates_are_used_only_without_a_token() {
        let mut direct = request(&[]);
        direct.extensions_mut().insert(CertificateName("ada".into()));
        assert_eq!(Credentials::of(&direct), Credentials::Certificate("ada".into()));
        let mut with_token = request(&[("token", "abc.1")]);
        with_token.extensions_mut().insert(CertificateName("ada".into()));
        assert_eq!(Credentials::of(&with_token), Credentials::Token("abc.1".into()));
    }
}
