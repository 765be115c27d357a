//! Tokens that a member issues alone, while a login cannot be confirmed by a quorum.
//!
//! The member may have missed a change of the password. So such a token only serves to ask this member for the state of
//! the cluster, which the holder of an ordinary token from before that change can do there as well.

use crate::auth::Identity;
use model::Rejection;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

/// Beginning of every status token. They have no dot, so they are neither simple tokens nor JWTs.
pub const STATUS_TOKEN_PREFIX: &str = "status-";
/// Tokens of one user. A further login ends the one that expires first, and never that of another user.
const TOKENS_PER_USER_MAX: usize = 64;

/// How long the ordinary tokens of a member are valid. Status tokens follow the same rule.
#[derive(Clone, Copy)]
pub(crate) enum Lifetime {
    SinceLogin(Duration),
    SinceLastUse(Duration),
}

/// The status tokens of one member. They are neither replicated nor stored.
#[derive(Default)]
pub(crate) struct StatusTokens(Mutex<HashMap<String, Grant>>);

struct Grant {
    identity: Identity,
    lifetime: Lifetime,
    deadline: Duration,
}

impl StatusTokens {
    pub(crate) fn issue(
        &self,
        identity: Identity,
        lifetime: Lifetime,
        random: u128,
        now: Duration,
    ) -> String {
        let mut grants = self.0.lock();
        grants.retain(|_, grant| grant.deadline > now);
        let own = grants
            .iter()
            .filter(|(_, grant)| grant.identity.user == identity.user);
        if own.clone().count() >= TOKENS_PER_USER_MAX
            && let Some(first) = own.map(|(token, grant)| (grant.deadline, token.clone())).min()
        {
            grants.remove(&first.1);
        }
        let (Lifetime::SinceLogin(ttl) | Lifetime::SinceLastUse(ttl)) = lifetime;
        let token = format!("{STATUS_TOKEN_PREFIX}{random:032x}");
        let grant = Grant {
            identity,
            lifetime,
            deadline: now.saturating_add(ttl),
        };
        grants.insert(token.clone(), grant);
        token
    }

    /// Returns the user of a token. `is_valid` tells whether its login still counts.
    pub(crate) fn identify(
        &self,
        token: &str,
        now: Duration,
        is_valid: impl Fn(&Identity) -> bool,
    ) -> Result<Identity, Rejection> {
        let mut grants = self.0.lock();
        let grant = grants.get_mut(token);
        let grant = grant.filter(|grant| grant.deadline > now && is_valid(&grant.identity));
        let grant = grant.ok_or(Rejection::InvalidAuthToken)?;
        if let Lifetime::SinceLastUse(ttl) = grant.lifetime {
            grant.deadline = now.saturating_add(ttl);
        }
        Ok(grant.identity.clone())
    }

    pub(crate) fn invalidate_all(&self) {
        self.0.lock().clear();
    }
}

impl fmt::Debug for StatusTokens {
    /// Omits the tokens, which must not be logged.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StatusTokens").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::Tokens;

    const fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn identity(user: &str) -> Identity {
        Identity {
            user: user.into(),
            revision: 7,
        }
    }

    /// Fault: a token from a member without a quorum opens keys, or outlives its user.
    #[test]
    fn status_tokens_are_not_ordinary_tokens_and_end_with_their_user() {
        let tokens = Tokens::open("simple", secs(10)).unwrap();
        let token = tokens.issue_for_status(identity("ada"), 1, secs(0)).unwrap();
        let invalid = Err(Rejection::InvalidAuthToken);
        let auth = crate::auth::AuthSnapshot::default();
        assert_eq!(
            tokens.status.identify(&token, secs(1), |_| true),
            Ok(identity("ada"))
        );
        assert_eq!(tokens.identify(&auth, &token, secs(1), 1), invalid);
        assert_eq!(tokens.required_index(&token), None);
        assert_eq!(tokens.identify_for_status(&auth, &token, secs(1)), invalid);
        tokens.invalidate_all(8);
        assert_eq!(tokens.status.identify(&token, secs(1), |_| true), invalid);
        let without_tokens = Tokens::open("", secs(10)).unwrap();
        assert!(
            without_tokens
                .issue_for_status(identity("ada"), 1, secs(0))
                .is_err()
        );
    }

    #[test]
    fn status_tokens_expire_like_the_ordinary_ones() {
        let tokens = StatusTokens::default();
        let fixed = tokens.issue(identity("ada"), Lifetime::SinceLogin(secs(10)), 1, secs(0));
        let sliding = tokens.issue(identity("ada"), Lifetime::SinceLastUse(secs(10)), 2, secs(0));
        let valid = |now| [&fixed, &sliding].map(|token| tokens.identify(token, secs(now), |_| true).is_ok());
        assert_eq!(
            [9, 10, 20].map(valid),
            [[true, true], [false, true], [false, false]]
        );
    }

    /// Fault: logins fill the memory, or one user ends the tokens of others.
    #[test]
    fn each_user_has_a_limited_number_of_status_tokens() {
        let tokens = StatusTokens::default();
        let lifetime = Lifetime::SinceLogin(secs(1000));
        let root = tokens.issue(identity("root"), lifetime, 0, secs(0));
        for number in 1..200 {
            tokens.issue(identity("ada"), lifetime, number.into(), secs(number));
        }
        assert_eq!(tokens.0.lock().len(), TOKENS_PER_USER_MAX + 1);
        assert!(tokens.identify(&root, secs(200), |_| true).is_ok());
    }
}
