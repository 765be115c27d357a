//! The fields of an export in YAML.

use crate::key_file::contents::Builder;
use crate::key_file::syntax::{END, KEYS, PREFIX, decode};
use document::syntax_error;
use document::yaml::{Event, Kind, Source, item, plain};
use std::io::Result;

/// Reads an entry at the top level if it belongs to an export, and otherwise returns its first event.
pub(super) fn field(
    name: &[u8],
    value: Event,
    next: &mut Source<'_>,
    builder: &mut Builder<'_>,
) -> Result<Option<Event>> {
    match str::from_utf8(name) {
        Ok(PREFIX) => builder.field(PREFIX, &exported(value)?)?,
        Ok(END) => builder.field(END, &plain(value)?)?,
        Ok(KEYS) => keys(&value, next, builder)?,
        _ => return Ok(Some(value)),
    }
    Ok(None)
}

fn keys(first: &Event, next: &mut Source<'_>, builder: &mut Builder<'_>) -> Result<()> {
    builder.field(KEYS, &[])?;
    match first.kind {
        Kind::Mapping => {}
        Kind::Empty => return Ok(()),
        _ => {
            return Err(syntax_error(format!(
                "\"{KEYS}\" is truncated, or is not a mapping"
            )));
        }
    }
    while let Some(name) = item(next)? {
        builder.state.line = name.line;
        builder.listed(&exported(name)?, &exported(next()?)?, 0)?;
    }
    Ok(())
}

/// Like [`plain`], but also accepts the quoted `!!binary` of an export that was converted from JSON.
fn exported(event: Event) -> Result<Vec<u8>> {
    match event.kind {
        Kind::Plain | Kind::Quoted if event.tag.is_none() => decode(event.text),
        _ => plain(event),
    }
}
