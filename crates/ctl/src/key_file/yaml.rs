//! Reads a YAML mapping. Every scalar is text, so `on`, `010` and `1.10` stay as they were typed.

use super::contents::Builder;
use super::syntax::{END, KEYS, PREFIX, decode, decode_binary};
use super::yaml_events::{Event, Parser};
use std::io::{Error, Read, Result};

pub(super) fn read(input: &mut dyn Read, builder: &mut Builder<'_>) -> Result<()> {
    let mut parser = Parser::new(input);
    let result = file(&mut parser, builder);
    result.map_err(|error| Error::other(format!("line {}: {error}", parser.line)))
}

fn file(parser: &mut Parser<'_>, builder: &mut Builder<'_>) -> Result<()> {
    if !matches!(document(parser)?, Event::MappingStart) {
        return Err(Error::other(
            "expected lines such as 'name: value', or a JSON object",
        ));
    }
    while let Some(name) = name(parser)? {
        let name = plain(name)?;
        let value = parser.event()?;
        match std::str::from_utf8(&name) {
            Ok(PREFIX) => builder.field(PREFIX, &exported(value)?)?,
            Ok(END) => builder.field(END, &plain(value)?)?,
            Ok(KEYS) => keys(parser, value, builder)?,
            _ => builder.plain(&name, &plain(value)?)?,
        }
    }
    match document(parser)? {
        Event::End => Ok(()),
        _ => Err(Error::other(
            "the file has a second YAML document; import each one on its own",
        )),
    }
}

/// Returns the first event of the next document that is not empty.
fn document(parser: &mut Parser<'_>) -> Result<Event> {
    loop {
        match parser.event()? {
            Event::Empty => {}
            event => return Ok(event),
        }
    }
}

/// Returns the next name of a mapping.
fn name(parser: &mut Parser<'_>) -> Result<Option<Event>> {
    Ok(Some(parser.event()?).filter(|event| !matches!(event, Event::MappingEnd)))
}

fn keys(parser: &mut Parser<'_>, first: Event, builder: &mut Builder<'_>) -> Result<()> {
    builder.field(KEYS, &[])?;
    match first {
        Event::MappingStart => {}
        Event::Empty => return Ok(()),
        _ => {
            return Err(Error::other(format!(
                "\"{KEYS}\" is truncated, or is not a mapping"
            )));
        }
    }
    while let Some(name) = name(parser)? {
        builder.listed(&exported(name)?, &exported(parser.event()?)?, 0)?;
    }
    Ok(())
}

/// Like [`plain`], but also accepts the quoted `!!binary` of an export that was converted from JSON.
fn exported(event: Event) -> Result<Vec<u8>> {
    match event {
        Event::Scalar { text, tag: None } => decode(text),
        event => plain(event),
    }
}

fn plain(event: Event) -> Result<Vec<u8>> {
    Err(Error::other(match event {
        Event::Scalar { text, tag } => match tag.as_deref() {
            None | Some("tag:yaml.org,2002:str") => return Ok(text.into_bytes()),
            Some("tag:yaml.org,2002:binary") => return decode_binary(&text),
            Some(_) => "only the tags !!binary and !!str are supported; quote text that begins with !",
        },
        Event::Empty => {
            "the value is missing or truncated; write \"\" for an empty one, and quote text that begins with #"
        }
        Event::Reference => "anchors and aliases are not supported; quote text that begins with & or *",
        _ => {
            "a nested mapping or list could mean one key or several; write names such as 'db/host', or put | after \
             the colon to store the indented lines as text"
        }
    }))
}
