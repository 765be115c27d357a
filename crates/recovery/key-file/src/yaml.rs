//! Reads a YAML mapping. Every scalar is text, so `on`, `010` and `1.10` stay as they were typed.

use crate::FileBug;
use crate::contents::Builder;
use crate::diagnosis::{FULL_WIDTH, NO_SPACE, has_full_width_separator, lacks_space, syntax_error};
use crate::format::Format;
use crate::options::Nesting;
use crate::syntax::{END, KEYS, PREFIX, below, decode, decode_binary};
use crate::yaml_aliases::{Events, depth_after, hold};
use crate::yaml_events::{Event, Kind};
use restore_prefix::quote;
use seeded_bugs::seeded_bug;
use std::collections::HashSet;
use std::hash::BuildHasher;
use std::io::{Error, Read, Result};

const STANDARD_TAG: &str = "tag:yaml.org,2002:";

type Source<'a> = dyn FnMut() -> Result<Event> + 'a;

/// Returns the lines without a value, in order.
pub(super) fn read(input: &mut dyn Read, builder: &mut Builder<'_>) -> Result<Vec<u64>> {
    let mut events = Events::new(input, builder.options);
    let mut reader = Reader {
        builder,
        empty_lines: Vec::new(),
        held_bytes: 0,
    };
    let result = reader.file(&mut || events.event());
    reader.builder.line = events.line();
    reader.empty_lines.sort_unstable();
    result.map(|()| reader.empty_lines)
}

/// Checks only the syntax.
pub(super) fn check(input: &mut dyn Read, builder: &mut Builder<'_>) -> Result<()> {
    let mut events = Events::new(input, builder.options);
    while events.event().inspect_err(|_| builder.line = events.line())?.kind != Kind::End {}
    Ok(())
}

struct Reader<'a, 'b> {
    builder: &'a mut Builder<'b>,
    empty_lines: Vec<u64>,
    /// The memory of the mappings that wait to be merged.
    held_bytes: usize,
}

/// A mapping that is being read.
#[derive(Default)]
struct Mapping<'a> {
    /// `None` at the top level.
    path: Option<&'a [u8]>,
    /// The hashes of its names, of which there can be millions.
    names: HashSet<u64>,
}

impl Reader<'_, '_> {
    fn file(&mut self, next: &mut Source<'_>) -> Result<()> {
        let mut documents = 0;
        loop {
            let first = next()?;
            match first.kind {
                Kind::Empty => continue,
                Kind::End if documents > 0 => return Ok(()),
                _ => documents += 1,
            }
            self.builder.documents = documents;
            match first.kind {
                _ if !self.builder.options.wants_document(documents, Format::Yaml)? => {
                    visit(first, next, &mut |_| Ok(()))?
                }
                Kind::Mapping => self.entries(&mut Mapping::default(), false, next)?,
                _ => {
                    return Err(syntax_error(
                        "expected lines such as 'name: value', or a JSON object. To store any other file in one key, add \
                         --as-key NAME",
                    ));
                }
            }
        }
    }

    /// Reads up to the end of a mapping. A merged one adds only the names that are still missing.
    #[seeded_bug(FileBug::LastMergeWins, merged.into_iter() => { merged.reverse(); _ })]
    fn entries(&mut self, mapping: &mut Mapping<'_>, is_merged: bool, next: &mut Source<'_>) -> Result<()> {
        let (mut merged, held_before) = (Vec::new(), self.held_bytes);
        while let Some(name) = item(next)? {
            let (line, is_merge) = (name.line, name.kind == Kind::Plain && name.text == "<<");
            if name.kind == Kind::Plain && name.text.starts_with(char::is_whitespace) {
                return Err(Error::other(
                    "the line is indented with no-break or full-width spaces; use ordinary ones",
                ));
            }
            let name = plain(name)?;
            let is_new = is_merge || mapping.names.insert(mapping.names.hasher().hash_one(&name));
            if !is_new && !is_merged {
                return Err(Error::other(format!("the name {} occurs twice", quote(&name))));
            }
            let value = next()?;
            self.builder.line = line;
            match (mapping.path, str::from_utf8(&name)) {
                _ if is_merge && matches!(value.kind, Kind::Mapping | Kind::List) => {
                    self.set_aside(value, next, &mut merged)?
                }
                _ if !is_new => visit(value, next, &mut |_| Ok(()))?,
                (Some(path), _) => self.value(&below(path, &name)?, value, next)?,
                (None, Ok(PREFIX)) => self.builder.field(PREFIX, &exported(value)?)?,
                (None, Ok(END)) => self.builder.field(END, &plain(value)?)?,
                (None, Ok(KEYS)) => self.exported_keys(&value, next)?,
                (None, _) => self.value(&name, value, next)?,
            }
        }
        for mut events in merged.into_iter().map(|events| events.into_iter().skip(1)) {
            self.entries(mapping, true, &mut || {
                events.next().ok_or_else(|| Error::other("a mapping has no end"))
            })?;
        }
        self.held_bytes = held_before;
        Ok(())
    }

    /// Keeps the mappings after `<<` for later, because the names beside it win wherever they stand.
    fn set_aside(&mut self, first: Event, next: &mut Source<'_>, merged: &mut Vec<Vec<Event>>) -> Result<()> {
        match first.kind {
            Kind::List => {
                while let Some(element) = item(next)? {
                    self.set_aside(element, next, merged)?;
                }
            }
            Kind::Mapping => {
                let mut events = Vec::new();
                visit(first, next, &mut |event| {
                    hold(&mut self.held_bytes, &event, self.builder.options).map(|()| events.push(event))
                })?;
                merged.push(events);
            }
            _ => return Err(Error::other("<< can merge only mappings")),
        }
        Ok(())
    }

    fn value(&mut self, path: &[u8], first: Event, next: &mut Source<'_>) -> Result<()> {
        let flattens = self.builder.options.nesting == Nesting::Flatten;
        let is_on_next_line = flattens && first.line > self.builder.line;
        if matches!(first.kind, Kind::Mapping | Kind::List) {
            self.builder.options.check_nesting(0)?;
            tag(&first)?;
        }
        let is_empty = match first.kind {
            Kind::Mapping => {
                let mut mapping = Mapping {
                    path: Some(path),
                    ..Mapping::default()
                };
                self.entries(&mut mapping, false, next)?;
                mapping.names.is_empty()
            }
            Kind::List => {
                let mut count: u64 = 0;
                while let Some(element) = item(next)? {
                    self.builder.line = element.line;
                    self.value(&below(path, count.to_string())?, element, next)?;
                    count += 1;
                }
                count == 0
            }
            Kind::Empty if flattens => {
                self.empty_lines.push(first.line);
                true
            }
            Kind::Plain
                if is_on_next_line && first.text.starts_with('-') && first.text.parse::<f64>().is_err() =>
            {
                return Err(Error::other(
                    "the dash of a list needs a space behind it; quote the text if it is a value",
                ));
            }
            // To YAML, an indented `host:db1` is text.
            Kind::Plain if is_on_next_line && lacks_space(&first.text) => return Err(Error::other(NO_SPACE)),
            Kind::Plain if is_on_next_line && has_full_width_separator(&first.text) => {
                return Err(Error::other(FULL_WIDTH));
            }
            _ => return self.builder.plain(path, &plain(first)?),
        };
        // Traefik's `tls: {}` must leave a trace.
        if is_empty {
            self.builder.plain(path, b"")
        } else {
            Ok(())
        }
    }

    fn exported_keys(&mut self, first: &Event, next: &mut Source<'_>) -> Result<()> {
        self.builder.field(KEYS, &[])?;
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
            self.builder.line = name.line;
            self.builder.listed(&exported(name)?, &exported(next()?)?, 0)?;
        }
        Ok(())
    }
}

/// Returns the next event of a mapping or a list.
fn item(next: &mut Source<'_>) -> Result<Option<Event>> {
    Ok(Some(next()?).filter(|event| event.kind != Kind::Close))
}

/// Passes on the events of one node.
fn visit(first: Event, next: &mut Source<'_>, take: &mut dyn FnMut(Event) -> Result<()>) -> Result<()> {
    let mut depth = depth_after(0, &first);
    take(first)?;
    while depth > 0 {
        let event = next()?;
        depth = depth_after(depth, &event);
        take(event)?;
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

fn tag(event: &Event) -> Result<&str> {
    match event.tag.as_deref().map(|tag| tag.strip_prefix(STANDARD_TAG)) {
        None => Ok(""),
        Some(Some(
            tag @ ("binary" | "str" | "int" | "float" | "bool" | "null" | "timestamp" | "map" | "seq"),
        )) => Ok(tag),
        Some(_) => Err(Error::other(
            "only YAML's standard tags are supported; quote text that begins with !",
        )),
    }
}

fn plain(event: Event) -> Result<Vec<u8>> {
    match event.kind {
        Kind::Plain | Kind::Quoted if tag(&event)? == "binary" => decode_binary(&event.text),
        Kind::Plain | Kind::Quoted => Ok(event.text.into_bytes()),
        Kind::Empty => Err(Error::other(
            "the value is missing or truncated; write \"\" for an empty one, and quote text that begins with #. With \
             --flatten, missing values are empty",
        )),
        _ => Err(Error::other(
            "a name, or a value in an export, cannot be nested; quote text that begins with { or [, and write names such as \
             'db/host'",
        )),
    }
}
