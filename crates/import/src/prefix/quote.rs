//! Keys and names in messages, which stay short however long their input is.

const QUOTED_BYTES_MAX: usize = 200;

fn split(bytes: &[u8]) -> (&[u8], &'static str) {
    match bytes.split_at_checked(QUOTED_BYTES_MAX) {
        Some((start, [_, ..])) => (start, "..."),
        _ => (bytes, ""),
    }
}

/// Returns the beginning of a name as text in quotes.
pub(crate) fn quote(name: &[u8]) -> String {
    let (start, more) = split(name);
    format!("{:?}{more}", String::from_utf8_lossy(start))
}

/// Like [`quote`], with an escape for each byte outside ASCII.
pub(crate) fn quote_bytes(key: &[u8]) -> String {
    let (start, more) = split(key);
    format!("\"{}\"{more}", start.escape_ascii())
}
