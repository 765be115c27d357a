//! Keys of a request, compared with the prefixes of a rule.

/// Keys that one operation of a request visits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum KeySpan<'a> {
    /// A key, or a range in its wire form: an empty end means one key, and a zero byte all following keys.
    Range(&'a [u8], &'a [u8]),
    /// All keys with a prefix.
    Prefix(&'a [u8]),
}

impl KeySpan<'_> {
    /// Returns whether any visited key can begin with `prefix`.
    pub(crate) fn touches(&self, prefix: &[u8]) -> bool {
        match *self {
            KeySpan::Range(key, []) => key.starts_with(prefix),
            KeySpan::Range(key, end) => {
                let begins_before_end = key < prefix || key.starts_with(prefix);
                begins_before_end && (end == [0] || end > prefix)
            }
            KeySpan::Prefix(own) => own.starts_with(prefix) || prefix.starts_with(own),
        }
    }

    /// Returns whether all visited keys begin with `prefix`.
    pub(crate) fn is_within(&self, prefix: &[u8]) -> bool {
        match *self {
            KeySpan::Range(key, []) | KeySpan::Prefix(key) => key.starts_with(prefix),
            KeySpan::Range(key, end) => {
                key.starts_with(prefix) && (end.starts_with(prefix) && end != [0] || is_end_of(prefix, end))
            }
        }
    }
}

/// Returns whether `end` is the first key after all keys with the prefix.
fn is_end_of(prefix: &[u8], end: &[u8]) -> bool {
    model::KeyRange::after_prefix(prefix).as_deref().unwrap_or(&[0]) == end
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a request for a range escapes the rule for a part of it.
    #[test]
    fn ranges_are_compared_with_prefixes() {
        let range = |key: &'static str, end: &'static str| KeySpan::Range(key.as_bytes(), end.as_bytes());
        let cases = [
            (range("/a/1", ""), true, true),
            (range("/a", ""), false, false),
            (range("/a/", "/a0"), true, true),
            (range("/a/1", "/a/5"), true, true),
            (range("/", "0"), true, false),
            (range("/", "\0"), true, false),
            (range("/a/1", "\0"), true, false),
            (range("/a/1", "/b"), true, false),
            (range("/a0", "/b"), false, false),
            (range("/", "/a/"), false, false),
            (range("/", "/a/\0"), true, false),
            (KeySpan::Prefix(b"/a/x"), true, true),
            (KeySpan::Prefix(b"/"), true, false),
            (KeySpan::Prefix(b"/b"), false, false),
        ];
        for (span, touches, is_within) in cases {
            assert_eq!(
                (span.touches(b"/a/"), span.is_within(b"/a/")),
                (touches, is_within),
                "{span:?}"
            );
        }
        assert!(range("", "\0").touches(b"") && range("", "\0").is_within(b""));
        assert!(KeySpan::Range(b"\xff1", b"\0").is_within(b"\xff"));
        assert!(KeySpan::Range(b"a\xff1", b"b").is_within(b"a\xff"));
    }
}
