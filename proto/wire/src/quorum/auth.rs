//! Packets of a server's login at another one by SASL, before all others of a connection (Java: `QuorumAuth`,
//! `QuorumAuthPacket`). No length is before them.

use bytes::{Buf, Bytes, BytesMut};

use crate::jute::Jute;

const MAGIC: u64 = 0x5f24_3501_3501_edcc;
/// Magic number, status and length of the token.
const HEAD: usize = 16;
/// Size of the largest Kerberos ticket of Active Directory.
const MAX_TOKEN_BYTES: usize = 64 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthStatus {
    InProgress,
    Success,
    Error,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthPacket {
    pub status: AuthStatus,
    pub token: Bytes,
}

/// Bytes that are not a packet. Each text continues a sentence about the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AuthPacketError {
    #[error("it sent something else than a login")]
    OtherMagic,
    #[error("a message of its login is too long")]
    TooLong,
}

/// Whether these are the first bytes of a server that logs in.
pub fn is_sasl(bytes: &[u8]) -> bool {
    bytes.starts_with(&MAGIC.to_be_bytes()[..4])
}

impl AuthPacket {
    pub fn encode(status: AuthStatus, token: &[u8]) -> Vec<u8> {
        let mut out = MAGIC.to_be_bytes().to_vec();
        let status: i32 = match status {
            AuthStatus::InProgress => 0,
            AuthStatus::Success => 1,
            AuthStatus::Error => -1,
        };
        status.write(&mut out);
        Some(token).write(&mut out);
        out
    }

    /// Takes a packet off the bytes, if it is whole.
    pub fn decode(bytes: &mut BytesMut) -> Result<Option<Self>, AuthPacketError> {
        if bytes.len() < HEAD {
            return Ok(None);
        }

        let mut head = &bytes[..HEAD];
        if head.get_u64() != MAGIC {
            return Err(AuthPacketError::OtherMagic);
        }

        let status = match head.get_i32() {
            0 => AuthStatus::InProgress,
            1 => AuthStatus::Success,
            _ => AuthStatus::Error,
        };

        // A token that is null has the length -1.
        let length = usize::try_from(head.get_i32()).unwrap_or(0);
        if length > MAX_TOKEN_BYTES {
            return Err(AuthPacketError::TooLong);
        }
        if bytes.len() < HEAD + length {
            return Ok(None);
        }

        bytes.advance(HEAD);
        let token = bytes.split_to(length).freeze();
        Ok(Some(Self { status, token }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_come_off_the_bytes_one_by_one() {
        let mut bytes = BytesMut::from(&*AuthPacket::encode(AuthStatus::Success, b"token"));
        assert!(is_sasl(&bytes));
        let rest = bytes.split_off(18);
        assert_eq!(AuthPacket::decode(&mut bytes), Ok(None));
        bytes.unsplit(rest);
        bytes.extend_from_slice(b"next");
        let packet = AuthPacket::decode(&mut bytes).unwrap().unwrap();
        assert_eq!((packet.status, &*packet.token), (AuthStatus::Success, &b"token"[..]));
        assert_eq!(&*bytes, b"next");
        let null = [&MAGIC.to_be_bytes()[..], &[0, 0, 0, 0], &[0xff; 4]].concat();
        let packet = AuthPacket::decode(&mut BytesMut::from(&*null)).unwrap().unwrap();
        assert!(packet.token.is_empty());
        for bad in [[0; 16], [&MAGIC.to_be_bytes()[..], &[0x7f; 8]].concat().try_into().unwrap()] {
            assert!(AuthPacket::decode(&mut BytesMut::from(&bad[..])).is_err());
        }
    }
}
