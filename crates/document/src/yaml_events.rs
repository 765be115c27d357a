//! A safe interface to the event parser of libyaml.

use crate::diagnosis::syntax_error;
use crate::lines::NOT_UTF8;
use crate::yaml_directives::Directives;
use std::ffi::{CStr, c_void};
use std::io::{Error, Read, Result};
use std::mem::MaybeUninit;
use std::ops::RangeInclusive;

/// Returns the next event.
pub type Source<'a> = dyn FnMut() -> Result<Event> + 'a;

#[derive(Clone)]
pub struct Event {
    pub kind: Kind,
    /// The text of a scalar, or the name in an alias.
    pub text: String,
    pub tag: Option<String>,
    pub(crate) anchor: Option<String>,
    pub line: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A scalar without quotes.
    Plain,
    /// A scalar in quotes, or a block of text.
    Quoted,
    /// Nothing stands where a value belongs.
    Empty,
    Mapping,
    List,
    /// The end of a mapping or a list.
    Close,
    Alias,
    End,
}

pub(crate) struct Parser<'a> {
    /// Owned. A raw pointer, because libyaml keeps a pointer to the input.
    state: *mut State<'a>,
    /// Line of the last event or error.
    pub(crate) line: u64,
    /// The lines that continue a quoted scalar or a block of text, in order.
    pub(crate) quoted_lines: Vec<RangeInclusive<u64>>,
    /// The most that one event may read. libyaml holds a whole scalar in memory.
    event_bytes_max: u64,
}

struct State<'a> {
    parser: MaybeUninit<unsafe_libyaml::yaml_parser_t>,
    input: Input<'a>,
}

struct Input<'a> {
    text: std::io::Take<&'a mut dyn Read>,
    has_begun: bool,
    directives: Directives,
    /// Why libyaml got no more input.
    error: Option<Error>,
}

impl Input<'_> {
    fn fill(&mut self, buffer: &mut [u8]) -> Result<usize> {
        if self.text.limit() == 0 {
            return Err(Error::other("a value is too large, or lacks its closing quote"));
        }
        let length = self.text.read(buffer)?;
        // After a second byte order mark, libyaml would read UTF-16, and see other characters than we do.
        if !std::mem::replace(&mut self.has_begun, true) && matches!(buffer[..length], [0xfe | 0xff, ..]) {
            return Err(Error::other(NOT_UTF8));
        }
        self.directives.add_input(&buffer[..length])?;
        Ok(length)
    }
}

impl<'a> Parser<'a> {
    pub(crate) fn new(input: &'a mut dyn Read, event_bytes_max: u64) -> Self {
        let state = Box::into_raw(Box::new(State {
            parser: MaybeUninit::uninit(),
            input: Input {
                text: input.take(0),
                has_begun: false,
                directives: Directives::default(),
                error: None,
            },
        }));
        // SAFETY: `state` is valid and does not move until `drop`. `read` gets the type of pointer that it expects.
        unsafe {
            let parser = (*state).parser.as_mut_ptr();
            assert!(unsafe_libyaml::yaml_parser_initialize(parser).ok, "out of memory");
            unsafe_libyaml::yaml_parser_set_input(parser, read, (&raw mut (*state).input).cast());
        }
        Parser {
            state,
            line: 1,
            quoted_lines: Vec::new(),
            event_bytes_max,
        }
    }

    /// Returns the next event, without the borders of documents.
    pub(crate) fn event(&mut self) -> Result<Event> {
        // SAFETY: `state` is valid, and libyaml is not running.
        unsafe { (*self.state).input.text.set_limit(self.event_bytes_max) };
        // SAFETY: `new` has initialized the parser, and `&mut self` makes the access exclusive.
        let parser = unsafe { (*self.state).parser.assume_init_mut() };
        loop {
            let mut raw = MaybeUninit::uninit();
            // SAFETY: both pointers are valid, and the input outlives `self`.
            let is_parsed = unsafe { unsafe_libyaml::yaml_parser_parse(parser, raw.as_mut_ptr()) }.ok;
            // SAFETY: `state` is valid, and the reference ends before libyaml runs again.
            let input = unsafe { &mut (*self.state).input };
            input.directives.end_event();
            if !is_parsed {
                self.line = self.line.max(parser.problem_mark.line + 1);
                if let Some(error) = input.error.take() {
                    return Err(error);
                }
                // SAFETY: the problem is null or a static C string.
                let problem = unsafe { c_string(parser.problem.cast()) }.unwrap_or_default();
                // These are noticed long after the name or the quote that causes them.
                if problem == "could not find expected ':'" || problem == "found unexpected end of stream" {
                    self.line = parser.context_mark.line + 1;
                }
                if parser.error == unsafe_libyaml::YAML_READER_ERROR {
                    let offset = parser.problem_offset;
                    return Err(Error::other(format!(
                        "{problem} at byte {offset} of the file; save the file as UTF-8"
                    )));
                }
                return Err(syntax_error(format!("invalid or truncated YAML: {problem}")));
            }
            // SAFETY: the successful call has initialized the event. It is copied before it is freed.
            let (event, directives, end) = unsafe {
                let raw = raw.assume_init_mut();
                self.line = raw.start_mark.line + 1;
                let copied = (convert(raw), directives(raw), raw.end_mark);
                unsafe_libyaml::yaml_event_delete(raw);
                copied
            };
            if let Some((count, bytes)) = directives {
                input.directives.begin_document(count, bytes)?;
            }
            if let Some(event) = event {
                if event.tag.is_some() {
                    input.directives.add_tag()?;
                }
                // A block of text ends at the start of the following line.
                let last_line = end.line + u64::from(end.column > 0);
                if event.kind == Kind::Quoted && last_line > event.line {
                    self.quoted_lines.push(event.line + 1..=last_line);
                }
                return Ok(event);
            }
        }
    }
}

impl Drop for Parser<'_> {
    fn drop(&mut self) {
        // SAFETY: `new` has created the box and initialized the parser, and nothing uses them after this.
        unsafe { unsafe_libyaml::yaml_parser_delete(Box::from_raw(self.state).parser.as_mut_ptr()) }
    }
}

/// Fills libyaml's buffer, and returns 1 on success. `input` must point to [`State::input`].
unsafe fn read(input: *mut c_void, buffer: *mut u8, size: u64, size_read: *mut u64) -> i32 {
    // SAFETY: libyaml passes `size` writable bytes, which are initialized here, and a valid place for the length.
    unsafe {
        buffer.write_bytes(0, size as usize);
        let buffer = std::slice::from_raw_parts_mut(buffer, size as usize);
        let input = &mut *input.cast::<Input<'_>>();
        let Ok(length) = input.fill(buffer).map_err(|error| input.error = Some(error)) else {
            return 0;
        };
        *size_read = (length as u64).min(size);
    }
    1
}

/// Returns the number and the size of the `%TAG` directives, if the event begins a document. It must be as for [`convert`].
unsafe fn directives(event: &unsafe_libyaml::yaml_event_t) -> Option<(u64, u64)> {
    if event.type_ != unsafe_libyaml::YAML_DOCUMENT_START_EVENT {
        return None;
    }
    let (mut count, mut bytes) = (0, 0);
    // SAFETY: the type selects the field of the union. Its pointers are equal or span an array, whose elements have two C
    // strings.
    unsafe {
        let list = event.data.document_start.tag_directives;
        while list.start.wrapping_add(count) != list.end {
            let directive = &*list.start.add(count);
            bytes += CStr::from_ptr(directive.handle.cast()).count_bytes();
            bytes += CStr::from_ptr(directive.prefix.cast()).count_bytes();
            count += 1;
        }
    }
    Some((count as u64, bytes as u64))
}

/// Copies an event, which must come from the parser and must not be freed yet.
unsafe fn convert(event: &unsafe_libyaml::yaml_event_t) -> Option<Event> {
    let none = std::ptr::null_mut();
    // SAFETY: the type selects the field of the union. A value has `length` bytes, and tags and anchors are null or C strings.
    unsafe {
        let (kind, text, tag, anchor) = match event.type_ {
            unsafe_libyaml::YAML_SCALAR_EVENT => {
                let scalar = event.data.scalar;
                let bytes = std::slice::from_raw_parts(scalar.value, scalar.length as usize);
                let kind = match scalar.style == unsafe_libyaml::YAML_PLAIN_SCALAR_STYLE {
                    true if bytes.is_empty() && scalar.tag.is_null() => Kind::Empty,
                    true => Kind::Plain,
                    false => Kind::Quoted,
                };
                // libyaml has validated the encoding.
                (
                    kind,
                    Some(String::from_utf8_lossy(bytes).into_owned()),
                    scalar.tag,
                    scalar.anchor,
                )
            }
            unsafe_libyaml::YAML_MAPPING_START_EVENT => (
                Kind::Mapping,
                None,
                event.data.mapping_start.tag,
                event.data.mapping_start.anchor,
            ),
            unsafe_libyaml::YAML_SEQUENCE_START_EVENT => (
                Kind::List,
                None,
                event.data.sequence_start.tag,
                event.data.sequence_start.anchor,
            ),
            unsafe_libyaml::YAML_MAPPING_END_EVENT | unsafe_libyaml::YAML_SEQUENCE_END_EVENT => {
                (Kind::Close, None, none, none)
            }
            unsafe_libyaml::YAML_ALIAS_EVENT => (Kind::Alias, c_string(event.data.alias.anchor), none, none),
            unsafe_libyaml::YAML_STREAM_END_EVENT | unsafe_libyaml::YAML_NO_EVENT => {
                (Kind::End, None, none, none)
            }
            _ => return None,
        };
        Some(Event {
            kind,
            text: text.unwrap_or_default(),
            tag: c_string(tag),
            anchor: c_string(anchor),
            line: event.start_mark.line + 1,
        })
    }
}

/// Copies a string. `text` must be null, or end with a zero byte.
unsafe fn c_string(text: *const u8) -> Option<String> {
    if text.is_null() {
        return None;
    }
    // SAFETY: the caller guarantees the zero byte.
    let text = unsafe { CStr::from_ptr(text.cast()) };
    Some(text.to_string_lossy().into_owned())
}
