//! Finds texts and patterns.

use crate::excerpt;
use crate::pb::Excerpt;
use regex::bytes::{Regex, RegexBuilder};
use std::ops::Range;
use thiserror::Error;

/// Maximum length of a query in bytes.
const QUERY_LEN_MAX: usize = 1000;
/// Maximum size of a compiled pattern in bytes. A search takes at most (size of the pattern) × (size of the text) steps.
/// The limit allows a few classes such as `\w`, which contain all letters of Unicode.
const COMPILED_BYTES_MAX: usize = 256 << 10;

/// Finds the occurrences of a query.
pub struct Matcher {
    /// `None` if everything matches.
    regex: Option<Regex>,
}

/// A query that cannot be searched for.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum InvalidPattern {
    /// The query is too long.
    #[error("query is longer than {QUERY_LEN_MAX} bytes")]
    TooLong,
    /// The pattern would take too long.
    #[error("pattern is too complex; use fewer or smaller repetitions")]
    TooComplex,
    /// Syntax error.
    #[error("invalid pattern: {0}")]
    Syntax(String),
}

impl Matcher {
    /// Prepares the search for a text, or for a regular expression.
    pub fn new(query: &str, is_regex: bool, case_sensitive: bool) -> Result<Matcher, InvalidPattern> {
        if query.is_empty() {
            return Ok(Matcher { regex: None });
        }
        if query.len() > QUERY_LEN_MAX {
            return Err(InvalidPattern::TooLong);
        }
        let escaped = (!is_regex).then(|| regex::escape(query));
        let regex = RegexBuilder::new(escaped.as_deref().unwrap_or(query))
            .case_insensitive(!case_sensitive)
            .size_limit(COMPILED_BYTES_MAX)
            .dfa_size_limit(4 * COMPILED_BYTES_MAX)
            .build();
        match regex {
            Ok(regex) => Ok(Matcher { regex: Some(regex) }),
            Err(regex::Error::CompiledTooBig(_)) => Err(InvalidPattern::TooComplex),
            Err(error) => {
                // The last line has the reason. Those before it show the pattern with a marker.
                let text = error.to_string();
                let reason = text.lines().last().unwrap_or(&text);
                Err(InvalidPattern::Syntax(
                    reason.trim_start_matches("error: ").to_owned(),
                ))
            }
        }
    }

    /// Returns whether the query is empty, so that everything matches.
    pub fn matches_everything(&self) -> bool {
        self.regex.is_none()
    }

    /// Returns the first occurrence in a key, with its surroundings.
    pub fn in_key(&self, key: &[u8]) -> Option<Excerpt> {
        self.find(key).map(|found| excerpt::excerpt(key, found))
    }

    /// Returns the first occurrence in a value, with its surroundings or its field.
    pub fn in_value(&self, value: &[u8]) -> Option<Excerpt> {
        excerpt::in_value(self, value)
    }

    /// Returns the first occurrence. An empty query occurs nowhere.
    pub fn find(&self, text: &[u8]) -> Option<Range<usize>> {
        self.regex.as_ref()?.find(text).map(|found| found.range())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(query: &str, is_regex: bool, case_sensitive: bool, text: &[u8]) -> Option<Range<usize>> {
        Matcher::new(query, is_regex, case_sensitive).unwrap().find(text)
    }

    #[test]
    fn texts_are_literal_and_patterns_are_not() {
        assert_eq!(find("a.c", false, false, b"abc A.C"), Some(4..7));
        assert_eq!(find("a.c", false, true, b"abc A.C"), None);
        assert_eq!(find("a.c", true, true, b"abc A.C"), Some(0..3));
        assert_eq!(find("ÄRGER", false, false, "kein ärger".as_bytes()), Some(5..11));
        assert_eq!(find("b", false, false, b"\xff\xfe\0b\xff"), Some(3..4));
        assert_eq!(find("", false, false, b"abc"), None);
    }

    #[test]
    fn invalid_patterns_are_explained_in_one_line() {
        let error = |query: &str| Matcher::new(query, true, true).err().unwrap().to_string();
        assert_eq!(error("a("), "invalid pattern: unclosed group");
        assert_eq!(
            error("(((a{50}){50}){50}){50}"),
            "pattern is too complex; use fewer or smaller repetitions"
        );
        assert_eq!(error(&"a".repeat(1001)), "query is longer than 1000 bytes");
        assert!(Matcher::new(&"(".repeat(1000), true, true).is_err());
    }

    /// Fault: a hostile pattern occupies the thread for hours, as it would with a backtracking library.
    #[test]
    fn patterns_with_nested_repetitions_take_linear_time() {
        let text = "a".repeat(100_000);
        for pattern in [
            "(a+)+b",
            "(a|a)*b",
            "(a*)*b",
            r"^(\w+\s?)*$b",
            "(?:a?){500}a{500}b",
        ] {
            assert_eq!(find(pattern, true, true, text.as_bytes()), None, "{pattern}");
        }
    }
}
