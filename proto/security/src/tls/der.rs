//! A reader of DER, and of the BER that some programs write into PKCS12 files: tags, lengths, contents.
//! Nothing is copied but strings that come in pieces.

use std::borrow::Cow;
use std::fmt::Write;

pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
/// `[0]`, `[1]` and so on, with a value inside
pub(super) const CONTEXT: u8 = 0xa0;

/// Values inside values of unknown length, beyond which a file is refused.
const MAX_DEPTH: usize = 32;

#[derive(Debug, Clone, Copy)]
pub(super) struct Value<'a> {
    pub(super) tag: u8,
    pub(super) content: &'a [u8],
    /// with tag and length
    pub(super) whole: &'a [u8],
}

/// The values that follow each other in some bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Der<'a>(pub(super) &'a [u8]);

impl<'a> Iterator for Der<'a> {
    type Item = Value<'a>;

    /// `None` at the end, and where no value can be read.
    fn next(&mut self) -> Option<Value<'a>> {
        let (value, rest) = read(self.0, 0)?;
        self.0 = rest;
        Some(value)
    }
}

impl<'a> Der<'a> {
    /// The content of the next value, which must have this tag.
    pub(super) fn expect_tag(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.next().filter(|value| value.tag == tag).map(|value| value.content)
    }

    /// The content of the next value if it has this tag; otherwise it stays.
    pub(super) fn read_optional(&mut self, tag: u8) -> Option<&'a [u8]> {
        (self.0.first() == Some(&tag)).then(|| self.expect_tag(tag)).flatten()
    }

    /// The values inside the next one, which must be a sequence.
    pub(super) fn read_sequence(&mut self) -> Option<Self> {
        self.expect_tag(SEQUENCE).map(Self)
    }

    /// A number from 0 to `u32::MAX`.
    pub(super) fn read_number(&mut self) -> Option<u32> {
        let bytes = self.expect_tag(INTEGER)?;
        let significant = bytes.iter().skip_while(|byte| **byte == 0);
        if bytes.is_empty() || bytes[0] & 0x80 != 0 || significant.clone().count() > 4 {
            return None;
        }
        Some(significant.fold(0, |number, byte| number << 8 | u32::from(*byte)))
    }

    /// The bytes of an octet string, which BER may have in pieces.
    pub(super) fn read_octets(&mut self) -> Option<Cow<'a, [u8]>> {
        self.next()?.octets(OCTET_STRING)
    }
}

impl<'a> Value<'a> {
    /// The bytes of a string with this tag, whole or in pieces.
    pub(super) fn octets(&self, tag: u8) -> Option<Cow<'a, [u8]>> {
        if self.tag == tag {
            return Some(Cow::Borrowed(self.content));
        }
        (self.tag == tag | 0x20).then(|| {
            let pieces = Der(self.content).filter(|piece| piece.tag == OCTET_STRING);
            Cow::Owned(pieces.flat_map(|piece| piece.content).copied().collect())
        })
    }
}

fn read(bytes: &[u8], depth: usize) -> Option<(Value<'_>, &[u8])> {
    let (&tag, after_tag) = bytes.split_first()?;
    let (&first, rest) = after_tag.split_first()?;

    // Tags over 30 take more bytes; nothing that is read here has one.
    if tag & 0x1f == 0x1f || depth > MAX_DEPTH {
        return None;
    }

    if first == 0x80 {
        let mut inside = rest;
        while !inside.starts_with(&[0, 0]) {
            inside = read(inside, depth + 1)?.1;
        }
        let content = &rest[..rest.len() - inside.len()];
        let whole = &bytes[..bytes.len() - inside.len() + 2];
        let value = Value { tag, content, whole };
        return Some((value, &inside[2..]));
    }

    let (length, rest) = match usize::from(first) {
        short @ 0..0x80 => (short, rest),
        long => {
            let (length, rest) = rest.split_at_checked(long & 0x7f)?;
            if length.len() > 4 {
                return None;
            }
            let fold = |number, byte: &u8| number << 8 | usize::from(*byte);
            (length.iter().fold(0, fold), rest)
        }
    };
    let (content, rest) = rest.split_at_checked(length)?;
    let whole = &bytes[..bytes.len() - rest.len()];
    let value = Value { tag, content, whole };
    Some((value, rest))
}

/// A value of this tag with this content.
pub(super) fn encode_value(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len();
    let mut out = vec![tag];
    match length {
        0..0x80 => out.push(length as u8),
        _ => {
            let bytes = length.to_be_bytes();
            let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
            out.push(0x80 | (bytes.len() - zeros) as u8);
            out.extend_from_slice(&bytes[zeros..]);
        }
    }

    out.extend_from_slice(content);
    out
}

/// `1.2.840.113549.1.9.1`. Different bytes never have the same text: a malformed identifier is written in hexadecimal, and
/// so is one with a number of more than 128 bits.
pub(super) fn format_oid(oid: &[u8]) -> String {
    let numbers: Option<Vec<u128>> =
        oid.split_inclusive(|byte| byte & 0x80 == 0).map(read_oid_number).collect();
    let Some([first, rest @ ..]) = numbers.as_deref() else {
        return format_hex(oid);
    };
    let arc = (first / 40).min(2);
    let mut text = format!("{arc}.{}", first - 40 * arc);
    for number in rest {
        let _ = write!(text, ".{number}");
    }
    text
}

/// Returns `None` for a number that is padded, unfinished or too large.
fn read_oid_number(digits: &[u8]) -> Option<u128> {
    if *digits.first()? == 0x80 || digits.last()? & 0x80 != 0 {
        return None;
    }
    let append =
        |number: u128, digit: &u8| Some(number.checked_mul(128)? | u128::from(digit & 0x7f));
    digits.iter().try_fold(0, append)
}

/// `#0c0161`
pub(super) fn format_hex(bytes: &[u8]) -> String {
    let mut text = "#".to_owned();
    for byte in bytes {
        let _ = write!(text, "{byte:02x}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_come_back_as_they_were_wrapped() {
        for length in [0, 1, 127, 128, 255, 256, 70_000] {
            let content = vec![7; length];
            let whole = encode_value(OCTET_STRING, &content);
            let mut der = Der(&whole);
            assert_eq!(der.expect_tag(OCTET_STRING), Some(&content[..]));
            assert!(der.next().is_none());
        }
        assert_eq!(format_oid(&[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d]), "1.2.840.113549");
        assert_eq!(format_oid(&[0x55, 4, 3]), "2.5.4.3");
    }

    #[test]
    fn strings_in_pieces_are_joined() {
        // A constructed octet string without a length: two pieces and an end.
        let bytes = [0x24, 0x80, 4, 2, 1, 2, 4, 1, 3, 0, 0, 2, 1, 9];
        let mut der = Der(&bytes);
        assert_eq!(der.read_octets().as_deref(), Some(&[1, 2, 3][..]));
        assert_eq!(der.read_number(), Some(9));
    }

    #[test]
    fn broken_bytes_are_no_values() {
        for bytes in [&[0x30u8][..], &[4, 5, 1], &[4, 0x85, 1, 1, 1, 1, 1], &[0x24, 0x80, 4]] {
            assert!(Der(bytes).next().is_none(), "{bytes:?}");
        }
        let nested = [0x30, 0x80].repeat(10_000);
        assert!(Der(&nested).next().is_none());
    }
}
