//! The compression codecs of records, bounded on the way out. Mirrors Java's `CompressionType` and
//! `org.apache.kafka.common.compress`.

use std::cell::Cell;
use std::io::{ErrorKind, Read, Write};

use zstd::zstd_safe::{DCtx, ResetDirective};

use super::{RecordsError, lz4, snappy};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

/// `CompressionType.ZSTD.defaultLevel()`
const ZSTD_LEVEL: i32 = 3;

/// A thread keeps a decoder of up to this size. That is enough for the window of the default level.
const MAX_KEPT_ZSTD_BYTES: usize = 3 << 20;

thread_local! {
    /// For a small batch, a new decoder costs as much as the decoding.
    static ZSTD_DECODER: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

impl Compression {
    /// From the attribute bits of a batch.
    pub fn from_id(id: u8) -> Result<Self, RecordsError> {
        Ok(match id {
            0 => Self::None,
            1 => Self::Gzip,
            2 => Self::Snappy,
            3 => Self::Lz4,
            4 => Self::Zstd,
            _ => {
                return Err(RecordsError::invalid(format!("Unknown compression type id: {id}")));
            }
        })
    }

    pub fn id(self) -> u8 {
        self as u8
    }

    /// As `compression.type` writes it.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }

    /// Case-sensitive, as Java's `CompressionType.forName`.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd]
            .into_iter()
            .find(|c| c.name() == name)
    }
}

/// Appends `input`, compressed for a batch of format `magic`, to `out`. `level` is one of the codec's own;
/// `None`, and what has no levels, is its default.
pub fn compress(
    codec: Compression,
    level: Option<i32>,
    magic: u8,
    input: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    compress_within(codec, level, magic, input, usize::MAX, out)
}

/// Compresses, and stops early where `out` would exceed `most` bytes: the slow codecs may take seconds
/// for what is refused afterwards.
pub(super) fn compress_within(
    codec: Compression,
    level: Option<i32>,
    magic: u8,
    input: &[u8],
    most: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let failed = |e: std::io::Error| match e.kind() {
        ErrorKind::FileTooLarge => RecordsError::BatchTooLarge(format!(
            "The record batch is larger than {most} bytes when it is compressed with {}",
            codec.name()
        )),
        _ => RecordsError::undecodable(format!("{}: {e}", codec.name())),
    };

    match codec {
        Compression::None => out.extend_from_slice(input),
        Compression::Gzip => {
            let level = level.and_then(|level| u32::try_from(level).ok());
            let level = level.map_or_else(Default::default, flate2::Compression::new);
            let mut encoder = flate2::write::GzEncoder::new(BoundedWriter { out, most }, level);
            encoder.write_all(input).map_err(failed)?;
            encoder.finish().map_err(failed)?;
        }
        Compression::Snappy => snappy::compress(input, out)?,
        Compression::Lz4 => lz4::compress(input, magic == 0, out),
        Compression::Zstd => {
            let level = level.unwrap_or(ZSTD_LEVEL);
            let out = BoundedWriter { out, most };
            let mut encoder = zstd::stream::write::Encoder::new(out, level).map_err(failed)?;
            // else high levels take hundreds of megabytes, and their readers too, however little there is
            let size = Some(input.len() as u64);
            encoder.set_pledged_src_size(size).map_err(failed)?;
            encoder.write_all(input).map_err(failed)?;
            encoder.finish().map_err(failed)?;
        }
    }
    Ok(())
}

/// A writer that accepts at most `most` bytes.
struct BoundedWriter<'a> {
    out: &'a mut Vec<u8>,
    most: usize,
}

impl Write for BoundedWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        if bytes.len() > self.most.saturating_sub(self.out.len()) {
            return Err(ErrorKind::FileTooLarge.into());
        }
        self.out.write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Appends `input` decompressed to `out`, whose length stays at most `limit`.
pub fn decompress(
    codec: Compression,
    magic: u8,
    input: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let failed = |e: std::io::Error| RecordsError::undecodable(format!("{}: {e}", codec.name()));
    match codec {
        Compression::None => read_bounded(input, limit, out).map_err(failed)?,
        Compression::Gzip => {
            read_bounded(flate2::bufread::MultiGzDecoder::new(input), limit, out).map_err(failed)?
        }
        Compression::Snappy => return snappy::decompress(input, limit, out),
        Compression::Lz4 => return lz4::decompress(input, magic == 0, limit, out),
        Compression::Zstd => read_zstd(input, limit, out).map_err(failed)?,
    }

    if out.len() > limit {
        return Err(RecordsError::TooLarge { limit });
    }
    Ok(())
}

fn read_zstd(input: &[u8], limit: usize, out: &mut Vec<u8>) -> std::io::Result<()> {
    let mut context = ZSTD_DECODER.take().unwrap_or_default();
    let mut decoder = zstd::stream::read::Decoder::with_context(input, &mut context);
    // The frame chooses the window. It may be as large as the data, up to zstd's own default of 128 MiB.
    decoder.window_log_max((limit.max(1).ilog2() + 1).clamp(21, 27))?;
    read_bounded(decoder, limit, out)?;

    let is_reset = context.reset(ResetDirective::SessionOnly).is_ok();
    if is_reset && context.sizeof() <= MAX_KEPT_ZSTD_BYTES {
        ZSTD_DECODER.set(Some(context));
    }
    Ok(())
}

/// Reads one byte more than allowed at most, so that the caller sees the excess.
fn read_bounded(source: impl Read, limit: usize, out: &mut Vec<u8>) -> std::io::Result<()> {
    let room = limit.saturating_sub(out.len()) as u64 + 1;
    source.take(room).read_to_end(out)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use proptest::prelude::*;

    const ALL: [Compression; 5] = [
        Compression::None,
        Compression::Gzip,
        Compression::Snappy,
        Compression::Lz4,
        Compression::Zstd,
    ];

    #[test]
    fn a_bomb_is_stopped_at_the_limit() {
        let zeros = vec![0; 10 << 20];
        for codec in ALL {
            let mut packed = Vec::new();
            let mut out = Vec::new();
            compress(codec, None, 2, &zeros, &mut packed).unwrap();
            let got = decompress(codec, 2, &packed, 1 << 20, &mut out);
            assert_eq!(got, Err(RecordsError::TooLarge { limit: 1 << 20 }), "{}", codec.name());
            assert!(out.capacity() <= 4 << 20, "{} took {}", codec.name(), out.capacity());

            // The rest of that frame must not reach the thread's next batch.
            packed.clear();
            out.clear();
            compress(codec, None, 2, b"next", &mut packed).unwrap();
            decompress(codec, 2, &packed, 1 << 20, &mut out).unwrap();
            assert_eq!(out, b"next");
        }
    }

    #[test]
    fn oversized_output_stops_compression_early() {
        let mut rng = 1u32;
        let noise: Vec<u8> = std::iter::repeat_with(|| {
            rng = rng.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            (rng >> 24) as u8
        })
        .take(1 << 20)
        .collect();
        for codec in [Compression::Gzip, Compression::Zstd] {
            let mut out = Vec::new();
            let got = compress_within(codec, None, 2, &noise, 300_000, &mut out);
            assert_matches!(got, Err(RecordsError::BatchTooLarge(_)));
            assert!(out.len() <= 300_000);
        }
    }

    #[test]
    fn levels_trade_time_for_size() {
        // words in an order that no short window finds again
        let words = (0..60_000u32).map(|n| n.wrapping_mul(2_654_435_761) >> 19);
        let data: Vec<u8> = words.flat_map(|n| format!("{n} ").into_bytes()).collect();
        for (codec, low, high) in [(Compression::Gzip, 1, 9), (Compression::Zstd, -50, 19)] {
            let size = |level| {
                let mut packed = Vec::new();
                let mut out = Vec::new();
                compress(codec, level, 2, &data, &mut packed).unwrap();
                decompress(codec, 2, &packed, data.len(), &mut out).unwrap();
                assert_eq!(out, data);
                packed.len()
            };
            let sizes = [Some(low), None, Some(high)].map(size);
            assert!(sizes[0] > sizes[1] && sizes[1] >= sizes[2], "{sizes:?}");
        }
    }

    #[test]
    fn raw_snappy_is_read() {
        let data = b"raw snappy without a stream header".repeat(9);
        let raw = snap::raw::Encoder::new().compress_vec(&data).unwrap();
        let mut out = Vec::new();
        decompress(Compression::Snappy, 2, &raw, 1000, &mut out).unwrap();
        assert_eq!(out, data);
    }

    proptest! {
        #[test]
        fn round_trip(data in prop::collection::vec(any::<u8>(), 0..5000), copies in 1usize..40, magic in 0u8..3) {
            let data = data.repeat(copies);
            for codec in ALL {
                let (mut packed, mut out) = (Vec::new(), Vec::new());
                compress(codec, None, magic, &data, &mut packed).unwrap();
                decompress(codec, magic, &packed, data.len(), &mut out).unwrap();
                prop_assert!(out == data, "{}", codec.name());
            }
        }

        #[test]
        fn damage_never_panics(data in prop::collection::vec(any::<u8>(), 1..500), at: usize, bit in 0u8..8) {
            for codec in ALL {
                let mut packed = Vec::new();
                compress(codec, None, 2, &data, &mut packed).unwrap();
                let len = packed.len();
                packed[at % len] ^= 1 << bit;
                let _ = decompress(codec, 2, &packed, 4096, &mut Vec::new());
                let _ = decompress(codec, 2, &packed[..at % len], 4096, &mut Vec::new());
            }
        }
    }
}
