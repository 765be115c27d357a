//! Writes an export. It has no revision, time or count, so equal keys give equal files, and people can edit them.

use super::syntax::{BINARY, END, KEYS, PREFIX, Syntax};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::io::{self, BufWriter, Write};

/// YAML needs a `?` before a name of more than 1024 characters.
const SIMPLE_NAME_BYTES_MAX: usize = 1000;
/// Words that other YAML tools would not read as strings.
const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];

/// An export that is being written. It cannot be imported until [`Writer::finish`] has succeeded.
pub struct Writer<'a> {
    out: BufWriter<&'a mut dyn Write>,
    syntax: Syntax,
    prefix_len: usize,
    is_empty: bool,
}

impl<'a> Writer<'a> {
    pub fn new(out: &'a mut dyn Write, syntax: Syntax, prefix: &[u8]) -> io::Result<Self> {
        let mut out = BufWriter::new(out);
        match syntax {
            Syntax::Json => write!(out, "{{\n  \"{PREFIX}\": {},\n  \"{KEYS}\": {{", json(prefix))?,
            Syntax::Yaml => write!(out, "{PREFIX}: {}\n{KEYS}:", yaml(prefix))?,
        }
        Ok(Writer {
            out,
            syntax,
            prefix_len: prefix.len(),
            is_empty: true,
        })
    }

    /// Adds a key, which begins with the prefix.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let name = key
            .get(self.prefix_len..)
            .ok_or_else(|| io::Error::other("a key is outside the prefix"))?;
        let is_first = std::mem::take(&mut self.is_empty);
        if self.syntax == Syntax::Json {
            let comma = if is_first { "" } else { "," };
            return write!(self.out, "{comma}\n    {}: {}", json(name), json(value));
        }
        let name = yaml(name);
        let value = text(value).and_then(block).unwrap_or_else(|| yaml(value));
        if name.len() > SIMPLE_NAME_BYTES_MAX {
            return write!(self.out, "\n  ? {name}\n  : {value}");
        }
        write!(self.out, "\n  {name}: {value}")
    }

    pub fn finish(mut self) -> io::Result<()> {
        match self.syntax {
            Syntax::Json => writeln!(self.out, "\n  }}\n}}")?,
            Syntax::Yaml => writeln!(self.out, "\n{END}: true")?,
        }
        self.out.flush()
    }
}

/// Returns the bytes as text, unless they must be written as base64.
fn text(bytes: &[u8]) -> Option<&str> {
    let is_binary = |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r');
    let text = std::str::from_utf8(bytes).ok()?;
    (!text.starts_with(BINARY) && !text.contains(is_binary)).then_some(text)
}

fn binary(bytes: &[u8]) -> String {
    format!("{BINARY} {}", BASE64_STANDARD.encode(bytes))
}

/// Returns whether YAML forbids a character, or takes it for a line break.
fn needs_code(c: char) -> bool {
    matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Returns a string that is valid in both JSON and YAML.
fn quoted(text: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' | '\t' | '\n' | '\r' => out.extend(c.escape_default()),
            c if needs_code(c) => out += &format!("\\u{:04x}", u32::from(c)),
            c => out.push(c),
        }
    }
    out + "\""
}

/// Returns the string that stands for a key or a value in a JSON export.
pub fn exported_text(bytes: &[u8]) -> String {
    text(bytes).map_or_else(|| binary(bytes), str::to_owned)
}

fn json(bytes: &[u8]) -> String {
    quoted(&exported_text(bytes))
}

fn yaml(bytes: &[u8]) -> String {
    let Some(text) = text(bytes) else {
        return binary(bytes);
    };
    let is_word = text.starts_with(|c: char| c.is_alphabetic() || c == '/')
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || matches!(c, '/' | '.' | '_' | '-'))
        && !KEYWORDS.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_word {
        return text.to_owned();
    }
    // Single quotes keep JSON values readable.
    if text.contains('"') && !text.contains(|c: char| c == '\'' || c.is_control() || needs_code(c)) {
        return format!("'{text}'");
    }
    quoted(text)
}

/// Returns several lines as a literal block, unless an editor that trims lines or converts their ends would change it.
fn block(text: &str) -> Option<String> {
    let is_safe = text.contains('\n')
        && !text.starts_with(char::is_whitespace)
        && !text.ends_with("\n\n")
        && !text.contains(|c| c == '\r' || needs_code(c))
        && !text.lines().any(|line| line.ends_with(char::is_whitespace));
    if !is_safe {
        return None;
    }
    let mut block = String::from(if text.ends_with('\n') { "|" } else { "|-" });
    for line in text.lines() {
        block += if line.is_empty() { "\n" } else { "\n    " };
        block += line;
    }
    Some(block)
}
