//! Foreign text in output: one function for each kind of output. Names, paths, subjects and hosts come from clients and
//! znodes, so they can be any text. Pure.

use std::borrow::Cow;

/// Whether a terminal or a browser obeys or hides the character instead of showing it.
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}')
        || matches!(c, '\u{2060}'..='\u{2069}' | '\u{feff}')
}

fn replace(
    text: &str,
    is_replaced: impl Fn(char) -> bool,
    write: impl Fn(char, &mut String),
) -> Cow<'_, str> {
    if !text.contains(&is_replaced) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if is_replaced(c) { write(c, &mut escaped) } else { escaped.push(c) }
    }
    Cow::Owned(escaped)
}

/// Text for one line or one field of a terminal, a log or a page. Unprintable characters become escapes such as `\u{a}`.
/// Escaped text stays as it is.
pub fn line(text: &str) -> Cow<'_, str> {
    line_except(text, &[])
}

/// Like [`line()`], for text whose own layout has the characters `kept`: tabs between fields, or line ends.
pub fn line_except<'a>(text: &'a str, kept: &[char]) -> Cow<'a, str> {
    replace(
        text,
        |c| is_unprintable(c) && !kept.contains(&c),
        |c, out| out.extend(c.escape_unicode()),
    )
}

/// Serialized JSON with the same value, in which the unprintable characters that JSON allows in strings are escapes too.
pub fn json(serialized: &str) -> Cow<'_, str> {
    replace(
        serialized,
        |c| c > '~' && is_unprintable(c),
        |c, out| out.push_str(&format!("\\u{:04x}", u32::from(c))),
    )
}

/// One word of a shell command. The text around it must have no unmatched quote, such as an apostrophe.
pub fn shell_word(text: &str) -> Cow<'_, str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.:/@=,+".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(format!("'{}'", text.replace('\'', r"'\''")))
    }
}

/// A host, an address or a topic for a command to copy. `placeholder` stands for text that can be no such name, and for
/// text that a program would take for an option.
pub fn name_or<'a>(name: &'a str, placeholder: &'a str) -> &'a str {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ".-_:[]".contains(c);
    if !name.is_empty() && !name.starts_with('-') && name.chars().all(is_allowed) {
        name
    } else {
        placeholder
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_no_unprintable_character() {
        let escaped = line("a\n\u{1b}[2J\u{9b}\u{202e}\té");
        assert_eq!(escaped, r"a\u{a}\u{1b}[2J\u{9b}\u{202e}\u{9}é");
        assert_eq!(line(&escaped), escaped);
        assert_eq!(line_except("a\tb\r", &['\t']), "a\tb\\u{d}");
    }

    #[test]
    fn json_keeps_its_layout() {
        assert_eq!(json("[\n\"\u{9b}é\u{7f}\"]"), "[\n\"\\u009bé\\u007f\"]");
    }

    #[test]
    fn shell_words_are_quoted_if_needed() {
        assert_eq!(shell_word("/var/lib/a-1"), "/var/lib/a-1");
        assert_eq!(shell_word(""), "''");
        assert_eq!(shell_word("a'$(b)"), r"'a'\''$(b)'");
    }

    #[test]
    fn placeholder_replaces_odd_names() {
        for name in ["pi-node13:9092", "[::1]:9092", "__consumer_offsets"] {
            assert_eq!(name_or(name, "NAME"), name);
        }
        for name in ["a;reboot", "-oProxyCommand", "$(x)", "a b", ""] {
            assert_eq!(name_or(name, "NAME"), "NAME");
        }
    }
}
