//! Lines of the prompt, split into words like in a shell.

/// Splits a line into words. A word that begins with `#` begins a comment.
pub(crate) fn words(line: &str) -> Result<Vec<String>, String> {
    shlex::split(line).ok_or_else(|| "a quote is not closed".to_owned())
}

/// A partial line, up to the cursor.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Typed {
    /// Words before the current one.
    pub(crate) before: Vec<String>,
    /// Start of the current word, in bytes of the line.
    pub(crate) start: usize,
    /// The current word so far, without quotes.
    pub(crate) word: String,
}

impl Typed {
    /// Parses a line up to the cursor. Returns `None` if the part before the current word is malformed.
    pub(crate) fn new(line: &str) -> Option<Typed> {
        let (mut start, mut quote, mut escaped) = (0, None, false);
        for (at, c) in line.char_indices() {
            match (quote, c) {
                _ if escaped => escaped = false,
                (None | Some('"'), '\\') => escaped = true,
                (None, '"' | '\'') => quote = Some(c),
                (Some(open), _) if open == c => quote = None,
                (None, c) if c.is_whitespace() => start = at + c.len_utf8(),
                _ => {}
            }
        }
        let mut current = line[start..].to_owned();
        if escaped {
            current.pop();
        }
        current.extend(quote);
        Some(Typed {
            before: words(&line[..start]).ok()?,
            start,
            word: words(&current).ok()?.pop().unwrap_or_default(),
        })
    }
}

/// Quotes a word for use in a line, if it needs quotes.
pub(crate) fn quoted(word: &str) -> String {
    match shlex::try_quote(word) {
        Ok(quoted) => quoted.into_owned(),
        // A zero byte cannot be typed at all.
        Err(_) => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_those_of_a_shell() {
        assert_eq!(words("get --prefix ''").unwrap(), ["get", "--prefix", ""]);
        assert_eq!(words(r#"put a "b c" # d"#).unwrap(), ["put", "a", "b c"]);
        assert!(words("put a 'b").is_err());
        assert!(words("  # a comment").unwrap().is_empty());
    }

    /// Fault: completion of a word in quotes keeps part of it. Everything from `start` on is replaced.
    #[test]
    fn the_word_under_the_cursor_is_found() {
        let typed = |line: &str| {
            let typed = Typed::new(line).unwrap();
            (typed.before.len(), typed.start, typed.word)
        };
        assert_eq!(typed(""), (0, 0, String::new()));
        assert_eq!(typed("ge"), (0, 0, "ge".to_owned()));
        assert_eq!(typed("get "), (1, 4, String::new()));
        assert_eq!(typed("get 'a b"), (1, 4, "a b".to_owned()));
        assert_eq!(typed(r"get a\ b"), (1, 4, "a b".to_owned()));
        assert_eq!(typed(r"get a\"), (1, 4, "a".to_owned()));
        assert_eq!(typed("put 'a b' c"), (2, 10, "c".to_owned()));
    }
}
