//! A checked reader over bytes that came from a peer or a file.
//!
//! Never panics and never allocates by a length it read: a length is compared with the bytes left
//! first. Both protocols are big-endian (Java's `DataInput`).

use std::cell::OnceCell;

/// Why bytes could not be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Fewer bytes are left than the value needs (Java: `EOFException`).
    #[error("unexpected end of data: {needed} bytes needed, {left} left")]
    Truncated { needed: usize, left: usize },
    /// A length or count that no such value can have.
    #[error("length {0} is out of range")]
    BadLength(i64),
    /// Text that is not UTF-8.
    #[error("text is not valid UTF-8")]
    BadUtf8,
    /// A value outside its domain, named by what was being read.
    #[error("invalid {0}")]
    Invalid(&'static str),
}

/// A cursor over borrowed bytes.
#[derive(Debug, Clone, Copy)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    mended: Option<&'a RepairedText>,
}

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0, mended: None }
    }

    /// Reads jute text that is not UTF-8 as Java does: U+FFFD replaces invalid bytes.
    pub fn with_utf8_repair(bytes: &'a [u8], mended: &'a RepairedText) -> Self {
        Self { mended: Some(mended), ..Self::new(bytes) }
    }

    /// Bytes read so far.
    pub fn position(&self) -> usize {
        self.at
    }

    /// Bytes not read yet.
    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    pub fn is_empty(&self) -> bool {
        self.remaining() == 0
    }

    /// The bytes not read yet, without consuming them.
    pub fn rest(&self) -> &'a [u8] {
        &self.bytes[self.at..]
    }

    /// Consumes exactly `n` bytes.
    pub fn take(&mut self, n: usize) -> Result<&'a [u8], ReadError> {
        let left = self.remaining();
        if n > left {
            return Err(ReadError::Truncated { needed: n, left });
        }
        let slice = &self.bytes[self.at..self.at + n];
        self.at += n;
        Ok(slice)
    }

    /// `bytes`, which came out of this reader, as text.
    pub(crate) fn decode_text(&mut self, bytes: &'a [u8]) -> Result<&'a str, ReadError> {
        std::str::from_utf8(bytes).or_else(|_| {
            let mut last = self.mended.ok_or(ReadError::BadUtf8)?;
            while let Some(taken) = last.0.get() {
                last = &taken.1;
            }
            let new = || Box::new((repair_utf8(bytes), RepairedText::default()));
            let (text, next) = &**last.0.get_or_init(new);
            self.mended = Some(next);
            Ok(text)
        })
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], ReadError> {
        let mut out = [0; N];
        out.copy_from_slice(self.take(N)?);
        Ok(out)
    }

    pub fn u8(&mut self) -> Result<u8, ReadError> {
        Ok(self.array::<1>()?[0])
    }

    pub fn i8(&mut self) -> Result<i8, ReadError> {
        Ok(i8::from_be_bytes(self.array()?))
    }

    pub fn i16(&mut self) -> Result<i16, ReadError> {
        Ok(i16::from_be_bytes(self.array()?))
    }

    pub fn u16(&mut self) -> Result<u16, ReadError> {
        Ok(u16::from_be_bytes(self.array()?))
    }

    pub fn i32(&mut self) -> Result<i32, ReadError> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    pub fn u32(&mut self) -> Result<u32, ReadError> {
        Ok(u32::from_be_bytes(self.array()?))
    }

    pub fn i64(&mut self) -> Result<i64, ReadError> {
        Ok(i64::from_be_bytes(self.array()?))
    }

    pub fn f64(&mut self) -> Result<f64, ReadError> {
        Ok(f64::from_be_bytes(self.array()?))
    }
}

/// Text that [`Reader::with_utf8_repair`] had to make, kept alive for its borrowers. A linked list, so that no text moves when the
/// next is added.
#[derive(Debug, Default)]
pub struct RepairedText(OnceCell<Box<(String, RepairedText)>>);

impl Drop for RepairedText {
    /// One after the other: a frame full of such text must not use up the stack.
    fn drop(&mut self) {
        let mut next = self.0.take();
        while let Some(mut text) = next {
            next = text.1.0.take();
        }
    }
}

/// Decodes bytes as Java's `new String(bytes, UTF_8)` does. It takes half of a surrogate pair for
/// one wrong character, where `from_utf8_lossy` finds a wrong byte three times.
pub fn repair_utf8(bytes: &[u8]) -> String {
    let mut halves_marked = Vec::with_capacity(bytes.len());
    let mut rest = bytes;
    while let Some((&first, after)) = rest.split_first() {
        let half = first == 0xed && matches!(after, [0xa0..=0xbf, ..]);
        halves_marked.push(if half { 0xff } else { first });
        rest = match after {
            [_, 0x80..=0xbf, after @ ..] | [_, after @ ..] if half => after,
            _ => after,
        };
    }
    String::from_utf8_lossy(&halves_marked).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::jute::Jute;

    #[test]
    fn a_frame_may_be_full_of_text_to_mend() {
        let mut bytes = 200_000i32.to_be_bytes().to_vec();
        for i in 0..200_000 {
            bytes.extend([0, 0, 0, 2, b'a' + (i % 26) as u8, 0xff]);
        }
        let mended = RepairedText::default();
        let texts = Vec::<&str>::read(&mut Reader::with_utf8_repair(&bytes, &mended)).unwrap();
        assert_eq!(texts[27..29], ["b\u{fffd}", "c\u{fffd}"]);
        assert_eq!(<&str>::read(&mut Reader::new(&bytes[4..])), Err(ReadError::BadUtf8));
    }

    /// The right side is what Java 17 makes of the left one.
    #[test]
    fn text_is_mended_as_in_java() {
        for (bytes, text) in [
            (&b"a\xffb"[..], "a\u{fffd}b"),
            (b"\xc3(", "\u{fffd}("),
            (b"\xc0\x80", "\u{fffd}\u{fffd}"),
            (b"\xe2\x82", "\u{fffd}"),
            (b"\xe2\x82x", "\u{fffd}x"),
            (b"\xed\xa0\x80x", "\u{fffd}x"),
            (b"\xed\xa0x", "\u{fffd}x"),
            (b"\xed\xa0", "\u{fffd}"),
            (b"\xed\xa0\xbd\xed\xb8\x80", "\u{fffd}\u{fffd}"),
            (b"\xf0\x9f\x98", "\u{fffd}"),
            (b"\xf4\x90\x80\x80", "\u{fffd}\u{fffd}\u{fffd}\u{fffd}"),
            (b"\xc3\xa9\xed\x95\x9c\xff", "é한\u{fffd}"),
        ] {
            assert_eq!(repair_utf8(bytes), text, "{bytes:x?}");
        }
    }

    #[test]
    fn a_length_past_the_end_is_an_error() {
        let mut r = Reader::new(&[0, 0, 0, 7, 1]);
        assert_eq!(r.i32(), Ok(7));
        assert_eq!(r.take(7), Err(ReadError::Truncated { needed: 7, left: 1 }));
        assert_eq!(r.u8(), Ok(1));
        assert!(r.is_empty());
    }
}
