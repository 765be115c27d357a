//! Reuses decoded header blocks.
//!
//! Clients send the same few blocks again and again: a few bytes that refer to their dynamic table. Comparing them is
//! cheaper than decoding them. Blocks that differ are decoded into the memory of an earlier one, if it has been dropped.

use crate::error::Error;
use crate::head::Head;
use crate::hpack::Decoder;
use crate::options::Options;
use std::sync::Arc;

/// Number of blocks that are kept.
const SLOTS: usize = 4;
/// Longer blocks are not kept.
const BLOCK_LEN_MAX: usize = 256;
/// Larger heads are not kept.
const HEAD_MEMORY_MAX: usize = 4 << 10;

#[derive(Default)]
pub(crate) struct HeadCache {
    slots: [Option<Slot>; SLOTS],
    /// Slot that is replaced next.
    next: usize,
}

struct Slot {
    /// The block and the version of the table, if decoding the block again would have the same result.
    block: Vec<u8>,
    version: Option<u64>,
    head: Arc<Head>,
}

impl HeadCache {
    /// Decodes a block, or finds the result of an equal one.
    pub(crate) fn decode(
        &mut self,
        decoder: &mut Decoder,
        block: &[u8],
        options: &Options,
    ) -> Result<Arc<Head>, Error> {
        let version = decoder.version();
        let same = |slot: &&Slot| slot.version == Some(version) && slot.block == block;
        if let Some(slot) = self.slots.iter().flatten().find(same) {
            return Ok(Arc::clone(&slot.head));
        }
        let slot = &mut self.slots[self.next];
        self.next = (self.next + 1) % SLOTS;
        let Slot {
            block: mut kept,
            mut head,
            ..
        } = slot.take().unwrap_or_else(|| Slot {
            block: Vec::new(),
            version: None,
            head: new_head(options),
        });
        if Arc::get_mut(&mut head).is_none() {
            head = new_head(options);
        }
        if let Some(head) = Arc::get_mut(&mut head) {
            head.clear();
            decoder.decode(block, |known, name, value| head.push(known, name, value))?;
            head.unary_method = options.unary_methods.find(head.path());
        }
        if head.memory() <= HEAD_MEMORY_MAX {
            kept.clear();
            let is_constant = decoder.version() == version && block.len() <= BLOCK_LEN_MAX;
            if is_constant {
                kept.extend_from_slice(block);
            }
            *slot = Some(Slot {
                block: kept,
                version: is_constant.then_some(version),
                head: Arc::clone(&head),
            });
        }
        Ok(head)
    }
}

fn new_head(options: &Options) -> Arc<Head> {
    Arc::new(Head::new(options.header_bytes_max as usize))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Client(HeadCache, Decoder);

    impl Client {
        fn decode(&mut self, block: &[u8]) -> Arc<Head> {
            self.0.decode(&mut self.1, block, &Options::default()).unwrap()
        }
    }

    /// Catches: a block is taken for an equal one although the table has changed, so that a request gets the headers of
    /// another, for example its token.
    #[test]
    fn equal_blocks_are_decoded_again_after_a_change_of_the_table() {
        let mut client = Client(HeadCache::default(), Decoder::default());
        client.decode(b"\x40\x05token\x03ada");
        let first = client.decode(b"\xbe");
        assert!(Arc::ptr_eq(&first, &client.decode(b"\xbe")));
        client.decode(b"\x40\x05token\x03bob");
        let second = client.decode(b"\xbe");
        let token = |head: &Head| head.known(crate::Known::Token).map(<[u8]>::to_vec);
        assert_eq!(
            (token(&first), token(&second)),
            (Some(b"ada".into()), Some(b"bob".into()))
        );
    }

    #[test]
    fn memory_of_dropped_heads_is_used_again() {
        let mut client = Client(HeadCache::default(), Decoder::default());
        let kept = client.decode(b"\x00\x01a\x01b");
        let pointers: Vec<_> = (0..3 * SLOTS as u8)
            .map(|value| Arc::as_ptr(&client.decode(&[0, 1, b'a', 1, b'0' + value])))
            .collect();
        assert_eq!(pointers[SLOTS..2 * SLOTS], pointers[2 * SLOTS..]);
        assert_eq!(kept.fields().next(), Some((&b"a"[..], &b"b"[..])));
        assert!(!pointers.contains(&Arc::as_ptr(&kept)));
    }
}
