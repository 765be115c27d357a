//! Reads TOML one statement at a time. Numbers and dates stay as they were typed.

use crate::FileBug;
use crate::diagnosis::{quote, syntax_error};
use crate::lines::utf8;
use crate::path::Path;
use crate::sink::{Leaf, Sink};
use crate::toml_events;
use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher;
use std::io::{Error, Read, Result};
use support::seeded_bugs::seeded_bug;
use toml_parser::lexer::{Token, TokenKind};
use toml_parser::parser::{Event, EventKind};
use toml_parser::{Expected, ParseError, Source};

/// The lexer needs the whole text.
const FILE_BYTES_MAX: usize = 64 << 20;

pub(crate) fn read(input: &mut dyn Read, sink: &mut dyn Sink) -> Result<()> {
    let mut text = Vec::new();
    if input.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut text)? > FILE_BYTES_MAX {
        return Err(Error::other("a TOML file can have at most 64 MiB"));
    }
    let text = utf8(text)?;
    let tokens_max = sink.state().options.held_bytes_max / (size_of::<Token>() + size_of::<Event>());
    let mut reader = Reader {
        source: Source::new(&text),
        sink,
        offset: 0,
        tables: Tables::default(),
    };
    // The brackets only tell where a statement ends. If they do not match, the parser refuses it wherever it ends.
    let (mut statement, mut depth) = (Vec::new(), 0usize);
    for token in Source::new(&text).lex() {
        statement.push(token);
        match token.kind() {
            TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket => depth += 1,
            TokenKind::RightSquareBracket | TokenKind::RightCurlyBracket => depth = depth.saturating_sub(1),
            _ => {}
        }
        if statement.len() > tokens_max {
            // Too many levels are the better explanation.
            toml_events::parse(&statement)?;
            return Err(Error::other(format!(
                "a list or an inline table has more than {} values, or lacks its closing bracket",
                tokens_max / 4
            )));
        }
        if token.kind() == TokenKind::Eof || (token.kind() == TokenKind::Newline && depth == 0) {
            reader.statement(&statement)?;
            reader.move_to(token.span().end());
            statement.clear();
        }
    }
    let Tables { empty, parents, .. } = reader.tables;
    let mut leaves = empty
        .iter()
        .filter(|path| !parents.contains(&parents.hasher().hash_one(path.name())));
    leaves.try_for_each(|path| sink.leaf(path, b"", Leaf::EmptyMapping))
}

struct Reader<'a> {
    source: Source<'a>,
    sink: &'a mut dyn Sink,
    /// The position up to which lines are counted.
    offset: usize,
    tables: Tables,
}

/// The headers so far. Most are known only by the hashes of their paths.
#[derive(Default)]
struct Tables {
    current: Path,
    /// The number of elements in each list of tables.
    lengths: HashMap<u64, u64>,
    defined: HashSet<u64>,
    parents: HashSet<u64>,
    /// Tables without values, which are leaves unless they are parents, and their size.
    empty: Vec<Path>,
    empty_bytes: usize,
}

type Events = std::vec::IntoIter<Event>;

impl Reader<'_> {
    fn statement(&mut self, tokens: &[Token]) -> Result<()> {
        let (events, error) = toml_events::parse(tokens)?;
        self.check(error)?;
        let mut events = events.into_iter();
        match events.as_slice().first().map(Event::kind) {
            None => Ok(()),
            Some(EventKind::SimpleKey) => {
                let Tables {
                    current,
                    empty,
                    empty_bytes,
                    ..
                } = &mut self.tables;
                *empty_bytes -= empty
                    .pop_if(|path| current.depth() > 0 && path.name() == current.name())
                    .map_or(0, |path| path.bytes());
                self.pair(self.tables.current.clone(), &mut events)
            }
            Some(kind) => {
                events.next();
                let names = self.names(&mut events)?;
                self.header(&names, kind == EventKind::ArrayTableOpen)
            }
        }
    }

    #[seeded_bug(FileBug::FirstElementWins, length - 1 => if is_last { _ } else { 0 })]
    fn header(&mut self, names: &[String], is_element: bool) -> Result<()> {
        self.sink.state().options.check_nesting(names.len())?;
        let tables = &mut self.tables;
        let hasher = tables.parents.hasher().clone();
        let mut path = Path::default();
        for (position, name) in names.iter().enumerate() {
            let is_last = position + 1 == names.len();
            if position > 0 {
                tables.parents.insert(hasher.hash_one(path.name()));
            }
            path = path.entry(name, Leaf::Text)?;
            if is_last && is_element {
                *tables.lengths.entry(hasher.hash_one(path.name())).or_default() += 1;
            }
            if let Some(length) = tables.lengths.get(&hasher.hash_one(path.name())) {
                path = path.element(length - 1)?;
            }
        }
        if !tables.defined.insert(hasher.hash_one(path.name())) {
            return Err(Error::other(format!(
                "the table {} occurs twice",
                quote(path.name())
            )));
        }
        tables.empty_bytes += path.bytes();
        tables.empty.push(path.clone());
        tables.current = path;
        let bytes = tables.empty_bytes + 16 * tables.parents.len();
        match bytes <= self.sink.state().options.held_bytes_max {
            true => Ok(()),
            false => Err(Error::other("the file has too many tables")),
        }
    }

    /// Reads a dotted name, and what closes it.
    fn names(&mut self, events: &mut Events) -> Result<Vec<String>> {
        events
            .take_while(|event| event.kind() == EventKind::SimpleKey)
            .map(|event| self.text(event))
            .collect()
    }

    fn pair(&mut self, table: Path, events: &mut Events) -> Result<()> {
        let names = self.names(events)?;
        if names.len() > 1 {
            self.sink.state().options.check_nesting(names.len())?;
        }
        let path = names
            .iter()
            .try_fold(table, |path, name| path.entry(name, Leaf::Text))?;
        self.value(&path, events)
    }

    fn value(&mut self, path: &Path, events: &mut Events) -> Result<()> {
        let first = events
            .next()
            .ok_or_else(|| syntax_error("the value is missing"))?;
        if first.kind() == EventKind::Scalar {
            let text = self.text(first)?;
            let leaf = first.encoding().map_or(Leaf::Literal, |_| Leaf::Text);
            return self.sink.leaf(path, text.as_bytes(), leaf);
        }
        self.sink.state().options.check_nesting(0)?;
        let mut count: u64 = 0;
        loop {
            match events.as_slice().first().map(Event::kind) {
                None | Some(EventKind::ArrayClose | EventKind::InlineTableClose) => break,
                Some(EventKind::SimpleKey) => self.pair(path.clone(), events)?,
                Some(_) => self.value(&path.element(count)?, events)?,
            }
            count += 1;
        }
        events.next();
        match (count, first.kind()) {
            (0, EventKind::ArrayOpen) => self.sink.leaf(path, b"", Leaf::EmptyList),
            (0, _) => self.sink.leaf(path, b"", Leaf::EmptyMapping),
            _ => Ok(()),
        }
    }

    fn text(&mut self, event: Event) -> Result<String> {
        let span = event.span();
        self.move_to(span.start());
        let typed = self.source.input()[span.start()..span.end()].replace("\r\n", "\n");
        let raw = toml_parser::Raw::new_unchecked(&typed, event.encoding(), span);
        let (mut text, mut error): (String, Option<ParseError>) = (String::new(), None);
        if event.kind() == EventKind::SimpleKey {
            raw.decode_key(&mut text, &mut error);
        } else if raw.decode_scalar(&mut text, &mut error) != toml_parser::decoder::ScalarKind::String {
            text.clone_from(&typed);
        }
        if error.is_some() && event.kind() == EventKind::Scalar && event.encoding().is_none() {
            return Err(syntax_error(
                "in TOML, a value needs quotes unless it is a number, a date, true or false",
            ));
        }
        self.check(error).map(|()| text)
    }

    fn check(&mut self, error: Option<ParseError>) -> Result<()> {
        let Some(error) = error else { return Ok(()) };
        self.move_to(error.unexpected().map_or(0, |span| span.start()));
        let expected = match error.expected() {
            Some([Expected::Literal(what) | Expected::Description(what)]) => {
                format!(", expected {}", what.escape_debug())
            }
            _ => String::new(),
        };
        Err(syntax_error(format!(
            "invalid TOML: {}{expected}",
            error.description()
        )))
    }

    fn move_to(&mut self, offset: usize) {
        if let Some(passed) = self.source.input().as_bytes().get(self.offset..offset) {
            self.sink.state().line += passed.iter().filter(|byte| **byte == b'\n').count() as u64;
            self.offset = offset;
        }
    }
}
