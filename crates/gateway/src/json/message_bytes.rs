//! Bytes of a protobuf message in the buffers in which they arrived.

use bytes::{Buf, Bytes, BytesMut};
use std::collections::VecDeque;

/// A queue of buffers. Reading releases each buffer as soon as it has been read.
#[derive(Clone, Default)]
pub(super) struct MessageBytes {
    /// Contains no empty buffers.
    buffers: VecDeque<Bytes>,
    len: usize,
}

impl MessageBytes {
    pub(crate) fn push(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.len += bytes.len();
            self.buffers.push_back(bytes);
        }
    }

    /// Removes and returns the first `len` bytes without a copy. Panics if there are fewer.
    pub(crate) fn split_to(&mut self, len: usize) -> MessageBytes {
        assert!(len <= self.len, "split beyond the end of a message");
        let mut first = MessageBytes::default();
        while first.len < len
            && let Some(buffer) = self.buffers.front_mut()
        {
            let taken = buffer.split_to(buffer.len().min(len - first.len));
            if buffer.is_empty() {
                self.buffers.pop_front();
            }
            self.len -= taken.len();
            first.push(taken);
        }
        first
    }

    /// Returns the first `N` bytes without removing them, if there are so many.
    pub(crate) fn first_bytes<const N: usize>(&self) -> Option<[u8; N]> {
        let mut bytes = self.buffers.iter().flatten().copied();
        let mut first = [0; N];
        for byte in &mut first {
            *byte = bytes.next()?;
        }
        Some(first)
    }

    pub(crate) fn into_buffers(self) -> VecDeque<Bytes> {
        self.buffers
    }
}

impl From<VecDeque<Bytes>> for MessageBytes {
    fn from(buffers: VecDeque<Bytes>) -> MessageBytes {
        let mut bytes = MessageBytes::default();
        buffers.into_iter().for_each(|buffer| bytes.push(buffer));
        bytes
    }
}

impl From<Bytes> for MessageBytes {
    fn from(buffer: Bytes) -> MessageBytes {
        MessageBytes::from(VecDeque::from([buffer]))
    }
}

impl Buf for MessageBytes {
    fn remaining(&self) -> usize {
        self.len
    }

    fn chunk(&self) -> &[u8] {
        self.buffers.front().map_or(&[], |buffer| buffer)
    }

    fn advance(&mut self, mut count: usize) {
        assert!(count <= self.len, "advance beyond the end of a message");
        self.len -= count;
        while let Some(buffer) = self.buffers.front_mut() {
            if count < buffer.len() {
                buffer.advance(count);
                return;
            }
            count -= buffer.len();
            self.buffers.pop_front();
        }
    }

    /// Copies only if the bytes are in more than one buffer.
    fn copy_to_bytes(&mut self, len: usize) -> Bytes {
        let mut first = self.split_to(len);
        match first.buffers.len() {
            0 | 1 => first.buffers.pop_front().unwrap_or_default(),
            _ => {
                let mut joined = BytesMut::with_capacity(len);
                first
                    .buffers
                    .iter()
                    .for_each(|buffer| joined.extend_from_slice(buffer));
                joined.freeze()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_read_in_order_regardless_of_the_buffers() {
        let all: Vec<u8> = (0..100).collect();
        for size in 1..=all.len() {
            let buffers: VecDeque<_> = all.chunks(size).map(Bytes::copy_from_slice).collect();
            let mut bytes = MessageBytes::from(buffers);
            assert_eq!(bytes.first_bytes(), Some([0, 1, 2, 3, 4]));
            assert_eq!(bytes.get_u8(), 0);
            assert_eq!(bytes.copy_to_bytes(30), all[1..31]);
            bytes.advance(9);
            let mut part = bytes.split_to(20);
            assert_eq!((part.remaining(), bytes.remaining()), (20, 40));
            assert_eq!(part.copy_to_bytes(20), all[40..60]);
            assert_eq!(bytes.copy_to_bytes(40), all[60..]);
            assert!(!bytes.has_remaining() && bytes.first_bytes::<1>().is_none());
        }
    }
}
