//! Header fields of a request.

use crate::hpack::{ENTRY_OVERHEAD, Known};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue};
use std::time::Duration;

/// The header fields of a request. All text is in one buffer, which the connection uses again for a later request once
/// this one has been dropped.
pub struct Head {
    /// Names and values in the order of the fields.
    text: Vec<u8>,
    fields: Vec<FieldEnd>,
    /// For each name with a slot, the number of its first field, beginning at 1. Zero if there is none.
    slots: [u16; Known::SLOTS],
    /// Size of all fields, as SETTINGS_MAX_HEADER_LIST_SIZE counts it.
    size: usize,
    size_max: usize,
    error: Option<&'static str>,
    pub(crate) unary_method: Option<usize>,
}

#[derive(Clone, Copy)]
struct FieldEnd {
    known: Known,
    name: u32,
    value: u32,
}

impl Head {
    pub(crate) fn new(size_max: usize) -> Head {
        Head {
            text: Vec::new(),
            fields: Vec::new(),
            slots: [0; Known::SLOTS],
            size: 0,
            size_max,
            error: None,
            unary_method: None,
        }
    }

    pub(crate) fn clear(&mut self) {
        self.text.clear();
        self.fields.clear();
        self.slots = [0; Known::SLOTS];
        self.size = 0;
        self.error = None;
        self.unary_method = None;
    }

    /// Adds a field. Fields beyond the size limit are only counted.
    pub(crate) fn push(&mut self, known: Known, name: &[u8], value: &[u8]) {
        self.size += name.len() + value.len() + ENTRY_OVERHEAD;
        if self.size > self.size_max {
            return;
        }
        if known == Known::Invalid {
            self.error = Some("invalid header field");
        }
        if known.is_pseudo() && self.fields.last().is_some_and(|last| !last.known.is_pseudo()) {
            self.error = Some("pseudo-header after a regular field");
        }
        if let Some(slot) = self.slots.get_mut(known as usize) {
            if *slot == 0 {
                // The size limit allows fewer fields than this can count, see `Options::header_bytes_max`.
                *slot = self.fields.len() as u16 + 1;
            } else if known.is_pseudo() || known == Known::ContentLength {
                self.error = Some("duplicate header field");
            }
        }
        self.text.extend_from_slice(name);
        let name = self.text.len() as u32;
        self.text.extend_from_slice(value);
        let value = self.text.len() as u32;
        self.fields.push(FieldEnd { known, name, value });
    }

    /// Returns whether there were more or longer fields than allowed.
    pub(crate) fn is_too_large(&self) -> bool {
        self.size > self.size_max
    }

    /// Checks the fields of a new request (RFC 9113, section 8.3.1).
    pub(crate) fn check_request(&self) -> Result<(), &'static str> {
        let is_complete =
            !self.method().is_empty() && !self.path().is_empty() && self.known(Known::Scheme).is_some();
        match self.error {
            Some(error) => Err(error),
            None if !is_complete => Err("missing pseudo-header"),
            None => self.content_length().map(drop),
        }
    }

    /// Checks the fields after a request.
    pub(crate) fn check_trailers(&self) -> Result<(), &'static str> {
        match self.error {
            Some(error) => Err(error),
            None if self.fields.first().is_some_and(|first| first.known.is_pseudo()) => {
                Err("pseudo-header in trailers")
            }
            None => Ok(()),
        }
    }

    pub(crate) fn content_length(&self) -> Result<Option<u64>, &'static str> {
        let Some(digits) = self.known(Known::ContentLength) else {
            return Ok(None);
        };
        let is_number = !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
        let number = std::str::from_utf8(digits)
            .ok()
            .and_then(|digits| digits.parse().ok());
        match number {
            Some(number) if is_number => Ok(Some(number)),
            _ => Err("invalid content-length"),
        }
    }

    /// Position of the path in [`Options::unary_methods`](crate::Options).
    pub fn unary_method(&self) -> Option<usize> {
        self.unary_method
    }

    /// Returns `:method`.
    pub fn method(&self) -> &[u8] {
        self.known(Known::Method).unwrap_or_default()
    }

    /// Returns `:path`, which includes the query.
    pub fn path(&self) -> &[u8] {
        self.known(Known::Path).unwrap_or_default()
    }

    /// Returns `:authority`, or `host` if it is missing. Any text, because etcd accepts any.
    pub fn authority(&self) -> Option<&[u8]> {
        self.known(Known::Authority).or_else(|| self.known(Known::Host))
    }

    /// Returns the value of the first field with this name.
    pub fn known(&self, name: Known) -> Option<&[u8]> {
        let number = usize::from(*self.slots.get(name as usize)?).checked_sub(1)?;
        let field = self.fields[number];
        Some(&self.text[field.name as usize..field.value as usize])
    }

    /// Returns the time limit in `grpc-timeout`.
    pub fn timeout(&self) -> Option<Duration> {
        grpc_timeout(self.known(Known::GrpcTimeout)?)
    }

    /// Returns the regular fields in their order, without pseudo-headers.
    pub fn fields(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.all()
            .filter(|(known, ..)| !known.is_pseudo())
            .map(|(_, name, value)| (name, value))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (Known, &[u8], &[u8])> {
        let mut start = 0;
        self.fields.iter().map(move |field| {
            let name = &self.text[start..field.name as usize];
            start = field.value as usize;
            (field.known, name, &self.text[field.name as usize..start])
        })
    }

    /// Returns the regular fields as a map. Copies the text once for all of them.
    pub fn to_header_map(&self) -> HeaderMap {
        let text = Bytes::copy_from_slice(&self.text);
        let mut map = HeaderMap::with_capacity(self.fields.len());
        let mut start = 0;
        for field in &self.fields {
            let name = &self.text[start..field.name as usize];
            start = field.value as usize;
            if field.known.is_pseudo() {
                continue;
            }
            // Both were checked when they were received. Only the number of fields can be too large for a map.
            if let Ok(name) = HeaderName::from_bytes(name)
                && let Ok(value) = HeaderValue::from_maybe_shared(text.slice(field.name as usize..start))
            {
                let _ = map.try_append(name, value);
            }
        }
        map
    }

    /// Returns the memory in use, in bytes.
    pub fn memory(&self) -> usize {
        size_of::<Head>() + self.text.capacity() + self.fields.capacity() * size_of::<FieldEnd>()
    }
}

impl std::fmt::Debug for Head {
    /// Omits values, which can be credentials.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = self.all().map(|(_, name, _)| String::from_utf8_lossy(name));
        f.debug_list().entries(names).finish()
    }
}

/// Parses a value of `grpc-timeout`: up to eight digits and a unit. An invalid value means no limit.
pub fn grpc_timeout(value: &[u8]) -> Option<Duration> {
    let (unit, digits) = value.split_last()?;
    if digits.is_empty() || digits.len() > 8 || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let number = digits
        .iter()
        .fold(0, |number, digit| number * 10 + u64::from(digit - b'0'));
    match unit {
        b'H' => Some(Duration::from_secs(number * 3600)),
        b'M' => Some(Duration::from_secs(number * 60)),
        b'S' => Some(Duration::from_secs(number)),
        b'm' => Some(Duration::from_millis(number)),
        b'u' => Some(Duration::from_micros(number)),
        b'n' => Some(Duration::from_nanos(number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(fields: &[(&str, &str)]) -> Head {
        let mut head = Head::new(1 << 16);
        for (name, value) in fields {
            let (name, value) = (name.as_bytes(), value.as_bytes());
            head.push(Known::classify(name, value), name, value);
        }
        head
    }

    const POST: [(&str, &str); 3] = [(":method", "POST"), (":scheme", "http"), (":path", "/a")];

    fn check(more: &[(&str, &str)]) -> Result<(), &'static str> {
        head(&[&POST, more].concat()).check_request()
    }

    /// RFC 9113, sections 8.2 and 8.3.
    #[test]
    fn malformed_requests_are_rejected() {
        assert_eq!(check(&[(":authority", "a"), ("a", "1"), ("a", "2")]), Ok(()));
        assert_eq!(check(&[("Upper", "a")]), Err("invalid header field"));
        assert_eq!(check(&[(":path", "/b")]), Err("duplicate header field"));
        assert_eq!(
            check(&[("a", "b"), (":authority", "a")]),
            Err("pseudo-header after a regular field")
        );
        for (value, expected) in [
            ("12", Ok(())),
            ("+1", Err("invalid content-length")),
            ("", check(&[("content-length", "x")])),
        ] {
            assert_eq!(check(&[("content-length", value)]), expected, "{value:?}");
        }
        for missing in 0..3 {
            let mut fields = POST.to_vec();
            fields.remove(missing);
            assert_eq!(head(&fields).check_request(), Err("missing pseudo-header"));
        }
        assert!(head(&[("a", "b")]).check_trailers().is_ok());
        assert!(head(&POST[..1]).check_trailers().is_err());
    }

    #[test]
    fn grpc_timeout_is_digits_and_a_unit() {
        let parse = |text: &str| head(&[("grpc-timeout", text)]).timeout();
        assert_eq!(parse("5S"), Some(Duration::from_secs(5)));
        assert_eq!(parse("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        assert_eq!(parse("250m"), Some(Duration::from_millis(250)));
        assert_eq!(parse("4999936u"), Some(Duration::from_micros(4_999_936)));
        for nonsense in ["", "S", "5", "5d", "-5S", "999999999S", "5\u{e4}"] {
            assert_eq!(parse(nonsense), None, "{nonsense}");
        }
    }

    /// Catches: a header list that the limit does not cover is stored. (CVE-2016-6581, "HPACK bomb")
    #[test]
    fn fields_beyond_the_limit_are_not_stored() {
        let mut head = Head::new(1000);
        for _ in 0..100_000 {
            head.push(Known::Other, b"name", &[b'v'; 100]);
        }
        assert!(head.is_too_large() && head.memory() < 4000);
        head.clear();
        assert!(!head.is_too_large());
    }

    #[test]
    fn regular_fields_become_a_map() {
        let head = head(&[&POST[..], &[("a", "1"), ("b", ""), ("a", "2")]].concat());
        let map = head.to_header_map();
        assert_eq!(map.get_all("a").iter().collect::<Vec<_>>(), ["1", "2"]);
        assert_eq!((map.len(), &map["b"]), (3, &HeaderValue::from_static("")));
        assert_eq!(head.fields().last(), Some((&b"a"[..], &b"2"[..])));
        assert_eq!(
            (head.method(), head.path(), head.authority()),
            (&b"POST"[..], &b"/a"[..], None)
        );
    }
}
