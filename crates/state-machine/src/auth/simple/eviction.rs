//! Keeps the number of simple tokens bounded, at the expense of whoever causes their growth.
//!
//! A member keeps up to 100,000 tokens, not counting those with an open stream. Beyond that, it evicts tokens of the users
//! that have the most, starting with those that were only used right after their login.

use super::{Table, Token, UNSET};
use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering;
use support::seeded_bugs::seeded_bug;

/// Tokens that no stream holds take some 20 MB at this number. A client that logs in for each request can get there in
/// seconds.
pub(super) const IDLE_TOKENS_MAX: usize = 100_000;
/// A use this long after the login shows that a client keeps its token. Less can be the delay between two members.
const REUSE_AFTER_MS: u64 = 2_000;

support::seeded_bugs::declare! {
    /// Bugs that the model of a flood of logins must find.
    pub enum EvictionBug {
        /// One user's logins push out the tokens of other users.
        UsersNotSeparated,
        /// A token that a client keeps using goes before those that were used once.
        ReuseIgnored,
        /// A token is evicted before its use on another member is announced.
        UseAnnouncedLate,
    }
}

/// Tokens that were evicted before they expired.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Evictions {
    /// Their number.
    pub tokens: usize,
    /// How many of them were used again after their login.
    pub reused: usize,
    /// The user with the most tokens.
    pub user: String,
}

impl Token {
    #[seeded_bug(EvictionBug::ReuseIgnored, return false)]
    fn is_reused(&self) -> bool {
        let first = self.first_deadline.load(Ordering::Relaxed);
        first != UNSET && self.deadline.load(Ordering::Relaxed).saturating_sub(first) >= REUSE_AFTER_MS
    }
}

impl Table {
    /// Removes a quarter of the tokens that no stream holds, from the users that have most. Of a user's tokens, those that
    /// were only used at their login go first, and otherwise the least recently used ones.
    #[seeded_bug(EvictionBug::UsersNotSeparated, &*token.user => "")]
    pub(super) fn evict(&mut self, held: &HashMap<String, usize>) {
        let held: HashSet<u64> = held
            .keys()
            .filter_map(|token| Some(self.find(token)?.0))
            .collect();
        let mut users: HashMap<&str, Vec<(bool, u64, u64)>> = HashMap::new();
        for (index, token) in self.tokens.iter().filter(|(index, _)| !held.contains(*index)) {
            let deadline = token.deadline.load(Ordering::Relaxed);
            let own = users.entry(&*token.user).or_default();
            own.push((token.is_reused(), deadline, *index));
        }
        let largest = users.iter().max_by_key(|(_, own)| own.len());
        let evictions = self.evictions.get_or_insert_default();
        evictions.user = largest.map_or("", |(user, _)| user).to_owned();
        let mut ranked: Vec<(usize, u64)> = Vec::new();
        for mut own in users.into_values() {
            own.sort_unstable();
            ranked.extend(own.into_iter().rev().map(|(_, _, index)| index).enumerate());
        }
        ranked.sort_unstable();
        for (_, index) in &ranked[ranked.len() / 4 * 3..] {
            let removed = self.tokens.remove(index);
            evictions.tokens += 1;
            evictions.reused += usize::from(removed.is_some_and(|token| token.is_reused()));
        }
    }
}
