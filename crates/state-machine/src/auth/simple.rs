//! Simple tokens: random strings, of which members keep a hash.

pub(crate) mod eviction;
pub(crate) mod saved;
pub(crate) mod sharing;

use crate::auth::Identity;
use eviction::{Evictions, IDLE_TOKENS_MAX};
use model::{LogIndex, Rejection};
use parking_lot::{Mutex, RwLock};
use ring::digest::{SHA256, digest};
use sharing::{Announcement, Knowledge};
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Length of the random prefix before the dot.
pub(crate) const PREFIX_LEN: usize = 16;
/// A prefix, a dot and a log index are shorter.
const TOKEN_LEN_MAX: usize = 64;

/// Tokens are created on every member when their command is applied, and used from any thread. Using a token takes only
/// a read lock, because its deadline is atomic.
pub(crate) struct SimpleTokens {
    ttl: Duration,
    table: RwLock<Table>,
    /// Number of open streams by token. Locked after `table`.
    held: Mutex<HashMap<String, usize>>,
}

#[derive(Default)]
struct Table {
    /// By the log index in their text. Boxed, because ascending keys leave the nodes of the tree half empty.
    tokens: BTreeMap<u64, Box<Token>>,
    knowledge: Knowledge,
    /// The number of tokens that were ever added.
    insertions: u64,
    /// Those that have not been reported.
    evictions: Option<Evictions>,
}

struct Token {
    user: Arc<str>,
    /// SHA-256 of the random prefix. Other members pass on only this.
    digest: [u8; 32],
    /// The prefix, once a client has shown it. Saves hashing it for every request.
    prefix: OnceLock<[u8; PREFIX_LEN]>,
    /// Expiry time in milliseconds of the caller's clock; [`UNSET`] until the first call with a clock, because apply
    /// has none.
    deadline: AtomicU64,
    /// The deadline at the first sweep, and [`UNSET`] until then.
    first_deadline: AtomicU64,
    announcement: Announcement,
    /// It may have expired or been revoked without this member's knowledge, and is not accepted until others were asked.
    is_doubted: bool,
}

const UNSET: u64 = u64::MAX;

impl Token {
    fn new(user: &str, digest: [u8; 32], deadline: u64) -> Box<Token> {
        Box::new(Token {
            user: user.into(),
            digest,
            prefix: OnceLock::new(),
            deadline: AtomicU64::new(deadline),
            first_deadline: AtomicU64::new(UNSET),
            announcement: Announcement::default(),
            is_doubted: false,
        })
    }

    fn has_prefix(&self, prefix: &str) -> bool {
        let bytes = <[u8; PREFIX_LEN]>::try_from(prefix.as_bytes());
        if let (Some(known), Ok(bytes)) = (self.prefix.get(), bytes) {
            // As numbers, so that the time does not tell how many letters are right.
            return u128::from_ne_bytes(*known) == u128::from_ne_bytes(bytes);
        }
        let matches = digest_of(prefix) == self.digest;
        if matches && let Ok(bytes) = bytes {
            let _ = self.prefix.set(bytes);
        }
        matches
    }

    fn is_due(&self, now: u64) -> bool {
        self.deadline.load(Ordering::Relaxed) <= now
    }
}

impl Table {
    /// Returns a token with its index. Those that etcd 3.5.2 and earlier issue name their own entry instead of the one
    /// before.
    fn find(&self, token: &str) -> Option<(u64, &Token)> {
        let (prefix, _) = token.split_once('.')?;
        let named = index_of(token)?.0;
        [named, named.wrapping_sub(1)].into_iter().find_map(|index| {
            let found = self.tokens.get(&index)?;
            found.has_prefix(prefix).then_some((index, &**found))
        })
    }

    fn insert(&mut self, index: u64, token: Box<Token>, held: &HashMap<String, usize>) {
        if self.tokens.len() >= IDLE_TOKENS_MAX + held.len() {
            self.evict(held);
        }
        self.insertions += 1;
        self.tokens.insert(index, token);
    }
}

impl SimpleTokens {
    pub(crate) fn new(ttl: Duration) -> SimpleTokens {
        SimpleTokens {
            ttl,
            table: RwLock::default(),
            held: Mutex::default(),
        }
    }

    pub(crate) fn ttl(&self) -> Duration {
        self.ttl
    }

    pub(crate) fn assign(&self, user: &str, prefix: &str, index: LogIndex) -> String {
        // A member configured for other tokens sends no random prefix: such a token could be guessed.
        if prefix.len() >= PREFIX_LEN {
            let token = Token::new(user, digest_of(prefix), UNSET);
            self.table.write().insert(index.0, token, &self.held.lock());
        }
        format!("{prefix}.{index}")
    }

    pub(crate) fn identify(&self, token: &str, now: Duration, revision: u64) -> Result<Identity, Rejection> {
        let table = self.table.read();
        let (_, found) = table.find(token).ok_or(Rejection::InvalidAuthToken)?;
        let now = millis(now);
        if found.is_doubted || found.is_due(now) && !self.held.lock().contains_key(token) {
            return Err(Rejection::InvalidAuthToken);
        }
        found.deadline.store(self.deadline(now), Ordering::Relaxed);
        Ok(Identity {
            user: found.user.to_string(),
            revision,
        })
    }

    /// Returns whether the token is a known one that names its own entry.
    pub(crate) fn names_own_entry(&self, token: &str) -> bool {
        let table = self.table.read();
        table
            .find(token)
            .is_some_and(|(index, _)| Some(LogIndex(index)) != index_of(token))
    }

    /// Returns false, and holds nothing, if the token is malformed or has expired.
    pub(crate) fn hold(&self, token: &str, now: Duration) -> bool {
        let (table, mut held) = (self.table.read(), self.held.lock());
        let is_due = table
            .find(token)
            .is_some_and(|(_, found)| found.is_due(millis(now)));
        if token.len() > TOKEN_LEN_MAX || is_due && !held.contains_key(token) {
            return false;
        }
        *held.entry(token.to_owned()).or_default() += 1;
        true
    }

    /// Ends a hold, which counts as a use.
    pub(crate) fn release(&self, token: &str) {
        let (table, mut held) = (self.table.read(), self.held.lock());
        if let Some((_, found)) = table.find(token) {
            found.deadline.store(UNSET, Ordering::Relaxed);
        }
        match held.get_mut(token) {
            Some(streams @ 2..) => *streams -= 1,
            _ => drop(held.remove(token)),
        }
    }

    pub(crate) fn remove_expired(&self, now: Duration) {
        let now = millis(now);
        let deadline = self.deadline(now);
        let any_expired = {
            let table = self.table.read();
            for (_, token) in self.held.lock().keys().filter_map(|token| table.find(token)) {
                token.deadline.store(deadline, Ordering::Relaxed);
            }
            for token in table.tokens.values() {
                // Fails if the token has been used meanwhile, which also sets its deadline.
                let _ =
                    token
                        .deadline
                        .compare_exchange(UNSET, deadline, Ordering::Relaxed, Ordering::Relaxed);
                if token.first_deadline.load(Ordering::Relaxed) == UNSET {
                    let first = token.deadline.load(Ordering::Relaxed);
                    token.first_deadline.store(first, Ordering::Relaxed);
                }
            }
            table.tokens.values().any(|token| token.is_due(now))
        };
        if any_expired {
            self.table.write().tokens.retain(|_, token| !token.is_due(now));
        }
    }

    pub(crate) fn take_evictions(&self) -> Option<Evictions> {
        // Most calls need no write lock, which would hold up requests.
        self.table.read().evictions.as_ref()?;
        self.table.write().evictions.take()
    }

    /// `revision` is the auth revision after the change that revokes the tokens.
    pub(crate) fn invalidate_user(&self, user: &str, revision: u64) {
        let mut table = self.table.write();
        table.tokens.retain(|_, token| &*token.user != user);
        table.knowledge.revoke_user(user, revision);
    }

    pub(crate) fn invalidate_all(&self, revision: u64) {
        let mut table = self.table.write();
        table.tokens.clear();
        table.knowledge.revoke_all(revision);
    }

    fn deadline(&self, now: u64) -> u64 {
        now.saturating_add(millis(self.ttl)).min(UNSET - 1)
    }
}

impl fmt::Debug for SimpleTokens {
    /// Omits the tokens, because they could be used by readers of a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimpleTokens")
            .field("ttl", &self.ttl)
            .finish_non_exhaustive()
    }
}

/// Returns the log index at the end of a token; `None` if it is not a simple token.
pub(crate) fn index_of(token: &str) -> Option<LogIndex> {
    let (_, index) = token.split_once('.')?;
    let is_number = !index.is_empty() && index.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| index.parse().ok()).flatten().map(LogIndex)
}

fn digest_of(prefix: &str) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest(&SHA256, prefix.as_bytes()).as_ref());
    bytes
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(UNSET)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PREFIX: &str = "abcdefghijklmnop";

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn user(tokens: &SimpleTokens, token: &str, seconds: u64) -> Option<String> {
        tokens
            .identify(token, at(seconds), 7)
            .ok()
            .map(|identity| identity.user)
    }

    #[test]
    fn using_a_token_extends_it() {
        let tokens = SimpleTokens::new(at(300));
        let token = tokens.assign("ada", PREFIX, LogIndex(12));
        assert_eq!(token, "abcdefghijklmnop.12");
        for seconds in [1000, 1299, 1598] {
            assert_eq!(user(&tokens, &token, seconds).as_deref(), Some("ada"));
        }
        assert_eq!(user(&tokens, &token, 1898), None);
    }

    /// Fault: in a mixed cluster, the clients that have logged in at etcd 3.5.2 are rejected.
    #[test]
    fn a_token_may_name_its_own_entry() {
        let tokens = SimpleTokens::new(at(300));
        let token = tokens.assign("ada", PREFIX, LogIndex(12));
        assert_eq!(user(&tokens, &token, 0).as_deref(), Some("ada"));
        assert_eq!(user(&tokens, "abcdefghijklmnop.13", 0).as_deref(), Some("ada"));
        assert!(tokens.names_own_entry("abcdefghijklmnop.13") && !tokens.names_own_entry(&token));
        for other in [
            "abcdefghijklmnop.11",
            "abcdefghijklmnop.14",
            "abcdefghijklmnoq.12",
            "abcdefghijklmnoq.13",
        ] {
            assert_eq!(user(&tokens, other, 0), None);
        }
    }

    #[test]
    fn an_unused_token_expires() {
        let tokens = SimpleTokens::new(at(300));
        let token = tokens.assign("ada", PREFIX, LogIndex(12));
        // The first sweep sets the deadline.
        for seconds in [500, 799] {
            tokens.remove_expired(at(seconds));
            assert_eq!(tokens.table.read().tokens.len(), 1);
        }
        tokens.remove_expired(at(800));
        assert_eq!(tokens.table.read().tokens.len(), 0);
        assert_eq!(user(&tokens, &token, 801), None);
    }

    #[test]
    fn deleting_a_user_invalidates_its_tokens() {
        let tokens = SimpleTokens::new(at(300));
        let ada = tokens.assign("ada", PREFIX, LogIndex(1));
        let bob = tokens.assign("bob", PREFIX, LogIndex(2));
        tokens.invalidate_user("ada", 2);
        assert_eq!(
            (user(&tokens, &ada, 0), user(&tokens, &bob, 0)),
            (None, Some("bob".into()))
        );
        tokens.invalidate_all(3);
        assert_eq!(user(&tokens, &bob, 0), None);
    }

    #[test]
    fn a_token_without_prefix_is_rejected() {
        let tokens = SimpleTokens::new(at(300));
        let token = tokens.assign("root", "", LogIndex(1));
        assert_eq!(user(&tokens, &token, 0), None);
    }

    #[test]
    fn a_token_contains_a_log_index() {
        assert_eq!(index_of("abc.12"), Some(LogIndex(12)));
        for other in [
            "",
            "abc",
            "abc.",
            "abc.x",
            "abc.+1",
            "a.b.1",
            "abc.99999999999999999999",
        ] {
            assert_eq!(index_of(other), None, "{other}");
        }
    }

    #[test]
    fn a_hold_delays_expiry_but_neither_revives_nor_protects_a_token() {
        let (tokens, at) = (SimpleTokens::new(Duration::from_secs(10)), Duration::from_secs);
        assert!(tokens.hold("abcdefghijklmnop.1", at(0)));
        let [held, idle, revoked] = [("a", 1), ("a", 3), ("b", 5)]
            .map(|(user, index)| tokens.assign(user, "abcdefghijklmnop", LogIndex(index)));
        let works = |token: &str, seconds| tokens.identify(token, at(seconds), 1).is_ok();
        assert!(tokens.hold(&revoked, at(0)));
        tokens.remove_expired(at(0));
        assert!(!tokens.hold(&idle, at(11)) && !works(&idle, 11) && works(&held, 11));
        tokens.invalidate_user("b", 2);
        (12..100).for_each(|seconds| tokens.remove_expired(at(seconds)));
        assert!(works(&held, 100) && !works(&revoked, 100));
        tokens.release(&held);
        tokens.remove_expired(at(200));
        assert!(works(&held, 209) && !works(&held, 220));
    }

    #[test]
    fn a_flood_of_logins_evicts_only_the_idle_tokens_of_its_user() {
        let tokens = SimpleTokens::new(Duration::from_secs(10));
        let login = |user, index: usize| tokens.assign(user, "abcdefghijklmnop", LogIndex(index as u64));
        let (quiet, held) = (login("quiet", 0), login("busy", 1));
        assert!(tokens.hold(&held, Duration::ZERO));
        let flood = Vec::from_iter((3..IDLE_TOKENS_MAX + 100).map(|index| login("busy", index)));
        let works = [&quiet, &held, &flood[10], &flood[flood.len() - 200]]
            .map(|token| tokens.identify(token, Duration::ZERO, 1).is_ok());
        assert_eq!(works, [true, true, false, true]);
        assert!(tokens.table.read().tokens.len() <= IDLE_TOKENS_MAX);
    }
}
