//! Authentication of callers, and permission checks for requests that are served locally.

use super::password_checks::Login;
use super::{Logins, token_exchange};
use crate::error::unexpected;
use crate::{Caller, CredentialsBug, Error, Result};
use model::pb::etcdserverpb as pb;
use model::pb::quorate::tokens::{TokensRequest, TokensResponse};
use model::{Rejection, Request, Response};
use state_machine::auth::{AuthSnapshot, Credentials, Identity, Principal, password};
use std::net::IpAddr;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Maximum attempts of a login during which its password changes.
const ATTEMPTS_MAX: usize = 10;
/// Time for each step of a status login that needs a quorum. Both fit into the 2 s in which etcdctl expects a login.
const QUORUM_PATIENCE: Duration = Duration::from_millis(500);

impl Logins<'_> {
    /// Verifies the password and returns a token. A simple token is replicated to all members first. Verifying takes
    /// some 60 ms of CPU time and runs on a few blocking threads, so that many logins do not starve other requests.
    /// Clients, identified by their address, take turns. A password that has been verified before takes no time.
    pub async fn authenticate(
        self,
        request: pb::AuthenticateRequest,
        client: Option<IpAddr>,
    ) -> Result<pb::AuthenticateResponse> {
        for _ in 0..ATTEMPTS_MAX {
            // The proposal of a simple token shows whether this member's users were current. Only a failure needs the barrier.
            let auth = self.node.state.auth();
            let skips_barrier = auth.is_enabled()
                && self.node.resources.tokens.are_replicated()
                && self.node.leader().is_some();
            if !skips_barrier {
                self.node.read_barrier().await?;
            }
            let checked = self.check_password(&request, client).await;
            if checked.is_err() && skips_barrier {
                self.node.read_barrier().await?;
                let hash = |auth: &AuthSnapshot| auth.credentials(&request.name).map(|found| found.hash);
                if hash(&auth) != hash(&self.node.state.auth()) {
                    continue;
                }
            }
            let revision = checked?;
            if let Some(response) = self.issue_token(&request.name, revision).await? {
                return Ok(response);
            }
        }
        Err(Rejection::AuthOldRevision.into())
    }

    /// Like [`Logins::authenticate`], but returns a status token if no quorum confirms the login in time. The password
    /// is then checked against the users that this member knows. Only [`Logins::identify_for_status`] accepts the token.
    pub async fn authenticate_for_status(
        self,
        request: pb::AuthenticateRequest,
        client: Option<IpAddr>,
    ) -> Result<pb::AuthenticateResponse> {
        for _ in 0..ATTEMPTS_MAX {
            let mut is_current = false;
            if self.node.leader().is_some() {
                let barrier = tokio::time::timeout(QUORUM_PATIENCE, self.node.read_barrier());
                is_current = matches!(barrier.await, Ok(Ok(())));
            }
            let revision = self.check_password(&request, client).await?;
            if !self.node.state.auth().has_same_credentials(Principal {
                user: &request.name,
                revision,
            }) {
                continue;
            }
            if is_current {
                match tokio::time::timeout(QUORUM_PATIENCE, self.issue_token(&request.name, revision)).await {
                    Ok(Ok(Some(response))) => return Ok(response),
                    Ok(Ok(None)) => continue,
                    // Members whose disks hang confirm their leader, and commit nothing.
                    Ok(Err(_)) | Err(_) => {}
                }
            }
            let identity = Identity {
                user: request.name,
                revision,
            };
            let (random, now) = (self.node.resources.environment.random(), self.node.clock.now());
            let token = self
                .node
                .resources
                .tokens
                .issue_for_status(identity, random, now)?;
            return Ok(pb::AuthenticateResponse { header: None, token });
        }
        Err(Rejection::AuthOldRevision.into())
    }

    /// Returns the user of a status token. The caller must not use it for more than the state of the cluster.
    pub fn identify_for_status(self, token: &str) -> Result<Caller> {
        let now = self.node.clock.now();
        Ok(self
            .node
            .resources
            .tokens
            .identify_for_status(&self.node.state.auth(), token, now)?
            .into())
    }

    /// Returns a token for a user whose password was correct at `revision`; `None` if it has changed since.
    async fn issue_token(self, name: &str, revision: u64) -> Result<Option<pb::AuthenticateResponse>> {
        let tokens = &self.node.resources.tokens;
        let now = self.node.clock.time_of_day().as_secs();
        let auth = self.node.state.auth();
        let principal = Principal { user: name, revision };
        if !auth.has_same_credentials(principal) {
            return Ok(None);
        }
        if let Some(token) = tokens.sign(&auth, name, now) {
            return Ok(Some(pb::AuthenticateResponse {
                header: Some(pb::ResponseHeader {
                    revision: self.node.header().revision,
                    ..Default::default()
                }),
                token: token?,
            }));
        }
        // The password is not proposed, because the log is on every member's disk (etcd's audit, TOB-ETCD-012).
        let internal = pb::InternalAuthenticateRequest {
            name: name.to_owned(),
            password: String::new(),
            simple_token: tokens.prefix(&self.node.resources.environment.random().to_be_bytes()),
        };
        let response = self
            .node
            .propose(Request::Authenticate(internal), &Caller::anonymous())
            .await?;
        let Response::Authenticate(response) = response else {
            return Err(unexpected(&response));
        };
        Ok(self
            .node
            .state
            .auth()
            .has_same_credentials(principal)
            .then_some(response))
    }

    /// Returns the user of a token, after the index named in the token has been applied here.
    pub async fn identify(self, token: &str) -> Result<Caller> {
        if let Some(index) = self.node.resources.tokens.required_index(token) {
            // A forged token may name any index.
            let waiting = async {
                // For a token of etcd 3.5.2, the entry before suffices. That shows only once it is applied.
                self.node.wait_applied(index.0.saturating_sub(1)).await?;
                let index = self.node.resources.tokens.required_index(token).unwrap_or(index);
                self.node.wait_applied(index.0).await
            };
            match tokio::time::timeout(self.node.request_timeout(), waiting).await {
                Ok(result) => result?,
                Err(_) => return Err(Rejection::InvalidAuthToken.into()),
            }
        }
        let Some(exchange) = &self.state.token_exchange else {
            if let Some(result) = self.identify_if_sure(token) {
                return result;
            }
            Box::pin(self.node.read_barrier()).await?;
            return self.identify_applied(token);
        };
        let asking = async {
            loop {
                let progress = exchange.progress.notified();
                if let Some(result) = self.identify_if_sure(token) {
                    return result;
                }
                exchange.wanted.notify_one();
                progress.await;
            }
        };
        // Boxed, because the state of all calls would grow.
        let result = Box::pin(tokio::time::timeout(
            token_exchange::token_timeout(self.node),
            asking,
        ))
        .await;
        result.unwrap_or_else(|_| self.identify_applied(token))
    }

    /// Returns `None` instead of rejecting a token about which the other members have yet to be asked.
    fn identify_if_sure(self, token: &str) -> Option<Result<Caller>> {
        let result = self.identify_applied(token);
        if result.is_ok() {
            return Some(result);
        }
        let is_unsure = match &self.state.token_exchange {
            Some(exchange) => {
                self.node.leader().is_some() && exchange.sharing.is_unsure(token, self.node.clock.now())
            }
            None => {
                let time_of_day = self.node.clock.time_of_day().as_secs();
                self.node
                    .resources
                    .tokens
                    .is_ahead_of(&self.node.state.auth(), token, time_of_day)
            }
        };
        if is_unsure {
            return None;
        }
        // This member may have learned of the token since the first look.
        Some(self.identify_applied(token))
    }

    /// Lists this member's simple tokens for another member.
    pub async fn tokens_for_peer(self, request: TokensRequest) -> Result<TokensResponse> {
        token_exchange::respond(self.node, self.state, request).await
    }

    /// Like [`Logins::identify`], but returns `None` instead of waiting.
    pub fn identify_now(self, token: &str) -> Option<Result<Caller>> {
        let index = self.node.resources.tokens.required_index(token);
        let is_applied = index.is_none_or(|index| index <= self.node.applied_index.get());
        is_applied.then(|| self.identify_if_sure(token))?
    }

    /// Keeps a simple token from expiring for as long as a stream is open.
    pub fn hold_token(self, token: &str) -> Option<state_machine::auth::TokenHold> {
        self.node.resources.tokens.hold(token, self.node.clock.now())
    }

    fn identify_applied(self, token: &str) -> Result<Caller> {
        let now = self.node.clock.now();
        let time_of_day = self.node.clock.time_of_day().as_secs();
        Ok(self
            .node
            .resources
            .tokens
            .identify(&self.node.state.auth(), token, now, time_of_day)?
            .into())
    }

    /// Returns whether a login that needs a password check would wait for seconds.
    pub fn are_congested(self) -> bool {
        self.state.password_checks.queue.is_congested()
    }

    /// Hashes a password for a command (`hashed_password`), with the concurrency limit of password checks. Only for
    /// administrators: they do not take turns with logins from their address.
    pub async fn hash_password(self, password: String) -> Result<String> {
        let _permit = self.state.password_checks.queue.acquire(None, "").await;
        let cost = self.node.options.bcrypt_cost;
        Ok(self
            .node
            .blocking(move || password::hash(&password, cost))
            .await??)
    }

    /// Returns whether `auth` still has the current users and roles. The reference is weak, so that a caller keeps no old
    /// ones in memory.
    pub fn is_current_weak_auth(self, auth: &std::sync::Weak<AuthSnapshot>) -> bool {
        self.node.state.is_current_weak_auth(auth)
    }

    /// Rejects unknown users while authentication is enabled.
    pub fn authorize_user(self, caller: &Caller) -> Result<()> {
        self.node.authorize_user(caller)
    }

    /// Rejects users without the root role while authentication is enabled.
    pub fn authorize_root(self, caller: &Caller) -> Result<()> {
        self.node.authorize_root(caller)
    }

    /// Verifies the password and returns the auth revision at which it was correct.
    async fn check_password(self, request: &pb::AuthenticateRequest, client: Option<IpAddr>) -> Result<u64> {
        let auth = self.node.state.auth();
        let (revision, hash) = match auth.credentials(&request.name) {
            Ok(Credentials { hash, revision }) => (Some(revision), hash),
            Err(Rejection::AuthFailed) => (None, auth.dummy_hash(&request.name)),
            Err(rejection) => return Err(rejection.into()),
        };
        let (password, stored_hash) = (request.password.clone(), hash.clone());
        let (counter, is_inline) = (
            self.node.metrics.password_checks.clone(),
            self.node.single_threaded,
        );
        // Can outlive the call, so it must not keep the node alive.
        let verify = async move {
            counter.inc();
            let bcrypt = move || password::verify(&password, &stored_hash);
            match is_inline {
                true => Some(bcrypt()),
                false => tokio::task::spawn_blocking(bcrypt).await.ok(),
            }
        };
        let login = Login {
            address: client,
            user: &request.name,
            stored_hash: &hash,
            password: &request.password,
        };
        let verdict = self.state.password_checks.check(login, verify).await;
        let matches = verdict.ok_or(Rejection::Stopped)?;
        match revision {
            Some(revision) if matches => Ok(revision),
            _ => Err(Rejection::AuthFailed.into()),
        }
    }

    /// Rejects old credentials. Revokes a permission that the request is meant to reduce, because a grant alone would
    /// not always do that; see [`state_machine::auth::AuthSnapshot::revocation_before`].
    #[seeded_bug(
        CredentialsBug::ChangeRejectedEarly,
        if self.node.state.auth().is_enabled() && self.node.engine.status().last_index > self.node.applied_index.get().0 {
            return Err(Rejection::AuthOldRevision.into());
        }
    )]
    pub(crate) async fn prepare_permission_change(self, request: &Request, caller: &Caller) -> Result<()> {
        let auth = self.node.state.auth();
        auth.admit(caller.principal_in(&auth), request)?;
        let Some(revocation) = auth.revocation_before(request) else {
            return Ok(());
        };
        match self.node.propose(revocation, caller).await {
            // Another request has revoked it meanwhile.
            Ok(_) | Err(Error::Rejected(Rejection::PermissionNotGranted)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
