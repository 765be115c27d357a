//! Finds texts and patterns.

use super::automaton::Automaton;
use super::excerpt;
use crate::error;
use crate::execution::budget::{Budget, Held, complete};
use model::pb::quorate::console::v1::Excerpt;
use regex_automata::meta::{BuildError, Regex};
use regex_automata::nfa::thompson::{self, NFA, WhichCaptures};
use regex_automata::util::syntax;
use std::ops::Range;
use thiserror::Error;

/// Maximum length of a query in bytes.
const QUERY_LEN_MAX: usize = 1000;
/// Maximum size of a compiled pattern in bytes. A search takes at most (size of the pattern) × (size of the text) steps.
/// The limit allows a few classes such as `\w`, which contain all letters of Unicode.
const COMPILED_BYTES_MAX: usize = 256 << 10;
/// Memory for each of the up to three lazy DFAs of the library.
const CACHE_BYTES: usize = 4 * COMPILED_BYTES_MAX;
/// Steps that the library may need for a text at worst: some milliseconds. Longer texts are searched in parts.
const AT_ONCE_STEPS_MAX: usize = 1 << 20;

/// Finds the occurrences of a query.
pub struct Matcher {
    /// `None` if everything matches.
    pattern: Option<Pattern>,
}

struct Pattern {
    regex: Regex,
    nfa: NFA,
    is_literal: bool,
    has_quote: bool,
}

/// A matcher that keeps to the budget of a query.
pub(crate) struct Finder<'a> {
    pattern: Option<&'a Pattern>,
    pub(crate) budget: &'a Budget,
    /// Created for the first long text.
    automaton: Option<Automaton>,
    held: Held<'a>,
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
    /// Returns the most memory that [`Matcher::new`] uses. A class such as `\w` has two bytes, and hundreds of ranges.
    pub fn preparation_bytes(query: &str) -> usize {
        8 * COMPILED_BYTES_MAX + (8 << 10) * query.len().min(QUERY_LEN_MAX)
    }

    /// Prepares the search for a text, or for a regular expression. Can take seconds, for many large classes of Unicode
    /// without regard to case.
    pub fn new(query: &str, is_regex: bool, case_sensitive: bool) -> Result<Matcher, InvalidPattern> {
        if query.is_empty() {
            return Ok(Matcher { pattern: None });
        }
        if query.len() > QUERY_LEN_MAX {
            return Err(InvalidPattern::TooLong);
        }
        // Codes, because a backslash before a letter has a meaning.
        let escape = |c: char| format!("\\x{{{:x}}}", c as u32);
        let escaped: Option<String> = (!is_regex).then(|| query.chars().map(escape).collect());
        let syntax = syntax::Config::new()
            .case_insensitive(!case_sensitive)
            .utf8(false);
        let tree = syntax::parse_with(escaped.as_deref().unwrap_or(query), &syntax).map_err(|error| {
            // The last line has the reason. Those before it show the pattern with a marker.
            let text = error.to_string();
            let reason = text.lines().last().unwrap_or(&text);
            InvalidPattern::Syntax(reason.trim_start_matches("error: ").to_owned())
        })?;
        // Without groups, whose positions would take memory for each state of the pattern.
        let config = Regex::config()
            .which_captures(WhichCaptures::Implicit)
            .utf8_empty(false)
            .nfa_size_limit(Some(COMPILED_BYTES_MAX))
            .hybrid_cache_capacity(CACHE_BYTES);
        let regex = Regex::builder().configure(config).build_from_hir(&tree);
        let regex = regex.map_err(|_: BuildError| InvalidPattern::TooComplex)?;
        let config = thompson::Config::new()
            .which_captures(WhichCaptures::None)
            .utf8(false)
            .nfa_size_limit(Some(2 * COMPILED_BYTES_MAX));
        let nfa = NFA::compiler().configure(config).build_from_hir(&tree);
        let pattern = Pattern {
            regex,
            nfa: nfa.map_err(|_| InvalidPattern::TooComplex)?,
            is_literal: !is_regex,
            has_quote: query.contains('"'),
        };
        Ok(Matcher {
            pattern: Some(pattern),
        })
    }

    /// Returns the first occurrence in a value, with its surroundings or its field.
    pub fn in_value(&self, value: &[u8]) -> Option<Excerpt> {
        let budget = Budget::unlimited();
        let mut finder = Finder::new(self, &budget).ok()?;
        complete(excerpt::in_value(&mut finder, value)).ok()?
    }

    /// Returns the first occurrence. An empty query occurs nowhere.
    pub fn find(&self, text: &[u8]) -> Option<Range<usize>> {
        self.pattern.as_ref()?.regex.find(text).map(|found| found.range())
    }
}

impl<'a> Finder<'a> {
    /// Charges the pattern, and the caches that the library fills while it searches.
    pub(crate) fn new(matcher: &'a Matcher, budget: &'a Budget) -> error::Result<Finder<'a>> {
        let pattern = matcher.pattern.as_ref();
        let bytes = pattern.map_or(0, |pattern| {
            // The DFAs of a text have about as many states as its NFA.
            let caches = match pattern.is_literal {
                true => (3 * CACHE_BYTES).min((4 << 10) * pattern.nfa.states().len()),
                false => 3 * CACHE_BYTES,
            };
            pattern.regex.memory_usage() + pattern.nfa.memory_usage() + caches + COMPILED_BYTES_MAX
        });
        Ok(Finder {
            pattern,
            budget,
            automaton: None,
            held: budget.hold(bytes)?,
        })
    }

    /// Returns whether the query is empty, so that everything matches.
    pub(crate) fn matches_everything(&self) -> bool {
        self.pattern.is_none()
    }

    /// Returns whether the query contains a double quote, as a line of JSON does.
    pub(crate) fn has_quote(&self) -> bool {
        self.pattern.is_some_and(|pattern| pattern.has_quote)
    }

    /// Returns the first occurrence. An empty query occurs nowhere.
    pub(crate) async fn find(&mut self, text: &[u8]) -> error::Result<Option<Range<usize>>> {
        let Some(Pattern { regex, nfa, .. }) = self.pattern else {
            return Ok(None);
        };
        let steps = (text.len() + 1).saturating_mul(nfa.states().len());
        if steps <= AT_ONCE_STEPS_MAX {
            self.budget.pause(steps).await;
            return Ok(regex.find(text).map(|found| found.range()));
        }
        if self.automaton.is_none() {
            self.held.grow(Automaton::bytes_max(nfa))?;
        }
        let automaton = self.automaton.get_or_insert_with(|| Automaton::new(nfa));
        Ok(automaton.find(text, self.budget).await)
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

    /// Fault: a long value has another match than a short one, because it is searched in steps.
    #[test]
    fn the_search_in_steps_finds_the_same_as_the_library() {
        let patterns = r"a a* a+?b ab|a a|ab (a|b)*?é ^b b$ (?m)^a$ \bb\b \Ba (?-u:\b)a (a*)*b (|a)+ É.b (?-u:\xff)a \w{2} [^a]{2,3} $";
        let parts: [&[u8]; 6] = [b"a", b"b", b" ", b"\n", "é".as_bytes(), b"\xff"];
        let mut texts = vec![Vec::new()];
        for shorter in 0..259 {
            texts.extend(parts.map(|part| [&texts[shorter][..], part].concat()));
        }
        let budget = Budget::unlimited();
        for pattern in patterns.split(' ') {
            let matcher = Matcher::new(pattern, true, false).unwrap();
            let mut automaton = Automaton::new(&matcher.pattern.as_ref().unwrap().nfa);
            for text in &texts {
                assert_eq!(
                    complete(automaton.find(text, &budget)),
                    matcher.find(text),
                    "{pattern} in {text:?}"
                );
            }
        }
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
