//! The Huffman code of HPACK (RFC 7541, appendix B).
//!
//! The code is canonical: codes of equal length are consecutive in byte order and follow all shorter codes. The lengths
//! therefore define the code.

/// Length of each byte's code in bits.
#[rustfmt::skip]
const LENGTHS: [u8; 256] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28,
    28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6,
    5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
    7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5,
    6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
    24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23,
    21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25,
    19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
    26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];
const LENGTH_MAX: usize = 30;
/// Padding after the last code is shorter than a byte.
const PADDING_MAX: u32 = 7;

static CODE: Code = Code::new();

struct Code {
    /// Byte and length of the code with which these eight bits begin. Length 0: the code is longer.
    short: [(u8, u8); 256],
    /// The bytes ordered by their codes.
    bytes: [u8; 256],
    /// For each length: its first code, the number of its codes, and the position of the first one in `bytes`.
    lengths: [(u32, u32, u32); LENGTH_MAX + 1],
}

impl Code {
    const fn new() -> Code {
        let mut code = Code {
            short: [(0, 0); 256],
            bytes: [0; 256],
            lengths: [(0, 0, 0); LENGTH_MAX + 1],
        };
        let (mut next, mut place, mut length) = (0u32, 0, 1);
        while length <= LENGTH_MAX {
            next <<= 1;
            let (first, start) = (next, place);
            let mut byte = 0;
            while byte < 256 {
                if LENGTHS[byte] as usize == length {
                    code.bytes[place] = byte as u8;
                    if length <= 8 {
                        // All values that begin with this code.
                        let mut value = (next as usize) << (8 - length);
                        let end = (next as usize + 1) << (8 - length);
                        while value < end {
                            code.short[value] = (byte as u8, length as u8);
                            value += 1;
                        }
                    }
                    next += 1;
                    place += 1;
                }
                byte += 1;
            }
            code.lengths[length] = (first, next - first, start as u32);
            length += 1;
        }
        code
    }
}

/// Appends the decoded text. `None` if the code is invalid: an unassigned code, or padding other than up to seven one
/// bits.
pub(crate) fn decode(coded: &[u8], text: &mut Vec<u8>) -> Option<()> {
    let mut input = coded.iter();
    // The next bits, from the highest, and their number.
    let (mut bits, mut count) = (0u64, 0u32);
    loop {
        while count <= 56
            && let Some(byte) = input.next()
        {
            bits |= u64::from(*byte) << (56 - count);
            count += 8;
        }
        let (byte, length) = match CODE.short[(bits >> 56) as usize] {
            (_, 0) => long(bits),
            (byte, length) => (byte, u32::from(length)),
        };
        if length == 0 || length > count {
            // No further code, and the input is used up: at least 57 bits would be there otherwise.
            return (count <= PADDING_MAX && bits == !(u64::MAX >> count)).then_some(());
        }
        text.push(byte);
        bits <<= length;
        count -= length;
    }
}

/// Finds a code of more than eight bits. Length 0 if there is none.
#[cold]
fn long(bits: u64) -> (u8, u32) {
    for (length, &(first, count, start)) in (9..).zip(&CODE.lengths[9..=LENGTH_MAX]) {
        let code = (bits >> (64 - length)) as u32;
        if code.wrapping_sub(first) < count {
            return (CODE.bytes[(start + code - first) as usize], length as u32);
        }
    }
    (0, 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decoded(coded: &[u8]) -> Option<Vec<u8>> {
        let mut text = Vec::new();
        decode(coded, &mut text).map(|()| text)
    }

    /// Encodes with the definition of the code, one bit at a time.
    fn encode(text: &[u8]) -> Vec<u8> {
        let mut bits = Vec::new();
        for byte in text {
            let length = LENGTHS[*byte as usize] as usize;
            let (first, count, start) = CODE.lengths[length];
            let place = (start..start + count).find(|place| CODE.bytes[*place as usize] == *byte);
            let code = first + place.unwrap() - start;
            bits.extend((0..length).rev().map(|bit| code >> bit & 1 == 1));
        }
        bits.resize(bits.len().next_multiple_of(8), true);
        let byte = |bits: &[bool]| bits.iter().fold(0, |byte, bit| byte << 1 | u8::from(*bit));
        bits.chunks(8).map(byte).collect()
    }

    /// From RFC 7541, appendix C.
    #[test]
    fn examples_of_the_rfc_are_decoded() {
        for (text, code) in [
            (
                "www.example.com",
                &[
                    0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff,
                ][..],
            ),
            ("302", &[0x64, 0x02]),
            ("no-cache", &[0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf]),
            (
                "custom-value",
                &[0x25, 0xa8, 0x49, 0xe9, 0x5b, 0xb8, 0xe8, 0xb4, 0xbf],
            ),
            ("", &[]),
        ] {
            assert_eq!(decoded(code).unwrap(), text.as_bytes());
            assert_eq!(encode(text.as_bytes()), code);
        }
    }

    #[test]
    fn every_byte_is_decoded_again() {
        for byte in 0..=255 {
            for text in [vec![byte], vec![byte, b'a', byte], vec![b'0', byte, byte, byte]] {
                assert_eq!(decoded(&encode(&text)), Some(text));
            }
        }
        let all: Vec<u8> = (0..=255).chain((0..=255).rev()).collect();
        assert_eq!(decoded(&encode(&all)), Some(all));
    }

    /// The last code of appendix B is correct only if all codes before it are.
    #[test]
    fn the_last_code_precedes_eos() {
        let (first, count, _) = CODE.lengths[LENGTH_MAX];
        assert_eq!((LENGTHS[22], first + count), (30, 0x3fff_ffff));
        assert_eq!(CODE.lengths.iter().map(|(_, count, _)| count).sum::<u32>(), 256);
    }

    #[test]
    fn invalid_padding_and_eos_are_rejected() {
        for wrong in [
            &[0x1e][..],
            &[0x1f, 0xff],
            &[0xff],
            &[0xff, 0xff, 0xff, 0xfc],
            &[0xff; 8],
            &[0xff; 9],
        ] {
            assert_eq!(decoded(wrong), None, "{wrong:02x?}");
        }
        assert_eq!(decoded(&[0x1f]).as_deref(), Some(&b"a"[..]));
    }
}
