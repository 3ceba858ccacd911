//! The stream format of xerial's snappy-java, which Kafka's batches and ZooKeeper's snapshots have: a header, then
//! blocks, each behind its compressed length in four bytes. Not the framing format of Snappy's own specification.

/// First bytes of a stream.
pub const MAGIC: &[u8] = HEADER.split_at(8).0;
/// Magic, then version and least compatible version.
pub const HEADER: &[u8; 16] = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";
/// Uncompressed bytes in a block, as Java writes it.
pub const BLOCK_BYTES: usize = 32 << 10;

#[derive(Debug, thiserror::Error)]
pub enum BlockError {
    #[error("snappy: block is larger than its limit")]
    TooLarge,
    #[error("snappy: block claims more data than it can hold")]
    FalseLength,
    #[error(transparent)]
    Codec(#[from] snap::Error),
}

/// A compressor that keeps its tables from block to block.
#[derive(Debug)]
pub struct Encoder(snap::raw::Encoder);

impl Default for Encoder {
    fn default() -> Self {
        Self(snap::raw::Encoder::new())
    }
}

impl Encoder {
    /// Appends `input` to `out` in blocks, each with its length.
    pub fn compress(&mut self, input: &[u8], out: &mut Vec<u8>) -> Result<(), BlockError> {
        for block in input.chunks(BLOCK_BYTES) {
            let at = out.len();
            out.resize(at + 4 + snap::raw::max_compress_len(block.len()), 0);
            let len = self.0.compress(block, &mut out[at + 4..])?;
            out[at..at + 4].copy_from_slice(&(len as u32).to_be_bytes());
            out.truncate(at + 4 + len);
        }
        Ok(())
    }
}

/// Appends the content of one block, given without its length, to `out`, which may grow to `limit` bytes.
pub fn decompress(block: &[u8], limit: usize, out: &mut Vec<u8>) -> Result<(), BlockError> {
    let len = snap::raw::decompress_len(block)?;
    if len > limit.saturating_sub(out.len()) {
        return Err(BlockError::TooLarge);
    }

    // Snappy's densest element makes 64 bytes of 3: a length that claims more is false, and is
    // found out before memory is taken for it.
    if len > block.len().saturating_mul(22) + 64 {
        return Err(BlockError::FalseLength);
    }

    let at = out.len();
    out.resize(at + len, 0);
    let written = snap::raw::Decoder::new().decompress(block, &mut out[at..]);
    out.truncate(at + *written.as_ref().unwrap_or(&0));
    written?;
    Ok(())
}
