//! The format of a file.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

/// A format that can be read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Format {
    Json,
    Yaml,
    Toml,
    Properties,
    Env,
}

impl Format {
    /// Returns the format that a name such as `shop.toml`, `.env.local` or `shop.yaml.bak` suggests.
    pub fn named(path: &Path) -> Option<Format> {
        let name = path.file_name()?.to_string_lossy().to_ascii_lowercase();
        name.split_once('.')?
            .1
            .rsplit('.')
            .find_map(|part| part.parse().ok())
    }

    /// Returns whether the format has lines of `name=value`. These three treat quotes and backslashes differently, so
    /// they are never told from their content.
    pub fn has_assignments(self) -> bool {
        matches!(self, Format::Toml | Format::Properties | Format::Env)
    }
}

pub(crate) const ASSIGNMENT_ADVICE: &str = "this looks like lines of name=value. Say which kind with --format env, --format properties or --format toml";

pub fn is_word(text: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '.'))
}

pub fn is_assignment(line: &str) -> bool {
    line.trim_start_matches("export ")
        .split_once('=')
        .is_some_and(|(name, _)| is_word(name.trim()))
}

pub fn is_section(line: &str) -> bool {
    line.starts_with('[') && is_word(line.trim_matches(['[', ']']))
}

impl FromStr for Format {
    type Err = String;

    fn from_str(name: &str) -> Result<Format, String> {
        Ok(match name {
            "json" | "jsonc" => Format::Json,
            "yaml" | "yml" => Format::Yaml,
            "toml" => Format::Toml,
            "properties" => Format::Properties,
            "env" => Format::Env,
            _ => return Err("the formats are json, yaml, toml, properties and env".to_owned()),
        })
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Format::Json => "JSON",
            Format::Yaml => "YAML",
            Format::Toml => "TOML",
            Format::Properties => "properties",
            Format::Env => ".env",
        })
    }
}
