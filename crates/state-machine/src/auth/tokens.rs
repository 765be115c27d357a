//! Authentication tokens.

use crate::auth::jwt::Jwt;
use crate::auth::simple::{self, PREFIX_LEN, SimpleTokens};
use crate::auth::status_tokens::{Lifetime, StatusTokens};
use crate::auth::{AuthSnapshot, Error, Evictions, Identity, PasswordCache};
use model::{LogIndex, Rejection};
use std::sync::Arc;
use std::time::Duration;

/// Tokens of the type configured with `--auth-token`. Shared by all threads.
#[derive(Debug)]
pub struct Tokens {
    kind: Kind,
    pub(crate) status: StatusTokens,
    /// Kept here because whatever ends a user's tokens must also end the cached password.
    passwords: PasswordCache,
}

/// Keeps a simple token from expiring until it is dropped. The token can still be revoked.
pub struct TokenHold {
    tokens: Arc<Tokens>,
    token: String,
}

impl Drop for TokenHold {
    fn drop(&mut self) {
        if let Kind::Simple(tokens) = &self.tokens.kind {
            tokens.release(&self.token);
        }
    }
}

#[derive(Debug)]
enum Kind {
    Simple(Arc<SimpleTokens>),
    Jwt(Box<Jwt>),
    None,
}

impl Tokens {
    /// Parses `--auth-token`: `simple`, `jwt,sign-method=…,pub-key=…,priv-key=…,ttl=…`, or empty to disable tokens.
    /// Reads the key files. `ttl` is `--auth-token-ttl`, for simple tokens.
    pub fn open(option: &str, ttl: Duration) -> Result<Tokens, Error> {
        let (kind, rest) = option.split_once(',').unwrap_or((option, ""));
        let mut options = Vec::new();
        for pair in rest.split(',').filter(|_| option.contains(',')) {
            match pair.split_once('=') {
                Some((name, value)) if !value.contains('=') => {
                    if options.iter().any(|(known, _)| *known == name) {
                        return Err(Error::BadOptions(format!("{name} is given twice")));
                    }
                    options.push((name, value));
                }
                _ => return Err(Error::BadOptions(format!("{pair:?} is not name=value"))),
            }
        }
        let kind = match kind {
            "simple" => Kind::Simple(Arc::new(SimpleTokens::new(ttl))),
            "jwt" => Kind::Jwt(Box::new(Jwt::open(&options)?)),
            "" => Kind::None,
            other => return Err(Error::BadOptions(format!("unknown token type {other:?}"))),
        };
        Ok(Tokens {
            kind,
            status: StatusTokens::default(),
            passwords: PasswordCache::new(),
        })
    }

    /// Returns the value of `InternalAuthenticateRequest.simple_token`: 16 letters derived from `random`; empty for
    /// JWT.
    pub fn prefix(&self, random: &[u8; PREFIX_LEN]) -> String {
        const LETTERS: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
        match &self.kind {
            // 256 is not a multiple of 52, so some letters are slightly more frequent: 90 of 91 bits of entropy remain.
            Kind::Simple(_) => random
                .iter()
                .map(|byte| char::from(LETTERS[usize::from(*byte) % 52]))
                .collect(),
            Kind::Jwt(_) | Kind::None => String::new(),
        }
    }

    /// Returns the log index that must be applied here before the token can be verified; `None` if it needs none.
    pub fn required_index(&self, token: &str) -> Option<LogIndex> {
        match &self.kind {
            Kind::Simple(tokens) if tokens.names_own_entry(token) => simple::index_of(token),
            // The token names the entry before the one that created it.
            Kind::Simple(_) => simple::index_of(token).map(|before| LogIndex(before.0.saturating_add(1))),
            Kind::Jwt(_) | Kind::None => None,
        }
    }

    /// Returns a token that only [`Tokens::identify_for_status`] of this member accepts, for a user whose password was
    /// checked without a quorum. Fails if this member issues no ordinary tokens either.
    pub fn issue_for_status(
        &self,
        identity: Identity,
        random: u128,
        now: Duration,
    ) -> Result<String, Rejection> {
        let lifetime = match &self.kind {
            Kind::Simple(tokens) => Lifetime::SinceLastUse(tokens.ttl()),
            Kind::Jwt(jwt) => Lifetime::SinceLogin(jwt.ttl_of_new_tokens()?),
            Kind::None => return Err(Rejection::AuthFailed),
        };
        Ok(self.status.issue(identity, lifetime, random, now))
    }

    /// Returns the user of a token from [`Tokens::issue_for_status`], unless that user's credentials have changed.
    pub fn identify_for_status(
        &self,
        auth: &AuthSnapshot,
        token: &str,
        now: Duration,
    ) -> Result<Identity, Rejection> {
        let mut identity = self
            .status
            .identify(token, now, |login| auth.has_same_credentials(login.principal()))?;
        identity.revision = auth.revision;
        Ok(identity)
    }

    /// Returns the user of a token, and extends a simple token by its TTL. `now` is monotonic, `unix_seconds` the time of day.
    ///
    /// Changes to other users and to roles leave a JWT valid. A revoked one is rejected as invalid instead of old, because
    /// not every client library logs in again after the latter.
    pub fn identify(
        &self,
        auth: &AuthSnapshot,
        token: &str,
        now: Duration,
        unix_seconds: u64,
    ) -> Result<Identity, Rejection> {
        match &self.kind {
            Kind::Jwt(jwt) => jwt
                .identify_in(auth, token, unix_seconds)
                .ok_or(Rejection::InvalidAuthToken),
            Kind::Simple(tokens) => tokens.identify(token, now, auth.revision),
            Kind::None => Err(Rejection::InvalidAuthToken),
        }
    }

    /// Returns whether a JWT names a later auth revision than `auth`. It is then either from before a restore, or for a
    /// password that this member has yet to learn of.
    pub fn is_ahead_of(&self, auth: &AuthSnapshot, token: &str, unix_seconds: u64) -> bool {
        let Kind::Jwt(jwt) = &self.kind else {
            return false;
        };
        let identity = jwt.identify(token, unix_seconds);
        identity.is_ok_and(|identity| identity.revision > auth.revision)
    }

    /// Returns a JWT that is tied to the password that the user has in `auth`; `None` for other types, whose tokens are in
    /// the response of the applied command. Slow, because it computes a signature: do not call it on the apply thread.
    pub fn sign(
        &self,
        auth: &AuthSnapshot,
        user: &str,
        unix_seconds: u64,
    ) -> Option<Result<String, Rejection>> {
        match &self.kind {
            Kind::Jwt(jwt) => Some(jwt.sign(user, auth.revision, auth.password_stamp(user), unix_seconds)),
            Kind::Simple(_) | Kind::None => None,
        }
    }

    pub(crate) fn simple(&self) -> Option<&Arc<SimpleTokens>> {
        match &self.kind {
            Kind::Simple(tokens) => Some(tokens),
            Kind::Jwt(_) | Kind::None => None,
        }
    }

    /// Returns whether a login creates its token through the log.
    pub fn are_replicated(&self) -> bool {
        matches!(self.kind, Kind::Simple(_))
    }

    /// Counts a simple token as in use, even if this member has yet to learn of it. Returns `None` for other tokens.
    pub fn hold(self: &Arc<Self>, token: &str, now: Duration) -> Option<TokenHold> {
        let Kind::Simple(tokens) = &self.kind else {
            return None;
        };
        tokens.hold(token, now).then(|| TokenHold {
            tokens: Arc::clone(self),
            token: token.to_owned(),
        })
    }

    /// Returns the passwords that this member has verified.
    pub fn passwords(&self) -> &PasswordCache {
        &self.passwords
    }

    /// Removes expired tokens. Call about once per second.
    pub fn remove_expired(&self, now: Duration) {
        if let Kind::Simple(tokens) = &self.kind {
            tokens.remove_expired(now);
        }
    }

    /// Returns the simple tokens that were evicted since the last call.
    pub fn take_evictions(&self) -> Option<Evictions> {
        self.simple()?.take_evictions()
    }

    /// Creates a simple token; returns an empty string for other types.
    pub(crate) fn assign(&self, user: &str, prefix: &str, index: LogIndex) -> String {
        match &self.kind {
            Kind::Simple(tokens) => tokens.assign(user, prefix, index),
            Kind::Jwt(_) | Kind::None => String::new(),
        }
    }

    pub(crate) fn invalidate_user(&self, user: &str, revision: u64) {
        self.passwords.remove(user);
        if let Kind::Simple(tokens) = &self.kind {
            tokens.invalidate_user(user, revision);
        }
    }

    pub(crate) fn invalidate_all(&self, revision: u64) {
        self.status.invalidate_all();
        self.passwords.clear();
        if let Kind::Simple(tokens) = &self.kind {
            tokens.invalidate_all(revision);
        }
    }
}
