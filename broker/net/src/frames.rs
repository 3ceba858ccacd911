//! Finds size-prefixed requests in the bytes of a connection, and names what is no Kafka client.
//! Never reads a socket, never allocates by a size from the wire. Mirrors
//! org.apache.kafka.common.network.NetworkReceive.

use bytes::{Buf, Bytes, BytesMut};

/// Bytes of the size in front of each request.
const PREFIX: usize = 4;
/// Room that a read of a socket needs.
pub(super) const MIN_READ_BYTES: usize = 4 << 10;

/// Why a connection cannot continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum FrameError {
    #[error("an HTTP request: this is a Kafka listener")]
    Http,
    #[error(
        "a TLS hello: this listener is PLAINTEXT (set security.protocol=PLAINTEXT in the client)"
    )]
    Tls,
    #[error("a request of {0} bytes, a size that no request can have")]
    Negative(i32),
    #[error("a request of {size} bytes, more than socket.request.max.bytes={max}")]
    TooLarge { size: usize, max: usize },
}

/// Content at the start of the buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// not even a size yet
    Unknown,
    /// a request of this many bytes, whose last byte may still be on its way
    Request(usize),
}

/// Looks at the size at the start of `buf`.
pub(super) fn peek_size(buf: &[u8], max: usize) -> Result<Next, FrameError> {
    let Some(prefix) = buf.first_chunk::<PREFIX>() else {
        return Ok(Next::Unknown);
    };

    if matches!(
        prefix,
        b"GET " | b"POST" | b"PUT " | b"HEAD" | b"OPTI" | b"DELE" | b"CONN" | b"PRI "
    ) {
        return Err(FrameError::Http);
    }

    if prefix.starts_with(&[0x16, 0x03]) && prefix[2] <= 4 {
        return Err(FrameError::Tls);
    }

    let size = i32::from_be_bytes(*prefix);
    let Ok(size) = usize::try_from(size) else {
        return Err(FrameError::Negative(size));
    };
    if size > max {
        return Err(FrameError::TooLarge { size, max });
    }
    Ok(Next::Request(size))
}

/// Returns the API key of the request at the start of `buf`, once it has arrived.
pub(super) fn peek_api_key(buf: &[u8]) -> Option<i16> {
    let key = buf.get(PREFIX..)?.first_chunk()?;
    Some(i16::from_be_bytes(*key))
}

/// Whether the request that [`peek_size`] found is complete.
pub(super) fn is_complete(buf: &[u8], size: usize) -> bool {
    buf.len() >= PREFIX + size
}

/// Takes the request that [`peek_size`] found, once it is complete.
pub(super) fn take_frame(buf: &mut BytesMut, size: usize) -> Bytes {
    buf.advance(PREFIX);
    buf.split_to(size).freeze()
}

/// Bytes to reserve for the rest of a request of `size`: at most as much again as has come already,
/// so that memory follows what was sent and not what was announced. The room for one more read keeps the last
/// bytes from moving the request again.
pub(super) fn bytes_to_reserve(buffered: usize, size: usize) -> usize {
    const FIRST_BUFFER_BYTES: usize = 64 * 1024;
    let rest = (PREFIX + size).saturating_sub(buffered);
    (rest + MIN_READ_BYTES).min(buffered.max(FIRST_BUFFER_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_requests_as_they_complete() {
        let mut buf = BytesMut::from(&[0, 0, 0, 2, 7][..]);
        assert_eq!(peek_size(&buf, 10), Ok(Next::Request(2)));
        assert!(!is_complete(&buf, 2));
        buf.extend_from_slice(&[8, 0, 0]);
        assert!(is_complete(&buf, 2));
        assert_eq!(take_frame(&mut buf, 2), &[7, 8][..]);
        assert_eq!(peek_size(&buf, 10), Ok(Next::Unknown));
    }

    #[test]
    fn names_what_is_not_kafka() {
        assert_eq!(peek_size(b"GET / HTTP/1.1", usize::MAX), Err(FrameError::Http));
        assert_eq!(peek_size(&[0x16, 3, 1, 2, 0], usize::MAX), Err(FrameError::Tls));
        assert_eq!(peek_size(&[0xff, 0xff, 0xff, 0xff], 10), Err(FrameError::Negative(-1)));
        assert_eq!(peek_size(&[0, 0, 0, 11], 10), Err(FrameError::TooLarge { size: 11, max: 10 }));
    }

    #[test]
    fn room_follows_what_has_come() {
        assert_eq!(bytes_to_reserve(4, 100_000_000), 64 * 1024);
        assert_eq!(bytes_to_reserve(1_000_000, 100_000_000), 1_000_000);
        assert_eq!(bytes_to_reserve(6, 4), 2 + MIN_READ_BYTES);
    }
}
