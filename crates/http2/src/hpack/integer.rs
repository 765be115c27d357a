//! Integers with a prefix (RFC 7541, section 5.1).

/// Continuation bytes after the prefix. Four allow values up to 2^28, which is more than any valid length.
const CONTINUATION_BYTES_MAX: usize = 4;

/// Takes an integer whose first byte has a prefix of `bits` bits. `None` if it is incomplete or too large.
pub(crate) fn take(input: &mut &[u8], bits: u32) -> Option<usize> {
    let (first, mut rest) = input.split_first()?;
    let max = (1usize << bits) - 1;
    let mut value = usize::from(*first) & max;
    if value == max {
        let mut shift = 0;
        loop {
            let (byte, after) = rest.split_first()?;
            rest = after;
            value += usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                break;
            }
            shift += 7;
            if shift == 7 * CONTINUATION_BYTES_MAX {
                return None;
            }
        }
    }
    *input = rest;
    Some(value)
}

/// Appends an integer. `first` has the bits before the prefix.
pub fn put(output: &mut Vec<u8>, first: u8, bits: u32, value: usize) {
    let max = (1usize << bits) - 1;
    if value < max {
        output.push(first | value as u8);
        return;
    }
    output.push(first | max as u8);
    let mut rest = value - max;
    while rest >= 0x80 {
        output.push(0x80 | (rest & 0x7f) as u8);
        rest >>= 7;
    }
    output.push(rest as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 7541, appendix C.1.
    #[test]
    fn examples_of_the_rfc_are_decoded() {
        for (bytes, bits, value) in [(&[10][..], 5, 10), (&[31, 154, 10], 5, 1337), (&[42], 8, 42)] {
            let mut input = bytes;
            assert_eq!(take(&mut input, bits), Some(value));
            assert!(input.is_empty());
            let mut output = Vec::new();
            put(&mut output, 0, bits, value);
            assert_eq!(output, bytes);
        }
    }

    #[test]
    fn incomplete_and_endless_integers_are_rejected() {
        for bytes in [
            &[][..],
            &[0x1f],
            &[0x1f, 0x80],
            &[0x1f, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
        ] {
            assert_eq!(take(&mut &bytes[..], 5), None, "{bytes:02x?}");
        }
    }
}
