//! Splits JSON into tokens, and indents it without changing its contents.

use super::text::BoundedText;
use serde::de::IgnoredAny;
use std::borrow::Cow;

/// Returns whether the text is a JSON object or array.
pub(crate) fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Writes valid JSON with a line per value. Copies all tokens, because a parsed document would lose the digits of large
/// numbers, the order of fields, and repeated fields.
pub(crate) fn indent(json: &str, out: &mut BoundedText) {
    indent_at(json, out, 0);
}

/// Like [`indent`], for a value that begins on a line of this level.
pub(crate) fn indent_at(json: &str, out: &mut BoundedText, mut level: usize) {
    let mut tokens = tokens(json);
    while let Some(token) = tokens.next().filter(|_| !out.is_truncated()) {
        match token {
            "{" | "[" => {
                out.push(token);
                if matches!(tokens.peek(), Some('}' | ']')) {
                    out.push(tokens.next().unwrap_or_default());
                } else {
                    level += 1;
                    out.new_line(level);
                }
            }
            "}" | "]" => {
                level = level.saturating_sub(1);
                out.new_line(level);
                out.push(token);
            }
            "," => {
                out.push(token);
                out.new_line(level);
            }
            ":" => out.push(": "),
            _ => out.push(token),
        }
    }
}

/// The remaining tokens of valid JSON.
pub(crate) struct Tokens<'a>(&'a str);

pub(crate) fn tokens(json: &str) -> Tokens<'_> {
    Tokens(json.trim_start())
}

impl Tokens<'_> {
    /// Returns the first character of the next token.
    pub(crate) fn peek(&self) -> Option<char> {
        self.0.chars().next()
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        let len = match self.peek()? {
            '"' => string_len(self.0),
            '{' | '[' | '}' | ']' | ',' | ':' => 1,
            _ => {
                let end = |c: char| c.is_ascii_whitespace() || matches!(c, ',' | '}' | ']');
                self.0.find(end).unwrap_or(self.0.len())
            }
        };
        let (token, rest) = self.0.split_at(len);
        self.0 = rest.trim_start();
        Some(token)
    }
}

/// Returns the text that a token stands for. A string with half of a surrogate pair keeps its escapes.
pub(crate) fn unquote(token: &str) -> Cow<'_, str> {
    let inner = token.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    match inner {
        Some(inner) if inner.contains('\\') => {
            serde_json::from_str::<String>(token).map_or(inner.into(), Cow::from)
        }
        inner => inner.unwrap_or(token).into(),
    }
}

/// Returns the length of the string literal at the start, with its quotes.
fn string_len(text: &str) -> usize {
    let mut is_escaped = false;
    for (position, byte) in text.bytes().enumerate().skip(1) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => return position + 1,
            _ => {}
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn indented(json: &str) -> String {
        let mut out = BoundedText::new(1 << 20);
        indent(json, &mut out);
        out.finish().0
    }

    #[test]
    fn contents_stay_as_they_are() {
        let json = r#" {"b":12345678901234567890.10,"a" : [1, {"x":"\"}{\\"}, [] ,{ }],"a":null} "#;
        assert!(is_json(json));
        let expected = r#"{
  "b": 12345678901234567890.10,
  "a": [
    1,
    {
      "x": "\"}{\\"
    },
    [],
    {}
  ],
  "a": null
}"#;
        assert_eq!(indented(json), expected);
        assert_eq!(indented(expected), expected);
    }

    #[test]
    fn only_objects_and_arrays_count_as_json() {
        assert!(is_json("[]") && is_json("\n{}\n"));
        for other in ["", "42", "\"text\"", "{", "{}{}", "[1,]", &"[".repeat(100_000)] {
            assert!(!is_json(other), "{}", &other[..other.len().min(9)]);
        }
    }

    /// Fault: deep nesting turns a small value into gigabytes of spaces.
    #[test]
    fn the_output_is_bounded() {
        let json = format!(
            "{}{}{}",
            "[".repeat(100),
            "1,".repeat(100_000),
            "1]".to_owned() + &"]".repeat(99)
        );
        assert!(is_json(&json));
        let mut out = BoundedText::new(1 << 20);
        indent(&json, &mut out);
        let (text, is_truncated) = out.finish();
        assert!(is_truncated && text.len() <= 1 << 20);
    }
}
