//! The users of recently rejected tokens. A dead token does not name its user, but its client keeps opening new streams
//! with it.

use parking_lot::Mutex;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use support::fair_table::FairQueue;

const TOKENS_MAX: usize = 1024;

/// Hashes of tokens, by user.
pub(crate) struct DeadTokens(Mutex<FairQueue<String, u64>>);

impl Default for DeadTokens {
    fn default() -> DeadTokens {
        DeadTokens(Mutex::new(FairQueue::new(TOKENS_MAX)))
    }
}

impl DeadTokens {
    /// Returns the user of a token, or an empty name. `known` is the user for whom it has worked on this stream, if any.
    pub(crate) fn user(&self, token: &str, known: &str) -> String {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(token);
        let mut tokens = self.0.lock();
        if let Some((user, _)) = tokens.iter().rfind(|(_, other)| **other == hash) {
            return user.clone();
        }
        if !known.is_empty() {
            tokens.push(known.to_owned(), hash);
        }
        known.to_owned()
    }
}

#[cfg(test)]
#[test]
fn a_new_stream_with_a_dead_token_keeps_its_user() {
    let tokens = DeadTokens::default();
    assert_eq!(tokens.user("a.1", "ada"), "ada");
    for number in 0..2 * TOKENS_MAX {
        tokens.user(&format!("c.{number}"), "busy");
    }
    assert_eq!(["a.1", "b.2"].map(|token| tokens.user(token, "")), ["ada", ""]);
}
