//! Keys and values for a terminal, which raw bytes would garble or control. Pipes and files get the bytes as they are.

use ::console::pb::Format;
use std::borrow::Cow;

/// Returns a value as it is if it is text, and otherwise its readable form.
pub(super) fn value(bytes: &[u8]) -> Cow<'_, [u8]> {
    if is_text(bytes) {
        return bytes.into();
    }
    let decoded = ::console::decode(bytes, None);
    let kind = match decoded.format() {
        Format::Kubernetes => "Kubernetes object",
        Format::Protobuf => "protobuf",
        _ => {
            return format!("{}\n{}", escaped(bytes), note(bytes, "binary, escaped"))
                .into_bytes()
                .into();
        }
    };
    let left_out = match (decoded.truncated, decoded.managed_fields.is_empty()) {
        (true, _) => " in part",
        (false, false) => " without managedFields",
        (false, true) => "",
    };
    let note = note(bytes, &format!("{kind}, decoded{left_out}"));
    format!("{}\n{note}", escaped(decoded.text.trim_end().as_bytes()))
        .into_bytes()
        .into()
}

/// Returns a key as it is if it is text, and otherwise with escapes.
pub(super) fn key(bytes: &[u8]) -> Cow<'_, [u8]> {
    match is_text(bytes) {
        true => bytes.into(),
        false => escaped(bytes).into_bytes().into(),
    }
}

/// Escapes all that could control a terminal. A carriage return within a line would hide the text before it.
pub(crate) fn harmless(bytes: &[u8]) -> String {
    escaped(bytes).replace("\r\n", "\n").replace('\r', "\\x0d")
}

fn note(bytes: &[u8], form: &str) -> String {
    format!("({form}; a pipe or --hex gives the {} bytes)", bytes.len())
}

fn is_shown(c: char) -> bool {
    !c.is_control() || matches!(c, '\n' | '\r' | '\t')
}

fn is_text(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok_and(|text| text.chars().all(is_shown))
}

fn escaped(bytes: &[u8]) -> String {
    let hex = |bytes: &[u8]| -> Vec<String> { bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect() };
    let mut out = String::new();
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match is_shown(c) {
                true => out.push(c),
                false => out.extend(hex(c.encode_utf8(&mut [0; 4]).as_bytes())),
            }
        }
        out.extend(hex(chunk.invalid()));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_and_no_other_bytes_reach_the_terminal() {
        let shown = |bytes: &[u8]| String::from_utf8(value(bytes).into_owned()).unwrap();
        for text in ["", "{\"a\":1}", "größe\r\n\t配置"] {
            assert_eq!(shown(text.as_bytes()), text);
        }
        let pod = shown(b"k8s\0\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x07\x0a\x05\x0a\x03web");
        assert!(
            pod.contains("\"name\": \"web\"") && is_text(pod.as_bytes()),
            "{pod}"
        );
        assert!(
            pod.ends_with("(Kubernetes object, decoded; a pipe or --hex gives the 24 bytes)"),
            "{pod}"
        );
        assert_eq!(
            shown(b"\xff\x1b[2J"),
            "\\xff\\x1b[2J\n(binary, escaped; a pipe or --hex gives the 5 bytes)"
        );
        assert_eq!(&*key("a\u{9b}b".as_bytes()), b"a\\xc2\\x9bb");
    }

    #[test]
    fn no_output_controls_the_terminal() {
        assert_eq!(
            harmless("ä\x1b]0;\x07\u{9b}\rb\t\r\n".as_bytes()),
            "ä\\x1b]0;\\x07\\xc2\\x9b\\x0db\t\n"
        );
    }
}
