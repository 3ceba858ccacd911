//! Text as Java takes it: what `String.trim` takes off, which words are the same in another letter case, and what
//! encoding an editor has marked in front of it. Pure.

use std::borrow::Cow;

/// `String.trim`: blanks and control characters at both ends. A no-break space stays, unlike with `str::trim`, and
/// so do halves of letters that were read in another encoding.
pub fn trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

/// `String.equalsIgnoreCase`
pub fn is_word(text: &str, word: &str) -> bool {
    let folded = |c: char| {
        let upper = single_char_or_same(c, c.to_uppercase());
        single_char_or_same(upper, upper.to_lowercase())
    };
    text.chars().map(folded).eq(word.chars().map(folded))
}

/// `String.hashCode`
pub fn hash_code(text: &str) -> i32 {
    text.encode_utf16().fold(0, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

/// `Character.toUpperCase` and its like leave a letter alone that would become two.
fn single_char_or_same(c: char, mut mapped: impl Iterator<Item = char>) -> char {
    match (mapped.next(), mapped.next()) {
        (Some(other), None) => other,
        _ => c,
    }
}

/// Encoding of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// as they stand: UTF-8, or what the reader takes them for
    Bytes,
    LittleEndian,
    BigEndian,
}

impl Encoding {
    /// By the byte-order mark that Notepad and PowerShell write, and how long that is.
    fn from_bom(text: &[u8]) -> (Self, usize) {
        match text {
            [0xef, 0xbb, 0xbf, ..] => (Self::Bytes, 3),
            [0xff, 0xfe, ..] => (Self::LittleEndian, 2),
            [0xfe, 0xff, ..] => (Self::BigEndian, 2),
            _ => (Self::Bytes, 0),
        }
    }

    /// Detects the encoding of a whole file, where UTF-16 shows without a mark as well: no file of
    /// ours has zeros.
    pub(crate) fn detect(text: &[u8]) -> (Self, usize) {
        match (Self::from_bom(text), text) {
            ((Self::Bytes, 0), [1..=255, 0, ..]) => (Self::LittleEndian, 0),
            ((Self::Bytes, 0), [0, 1..=255, ..]) => (Self::BigEndian, 0),
            (marked, _) => marked,
        }
    }

    fn unit(self, pair: [u8; 2]) -> u16 {
        match self {
            Self::BigEndian => u16::from_be_bytes(pair),
            Self::Bytes | Self::LittleEndian => u16::from_le_bytes(pair),
        }
    }
}

/// A whole file as text: UTF-8, or UTF-16 where it is that. What is neither has U+FFFD in its place.
pub fn decode(file: &[u8]) -> Cow<'_, str> {
    let (encoding, mark) = Encoding::detect(file);
    let text = &file[mark..];
    if encoding == Encoding::Bytes {
        return String::from_utf8_lossy(text);
    }
    let units = text.as_chunks::<2>().0.iter().map(|pair| encoding.unit(*pair));
    let text = char::decode_utf16(units).map(|c| c.unwrap_or(char::REPLACEMENT_CHARACTER));
    Cow::Owned(text.collect())
}

/// Decoder for typed or piped input that arrives in chunks: a byte-order mark in front is left out, and UTF-16 that
/// has one becomes UTF-8. All else passes as it is.
#[derive(Debug, Default)]
pub struct Decoder {
    encoding: Option<Encoding>,
    /// what may become a mark, or is half of a character
    held: Vec<u8>,
}

impl Decoder {
    /// Appends what is whole of it to `out`.
    pub fn push(&mut self, chunk: &[u8], out: &mut Vec<u8>) {
        self.held.extend_from_slice(chunk);
        let encoding = match self.encoding {
            Some(encoding) => encoding,
            None => {
                let begins =
                    |mark: &[u8]| mark.len() > self.held.len() && mark.starts_with(&self.held);
                if begins(&[0xef, 0xbb, 0xbf]) || begins(&[0xff, 0xfe]) || begins(&[0xfe, 0xff]) {
                    return;
                }
                let (encoding, mark) = Encoding::from_bom(&self.held);
                self.held.drain(..mark);
                *self.encoding.insert(encoding)
            }
        };

        if encoding == Encoding::Bytes {
            out.append(&mut self.held);
            return;
        }

        let (pairs, _) = self.held.as_chunks();
        let mut units: Vec<u16> = pairs.iter().map(|pair| encoding.unit(*pair)).collect();
        // the other half of a surrogate pair is on its way
        if units.last().is_some_and(|unit| (0xd800..0xdc00).contains(unit)) {
            units.pop();
        }

        self.held.drain(..units.len() * 2);
        out.extend_from_slice(String::from_utf16_lossy(&units).as_bytes());
    }

    /// Appends what was held back when nothing follows.
    pub fn finish(&mut self, out: &mut Vec<u8>) {
        if self.encoding.is_none() {
            out.append(&mut self.held);
        }
        self.held.clear();
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Expected values: OpenJDK 17.
    #[test]
    fn blanks_and_letter_case_are_javas() {
        assert_eq!(trim(" \t\0a b\x1f\r\n"), "a b");
        for kept in ["\u{a0}a", "a\u{85}", "a\u{3000}", "\u{feff}a"] {
            assert_eq!(trim(kept), kept);
        }
        for (text, word, same) in [
            ("TRUE", "true", true),
            ("falſe", "false", true),
            ("ıp", "IP", true),
            ("é", "É", true),
            ("ß", "SS", false),
            ("true ", "true", false),
        ] {
            assert_eq!(is_word(text, word), same, "{text} {word}");
        }
    }

    #[test]
    fn hash_code_wraps_and_counts_utf16_units() {
        let hashes = ["", "abc", "polygenelubricants", "😀"].map(hash_code);
        assert_eq!(hashes, [0, 96_354, i32::MIN, 1_772_899]);
    }

    fn utf16(text: &str, mark: &[u8], bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        let units = text.encode_utf16().flat_map(bytes);
        mark.iter().copied().chain(units).collect()
    }

    #[test]
    fn files_are_read_in_the_encoding_that_they_have() {
        let text = "1\r\né€😀";
        for file in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            utf16(text, &[0xff, 0xfe], u16::to_le_bytes),
            utf16(text, &[0xfe, 0xff], u16::to_be_bytes),
            utf16(text, &[], u16::to_le_bytes),
            utf16(text, &[], u16::to_be_bytes),
        ] {
            assert_eq!(decode(&file), text);
        }
        assert_eq!(decode(b""), "");
        assert_eq!(decode(b"\xe9t\xe9"), "\u{fffd}t\u{fffd}");
    }

    fn through(decoder: &mut Decoder, text: &[u8], size: usize) -> Vec<u8> {
        let mut out = Vec::new();
        for chunk in text.chunks(size) {
            decoder.push(chunk, &mut out);
        }
        decoder.finish(&mut out);
        out
    }

    #[test]
    fn a_stream_is_decoded_however_it_is_cut() {
        let text = "é€😀\n";
        for size in 1..9 {
            let wide = utf16(text, &[0xff, 0xfe], u16::to_le_bytes);
            assert_eq!(through(&mut Decoder::default(), &wide, size), text.as_bytes());
            let marked = [b"\xef\xbb\xbf", text.as_bytes()].concat();
            assert_eq!(through(&mut Decoder::default(), &marked, size), text.as_bytes());
            for other in [&b"\xef\xbb"[..], b"\xffx", b"", b"\xe9t\0"] {
                assert_eq!(through(&mut Decoder::default(), other, size), other);
            }
        }
    }

    proptest! {
        #[test]
        fn never_panics(text in proptest::collection::vec(any::<u8>(), 0..50), size in 1..9usize) {
            let _ = decode(&text);
            through(&mut Decoder::default(), &text, size);
        }
    }
}
