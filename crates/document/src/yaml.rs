//! Reads YAML. Every scalar is text, so `on`, `010` and `1.10` stay as they were typed.

pub use crate::yaml_events::{Event, Kind, Source};

use crate::FileBug;
use crate::diagnosis::{NO_SPACE, lacks_space, quote, syntax_error};
use crate::format::Format;
use crate::options::{Layout, Options};
use crate::path::Path;
use crate::sink::{Concern, Leaf, Sink, State};
use crate::slips::{FULL_WIDTH, has_full_width_separator};
use crate::yaml_aliases::{Events, depth_after, hold};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::collections::HashSet;
use std::hash::BuildHasher;
use std::io::{Error, Read, Result};
use support::seeded_bugs::seeded_bug;

const NO_MAPPING: &str = "expected lines such as 'name: value', or a JSON object. To store any other file in one key, add \
    --as-key NAME";

const STANDARD_TAG: &str = "tag:yaml.org,2002:";

/// Returns the lines without a value, in order.
pub(crate) fn read(input: &mut dyn Read, sink: &mut dyn Sink) -> Result<Vec<u64>> {
    let options = sink.state().options;
    let mut events = Events::new(input, options);
    let mut reader = Reader {
        sink,
        options,
        empty_lines: Vec::new(),
        held_bytes: 0,
    };
    let result = reader.file(&mut || events.event());
    events.finish(reader.sink.state());
    reader.empty_lines.sort_unstable();
    result.map(|()| reader.empty_lines)
}

/// Checks only the syntax.
pub fn check(input: &mut dyn Read, state: &mut State) -> Result<()> {
    let mut events = Events::new(input, state.options);
    let result = loop {
        match events.event() {
            Ok(event) if event.kind != Kind::End => {}
            last => break last.map(drop),
        }
    };
    events.finish(state);
    result
}

struct Reader<'a> {
    sink: &'a mut dyn Sink,
    options: Options,
    empty_lines: Vec<u64>,
    /// The memory of the mappings that wait to be merged.
    held_bytes: usize,
}

impl Reader<'_> {
    fn file(&mut self, next: &mut Source<'_>) -> Result<()> {
        let mut documents = 0;
        loop {
            let first = next()?;
            match first.kind {
                Kind::Empty => continue,
                Kind::End if documents > 0 || self.options.layout == Layout::Tree => return Ok(()),
                _ => documents += 1,
            }
            self.sink.state().documents = documents;
            match first.kind {
                _ if !self.options.wants_document(documents, Format::Yaml)? => {
                    visit(first, next, &mut |_| Ok(()))?
                }
                _ if self.options.layout == Layout::Tree => self.value(&Path::default(), first, next)?,
                Kind::Mapping => self.entries(&Path::default(), &mut HashSet::new(), false, next)?,
                // A list is valid YAML, so there is no slip to look for.
                Kind::List => return Err(Error::other(NO_MAPPING)),
                _ => return Err(syntax_error(NO_MAPPING)),
            }
        }
    }

    /// Reads up to the end of a mapping. A merged one adds only the names that are still missing. `names` has their hashes,
    /// because there can be millions.
    #[seeded_bug(FileBug::LastMergeWins, merged.into_iter() => { merged.reverse(); _ })]
    fn entries(
        &mut self,
        path: &Path,
        names: &mut HashSet<u64>,
        is_merged: bool,
        next: &mut Source<'_>,
    ) -> Result<()> {
        let (mut merged, held_before) = (Vec::new(), self.held_bytes);
        while let Some(name) = item(next)? {
            let (written, is_merge) = (written(&name), name.kind == Kind::Plain && name.text == "<<");
            self.sink.state().line = name.line;
            let name = plain(name)?;
            let is_new = is_merge || names.insert(names.hasher().hash_one(&name));
            if !is_new && !is_merged && self.options.layout != Layout::Tree {
                return Err(Error::other(format!("the name {} occurs twice", quote(&name))));
            }
            let value = next()?;
            if is_merge && matches!(value.kind, Kind::Mapping | Kind::List) {
                self.set_aside(value, next, &mut merged)?;
            } else if !is_new && is_merged {
                visit(value, next, &mut |_| Ok(()))?;
            } else if path.depth() > 0 {
                self.value(&path.entry(&name, written)?, value, next)?;
            } else if let Some(value) = self.sink.intercept(&name, value, next)? {
                self.value(&path.entry(&name, written)?, value, next)?;
            }
        }
        for mut events in merged.into_iter().map(|events| events.into_iter().skip(1)) {
            self.entries(path, names, true, &mut || {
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
                    hold(&mut self.held_bytes, &event, &self.options).map(|()| events.push(event))
                })?;
                merged.push(events);
            }
            _ => return Err(Error::other("<< can merge only mappings")),
        }
        Ok(())
    }

    fn value(&mut self, path: &Path, mut first: Event, next: &mut Source<'_>) -> Result<()> {
        let is_custom = self.options.layout == Layout::Tree && tag(&first).is_err();
        self.sink.begin(path, first.tag.take_if(|_| is_custom).as_deref());
        if matches!(first.kind, Kind::Mapping | Kind::List) {
            self.options.check_nesting(0)?;
            tag(&first)?;
        }
        let empty = match first.kind {
            Kind::Mapping => {
                let mut names = HashSet::new();
                self.entries(path, &mut names, false, next)?;
                names.is_empty().then_some(Leaf::EmptyMapping)
            }
            Kind::List => {
                let mut count: u64 = 0;
                while let Some(element) = item(next)? {
                    self.sink.state().line = element.line;
                    self.value(&path.element(count)?, element, next)?;
                    count += 1;
                }
                (count == 0).then_some(Leaf::EmptyList)
            }
            Kind::Empty => {
                self.empty_lines.push(first.line);
                Some(Leaf::Plain)
            }
            _ => {
                self.check_scalar(&first);
                let leaf = written(&first);
                return self.sink.leaf(path, &plain(first)?, leaf);
            }
        };
        // Traefik's `tls: {}` must leave a trace.
        empty.map_or(Ok(()), |leaf| self.sink.leaf(path, b"", leaf))
    }

    /// Warns of indented lines that YAML takes for one text, although they look like entries.
    fn check_scalar(&mut self, scalar: &Event) {
        let (state, text) = (self.sink.state(), scalar.text.as_str());
        if scalar.kind != Kind::Plain || scalar.line <= state.line {
            return;
        }
        // Unlike the options of a command, such as --verbose or -Dport=80.
        let is_element = |word: &str| word.starts_with('-') && !word.starts_with("--") && !word.contains('=');
        let warning = if text.split(' ').all(is_element) && text.parse::<f64>().is_err() {
            "the dash of a list needs a space behind it; quote the text if it is a value"
        } else if lacks_space(text) {
            NO_SPACE
        } else if has_full_width_separator(text) {
            FULL_WIDTH
        } else {
            return;
        };
        state.line = scalar.line;
        state.warn(Concern::Ambiguity, warning);
    }
}

/// Returns the next event of a mapping or a list.
pub fn item(next: &mut Source<'_>) -> Result<Option<Event>> {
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

fn written(scalar: &Event) -> Leaf {
    match (scalar.kind, tag(scalar)) {
        (Kind::Plain, Ok("")) | (_, Ok("int" | "float" | "bool" | "null")) => Leaf::Plain,
        _ => Leaf::Text,
    }
}

/// Decodes base64, which formatters may have wrapped.
pub fn decode_binary(text: &str) -> Result<Vec<u8>> {
    let decoded = BASE64_STANDARD.decode(text.split_whitespace().collect::<String>());
    decoded.map_err(|_| Error::other("the text after !!binary is not base64"))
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

/// Returns the bytes of a scalar.
pub fn plain(event: Event) -> Result<Vec<u8>> {
    match event.kind {
        Kind::Plain | Kind::Quoted if tag(&event)? == "binary" => decode_binary(&event.text),
        Kind::Plain | Kind::Quoted => Ok(event.text.into_bytes()),
        Kind::Empty => Err(Error::other(
            "the value is missing or truncated; write \"\" for an empty one, and quote text that begins with #",
        )),
        _ => Err(Error::other(
            "a name, or a value in an export, cannot be nested; quote text that begins with { or [, and write names such as \
             'db/host'",
        )),
    }
}
