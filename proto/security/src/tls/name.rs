//! Distinguished names as Java prints and reads them (`X500Principal.getName`, RFC 2253). Access control lists
//! compare this text.

use std::fmt::Write;

use super::der::{Der, OID, SEQUENCE, SET, format_oid};

/// Attributes that Java names in RFC 2253 text. All others are numbers, with their value in hexadecimal.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("2.5.4.9", "STREET"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

/// Further words that Java reads.
const READ_TOO: [&str; 12] = [
    "S",
    "T",
    "IP",
    "DNQ",
    "DNQUALIFIER",
    "SURNAME",
    "GIVENNAME",
    "INITIALS",
    "GENERATION",
    "EMAIL",
    "EMAILADDRESS",
    "SERIALNUMBER",
];

const ESCAPED: &str = ",=+<>#;\"\\";

const UTF8_STRING: u8 = 12;
const LATIN_STRINGS: [u8; 4] = [19, 20, 22, 27];
const BMP_STRING: u8 = 30;

/// The text of a name's DER: `CN=a,O=b,C=DE`, its last part first.
pub fn format_name(name: &[u8]) -> String {
    let mut parts = Vec::new();
    let relative = Der(name).read_sequence().into_iter().flatten();
    for part in relative.filter(|value| value.tag == SET) {
        let attributes = Der(part.content).filter(|value| value.tag == SEQUENCE);
        let attributes: Vec<String> =
            attributes.filter_map(|a| format_attribute(a.content)).collect();
        parts.push(attributes.join("+"));
    }
    parts.reverse();
    parts.join(",")
}

/// The last common name, which names a host where there are no other names.
pub(super) fn common_name(name: &[u8]) -> Option<String> {
    let parts = Der(name).read_sequence()?;
    let attributes = parts.flat_map(|part| Der(part.content));
    let values = attributes.filter_map(|attribute| {
        let mut fields = Der(attribute.content);
        let is_cn = fields.expect_tag(OID)? == [0x55, 4, 3];
        let value = fields.next()?;
        is_cn.then(|| decode_string(value.tag, value.content)).flatten()
    });
    values.last()
}

/// Whether Java has a word for the attribute with this identifier.
pub(super) fn has_keyword(oid: &[u8]) -> bool {
    match oid {
        // the common ones without the cost of a text: each handshake asks
        [0x55, 4, last] => matches!(last, 3 | 6..=11),
        _ => KEYWORDS.iter().any(|(known, _)| *known == format_oid(oid)),
    }
}

fn format_attribute(content: &[u8]) -> Option<String> {
    let mut fields = Der(content);
    let kind = format_oid(fields.expect_tag(OID)?);
    let value = fields.next()?;
    let word = KEYWORDS.iter().find(|(oid, _)| *oid == kind);
    let (Some((_, word)), Some(text)) = (word, decode_string(value.tag, value.content)) else {
        let mut out = format!("{}=#", word.map_or(kind.as_str(), |(_, word)| word));
        for byte in value.whole {
            let _ = write!(out, "{byte:02x}");
        }
        return Some(out);
    };
    Some(format!("{word}={}", escape_value(&text)))
}

fn decode_string(tag: u8, content: &[u8]) -> Option<String> {
    match tag {
        UTF8_STRING => Some(String::from_utf8_lossy(content).into_owned()),
        BMP_STRING => {
            let units = content.chunks_exact(2);
            let units: Vec<u16> = units.map(|u| u16::from_be_bytes([u[0], u[1]])).collect();
            Some(String::from_utf16_lossy(&units))
        }
        tag if LATIN_STRINGS.contains(&tag) => {
            Some(content.iter().copied().map(char::from).collect())
        }
        _ => None,
    }
}

fn escape_value(text: &str) -> String {
    let is_blank = |c: char| matches!(c, ' ' | '\r');
    let begin = text.len() - text.trim_start_matches(is_blank).len();
    let end = text.trim_end_matches(is_blank).len();
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        if ESCAPED.contains(c) || at < begin || at >= end {
            out.push('\\');
        }
        match c {
            '\0' => out.push_str("\\00"),
            c => out.push(c),
        }
    }
    out
}

/// Whether Java reads this text as a name (`new X500Principal(text)`), so that an access control list may have it.
pub fn is_valid(text: &str) -> bool {
    text.is_empty() || split(text).is_some_and(|parts| parts.iter().all(|part| is_attribute(part)))
}

/// The attributes between commas, semicolons and plus signs that are neither quoted nor escaped.
fn split(text: &str) -> Option<Vec<&str>> {
    let (mut parts, mut begin) = (Vec::new(), 0);
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (at, c) in text.char_indices() {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            ',' | ';' | '+' if !is_quoted => {
                parts.push(&text[begin..at]);
                begin = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&text[begin..]);
    (!is_quoted && !is_escaped).then_some(parts)
}

fn is_attribute(part: &str) -> bool {
    let Some((kind, value)) = part.split_once('=') else {
        return false;
    };
    let kind = kind.trim().to_ascii_uppercase();
    let number = kind.strip_prefix("OID.").unwrap_or(&kind);
    let is_word = KEYWORDS.iter().any(|(_, word)| *word == kind) || READ_TOO.contains(&&*kind);
    if !is_word && !is_object_id(number) {
        return false;
    }
    let value = value.trim();
    match value.strip_prefix('#') {
        Some(hex) => is_der_in_hex(hex),
        None if value.starts_with('"') => value.len() > 1 && value.ends_with('"'),
        None => is_plain_value(value),
    }
}

/// `1.2.840`: two numbers or more, of which the first two have limits.
fn is_object_id(text: &str) -> bool {
    let numbers: Option<Vec<u64>> = text.split('.').map(|number| number.parse().ok()).collect();
    numbers.is_some_and(|numbers| match numbers[..] {
        [0 | 1, second, ..] => second < 40,
        [2, _, ..] => true,
        _ => false,
    })
}

fn is_der_in_hex(text: &str) -> bool {
    let digits: Option<Vec<u8>> = text.chars().map(|c| Some(c.to_digit(16)? as u8)).collect();
    let Some(digits) = digits.filter(|digits| digits.len() % 2 == 0) else {
        return false;
    };
    let bytes: Vec<u8> = digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect();
    let mut der = Der(&bytes);
    der.next().is_some() && der.0.is_empty()
}

/// Whether each special character of a value without quotes is escaped.
fn is_plain_value(value: &str) -> bool {
    let mut chars = value.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => {
                let Some(next) = chars.next() else {
                    return false;
                };
                if next.is_ascii_hexdigit() {
                    if !chars.next().is_some_and(|c| c.is_ascii_hexdigit()) {
                        return false;
                    }
                } else if !ESCAPED.contains(next) && next != ' ' {
                    return false;
                }
            }
            '<' | '>' | '"' => return false,
            _ => {}
        }
    }
    true
}
