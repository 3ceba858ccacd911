//! Memory that many short byte strings share: a chunk is filled by one after the other, and used again
//! once all of them are gone.
//!
//! What is short-lived never lies between the nodes of the tree then, where each of its places would
//! be lost until something of the same size comes.

use bytes::{Bytes, BytesMut};

#[derive(Debug)]
pub(crate) struct ByteArena {
    chunk: BytesMut,
    size: usize,
}

impl ByteArena {
    /// Chunks of `size` bytes.
    pub(crate) fn new(size: usize) -> Self {
        Self { chunk: BytesMut::new(), size }
    }

    /// The longest string that may share a chunk: its end must not be lost to the next one.
    pub(crate) fn max_shared_len(&self) -> usize {
        self.size / 8
    }

    pub(crate) fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if self.chunk.capacity() - self.chunk.len() < bytes.len() {
            self.chunk.reserve(self.size.max(bytes.len()));
        }
        self.chunk.extend_from_slice(bytes);
        self.chunk.split().freeze()
    }
}
