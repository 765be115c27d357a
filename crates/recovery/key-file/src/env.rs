//! Reads `.env` files by the rules of Docker Compose, but leaves `${NAME}` as it is. The crate dotenvy always expands it.

use crate::contents::Builder;
use crate::diagnosis::{CONFLICT, is_conflict_marker, syntax_error};
use crate::format::is_word;
use crate::lines::{Lines, utf8};
use crate::options::Options;
use std::io::{BufRead, Error, Result};

pub(super) fn read(input: &mut dyn BufRead, builder: &mut Builder<'_>) -> Result<()> {
    let mut lines = Lines::new(input, builder.options);
    while let Some(line) = lines.line()? {
        builder.line = lines.number;
        if matches!(line.trim_ascii_start(), [] | [b'#', ..]) {
            continue;
        }
        let line = utf8(line)?;
        let (name, rest) = split(&line)
            .ok_or_else(|| syntax_error("expected NAME=value; a value with several lines needs quotes"))?;
        let value = match rest.trim_ascii_start().split_at_checked(1) {
            Some(("\"", rest)) => quoted('"', rest, &mut lines, builder.options)?,
            Some(("'", rest)) => quoted('\'', rest, &mut lines, builder.options)?,
            _ => {
                let comment = [" #", "\t#"]
                    .into_iter()
                    .filter_map(|start| rest.find(start))
                    .min();
                rest[..comment.unwrap_or(rest.len())].trim_ascii().to_owned()
            }
        };
        builder.plain(name.as_bytes(), value.as_bytes())?;
    }
    Ok(())
}

fn split(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.split_at(line.find(['=', ':'])?);
    let name = name.trim();
    let name = name
        .strip_prefix("export")
        .filter(|rest| rest.starts_with([' ', '\t']))
        .map_or(name, str::trim);
    // A colon without a value would be a heading of nested YAML.
    let is_entry = rest.starts_with('=')
        || rest
            .trim_end()
            .strip_prefix(": ")
            .is_some_and(|value| !value.starts_with(['|', '>']));
    (is_entry && is_word(&name.replace(['[', ']', '/'], ""))).then_some((name, &rest[1..]))
}

/// Reads up to the closing quote, which can be on a later line.
fn quoted(quote: char, start: &str, lines: &mut Lines<'_>, options: &Options) -> Result<String> {
    let (mut value, mut line) = (String::new(), start.to_owned());
    loop {
        let mut rest = line.chars();
        while let Some(c) = rest.next() {
            let is_at_end = |rest: &str| matches!(rest.trim_ascii_start().as_bytes(), [] | [b'#', ..]);
            if c == quote {
                let mismatch = || Error::other("the quotes don't match, or text follows the closing one");
                return is_at_end(rest.as_str()).then_some(value).ok_or_else(mismatch);
            }
            let escaped = match (c, quote, rest.clone().next()) {
                ('\\', '"', Some('n')) => Some('\n'),
                ('\\', '"', Some('r')) => Some('\r'),
                ('\\', '"', Some('t')) => Some('\t'),
                ('\\', '"', next @ Some('"' | '\\' | '$')) => next,
                // Unless it is a path such as 'C:\temp\'.
                ('\\', '\'', next @ Some('\'')) if !is_at_end(&rest.as_str()[1..]) => next,
                _ => None,
            };
            value.push(escaped.inspect(|_| _ = rest.next()).unwrap_or(c));
        }
        value.push('\n');
        options.check_value(value.len())?;
        line = utf8(
            lines
                .line()?
                .ok_or_else(|| Error::other("the closing quote is missing"))?,
        )?;
        if is_conflict_marker(&line) {
            return Err(Error::other(CONFLICT));
        }
    }
}
