//! Read buffers of connections. A buffer whose requests are done is reused by any connection of its thread: fresh memory
//! from the system costs a page fault every 4 KB. Few are kept, and small ones, so that what idles takes next to nothing.

use std::cell::RefCell;

use bytes::{Bytes, BytesMut};

/// Buffers that a thread keeps.
const MAX_SPARE_BUFFERS: usize = 8;
/// The largest that is kept, in bytes.
const MAX_SPARE_BUFFER_BYTES: usize = 256 * 1024;

thread_local! {
    static SPARE: RefCell<Vec<ReadBuffer>> = const { RefCell::new(Vec::new()) };
}

/// Frees the buffers that this thread keeps.
pub(super) fn drop_spare_buffers() {
    SPARE.with_borrow_mut(Vec::clear);
}

/// Bytes that have come and are not yet requests of their own.
#[derive(Default)]
pub(super) struct ReadBuffer {
    pub(super) bytes: BytesMut,
    /// what it was allocated with: requests that were split off share it
    size: usize,
}

impl ReadBuffer {
    /// Makes room for `more` bytes.
    pub(super) fn make_room(&mut self, more: usize) {
        if self.spare_capacity() >= more || self.bytes.try_reclaim(more) {
            return;
        }
        if self.bytes.len() >= MAX_SPARE_BUFFER_BYTES {
            return self.enlarge(more);
        }

        let mut next = Self::with_room(self.bytes.len() + more);
        next.bytes.extend_from_slice(&self.bytes);
        std::mem::replace(self, next).return_to_pool();
    }

    /// Makes room for a read of `least` bytes. Only a buffer that has to grow for them gets room for `wanted` bytes, so
    /// a request moves once for each doubling and not at each read.
    pub(super) fn make_room_to_read(&mut self, least: usize, wanted: usize) {
        if self.spare_capacity() < least {
            self.make_room(least.max(wanted));
        }
    }

    /// Lets the allocator extend the buffer, which it can do for a large one without a copy. `BytesMut::reserve` would
    /// double the size, even for the last byte of a request.
    fn enlarge(&mut self, more: usize) {
        let mut bytes = Vec::from(std::mem::take(&mut self.bytes));
        bytes.reserve_exact(more);
        self.size = bytes.capacity();
        self.bytes = Bytes::from(bytes).into();
    }

    /// Bytes that fit in without more room.
    pub(super) fn spare_capacity(&self) -> usize {
        self.bytes.capacity() - self.bytes.len()
    }

    /// Leaves the memory to others, once the requests in it are done. Nothing unread may be in it.
    pub(super) fn release(&mut self) {
        std::mem::take(self).return_to_pool();
    }

    /// Moves the unread bytes out of a buffer that has more than `max_unused` other bytes.
    pub(super) fn shrink(&mut self, max_unused: usize) {
        let size = self.bytes.len();
        if self.size.saturating_sub(size) > max_unused {
            let exact = Self { bytes: BytesMut::from(&self.bytes[..]), size };
            std::mem::replace(self, exact).return_to_pool();
        }
    }

    fn with_room(size: usize) -> Self {
        SPARE.with_borrow_mut(|spare| {
            let free = spare.iter_mut().rposition(|buffer| buffer.bytes.try_reclaim(size));
            match free {
                Some(free) => spare.swap_remove(free),
                None => Self { bytes: BytesMut::with_capacity(size), size },
            }
        })
    }

    fn return_to_pool(mut self) {
        if self.size == 0 || self.size > MAX_SPARE_BUFFER_BYTES {
            return;
        }
        self.bytes.clear();
        SPARE.with_borrow_mut(|spare| {
            if spare.len() == MAX_SPARE_BUFFERS {
                spare.remove(0);
            }
            spare.push(self);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frames;

    fn kept() -> usize {
        SPARE.with_borrow(Vec::len)
    }

    #[test]
    fn memory_is_used_again_when_its_requests_are_done() {
        let mut buffer = ReadBuffer::default();
        buffer.make_room(64 * 1024);
        buffer.bytes.extend_from_slice(&[7; 1000]);
        let at = buffer.bytes.as_ptr();
        let request = buffer.bytes.split_to(1000).freeze();
        buffer.release();
        assert_eq!(kept(), 1);

        let mut second = ReadBuffer::default();
        second.make_room(64 * 1024);
        assert_eq!(kept(), 1, "its request is still there");
        assert!(request.iter().all(|&byte| byte == 7));
        drop(request);
        let mut third = ReadBuffer::default();
        third.make_room(60 * 1024);
        let offset = (third.bytes.as_ptr() as usize).wrapping_sub(at as usize);
        assert!(offset <= 4 * 1024, "other memory");
        assert_eq!(kept(), 0);
        assert!(third.bytes.is_empty());
    }

    #[test]
    fn received_bytes_move_into_a_larger_buffer() {
        let mut buffer = ReadBuffer::default();
        buffer.make_room(100);
        buffer.bytes.extend_from_slice(b"what came first");
        let first = buffer.bytes.split_to(5);
        buffer.make_room(10_000);
        assert!(buffer.spare_capacity() >= 10_000);
        assert_eq!((&first[..], &buffer.bytes[..]), (&b"what "[..], &b"came first"[..]));
    }

    /// Receives a request in pieces, as a connection does. Returns the sum of the lengths at which its buffer grew.
    fn count_moved_bytes(size: usize, piece: usize) -> usize {
        let prefix = i32::try_from(size).unwrap().to_be_bytes();
        let mut sent = Vec::from(prefix);
        sent.extend((0..=250).cycle().take(size));

        let mut buffer = ReadBuffer::default();
        let mut moved = 0;
        for piece in sent.chunks(piece) {
            let here = buffer.bytes.len();
            let capacity = buffer.bytes.capacity();
            buffer.make_room_to_read(frames::MIN_READ_BYTES, frames::bytes_to_reserve(here, size));
            // TLS adds all that it has opened.
            buffer.make_room(piece.len());
            buffer.bytes.extend_from_slice(piece);

            moved += if buffer.bytes.capacity() == capacity { 0 } else { here };
            assert!(buffer.size <= (2 * here + piece.len()).max(MAX_SPARE_BUFFER_BYTES));
        }
        assert!(buffer.bytes == sent);
        moved
    }

    #[test]
    fn request_moves_in_proportion_to_its_size() {
        for size in [100_000, 1_000_000, 10_000_000] {
            for piece in [100, 1448, 16_384, 65_000] {
                let moved = count_moved_bytes(size, piece);
                assert!(moved <= 5 * size, "{size} bytes in pieces of {piece}: {moved}");
            }
        }
    }

    #[test]
    fn few_are_kept_and_no_large_ones() {
        for size in [1, MAX_SPARE_BUFFER_BYTES + 1] {
            let mut many: Vec<ReadBuffer> = Vec::new();
            many.resize_with(MAX_SPARE_BUFFERS + 3, ReadBuffer::default);
            many.iter_mut().for_each(|buffer| buffer.make_room(size));
            many.iter_mut().for_each(ReadBuffer::release);
        }
        assert_eq!(kept(), MAX_SPARE_BUFFERS);
    }
}
