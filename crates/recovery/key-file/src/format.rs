//! The format of a file.

use crate::syntax::Syntax;
use std::fmt;
use std::io::{Error, Result};
use std::path::Path;
use std::str::FromStr;

/// Files in which a few lines can pass for YAML.
const FOREIGN: [&str; 17] = [
    "csv", "db", "gz", "hcl", "htm", "html", "ini", "js", "log", "md", "pem", "py", "sh", "sql", "tsv",
    "xml", "zip",
];

/// A format that can be imported. JSON includes the exports of Consul and etcdctl.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Format {
    Json,
    Yaml,
    Toml,
    Properties,
    Env,
}

impl Format {
    /// Returns the format that a name such as `shop.toml`, `.env.local` or `shop.yaml.bak` suggests.
    pub(crate) fn named(path: &Path) -> Option<Format> {
        let name = path.file_name()?.to_string_lossy().to_ascii_lowercase();
        name.split_once('.')?
            .1
            .rsplit('.')
            .find_map(|part| part.parse().ok())
    }

    /// Returns the format of a file, given its first line that is neither empty nor a comment. It never guesses one of
    /// the three formats with `name=value`, because they treat quotes and backslashes differently.
    pub(crate) fn detect(path: &Path, first_line: &str) -> Result<Format> {
        let extension = path
            .extension()
            .unwrap_or_default()
            .to_string_lossy()
            .to_ascii_lowercase();
        match Format::named(path) {
            // An export can have any name.
            _ if first_line.starts_with('{') => Ok(Format::Json),
            _ if first_line.starts_with("quorate-prefix:") && Syntax::of(path).is_none() => Ok(Format::Yaml),
            Some(format) => Ok(format),
            None if FOREIGN.contains(&extension.as_str()) => Err(Error::other(format!(
                "a .{extension} file is not a set of keys. Store it in one key with --as-key NAME, or name its --format"
            ))),
            None if is_assignment(first_line) || is_section(first_line) => {
                Err(Error::other(ASSIGNMENT_ADVICE))
            }
            None if first_line.starts_with('[') => Ok(Format::Json),
            None => Ok(Format::Yaml),
        }
    }
}

pub(crate) const ASSIGNMENT_ADVICE: &str = "this looks like lines of name=value. Say which kind with --format env, --format properties or --format toml";

pub(crate) fn is_word(text: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '.'))
}

pub(crate) fn is_assignment(line: &str) -> bool {
    line.trim_start_matches("export ")
        .split_once('=')
        .is_some_and(|(name, _)| is_word(name.trim()))
}

fn is_section(line: &str) -> bool {
    line.starts_with('[') && is_word(line.trim_matches(['[', ']']))
}

impl FromStr for Format {
    type Err = String;

    fn from_str(name: &str) -> std::result::Result<Format, String> {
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
