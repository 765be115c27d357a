//! Limits the size of WebSocket frames. The library copies each frame to a buffer that never shrinks, so one large event
//! would cost its size for every WebSocket that has ever received it.

use tokio::sync::{Semaphore, SemaphorePermit};

/// Size of the frames that every WebSocket can send.
const OWN_BYTES: usize = 8 << 10;

/// Bytes for larger frames, in the whole process. Simple clients expect a message to be one frame.
static SHARED_BYTES: Semaphore = Semaphore::const_new(16 << 20);

/// The share of one WebSocket.
#[derive(Default)]
pub(super) struct FrameBuffer(Option<SemaphorePermit<'static>>);

impl FrameBuffer {
    /// Returns how many of `len` bytes the next frame can have.
    pub(super) fn fit(&mut self, len: usize) -> usize {
        let size = OWN_BYTES + self.0.as_ref().map_or(0, SemaphorePermit::num_permits);
        if len <= size {
            return len;
        }
        let more = u32::try_from(len - size).ok();
        let Some(more) = more.and_then(|more| SHARED_BYTES.try_acquire_many(more).ok()) else {
            return size;
        };
        match &mut self.0 {
            Some(permit) => permit.merge(more),
            None => self.0 = Some(more),
        }
        len
    }
}

#[cfg(test)]
#[test]
fn frames_are_whole_until_the_buffers_of_all_sockets_reach_the_limit() {
    let mut buffers: Vec<FrameBuffer> = (0..100).map(|_| FrameBuffer::default()).collect();
    let sizes: Vec<usize> = buffers.iter_mut().map(|buffer| buffer.fit(1 << 20)).collect();
    assert_eq!((sizes[15], sizes[16]), (1 << 20, OWN_BYTES));
    assert_eq!(buffers[0].fit(1 << 20), 1 << 20);
    buffers.swap_remove(0);
    assert_eq!(buffers[0].fit(1 << 20), 1 << 20);
}
