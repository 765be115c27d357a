//! Decodes header blocks.

use super::table::{DynamicTable, Field, STATIC};
use super::{Known, huffman, integer};
use crate::error::Error;

/// Decoder for the header blocks of one connection. Must see all of them, also those of rejected requests.
#[derive(Default)]
pub struct Decoder {
    table: DynamicTable,
    /// Text of the literals in the current field.
    name: Vec<u8>,
    value: Vec<u8>,
}

/// Buffers for literals keep at most this capacity.
const KEPT_CAPACITY_MAX: usize = 1024;

impl Decoder {
    /// Returns a number that changes with every change of the dynamic table. A block that was decoded without a change has
    /// the same result as long as the number is the same.
    pub(crate) fn version(&self) -> u64 {
        self.table.version()
    }

    /// Decodes a complete block, and passes each field with its name and value to `visit`. Any error makes the connection
    /// unusable.
    pub fn decode(
        &mut self,
        mut block: &[u8],
        mut visit: impl FnMut(Known, &[u8], &[u8]),
    ) -> Result<(), Error> {
        // Updates of the table size are allowed only at the beginning (RFC 7541, section 4.2).
        let mut is_start = true;
        while let Some(first) = block.first() {
            match first {
                0x80.. => {
                    let index = take(&mut block, 7)?;
                    let field = self.table.get(index).ok_or(INVALID_INDEX)?;
                    visit(field.known, field.name, field.value);
                }
                0x20..0x40 => {
                    let size = take(&mut block, 5)?;
                    if !is_start {
                        return Err(Error::compression("table size update within a header block"));
                    }
                    self.table
                        .resize(size)
                        .ok_or(Error::compression("header table larger than allowed"))?;
                    continue;
                }
                _ => self.literal(&mut block, *first >= 0x40, &mut visit)?,
            }
            is_start = false;
        }
        for buffer in [&mut self.name, &mut self.value] {
            buffer.clear();
            buffer.shrink_to(KEPT_CAPACITY_MAX);
        }
        Ok(())
    }

    fn literal(
        &mut self,
        block: &mut &[u8],
        is_indexed: bool,
        visit: &mut impl FnMut(Known, &[u8], &[u8]),
    ) -> Result<(), Error> {
        let index = take(block, if is_indexed { 6 } else { 4 })?;
        self.name.clear();
        let name = match index {
            0 => string(block, &mut self.name)?,
            // Copied, because the entry can be evicted to make room for this one.
            1..=STATIC_LEN => STATIC[index - 1].1.as_bytes(),
            _ => {
                let name = self.table.get(index).ok_or(INVALID_INDEX)?.name;
                self.name.extend_from_slice(name);
                &self.name
            }
        };
        self.value.clear();
        let value = string(block, &mut self.value)?;
        let known = Known::classify(name, value);
        visit(known, name, value);
        if is_indexed {
            self.table.insert(Field { known, name, value });
        }
        Ok(())
    }
}

const STATIC_LEN: usize = STATIC.len();
const INVALID_INDEX: Error = Error {
    reason: crate::Reason::COMPRESSION_ERROR,
    detail: "invalid index in a header block",
};

fn take(block: &mut &[u8], bits: u32) -> Result<usize, Error> {
    integer::take(block, bits).ok_or(Error::compression("invalid integer in a header block"))
}

/// Takes a string. It is either part of the block, or decoded into `buffer`.
fn string<'b, 'a: 'b>(block: &mut &'a [u8], buffer: &'b mut Vec<u8>) -> Result<&'b [u8], Error> {
    let is_huffman = block.first().is_some_and(|first| first & 0x80 != 0);
    let len = take(block, 7)?;
    let (text, rest) = block
        .split_at_checked(len)
        .ok_or(Error::compression("incomplete string in a header block"))?;
    *block = rest;
    if !is_huffman {
        return Ok(text);
    }
    huffman::decode(text, buffer).ok_or(Error::compression("invalid Huffman code"))?;
    Ok(buffer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::head::Head;

    fn hex(text: &str) -> Vec<u8> {
        let digits: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
        let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
        digits.chunks(2).map(byte).collect()
    }

    fn decode(decoder: &mut Decoder, block: &str) -> Result<Vec<(String, String)>, Error> {
        let mut head = Head::new(1 << 16);
        decoder.decode(&hex(block), |known, name, value| head.push(known, name, value))?;
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        Ok(head
            .all()
            .map(|(_, name, value)| (text(name), text(value)))
            .collect())
    }

    /// RFC 7541, appendix C.3 and C.4: three requests on one connection, plain and in Huffman code.
    #[test]
    fn requests_of_the_rfc_are_decoded() {
        let plain = [
            "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
            "8286 84be 5808 6e6f 2d63 6163 6865",
            "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65",
        ];
        let huffman = [
            "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff",
            "8286 84be 5886 a8eb 1064 9cbf",
            "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf",
        ];
        for blocks in [plain, huffman] {
            let mut decoder = Decoder::default();
            let requests = blocks.map(|block| decode(&mut decoder, block).unwrap());
            let last: Vec<_> = requests[2]
                .iter()
                .map(|(name, value)| (&name[..], &value[..]))
                .collect();
            assert_eq!(requests[0][3], (":authority".into(), "www.example.com".into()));
            assert_eq!(requests[1][4], ("cache-control".into(), "no-cache".into()));
            assert_eq!(
                last,
                [
                    (":method", "GET"),
                    (":scheme", "https"),
                    (":path", "/index.html"),
                    (":authority", "www.example.com"),
                    ("custom-key", "custom-value"),
                ]
            );
        }
    }

    /// Header blocks of `etcdctl endpoint hashkv`, recorded from Debian's version 3.4.23. The first adds seven fields to the
    /// table, the second refers to them. The authority is a URL, which other HTTP/2 libraries reject.
    #[test]
    fn requests_of_an_old_etcdctl_are_decoded() {
        let first = "8386459760a924882d9dcb6571afa066a925a87510ac631a27cdc741909d29aee30c044eae05c0b86e05d7df7f5f8b\
                     1d75d0620d263d4c4d65647a8b9acac8b4c7602bb2caecff40027465864d833505b11f40899acac8b24d494f6a7f860b\
                     efbccb42b7408d25062d495875996ee5b1063d5f03332e34";
        let mut decoder = Decoder::default();
        let fields = decode(&mut decoder, first).unwrap();
        assert_eq!(decode(&mut decoder, "8386c4c3c2c1c0bfbe").unwrap(), fields);
        let value = |wanted: &str| {
            let found = fields.iter().find(|(name, _)| name == wanted);
            &found.unwrap().1[..]
        };
        assert_eq!(value(":path"), "/etcdserverpb.Maintenance/HashKV");
        assert_eq!(value(":authority"), "http://127.0.0.1:17999");
        assert_eq!(value("client-api-version"), "3.4");
    }

    /// The name of a new entry may be that of the entry which it evicts (RFC 7541, section 4.4).
    #[test]
    fn an_entry_can_take_its_name_from_the_evicted_one() {
        let mut decoder = Decoder::default();
        // Table of 40 bytes: room for one entry with 8 bytes of text.
        decode(&mut decoder, "3f09 4003 616263 03 313233").unwrap();
        let fields = decode(&mut decoder, "7e 03 343536").unwrap();
        assert_eq!(fields, [("abc".into(), "456".into())]);
        assert_eq!(decode(&mut decoder, "be").unwrap(), fields);
        assert!(decode(&mut decoder, "bf").is_err());
    }

    #[test]
    fn malformed_blocks_are_rejected() {
        for (block, detail) in [
            ("80", "invalid index in a header block"),
            ("be", "invalid index in a header block"),
            ("ff ff ff ff ff ff", "invalid integer in a header block"),
            ("00 01", "incomplete string in a header block"),
            ("00 7f ff ff ff 7f", "incomplete string in a header block"),
            ("00 81 00 00", "invalid Huffman code"),
            ("82 20", "table size update within a header block"),
            ("3f e2 1f", "header table larger than allowed"),
        ] {
            let error = decode(&mut Decoder::default(), block).unwrap_err();
            assert_eq!(error.detail, detail, "{block}");
        }
    }
}
