//! Snapshots in the stream format of [`xerial`], written and read block by block (Java: `SnappyOutputStream`).

use std::io::{self, Read, Write};

use proto::xerial::{self, BLOCK_BYTES, BlockError, HEADER, MAGIC};

use super::input::invalid_data;

/// No block that Java writes comes near it.
const MAX_BLOCK: usize = 64 << 20;

pub(super) struct Writer<W> {
    inner: W,
    block: Vec<u8>,
    compressed: Vec<u8>,
    encoder: xerial::Encoder,
}

impl<W: Write> Writer<W> {
    pub(super) fn open(mut inner: W) -> io::Result<Self> {
        inner.write_all(HEADER)?;
        Ok(Self {
            inner,
            block: Vec::with_capacity(BLOCK_BYTES),
            compressed: Vec::new(),
            encoder: xerial::Encoder::default(),
        })
    }

    fn write_block(&mut self) -> io::Result<()> {
        if self.block.is_empty() {
            return Ok(());
        }
        self.compressed.clear();
        let compressed = self.encoder.compress(&self.block, &mut self.compressed);
        compressed.map_err(io::Error::other)?;
        self.block.clear();
        self.inner.write_all(&self.compressed)
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.write_block()?;
        Ok(self.inner)
    }
}

impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let n = bytes.len().min(BLOCK_BYTES - self.block.len());
        self.block.extend_from_slice(&bytes[..n]);
        if self.block.len() == BLOCK_BYTES {
            self.write_block()?;
        }
        Ok(n)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) struct Reader<R> {
    inner: io::BufReader<R>,
    block: Vec<u8>,
    at: usize,
}

impl<R: Read> Reader<R> {
    pub(super) fn open(inner: R) -> io::Result<Self> {
        let mut inner = io::BufReader::with_capacity(64 << 10, inner);
        let mut header = [0; HEADER.len()];
        inner.read_exact(&mut header)?;
        if !header.starts_with(MAGIC) {
            return Err(invalid_data("this is not a Snappy stream"));
        }
        Ok(Self { inner, block: Vec::new(), at: 0 })
    }

    /// False at the end of the stream.
    fn next_block(&mut self) -> io::Result<bool> {
        let mut len = Vec::with_capacity(4);
        (&mut self.inner).take(4).read_to_end(&mut len)?;
        let Ok(len) = <[u8; 4]>::try_from(len.as_slice()) else {
            return if len.is_empty() {
                Ok(false)
            } else {
                Err(invalid_data("the Snappy stream is cut off"))
            };
        };

        let len = u32::from_be_bytes(len) as usize;
        let mut compressed = Vec::new();
        if len > MAX_BLOCK {
            return Err(invalid_data("a Snappy block's length is impossible"));
        }

        (&mut self.inner).take(len as u64).read_to_end(&mut compressed)?;
        if compressed.len() < len {
            return Err(invalid_data("the Snappy stream is cut off"));
        }

        self.block.clear();
        self.at = 0;
        xerial::decompress(&compressed, MAX_BLOCK, &mut self.block).map_err(
            |error| match error {
                BlockError::TooLarge => invalid_data("a Snappy block's size is impossible"),
                error => io::Error::other(error),
            },
        )?;
        Ok(true)
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.at == self.block.len() {
            if !self.next_block()? {
                return Ok(0);
            }
        }
        let n = buf.len().min(self.block.len() - self.at);
        buf[..n].copy_from_slice(&self.block[self.at..self.at + n]);
        self.at += n;
        Ok(n)
    }
}
