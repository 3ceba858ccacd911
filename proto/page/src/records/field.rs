//! The key, the value or a header of a record, as text, JSON or hexadecimal.

use std::fmt::Write as _;

use serde::de::IgnoredAny;

/// Deeper JSON is not indented further, so that the text stays in proportion to the value.
const MAX_INDENT_LEVELS: usize = 12;
const HEX_LINE_BYTES: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Format {
    /// text, or hexadecimal for bytes that are not text
    #[default]
    Auto,
    Text,
    /// indented if the bytes are JSON, else as `Auto`
    Json,
    Hex,
}

impl Format {
    pub(super) const ALL: [Self; 4] = [Self::Auto, Self::Text, Self::Json, Self::Hex];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Text => "text",
            Self::Json => "json",
            Self::Hex => "hex",
        }
    }

    pub(super) fn from_name(name: &str) -> Self {
        let mut all = Self::ALL.into_iter();
        all.find(|format| format.name() == name).unwrap_or_default()
    }
}

/// The first bytes of a field.
#[derive(Debug, Clone)]
pub struct Field {
    head: Vec<u8>,
    /// bytes of the whole field
    pub(super) size: usize,
}

impl Field {
    /// Keeps up to `max_bytes`. Text is cut between two characters.
    pub fn new(bytes: &[u8], max_bytes: usize) -> Self {
        let mut head = &bytes[..bytes.len().min(max_bytes)];
        if let Err(error) = std::str::from_utf8(head)
            && head.len() < bytes.len()
            && error.error_len().is_none()
        {
            head = &head[..error.valid_up_to()];
        }
        Self { head: head.to_vec(), size: bytes.len() }
    }

    pub(super) fn cut_bytes(&self) -> usize {
        self.size - self.head.len()
    }

    /// Returns the text, and the format that it has.
    pub(super) fn format(&self, format: Format) -> (String, Format) {
        let is_binary = |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r' | '\u{1b}');
        let text = std::str::from_utf8(&self.head).ok();
        let is_json = |text: &str| match serde_json::from_str::<IgnoredAny>(text) {
            Ok(_) => self.cut_bytes() == 0,
            Err(error) => self.cut_bytes() > 0 && error.is_eof() && text.starts_with(['{', '[']),
        };
        match (format, text.filter(|text| !text.contains(is_binary))) {
            (Format::Text, _) => (String::from_utf8_lossy(&self.head).into_owned(), Format::Text),
            (Format::Hex, _) | (_, None) => (to_hex(&self.head), Format::Hex),
            (Format::Json, Some(text)) if is_json(text) => (indent_json(text), Format::Json),
            (_, Some(text)) => (text.to_owned(), Format::Text),
        }
    }
}

fn to_hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(3 * bytes.len());
    for (at, byte) in bytes.iter().enumerate() {
        let separator = match at {
            0 => "",
            _ if at % HEX_LINE_BYTES == 0 => "\n",
            _ => " ",
        };
        let _ = write!(text, "{separator}{byte:02x}");
    }
    text
}

/// Changes only the blanks of valid JSON, or of its beginning. A parser would round long numbers, and drop repeated names.
fn indent_json(json: &str) -> String {
    let mut out = String::with_capacity(2 * json.len());
    let mut depth = 0usize;
    let mut is_in_string = false;
    let mut is_escaped = false;
    let mut needs_line = false;
    for c in json.chars() {
        if is_in_string {
            out.push(c);
            is_in_string = is_escaped || c != '"';
            is_escaped = !is_escaped && c == '\\';
            continue;
        }

        if c.is_ascii_whitespace() {
            continue;
        }

        let is_closing = matches!(c, '}' | ']');
        depth = depth.saturating_sub(is_closing.into());

        // An empty object or array stays on its line.
        if needs_line != is_closing {
            out.push('\n');
            out.push_str(&"  ".repeat(depth.min(MAX_INDENT_LEVELS)));
        }

        out.push(c);
        needs_line = matches!(c, '{' | '[' | ',');
        match c {
            '{' | '[' => depth += 1,
            '"' => is_in_string = true,
            ':' => out.push(' '),
            _ => {}
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &[u8], format: Format) -> String {
        Field::new(bytes, 100).format(format).0
    }

    #[test]
    fn json_keeps_its_numbers_names_and_strings() {
        let json = br#"{"a":1.10,"a":[ ],"b":["x\",{\\",12345678901234567890123]}"#;
        let indented = "{\n  \"a\": 1.10,\n  \"a\": [],\n  \"b\": [\n    \"x\\\",{\\\\\",\n    12345678901234567890123\n  ]\n}";
        assert_eq!(shown(json, Format::Json), indented);
        assert_eq!(shown(b"{a, b}", Format::Json), "{a, b}");
    }

    #[test]
    fn beginning_of_long_json_is_indented() {
        let field = Field::new(br#"{"a":1e400,"b":"x, y and z"}"#, 20);
        assert_eq!(field.format(Format::Json).0, "{\n  \"a\": 1e400,\n  \"b\": \"x, y");
        assert_eq!(shown(b"[1,2", Format::Json), "[1,2");
    }

    #[test]
    fn bytes_that_are_not_text_are_hexadecimal() {
        assert_eq!(shown(&[0, 0, 0, 65], Format::Auto), "00 00 00 41");
        assert_eq!(shown(b"a\xff", Format::Json), "61 ff");
        assert_eq!(shown(b"a\xff", Format::Text), "a\u{fffd}");
        assert_eq!(shown(b"a\n", Format::Hex), "61 0a");
    }

    #[test]
    fn text_is_cut_between_characters() {
        let field = Field::new("aé".as_bytes(), 2);
        assert_eq!((field.format(Format::Auto).0, field.cut_bytes()), ("a".to_owned(), 2));
    }
}
