//! Chooses the format of a file whose user has not named it.
//!
//! Version 0.4 read everything but JSON as YAML, and version 0.5 went by the file's name. What either of them imported
//! must still be imported, so a file can have two readings. That of 0.5 wins, unless 0.5 refused the file.

use crate::GuessBug;
use crate::contents::Contents;
use crate::doubts::Prevents;
use crate::syntax::{PREFIX, Syntax};
use document::{ASSIGNMENT_ADVICE, Format, is_assignment, is_section};
use seeded_bugs::seeded_bug;
use std::io::{Error, Result};
use std::path::Path;

/// Files in which a few lines can pass for YAML.
const FOREIGN: [&str; 17] = [
    "csv", "db", "gz", "hcl", "htm", "html", "ini", "js", "log", "md", "pem", "py", "sh", "sql", "tsv",
    "xml", "zip",
];

/// Reads the file in one format. [`read`] calls it at most twice.
pub(crate) type Parse<'a> = dyn FnMut(Format) -> Result<Contents> + 'a;

/// What suggests a format.
pub(crate) struct Clues<'a> {
    pub(crate) path: &'a Path,
    /// The first line that is neither empty nor a comment.
    pub(crate) first_line: &'a str,
    /// The first character that is not white space.
    pub(crate) first_character: Option<char>,
}

pub(crate) fn read(clues: &Clues<'_>, parse: &mut Parse<'_>) -> Result<Contents> {
    let Clues {
        path,
        first_line,
        first_character,
    } = *clues;
    let extension = path
        .extension()
        .unwrap_or_default()
        .to_string_lossy()
        .to_ascii_lowercase();
    let is_export = first_line
        .strip_prefix(PREFIX)
        .is_some_and(|rest| rest.starts_with(':'));
    let format = match Format::named(path) {
        // An export can have any name.
        _ if first_line.starts_with('{') => Format::Json,
        _ if is_export && Syntax::of(path).is_none() => return parse(Format::Yaml),
        Some(format) => format,
        None if FOREIGN.contains(&extension.as_str()) => {
            let advice = format!(
                "a .{extension} file is usually not a set of keys. Store it in one key with --as-key NAME, or name its --format"
            );
            return parse(Format::Yaml)
                .map(|contents| as_yaml(contents, &advice))
                .map_err(|_| Error::other(advice));
        }
        None if is_assignment(first_line) || is_section(first_line) => {
            let contents = parse(Format::Yaml).map_err(|_| Error::other(ASSIGNMENT_ADVICE))?;
            return Ok(as_yaml(contents, ASSIGNMENT_ADVICE));
        }
        None if first_line.starts_with('[') => Format::Json,
        None if first_line.starts_with("/*") || first_line.starts_with("//") => {
            return yaml_or_commented_json(parse);
        }
        None => Format::Yaml,
    };
    let result = parse(format);
    let may_be_yaml = match format {
        Format::Yaml => false,
        // `export >keys.yaml` writes JSON, and YAML's flow style only looks like it.
        Format::Json if Format::named(path) == Some(Format::Yaml) || first_character == Some('#') => {
            match result {
                // To YAML, they are text.
                Ok(ref json) => json.has_json_comments,
                Err(error) => return parse(Format::Yaml).map_err(|_| error),
            }
        }
        Format::Json => result.is_err() && extension != "json" && first_character != Some('{'),
        // Without this, YAML would take every ordinary file of these formats for one long text.
        _ => !is_only_assignment(first_line),
    };
    match may_be_yaml.then(|| parse(Format::Yaml)) {
        Some(Ok(yaml)) => choose(format, result, yaml),
        _ => result,
    }
}

/// Returns whether a line reads `name=value`, and cannot begin a mapping of YAML.
fn is_only_assignment(line: &str) -> bool {
    let has_colon = line.ends_with(':') || line.contains(": ") || line.contains(":\t");
    line.starts_with(|c: char| c.is_alphanumeric() || matches!(c, '/' | '_'))
        && line.contains('=')
        && !has_colon
}

/// Decides about a file that is valid YAML, although its name or its start suggests another format.
#[seeded_bug(GuessBug::OtherReadingIsSilent, named.has_same_keys(&yaml)? => true)]
fn choose(format: Format, named: Result<Contents>, yaml: Contents) -> Result<Contents> {
    let mut named = match named {
        Ok(named) if !named.has_strange_lines => named,
        _ => {
            return Ok(as_yaml(
                yaml,
                &format!("despite its name, the file is not in the {format} format"),
            ));
        }
    };
    if !named.has_same_keys(&yaml)? {
        let text = format!(
            "the file is read in the {format} format, but as YAML it has other keys or values. \
             Choose with --format yaml or --format {}",
            format.flag()
        );
        named.doubts.add(Prevents::Nothing, text);
    }
    Ok(named)
}

fn as_yaml(mut contents: Contents, reason: &str) -> Contents {
    let text = format!("{reason}. It is read as YAML, which --format yaml confirms");
    contents.doubts.add(Prevents::Replacement, text);
    contents
}

/// YAML can take `/* note */ {"a": 1}` for an entry, and both released versions did.
fn yaml_or_commented_json(parse: &mut Parse<'_>) -> Result<Contents> {
    match (parse(Format::Yaml), parse(Format::Json)) {
        (Ok(yaml), Ok(_)) => Ok(as_yaml(
            yaml,
            "the file is also JSON with comments, for which you need --format json",
        )),
        (Err(_), Ok(json)) => Ok(json),
        (yaml, Err(_)) => yaml,
    }
}
