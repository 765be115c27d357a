//! Values of keys, which the console decodes for display, and cursors from its clients.

use bytes::Bytes;
use console::pb::Format;

/// Decodes a value, and also uses the input as a cursor and as a pattern.
pub(crate) fn run(data: &[u8]) -> bool {
    let decoded = console::decode(data, None);
    let is_json = matches!(
        decoded.format(),
        Format::Json | Format::Protobuf | Format::Kubernetes
    );
    if is_json && !decoded.truncated {
        let valid = serde_json::from_str::<serde::de::IgnoredAny>(&decoded.text);
        assert!(valid.is_ok(), "{}", decoded.text);
    }
    let cursor = console::Cursor::decode(&Bytes::copy_from_slice(data));
    if let Ok(Some(cursor)) = &cursor {
        assert_eq!(cursor.encode(), data);
    }
    let matcher = std::str::from_utf8(data).map(|text| console::Matcher::new(text, true, false));
    if let Ok(Ok(matcher)) = &matcher {
        matcher.find(data);
    }
    decoded.format() != Format::Binary
}
