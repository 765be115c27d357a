//! PEM files (RFC 7468).
//!
//! As in Go, text between blocks is ignored, a block may have headers, and a damaged block does not affect the others.
//! Unlike in Go, a byte order mark does not hide the block behind it.

use base64::Engine;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};

const BEGIN: &[u8] = b"-----BEGIN ";
const END: &[u8] = b"-----END ";
const DASHES: &[u8] = b"-----";
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);

/// The content of a PEM file.
#[derive(Default)]
pub struct File {
    /// The intact blocks.
    pub blocks: Vec<Block>,
    /// Numbers of the lines in which a damaged block begins.
    pub damaged: Vec<usize>,
}

/// A decoded block.
pub struct Block {
    /// The text after `BEGIN`, such as `CERTIFICATE`.
    pub label: String,
    /// The decoded bytes.
    pub der: Vec<u8>,
    /// Number of the first line.
    pub line: usize,
    /// Whether the label or a header announces encrypted content.
    pub is_encrypted: bool,
}

/// Finds and decodes all blocks.
pub fn parse(bytes: &[u8]) -> File {
    let lines: Vec<&[u8]> = bytes.split(|byte| *byte == b'\n').map(trim).collect();
    let begins = |line: &[u8]| line.windows(BEGIN.len()).any(|part| part == BEGIN);
    let starts: Vec<usize> = (0..lines.len()).filter(|index| begins(lines[*index])).collect();
    let ends = starts.iter().copied().skip(1).chain([lines.len()]);
    let mut file = File::default();
    for (&start, end) in starts.iter().zip(ends) {
        match block(&lines[start..end], start + 1) {
            Some(block) => file.blocks.push(block),
            None => file.damaged.push(start + 1),
        }
    }
    file
}

fn trim(line: &[u8]) -> &[u8] {
    // Any line can have the mark, because bundles are made by joining files.
    line.strip_prefix(BYTE_ORDER_MARK)
        .unwrap_or(line)
        .trim_ascii_end()
}

/// Decodes the block that begins in the first of these lines.
fn block(lines: &[&[u8]], line: usize) -> Option<Block> {
    let (first, rest) = lines.split_first()?;
    let label = first.strip_prefix(BEGIN)?.strip_suffix(DASHES)?;
    let end = rest.iter().position(|line| line.starts_with(END))?;
    if rest[end] != [END, label, DASHES].concat() {
        return None;
    }
    let inner = &rest[..end];
    let (headers, body) = inner.split_at(inner.iter().take_while(|line| line.contains(&b':')).count());
    let mut text = body.concat();
    text.retain(|byte| !b" \t\r".contains(byte));
    Some(Block {
        label: String::from_utf8_lossy(label).into_owned(),
        der: BASE64.decode(text).ok()?,
        line,
        is_encrypted: label.starts_with(b"ENCRYPTED")
            || headers.iter().any(|header| header.ends_with(b"ENCRYPTED")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: &str = "-----BEGIN A-----\nYWJj\nZA==\n-----END A-----\n";

    #[test]
    fn ordinary_variants_have_the_same_content() {
        for text in [
            BLOCK.replace('\n', "\r\n"),
            BLOCK.replace('\n', " \t\n"),
            BLOCK.replace("YWJj\n", "  YW Jj"),
            BLOCK.replace("YWJj", "Comment: text\n\nYWJj"),
            format!("\u{feff}{BLOCK}"),
            format!("Bag Attributes\n  name: a\n{BLOCK}text"),
            BLOCK.trim_end().to_owned(),
        ] {
            let file = parse(text.as_bytes());
            let blocks: Vec<_> = file
                .blocks
                .iter()
                .map(|block| (&*block.label, &*block.der))
                .collect();
            assert_eq!(
                (blocks, file.damaged),
                (vec![("A", &b"abcd"[..])], vec![]),
                "{text:?}"
            );
        }
    }

    #[test]
    fn a_damaged_block_is_reported_and_does_not_hide_the_next() {
        for damaged in [
            BLOCK.replace("YWJj", "YW*j"),
            BLOCK.replace("==", ""),
            BLOCK.replace("END A", "END B"),
            BLOCK.replace("-----END A-----", ""),
            format!("# {BLOCK}"),
        ] {
            let file = parse(format!("{damaged}{BLOCK}").as_bytes());
            let lines: Vec<_> = file.blocks.iter().map(|block| block.line).collect();
            assert_eq!((lines, file.damaged), (vec![5], vec![1]), "{damaged:?}");
        }
    }
}
