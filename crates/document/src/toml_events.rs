//! Runs the parser of TOML, which recurses once for each list and inline table, and stops it at the limit of depth.
//!
//! The parser's own `RecursionGuard` is not enough. While it recovers from an error, the parser reports ends without
//! beginnings, and each of those would allow one more level. So it does not descend at all after an error.

use crate::options::check_depth;
use std::cell::Cell;
use std::io::Result;
use toml_parser::decoder::Encoding;
use toml_parser::lexer::Token;
use toml_parser::parser::{Event, EventReceiver, parse_document};
use toml_parser::{ErrorSink, ParseError, Span};

/// Returns the events of a statement, without white space, comments, dots and commas, and its first syntax error.
pub(crate) fn parse(tokens: &[Token]) -> Result<(Vec<Event>, Option<ParseError>)> {
    let (is_stopped, mut first_error) = (Cell::new(false), None);
    let mut receiver = Receiver {
        events: Vec::new(),
        depth: 0,
        within_depth: Ok(()),
        is_stopped: &is_stopped,
    };
    parse_document(tokens, &mut receiver, &mut |error: ParseError| {
        first_error.get_or_insert(error);
        is_stopped.set(true);
    });
    receiver.within_depth.map(|()| (receiver.events, first_error))
}

struct Receiver<'a> {
    events: Vec<Event>,
    depth: usize,
    within_depth: Result<()>,
    is_stopped: &'a Cell<bool>,
}

impl Receiver<'_> {
    /// Returns whether the parser may descend.
    fn open(&mut self) -> bool {
        if !self.is_stopped.get() {
            self.depth += 1;
            self.within_depth = check_depth(self.depth);
            self.is_stopped.set(self.within_depth.is_err());
        }
        !self.is_stopped.get()
    }

    fn close(&mut self) {
        self.depth = self.depth.saturating_sub(1);
    }
}

impl EventReceiver for Receiver<'_> {
    fn array_open(&mut self, span: Span, error: &mut dyn ErrorSink) -> bool {
        self.open() && self.events.array_open(span, error)
    }

    fn array_close(&mut self, span: Span, error: &mut dyn ErrorSink) {
        self.close();
        self.events.array_close(span, error);
    }

    fn inline_table_open(&mut self, span: Span, error: &mut dyn ErrorSink) -> bool {
        self.open() && self.events.inline_table_open(span, error)
    }

    fn inline_table_close(&mut self, span: Span, error: &mut dyn ErrorSink) {
        self.close();
        self.events.inline_table_close(span, error);
    }

    fn std_table_open(&mut self, span: Span, error: &mut dyn ErrorSink) {
        self.events.std_table_open(span, error);
    }

    fn std_table_close(&mut self, span: Span, error: &mut dyn ErrorSink) {
        self.events.std_table_close(span, error);
    }

    fn array_table_open(&mut self, span: Span, error: &mut dyn ErrorSink) {
        self.events.array_table_open(span, error);
    }

    fn array_table_close(&mut self, span: Span, error: &mut dyn ErrorSink) {
        self.events.array_table_close(span, error);
    }

    fn simple_key(&mut self, span: Span, encoding: Option<Encoding>, error: &mut dyn ErrorSink) {
        self.events.simple_key(span, encoding, error);
    }

    fn key_val_sep(&mut self, span: Span, error: &mut dyn ErrorSink) {
        self.events.key_val_sep(span, error);
    }

    fn scalar(&mut self, span: Span, encoding: Option<Encoding>, error: &mut dyn ErrorSink) {
        self.events.scalar(span, encoding, error);
    }
}
