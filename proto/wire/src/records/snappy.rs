//! Snappy as Kafka's Java clients write it (the stream format of [`xerial`]) and as librdkafka and others may (one raw
//! block).

use super::RecordsError;
use crate::xerial::{self, BlockError, HEADER, MAGIC};

fn to_records_error(error: BlockError, limit: usize) -> RecordsError {
    match error {
        BlockError::TooLarge => RecordsError::TooLarge { limit },
        BlockError::FalseLength => RecordsError::undecodable(error.to_string()),
        BlockError::Codec(e) => RecordsError::undecodable(format!("snappy: {e}")),
    }
}

pub(super) fn compress(input: &[u8], out: &mut Vec<u8>) -> Result<(), RecordsError> {
    out.extend_from_slice(HEADER);
    let compressed = xerial::Encoder::default().compress(input, out);
    compressed.map_err(|error| to_records_error(error, usize::MAX))
}

pub(super) fn decompress(
    mut input: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let mut block =
        |bytes| xerial::decompress(bytes, limit, out).map_err(|e| to_records_error(e, limit));
    if !input.starts_with(MAGIC) {
        return block(input);
    }

    let truncated = || RecordsError::undecodable("snappy: stream ends inside a block");
    while !input.is_empty() {
        // Streams may be concatenated, each with its header.
        if input.starts_with(MAGIC) {
            input = input.get(HEADER.len()..).ok_or_else(truncated)?;
            continue;
        }
        let len = input
            .first_chunk::<4>()
            .map(|n| u32::from_be_bytes(*n) as usize)
            .ok_or_else(truncated)?;
        block(input[4..].get(..len).ok_or_else(truncated)?)?;
        input = &input[4 + len..];
    }
    Ok(())
}
