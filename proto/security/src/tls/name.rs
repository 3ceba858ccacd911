//! Distinguished names as Java prints and reads them (`X500Principal.getName`, RFC 2253). Access control lists
//! compare this text.

use super::der::{Der, OID, SEQUENCE, SET, Value, format_hex, format_oid};

const COMMON_NAME: &[u8] = &[0x55, 4, 3];

/// Attributes that Java names in RFC 2253 text. All others are numbers, with their value in hexadecimal.
const KEYWORDS: [(&[u8], &str); 9] = [
    (COMMON_NAME, "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[0x55, 4, 9], "STREET"),
    // 0.9.2342.19200300.100.1.25 and .1
    (&[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 100, 1, 25], "DC"),
    (&[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 100, 1, 1], "UID"),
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

/// One type with its value.
pub(super) struct Attribute<'a> {
    pub(super) oid: &'a [u8],
    pub(super) value: Value<'a>,
}

impl Attribute<'_> {
    /// Java's word for the type.
    pub(super) fn keyword(&self) -> Option<&'static str> {
        KEYWORDS.iter().find(|(oid, _)| *oid == self.oid).map(|(_, word)| *word)
    }

    fn format(&self) -> String {
        let Value { tag, content, whole } = self.value;
        match (self.keyword(), decode_string(tag, content)) {
            (Some(word), Some(text)) => format!("{word}={}", escape_value(&text)),
            (Some(word), None) => format!("{word}={}", format_hex(whole)),
            (None, _) => format!("{}={}", format_oid(self.oid), format_hex(whole)),
        }
    }
}

/// Returns the parts of a name's DER, or `None` unless each byte belongs to one. A name of which a part is skipped would be
/// the name of another client.
pub(super) fn read_parts(name: &[u8]) -> Option<Vec<Vec<Attribute<'_>>>> {
    let name = Der(name).next().filter(|value| value.whole.len() == name.len())?;
    read_members(name, SEQUENCE)?.into_iter().map(read_part).collect()
}

fn read_part(part: Value<'_>) -> Option<Vec<Attribute<'_>>> {
    let members = read_members(part, SET).filter(|members| !members.is_empty())?;
    let attributes = members.into_iter().map(|member| match read_members(member, SEQUENCE)?[..] {
        [Value { tag: OID, content: oid, .. }, value] => Some(Attribute { oid, value }),
        _ => None,
    });
    attributes.collect()
}

/// Returns the values inside a value with this tag, if they fill it and each states its length.
fn read_members(outer: Value<'_>, tag: u8) -> Option<Vec<Value<'_>>> {
    let mut inside = Der(outer.content);
    let members: Vec<_> = inside.by_ref().collect();
    let have_lengths = members.iter().all(|member| member.whole.get(1) != Some(&0x80));
    (outer.tag == tag && inside.0.is_empty() && have_lengths).then_some(members)
}

/// The text of a name's DER: `CN=a,O=b,C=DE`, its last part first. A malformed name is written in hexadecimal.
pub fn format_name(name: &[u8]) -> String {
    let Some(parts) = read_parts(name) else {
        return format_hex(name);
    };
    let parts = parts.iter().rev();
    let texts = parts.map(|part| Vec::from_iter(part.iter().map(Attribute::format)).join("+"));
    Vec::from_iter(texts).join(",")
}

/// The last common name, which names a host where there are no other names.
pub(super) fn common_name(name: &[u8]) -> Option<String> {
    let last = read_parts(name)?.into_iter().flatten().rfind(|one| one.oid == COMMON_NAME)?;
    decode_string(last.value.tag, last.value.content)
}

/// Returns `None` for a malformed string: a replacement character would give different bytes the same text.
fn decode_string(tag: u8, content: &[u8]) -> Option<String> {
    match tag {
        UTF8_STRING => String::from_utf8(content.to_vec()).ok(),
        BMP_STRING => {
            let units = content.chunks(2).map(|unit| unit.try_into().ok().map(u16::from_be_bytes));
            String::from_utf16(&units.collect::<Option<Vec<u16>>>()?).ok()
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
    let mut parts = Vec::new();
    let mut begin = 0;
    let mut is_quoted = false;
    let mut is_escaped = false;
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
    let numbers: Option<Vec<u128>> = text.split('.').map(|number| number.parse().ok()).collect();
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
