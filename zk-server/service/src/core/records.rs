//! Where log records are made: many share one allocation, which is used again once all of them are
//! applied and written.

use bytes::Bytes;

use crate::core::byte_arena::ByteArena;

/// Size of a buffer that records share.
const CHUNK: usize = 64 << 10;

#[derive(Debug)]
pub(crate) struct RecordBuffer {
    scratch: Vec<u8>,
    pieces: ByteArena,
}

impl Default for RecordBuffer {
    fn default() -> Self {
        Self { scratch: Vec::new(), pieces: ByteArena::new(CHUNK) }
    }
}

impl RecordBuffer {
    /// The bytes that `fill` writes.
    pub(crate) fn build_record(&mut self, fill: impl FnOnce(&mut Vec<u8>)) -> Bytes {
        self.scratch.clear();
        fill(&mut self.scratch);
        if self.scratch.len() > self.pieces.max_shared_len() {
            return std::mem::take(&mut self.scratch).into();
        }
        self.pieces.copy(&self.scratch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_keep_their_bytes() {
        let mut buffer = RecordBuffer::default();
        let long = buffer.pieces.max_shared_len();
        let mut all = Vec::new();
        for i in 0..2000usize {
            let len = if i % 100 == 7 { long + i } else { i % 300 };
            all.push((len, buffer.build_record(|out| out.resize(len, i as u8))));
            if i % 3 == 0 {
                all.remove(all.len() / 2);
            }
        }
        for (i, (len, bytes)) in all.iter().enumerate() {
            assert_eq!(bytes.len(), *len, "{i}");
            assert!(bytes.windows(2).all(|w| w[0] == w[1]), "{i}");
        }
    }
}
