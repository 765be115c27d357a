//! Replaces YAML's aliases with the nodes that they stand for. Only anchored nodes are kept in memory.

use crate::FileBug;
use crate::options::{Options, check_depth};
use crate::sink::{Concern, State};
use crate::yaml_events::{Event, Kind, Parser};
use std::collections::HashMap;
use std::io::{Error, Read, Result};
use std::ops::Range;
use support::seeded_bugs::seeded_bug;

pub(crate) struct Events<'a> {
    parser: Parser<'a>,
    options: Options,
    /// The events of anchored nodes, without aliases.
    recorded: Vec<Event>,
    anchors: HashMap<String, Range<usize>>,
    /// The lines of the anchors that have no value, and that no alias has used yet.
    unused_empty: HashMap<String, u64>,
    /// Anchored nodes that have not ended, with their depths and their starts in `recorded`.
    open: Vec<(String, usize, usize)>,
    depth: usize,
    /// What remains of the current alias.
    replay: Range<usize>,
    recorded_bytes: usize,
    replayed_bytes: u64,
}

impl<'a> Events<'a> {
    pub(crate) fn new(input: &'a mut dyn Read, options: Options) -> Events<'a> {
        Events {
            parser: Parser::new(input, options.value_bytes_max as u64 / 2 * 3),
            options,
            recorded: Vec::new(),
            anchors: HashMap::new(),
            unused_empty: HashMap::new(),
            open: Vec::new(),
            depth: 0,
            replay: 0..0,
            recorded_bytes: 0,
            replayed_bytes: 0,
        }
    }

    /// Passes on the line of the last event or error, and what was noticed up to there.
    pub(crate) fn finish(mut self, state: &mut State) {
        if let Some(line) = self.unused_empty.into_values().min() {
            state.line = line;
            state.warn(
                Concern::Ambiguity,
                "this & starts an anchor that nothing uses, so the value is empty. Put a value in quotes, or remove the anchor",
            );
        }
        state.line = self.parser.line;
        state.quoted_lines = std::mem::take(&mut self.parser.quoted_lines);
    }

    #[seeded_bug(FileBug::FirstAnchorWins, self.anchors.insert(..) => {
        Some(self.anchors.entry(name).or_insert(start..self.recorded.len()).clone())
    })]
    pub(crate) fn event(&mut self) -> Result<Event> {
        let mut event = self.resolved()?;
        // An alias must not define the anchors of its node again.
        let anchor = event.anchor.take();
        if let Some(name) = anchor.clone() {
            self.recorded_bytes += name.len();
            if event.kind == Kind::Empty {
                self.unused_empty.insert(name.clone(), event.line);
            }
            self.open.push((name, self.depth, self.recorded.len()));
        }
        self.depth = depth_after(self.depth, &event);
        check_depth(self.depth)?;
        if !self.open.is_empty() {
            hold(&mut self.recorded_bytes, &event, &self.options)?;
            self.recorded.push(event.clone());
        }
        if let Some((name, _, start)) = self.open.pop_if(|(_, depth, _)| *depth == self.depth) {
            self.anchors.insert(name, start..self.recorded.len());
        }
        Ok(Event { anchor, ..event })
    }

    fn resolved(&mut self) -> Result<Event> {
        loop {
            if let Some(event) = self.replay.next().map(|position| &self.recorded[position]) {
                self.replayed_bytes += 32 + text_bytes(event) as u64;
                return match self.replayed_bytes <= self.options.total_bytes_max {
                    true => Ok(Event {
                        line: self.parser.line,
                        ..event.clone()
                    }),
                    false => Err(too_large(self.options.total_bytes_max)),
                };
            }
            let event = self.parser.event()?;
            if event.kind != Kind::Alias {
                return Ok(event);
            }
            let unknown = || {
                Error::other(
                    "* starts an alias, but no such anchor ends before it; quote text that begins with *",
                )
            };
            self.unused_empty.remove(&event.text);
            self.replay = self.anchors.get(&event.text).cloned().ok_or_else(unknown)?;
        }
    }
}

pub(crate) fn depth_after(depth: usize, event: &Event) -> usize {
    match event.kind {
        Kind::Mapping | Kind::List => depth + 1,
        Kind::Close => depth.saturating_sub(1),
        _ => depth,
    }
}

/// Adds the memory of an event to `bytes`.
pub(crate) fn hold(bytes: &mut usize, event: &Event, options: &Options) -> Result<()> {
    *bytes += size_of::<Event>() + text_bytes(event);
    if *bytes <= options.held_bytes_max {
        Ok(())
    } else {
        Err(too_large(options.held_bytes_max as u64))
    }
}

/// Returns the size of an event's strings.
fn text_bytes(event: &Event) -> usize {
    event.text.len() + event.tag.as_ref().map_or(0, String::len)
}

fn too_large(limit: u64) -> Error {
    Error::other(format!(
        "the anchors and aliases expand to more than the limit of {} MiB",
        limit >> 20
    ))
}
