//! Quoted strings in the format of Go's `strconv`.

use icu_properties::props::{EnumeratedProperty, GeneralCategory, GeneralCategoryGroup};

/// Formats bytes like `%q`: escapes everything but printable text, and bytes that are not UTF-8 as `\x..`.
pub fn quote(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len() + 2);
    out.push('"');
    for chunk in bytes.utf8_chunks() {
        let mut rest = chunk.valid();
        while !rest.is_empty() {
            let is_plain = |byte: &u8| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\');
            let (plain, other) = rest.split_at(rest.bytes().take_while(is_plain).count());
            out += plain;
            let mut chars = other.chars();
            if let Some(c) = chars.next() {
                push_char(&mut out, c);
            }
            rest = chars.as_str();
        }
        for byte in chunk.invalid() {
            push_code(&mut out, 'x', u32::from(*byte), 2);
        }
    }
    out.push('"');
    out
}

fn push_char(out: &mut String, c: char) {
    match c {
        '"' => *out += "\\\"",
        '\\' => *out += "\\\\",
        '\x07' => *out += "\\a",
        '\x08' => *out += "\\b",
        '\x0c' => *out += "\\f",
        '\n' => *out += "\\n",
        '\r' => *out += "\\r",
        '\t' => *out += "\\t",
        '\x0b' => *out += "\\v",
        ..' ' | '\x7f' => push_code(out, 'x', c.into(), 2),
        c if is_printable(c) => out.push(c),
        ..'\u{10000}' => push_code(out, 'u', c.into(), 4),
        c => push_code(out, 'U', c.into(), 8),
    }
}

/// Most bytes of a binary value come here, and `write!` takes several times as long.
fn push_code(out: &mut String, letter: char, code: u32, digits: u32) {
    out.extend(['\\', letter]);
    let digit = |place: u32| char::from_digit((code >> (4 * place)) & 0xf, 16);
    out.extend((0..digits).rev().filter_map(digit));
}

fn is_printable(c: char) -> bool {
    let invisible = GeneralCategoryGroup::Other.union(GeneralCategoryGroup::Separator);
    c == ' ' || !invisible.contains(GeneralCategory::for_char(c))
}

/// Parses a quoted string at the start of `text`. Returns its value and the rest of `text`.
pub(crate) fn scan_quoted(text: &str) -> Option<(Vec<u8>, &str)> {
    if let Some(rest) = text.strip_prefix('`') {
        let end = rest.find('`')?;
        return Some((rest[..end].replace('\r', "").into_bytes(), &rest[end + 1..]));
    }
    let rest = text.strip_prefix('"')?;
    let mut end = 0;
    let bytes = rest.as_bytes();
    loop {
        match bytes.get(end)? {
            b'"' => break,
            b'\\' => end += 2,
            _ => end += 1,
        }
    }
    Some((unescape(rest.get(..end)?)?, &rest[end + 1..]))
}

/// Parses a text that consists of one quoted string.
pub fn unquote(text: &str) -> Option<Vec<u8>> {
    match scan_quoted(text)? {
        (unquoted, "") => Some(unquoted),
        _ => None,
    }
}

fn unescape(text: &str) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        if c == '\n' {
            return None;
        }
        if c != '\\' {
            out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
            continue;
        }
        let escape = rest.chars().next()?;
        rest = &rest[escape.len_utf8()..];
        let mut number = |len: usize, radix: u32| {
            let digits = rest.get(..len)?;
            if !digits.chars().all(|c| c.is_digit(radix)) {
                return None;
            }
            rest = &rest[len..];
            u32::from_str_radix(digits, radix).ok()
        };
        let mut push = |c: char| out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
        match escape {
            'a' => push('\x07'),
            'b' => push('\x08'),
            'f' => push('\x0c'),
            'n' => push('\n'),
            'r' => push('\r'),
            't' => push('\t'),
            'v' => push('\x0b'),
            '\\' | '"' => push(escape),
            'u' => push(char::from_u32(number(4, 16)?)?),
            'U' => push(char::from_u32(number(8, 16)?)?),
            'x' => {
                let byte = number(2, 16)?;
                out.push(byte as u8);
            }
            '0'..='7' => {
                let high = escape.to_digit(8)? << 6;
                let byte = u8::try_from(high + number(2, 8)?).ok()?;
                out.push(byte);
            }
            _ => return None,
        }
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_bytes_are_unquoted_unchanged() {
        for (bytes, quoted) in [
            (&b"plain"[..], r#""plain""#),
            (b"a\"b\\c", r#""a\"b\\c""#),
            (b"\x00\x07\n\x7f", r#""\x00\a\n\x7f""#),
            ("\u{e0001}~".as_bytes(), r#""\U000e0001~""#),
            (b"\xff\xc3\xa9", r#""\xffé""#),
            (
                "\u{a0}\u{200b}\u{1f600}e\u{301}".as_bytes(),
                "\"\\u00a0\\u200b\u{1f600}e\u{301}\"",
            ),
        ] {
            assert_eq!(quote(bytes), quoted);
            assert_eq!(unquote(quoted).unwrap(), bytes);
        }
        assert_eq!(unquote(r#""\101\x41\u0041\U00000041""#).unwrap(), b"AAAA");
        assert_eq!(unquote("`a\\n`").unwrap(), b"a\\n");
        assert_eq!(
            scan_quoted(r#""a") > "0""#).unwrap(),
            (b"a".to_vec(), ") > \"0\"")
        );
        for bad in [
            "",
            "a",
            r#"""#,
            r#""\q""#,
            r#""\x4""#,
            r#""\""#,
            r#""a"b"#,
            r#""\400""#,
            r#"'a'"#,
        ] {
            assert!(unquote(bad).is_none(), "{bad}");
        }
    }
}
