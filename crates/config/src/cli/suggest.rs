//! Suggestions for mistyped flags, keys and commands.

/// Least similarity, from 0 to 1, of a word that was probably meant.
const SIMILARITY_MIN: f64 = 0.88;

/// Returns the candidate that is most similar to `word`, if one is similar enough.
pub(crate) fn closest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    candidates
        .into_iter()
        .map(|candidate| (strsim::jaro_winkler(word, candidate), candidate))
        .filter(|(similarity, _)| *similarity >= SIMILARITY_MIN)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flag::FLAGS;

    #[test]
    fn typos_suggest_the_intended_flag() {
        let flag = |word| closest(word, FLAGS.iter().map(|flag| flag.name));
        for (word, meant) in [
            ("data-dri", "data-dir"),
            ("datadir", "data-dir"),
            ("nmae", "name"),
            ("listen-client-url", "listen-client-urls"),
            ("quota-bytes", "quota-backend-bytes"),
            ("intial-cluster", "initial-cluster"),
        ] {
            assert_eq!(flag(word), Some(meant), "{word}");
        }
        for word in ["no-such-flag", "peers", "x", "port"] {
            assert_eq!(flag(word), None, "{word}");
        }
    }
}
