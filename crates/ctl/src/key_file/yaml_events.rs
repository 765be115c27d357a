//! A safe interface to the event parser of libyaml.

use std::ffi::{CStr, c_void};
use std::io::{Error, Read, Result};
use std::mem::MaybeUninit;

pub(super) enum Event {
    Scalar {
        text: String,
        tag: Option<String>,
    },
    /// Nothing stands where a value belongs.
    Empty,
    MappingStart,
    MappingEnd,
    /// The start or the end of a list.
    Sequence,
    /// An alias, or a scalar with an anchor.
    Reference,
    End,
}

pub(super) struct Parser<'a> {
    /// Owned. A raw pointer, because libyaml keeps a pointer to the input.
    state: *mut State<'a>,
    /// Line of the last event or error.
    pub line: u64,
}

struct State<'a> {
    parser: MaybeUninit<unsafe_libyaml::yaml_parser_t>,
    input: &'a mut dyn Read,
}

impl<'a> Parser<'a> {
    pub(super) fn new(input: &'a mut dyn Read) -> Self {
        let state = Box::into_raw(Box::new(State {
            parser: MaybeUninit::uninit(),
            input,
        }));
        // SAFETY: `state` is valid and does not move until `drop`. `read` gets the type of pointer that it expects.
        unsafe {
            let parser = (*state).parser.as_mut_ptr();
            assert!(unsafe_libyaml::yaml_parser_initialize(parser).ok, "out of memory");
            unsafe_libyaml::yaml_parser_set_input(parser, read, (&raw mut (*state).input).cast());
        }
        Parser { state, line: 1 }
    }

    /// Returns the next event, without the borders of documents.
    pub(super) fn event(&mut self) -> Result<Event> {
        // SAFETY: `new` has initialized the parser, and `&mut self` makes the access exclusive.
        let parser = unsafe { (*self.state).parser.assume_init_mut() };
        loop {
            let mut raw = MaybeUninit::uninit();
            // SAFETY: both pointers are valid, and the input outlives `self`.
            if !unsafe { unsafe_libyaml::yaml_parser_parse(parser, raw.as_mut_ptr()) }.ok {
                self.line = self.line.max(parser.problem_mark.line + 1);
                // SAFETY: the problem is null or a static C string.
                let problem = unsafe { c_string(parser.problem.cast()) }.unwrap_or_default();
                if parser.error == unsafe_libyaml::YAML_READER_ERROR {
                    let offset = parser.problem_offset;
                    return Err(Error::other(format!(
                        "{problem} at byte {offset} of the file; save it as UTF-8"
                    )));
                }
                return Err(Error::other(format!("invalid or truncated YAML: {problem}")));
            }
            // SAFETY: the successful call has initialized the event. It is copied before it is freed.
            let event = unsafe {
                let raw = raw.assume_init_mut();
                self.line = raw.start_mark.line + 1;
                let event = convert(raw);
                unsafe_libyaml::yaml_event_delete(raw);
                event
            };
            if let Some(event) = event {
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
        let Ok(length) = (*input.cast::<&mut dyn Read>()).read(buffer) else {
            return 0;
        };
        *size_read = (length as u64).min(size);
    }
    1
}

/// Copies an event, which must come from the parser and must not be freed yet.
unsafe fn convert(event: &unsafe_libyaml::yaml_event_t) -> Option<Event> {
    Some(match event.type_ {
        // SAFETY: the type selects this field of the union. Its value has `length` bytes, and its tag is a C string.
        unsafe_libyaml::YAML_SCALAR_EVENT => unsafe {
            let scalar = event.data.scalar;
            let bytes = std::slice::from_raw_parts(scalar.value, scalar.length as usize);
            let tag = c_string(scalar.tag);
            if !scalar.anchor.is_null() {
                Event::Reference
            } else if bytes.is_empty()
                && tag.is_none()
                && scalar.style == unsafe_libyaml::YAML_PLAIN_SCALAR_STYLE
            {
                Event::Empty
            } else {
                // libyaml has validated the encoding.
                let text = String::from_utf8_lossy(bytes).into_owned();
                Event::Scalar { text, tag }
            }
        },
        unsafe_libyaml::YAML_MAPPING_START_EVENT => Event::MappingStart,
        unsafe_libyaml::YAML_MAPPING_END_EVENT => Event::MappingEnd,
        unsafe_libyaml::YAML_SEQUENCE_START_EVENT | unsafe_libyaml::YAML_SEQUENCE_END_EVENT => {
            Event::Sequence
        }
        unsafe_libyaml::YAML_ALIAS_EVENT => Event::Reference,
        unsafe_libyaml::YAML_STREAM_END_EVENT | unsafe_libyaml::YAML_NO_EVENT => Event::End,
        _ => return None,
    })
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
