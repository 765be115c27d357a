//! Reader for DER (X.690).
//!
//! The libraries for ASN.1 accept either more or less than Go. For example, Go requires the shortest form of lengths
//! and integers, but accepts default values that are written out, and unread data at the end of most sequences.

pub(crate) const BOOLEAN: u8 = 0x01;
pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const BIT_STRING: u8 = 0x03;
pub(crate) const OCTET_STRING: u8 = 0x04;
pub(crate) const OID: u8 = 0x06;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(crate) const SET: u8 = 0x31;

/// Encoding of the value NULL.
pub(crate) const NULL: &[u8] = &[0x05, 0];

/// Returns the tag of the field `[number]` with a primitive value.
pub(crate) const fn primitive(number: u8) -> u8 {
    0x80 | number
}

/// Returns the tag of the field `[number]` that contains other values.
pub(crate) const fn constructed(number: u8) -> u8 {
    0xa0 | number
}

/// The unread values of an encoding. All methods return `None` if the next value is missing or malformed.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a>(pub &'a [u8]);

/// An AlgorithmIdentifier.
#[derive(Clone, Copy)]
pub(crate) struct Algorithm<'a> {
    pub(crate) oid: &'a [u8],
    /// With tag and length. Empty if absent.
    pub(crate) parameters: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn is_at(&self, tag: u8) -> bool {
        self.0.first() == Some(&tag)
    }

    /// Reads a value of any type, and returns its tag and content.
    pub(crate) fn any(&mut self) -> Option<(u8, &'a [u8])> {
        let (&[tag, first], rest) = self.0.split_first_chunk()?;
        // X.509 has no tags of several bytes.
        if tag & 0x1f == 0x1f {
            return None;
        }
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            0x81..=0x84 => {
                let (digits, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                let length = digits.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit));
                (digits[0] != 0 && length > 0x7f).then_some((length, rest))?
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((tag, content))
    }

    /// Reads a value with this tag, and returns its content.
    pub(crate) fn take(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.is_at(tag).then(|| self.any())?.map(|(_, content)| content)
    }

    /// Reads a value with this tag, and returns a reader for the values in it.
    pub(crate) fn enter(&mut self, tag: u8) -> Option<Reader<'a>> {
        self.take(tag).map(Reader)
    }

    /// Reads a value with this tag, and returns it with tag and length.
    pub(crate) fn whole(&mut self, tag: u8) -> Option<&'a [u8]> {
        let before = self.0;
        self.take(tag)?;
        Some(&before[..before.len() - self.0.len()])
    }

    /// Calls `read` if the next value has this tag. Returns `Some(None)` if it does not.
    pub(crate) fn optional<T>(
        &mut self,
        tag: u8,
        read: impl FnOnce(&mut Self, u8) -> Option<T>,
    ) -> Option<Option<T>> {
        match self.is_at(tag) {
            true => read(self, tag).map(Some),
            false => Some(None),
        }
    }

    /// Calls `read` until all values are read.
    pub(crate) fn all<T>(mut self, mut read: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        std::iter::from_fn(|| (!self.is_empty()).then(|| read(&mut self))).collect()
    }

    /// Reads a BOOLEAN DEFAULT FALSE.
    pub(crate) fn flag(&mut self) -> Option<bool> {
        match self.optional(BOOLEAN, Self::take)? {
            None | Some([0]) => Some(false),
            Some([0xff]) => Some(true),
            Some(_) => None,
        }
    }

    /// Reads an integer of any size, and returns it in two's complement.
    pub(crate) fn integer(&mut self, tag: u8) -> Option<&'a [u8]> {
        let content = self.take(tag)?;
        let is_padded = matches!(content, [0, 0..=0x7f, ..] | [0xff, 0x80..=0xff, ..]);
        (!content.is_empty() && !is_padded).then_some(content)
    }

    /// Reads an integer of at most 64 bits.
    pub(crate) fn small_integer(&mut self, tag: u8) -> Option<i64> {
        let (first, rest) = self
            .integer(tag)
            .filter(|bytes| bytes.len() <= 8)?
            .split_first()?;
        let first = i64::from(first.cast_signed());
        Some(rest.iter().fold(first, |sum, byte| sum << 8 | i64::from(*byte)))
    }

    /// Reads an integer above zero, and returns it without leading zeros.
    pub(crate) fn positive(&mut self) -> Option<&'a [u8]> {
        let bytes = self.integer(INTEGER).filter(|bytes| bytes[0] < 0x80)?;
        Some(without_leading_zeros(bytes)).filter(|bytes| !bytes.is_empty())
    }

    /// Reads an object identifier. As in Go, each of its numbers must fit into 31 bits.
    pub(crate) fn oid(&mut self) -> Option<&'a [u8]> {
        let fits = |arc: &[u8]| arc.len() < 5 || (arc.len() == 5 && arc[0] < 0x88);
        self.long_oid().filter(|oid| arcs(oid).all(fits))
    }

    /// Reads an object identifier with numbers of any size.
    pub(crate) fn long_oid(&mut self) -> Option<&'a [u8]> {
        let oid = self.take(OID)?;
        (*oid.last()? < 0x80 && arcs(oid).all(|arc| arc[0] != 0x80)).then_some(oid)
    }

    /// Reads a bit string, and returns its bytes and the number of unused bits in the last one.
    pub(crate) fn bits(&mut self) -> Option<(&'a [u8], u8)> {
        let (&unused, bytes) = self.take(BIT_STRING)?.split_first()?;
        let zeros = bytes.last().map_or(0, |last| last.trailing_zeros().min(7));
        (u32::from(unused) <= zeros).then_some((bytes, unused))
    }

    /// Reads a bit string that holds a key or a signature. Like Go, shifts unused bits out.
    pub(crate) fn aligned_bits(&mut self) -> Option<Vec<u8>> {
        let (bytes, unused) = self.bits()?;
        let pairs = std::iter::once(&0).chain(bytes).zip(bytes);
        let shift = |(high, low): (&u8, &u8)| (u16::from_be_bytes([*high, *low]) >> unused) as u8;
        Some(pairs.map(shift).collect())
    }

    /// Reads an AlgorithmIdentifier.
    pub(crate) fn algorithm(&mut self) -> Option<Algorithm<'a>> {
        let mut fields = self.enter(SEQUENCE)?;
        let oid = fields.oid()?;
        let parameters = match fields.0.first() {
            Some(tag) => fields.whole(*tag)?,
            None => &[],
        };
        Some(Algorithm { oid, parameters })
    }
}

fn arcs(oid: &[u8]) -> impl Iterator<Item = &[u8]> {
    oid.split_inclusive(|byte| *byte < 0x80)
}

/// Formats the result of [`Reader::oid`] with dots.
pub(crate) fn dotted(oid: &[u8]) -> String {
    let number = |arc: &[u8]| arc.iter().fold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f));
    let mut numbers = arcs(oid).map(number);
    // The first number holds two.
    let both = numbers.next().unwrap_or_default();
    let first = (both / 40).min(2);
    let all = [first, both - first * 40].into_iter().chain(numbers);
    all.map(|number| number.to_string()).collect::<Vec<_>>().join(".")
}

pub(crate) fn without_leading_zeros(bytes: &[u8]) -> &[u8] {
    &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_shortest_encodings_are_read() {
        assert_eq!(Reader(b"\x04\x01a").take(OCTET_STRING), Some(&b"a"[..]));
        for wrong in [&b"\x04\x81\x01a"[..], b"\x04\x80a\0\0", b"\x04\x02a", b"\x04"] {
            assert_eq!(Reader(wrong).take(OCTET_STRING), None, "{wrong:?}");
        }
        let integer = |bytes| Reader(bytes).small_integer(INTEGER);
        assert_eq!(integer(b"\x02\x02\x00\x80"), Some(128));
        assert_eq!(integer(b"\x02\x02\xff\x7f"), Some(-129));
        for wrong in [&b"\x02\x02\x00\x7f"[..], b"\x02\x02\xff\x80", b"\x02\x00"] {
            assert_eq!(integer(wrong), None, "{wrong:?}");
        }
        assert_eq!(Reader(b"\x01\x01\x01").flag(), None);
        assert!(Reader(b"\x03\x02\x01\x01").bits().is_none());
    }

    #[test]
    fn object_identifiers_are_checked_and_formatted() {
        let oid = |bytes| Reader(bytes).oid().map(dotted);
        assert_eq!(oid(b"\x06\x03\x2a\x86\x48").unwrap(), "1.2.840");
        assert_eq!(oid(b"\x06\x02\x88\x37").unwrap(), "2.999");
        assert_eq!(
            oid(b"\x06\x06\x2a\x87\xff\xff\xff\x7f").unwrap(),
            "1.2.2147483647"
        );
        for wrong in [
            &b"\x06\x06\x2a\x88\x80\x80\x80\0"[..],
            b"\x06\x02\x80\x01",
            b"\x06\x01\x81",
        ] {
            assert_eq!(oid(wrong), None, "{wrong:?}");
        }
    }
}
