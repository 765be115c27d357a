//! Names that appear within our own sentences.

use std::fmt::{self, Write};

/// Length after which a name is cut.
const BYTES_MAX: usize = 96;

/// A name in a form that no reader or renderer can take for anything else: one short word without markup.
///
/// Released consoles turn backticks into commands and paths into links, so this lists what is allowed. An unusual name is
/// put in quotes and percent-encoded, as in `'Jane%20Doe'`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Name(String);

impl Name {
    pub fn new(name: &str) -> Name {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.:@".contains(c);
        if (1..=BYTES_MAX).contains(&name.len()) && name.chars().all(is_plain) {
            return Name(name.to_owned());
        }
        // Unicode counts the Hangul fillers as letters, but they look like spaces.
        let is_blank = |c: char| matches!(c, '\u{115f}' | '\u{1160}' | '\u{3164}' | '\u{ffa0}');
        let mut quoted = String::from("'");
        for c in name.chars() {
            if quoted.len() > BYTES_MAX {
                quoted.push('…');
                break;
            }
            if is_plain(c) || c.is_alphanumeric() && !is_blank(c) {
                quoted.push(c);
                continue;
            }
            for byte in c.encode_utf8(&mut [0; 4]).bytes() {
                let _ = write!(quoted, "%{byte:02X}");
            }
        }
        quoted.push('\'');
        Name(quoted)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unusual_names_are_quoted() {
        for (name, shown) in [
            ("system:node-1@example.com", "system:node-1@example.com"),
            ("", "''"),
            ("Jürgen K", "'Jürgen%20K'"),
            ("`x`,docs/a.md'%", "'%60x%60%2Cdocs%2Fa.md%27%25'"),
            ("\u{9b}\u{202e}\u{3164}", "'%C2%9B%E2%80%AE%E3%85%A4'"),
        ] {
            assert_eq!(Name::new(name).as_str(), shown);
        }
    }

    #[test]
    fn every_name_is_one_short_word() {
        for c in (char::MIN..'\u{3200}').chain(['\u{feff}', '\u{e0041}', char::MAX]) {
            let Name(name) = Name::new(&c.to_string().repeat(200));
            assert!(name.len() <= 112 && name.ends_with("…'"), "{name}");
            assert_eq!(crate::quoting::escape(&name), name);
            assert!(!name.contains(|c: char| c.is_whitespace() || "`/\\\"(),<>".contains(c)));
        }
    }
}
