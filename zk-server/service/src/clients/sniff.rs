//! The kind of a connection by its first bytes: a client, an operator with a four-letter word, or another
//! protocol at the wrong port.

/// The four-letter words of 3.9 (Java: `FourLetterCommands`).
pub(super) const WORDS: [&str; 18] = [
    "conf", "cons", "crst", "dirs", "dump", "envi", "gtmk", "hash", "isro", "mntr", "ruok", "srst",
    "srvr", "stat", "stmk", "wchc", "wchp", "wchs",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SniffedProtocol {
    /// frames of the client protocol, as far as one can tell
    Frames,
    Word(&'static str),
    /// what telnet sends when its user closes the connection
    TelnetClose,
    Http,
    Tls,
    Kafka,
}

/// `None`: too few bytes to tell.
pub(super) fn detect_protocol(bytes: &[u8]) -> Option<SniffedProtocol> {
    let head = bytes.get(..4)?;
    if let Some(word) = WORDS.iter().find(|word| word.as_bytes() == head) {
        return Some(SniffedProtocol::Word(word));
    }

    Some(match head {
        [0xff, 0xf4, 0xff, 0xfd] => SniffedProtocol::TelnetClose,
        b"GET " | b"POST" | b"HEAD" | b"PUT " | b"DELE" | b"OPTI" | b"PRI " | b"CONN" => {
            SniffedProtocol::Http
        }
        [0x16, 0x03, 0..=4, _] => SniffedProtocol::Tls,
        _ if is_kafka(bytes)? => SniffedProtocol::Kafka,
        _ => SniffedProtocol::Frames,
    })
}

/// A Kafka request has API key and version where a connect request has its protocol version. That is 0 from
/// all clients we know, but any number will do: then the length of the password decides, which ends a connect
/// request.
fn is_kafka(bytes: &[u8]) -> Option<bool> {
    /// protocol version, zxid, timeout, session, and the password's length
    const BEFORE_PASSWORD: u32 = 4 + 8 + 4 + 8 + 4;

    /// Passwords have 16 bytes. The check does not wait for the rest of a longer one.
    const MAX_PASSWORD_BYTES: u32 = 100;

    let number = |at: usize| Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
    let (Some(length), Some(version)) = (number(0), number(4)) else {
        return Some(false);
    };
    if version == 0 || version >> 16 > 100 || version & 0xffff > 20 {
        return Some(false);
    }
    if !(BEFORE_PASSWORD..MAX_PASSWORD_BYTES).contains(&length) {
        return Some(true);
    }

    // a null password counts as empty
    let password = Some(number(BEFORE_PASSWORD as usize)?).filter(|length| *length != u32::MAX);
    let password = password.unwrap_or(0);

    // Clients since 3.4 send one more byte: whether a read-only server will do.
    let rest = length - BEFORE_PASSWORD;
    Some(password != rest && password.saturating_add(1) != rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visitors_are_distinguished() {
        for (bytes, expected) in [
            (&b"ru"[..], None),
            (b"ruok", Some(SniffedProtocol::Word("ruok"))),
            (b"srvr\n", Some(SniffedProtocol::Word("srvr"))),
            (b"GET / HTTP/1.1\r\n", Some(SniffedProtocol::Http)),
            (&[0x16, 3, 1, 2, 0, 1], Some(SniffedProtocol::Tls)),
            (&[0, 0, 0, 45, 0, 0, 0, 0], Some(SniffedProtocol::Frames)),
            (&[0, 0, 0, 26, 0, 18, 0, 3, 0, 0], Some(SniffedProtocol::Kafka)),
            (&[0, 0, 0, 45, 0, 18, 0, 3, 0, 0], None),
            (&[0xff, 0xf4, 0xff, 0xfd], Some(SniffedProtocol::TelnetClose)),
            (b"abcd", Some(SniffedProtocol::Frames)),
        ] {
            assert_eq!(detect_protocol(bytes), expected, "{bytes:?}");
        }
        // Both have API key and version of Kafka; one ends with a password.
        for (password, read_only, expected) in [
            (16, 1, SniffedProtocol::Frames),
            (16, 0, SniffedProtocol::Frames),
            (0, 1, SniffedProtocol::Frames),
            (u32::MAX, 1, SniffedProtocol::Frames),
            (15, 2, SniffedProtocol::Kafka),
            (0x6b61_666b, 1, SniffedProtocol::Kafka),
        ] {
            let rest = if matches!(password, 0 | u32::MAX) { 0 } else { 16 };
            let mut bytes = u32::to_be_bytes(28 + rest + read_only).to_vec();
            bytes.extend([0, 18, 0, 3]);
            bytes.extend([0; 20]);
            bytes.extend(u32::to_be_bytes(password));
            assert_eq!(detect_protocol(&bytes), Some(expected), "{bytes:?}");
        }
    }
}
