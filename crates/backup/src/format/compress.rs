//! Compression of one frame: its length (4 bytes, little endian), and an LZ4 block.
//!
//! LZ4 needs little CPU time, which the uploading member takes from its clients.

use lz4_flex::block::{compress_into, decompress_into, get_maximum_output_size};

const LENGTH_BYTES: usize = 4;

/// Replaces `frame` by its compressed form if that is shorter. Returns whether it is. Overwrites `spare`.
pub(crate) fn compress(frame: &mut Vec<u8>, spare: &mut Vec<u8>) -> bool {
    spare.resize(LENGTH_BYTES + get_maximum_output_size(frame.len()), 0);
    spare[..LENGTH_BYTES].copy_from_slice(&(frame.len() as u32).to_le_bytes());
    match compress_into(frame, &mut spare[LENGTH_BYTES..]) {
        Ok(len) if LENGTH_BYTES + len < frame.len() => {
            spare.truncate(LENGTH_BYTES + len);
            std::mem::swap(frame, spare);
            true
        }
        _ => false,
    }
}

/// Reverses [`compress`]. Returns `None` if the frame is invalid, or has more than `bytes_max` bytes of content.
pub(crate) fn decompress(frame: &mut Vec<u8>, spare: &mut Vec<u8>, bytes_max: usize) -> Option<()> {
    let (len, block) = frame.split_first_chunk::<LENGTH_BYTES>()?;
    let len = Some(u32::from_le_bytes(*len) as usize).filter(|len| *len <= bytes_max)?;
    spare.resize(len, 0);
    (decompress_into(block, spare).ok()? == len).then(|| std::mem::swap(frame, spare))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn frames_survive_and_never_grow(content in prop::collection::vec(0u8..3, 0..300)) {
            let (mut frame, spare) = (content.clone(), &mut vec![9; 100]);
            if compress(&mut frame, spare) {
                prop_assert!(frame.len() < content.len());
                prop_assert!(decompress(&mut frame.clone(), spare, content.len() - 1).is_none());
                prop_assert!(decompress(&mut frame, spare, content.len()).is_some());
            }
            prop_assert_eq!(frame, content);
        }

        /// Fault: a panic, or content of another length than the frame states.
        #[test]
        fn any_block_has_its_length_or_is_rejected(len in 0u32..40, block in prop::collection::vec(0u8..40, 0..12)) {
            let mut frame = [&len.to_le_bytes()[..], &block].concat();
            if decompress(&mut frame, &mut Vec::new(), 100).is_some() {
                prop_assert_eq!(frame.len(), len as usize);
            }
        }
    }
}
