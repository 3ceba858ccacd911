//! Translates RE2's syntax into that of `regex_automata` (Java: `com.google.re2j.Parser`).
//!
//! RE2 reads more punctuation as plain characters: it has no nested classes, no operators between classes and no `\<`. Mistakes
//! stay in the text, and the library's parser reports them.

/// An escape, or a member of a class, in the library's syntax.
enum Item {
    Character(String),
    /// a class such as `\w`, which cannot begin a range
    Class(String),
}

impl Item {
    fn literal(code: impl Into<u32>) -> Self {
        Self::Character(format!("\\x{{{:x}}}", code.into()))
    }

    fn into_text(self) -> String {
        let (Self::Character(text) | Self::Class(text)) = self;
        text
    }
}

pub(super) fn translate(pattern: &str) -> String {
    let mut out = String::new();
    let mut rest = Rest(pattern);
    while let Some(character) = rest.take() {
        match character {
            '\\' if rest.skip("Q") => {
                let (quoted, tail) = rest.0.split_once("\\E").unwrap_or((rest.0, ""));
                out.extend(quoted.chars().map(|one| Item::literal(one).into_text()));
                rest.0 = tail;
            }
            '\\' => out += &rest.take_escape().into_text(),
            '[' => out += &rest.take_class(),
            '{' if !rest.begins_with_count() => out += "\\{",
            '(' if rest.skip_group_name() => out += "(?:",
            _ => out.push(character),
        }
    }
    out
}

/// The part of a pattern that is not read yet.
struct Rest<'a>(&'a str);

impl<'a> Rest<'a> {
    fn take(&mut self) -> Option<char> {
        let mut characters = self.0.chars();
        let first = characters.next();
        self.0 = characters.as_str();
        first
    }

    fn skip(&mut self, prefix: &str) -> bool {
        self.0.strip_prefix(prefix).map(|tail| self.0 = tail).is_some()
    }

    /// Takes a name or a number between `open` and `close`.
    fn take_word(&mut self, open: &str, close: &str) -> Option<&'a str> {
        let text = self.0.strip_prefix(open)?;
        let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '^');
        let (word, tail) = text.split_at(end.filter(|end| *end > 0)?);
        self.0 = tail.strip_prefix(close)?;
        Some(word)
    }

    /// RE2's names may begin with a digit.
    fn skip_group_name(&mut self) -> bool {
        self.take_word("?P<", ">").or_else(|| self.take_word("?<", ">")).is_some()
    }

    /// Whether `n}`, `n,}` or `n,m}` follows. The numbers have no leading zeros.
    fn begins_with_count(&self) -> bool {
        fn skip_number(text: &str) -> Option<&str> {
            let tail = text.trim_start_matches(|c: char| c.is_ascii_digit());
            text.strip_prefix('0').or((tail.len() < text.len()).then_some(tail))
        }
        skip_number(self.0).is_some_and(|tail| match tail.strip_prefix(',') {
            Some(tail) => skip_number(tail).unwrap_or(tail).starts_with('}'),
            None => tail.starts_with('}'),
        })
    }

    /// Takes the text after a backslash.
    fn take_escape(&mut self) -> Item {
        let digits = self.0.bytes().take(3).take_while(|byte| matches!(byte, b'0'..=b'7')).count();
        // Another single digit would be a backreference.
        if digits > 1 || self.0.starts_with('0') {
            let (octal, tail) = self.0.split_at(digits);
            self.0 = tail;
            return Item::literal(u32::from_str_radix(octal, 8).unwrap_or_default());
        }

        match self.take() {
            Some(letter @ ('d' | 'D' | 's' | 'S' | 'w' | 'W')) => {
                Item::Class(format!("\\{letter}"))
            }
            Some(letter @ ('p' | 'P')) => {
                let name = self.take_argument(1);
                Item::Class(match name.strip_prefix("{^") {
                    Some(name) => format!("[^\\{letter}{{{name}]"),
                    None => format!("\\{letter}{name}"),
                })
            }
            Some('x') => Item::Character(format!("\\x{}", self.take_argument(2))),
            Some(other) if other.is_ascii_alphanumeric() => Item::Character(format!("\\{other}")),
            Some(other) => Item::literal(other),
            None => Item::Character("\\".to_owned()),
        }
    }

    /// Takes a word with its braces, or else `length` characters.
    fn take_argument(&mut self, length: usize) -> String {
        match self.take_word("{", "}") {
            Some(word) => format!("{{{word}}}"),
            None => (0..length).filter_map(|_| self.take()).collect(),
        }
    }

    /// Takes the text after an opening bracket. Its first member may be a closing one.
    fn take_class(&mut self) -> String {
        let mut out = String::from(if self.skip("^") { "[^" } else { "[" });
        loop {
            let named = self.take_word("[:", ":]").map(|name| Item::Class(format!("[:{name}:]")));
            let Some(member) = named.or_else(|| self.take_member()) else { return out };
            let may_begin_range = matches!(member, Item::Character(_));
            out += &member.into_text();
            if may_begin_range && !self.0.starts_with("-]") && self.skip("-") {
                out.push('-');
                out.extend(self.take_member().map(Item::into_text));
            }
            if self.skip("]") {
                return out + "]";
            }
        }
    }

    fn take_member(&mut self) -> Option<Item> {
        Some(match self.take()? {
            '\\' => self.take_escape(),
            other => Item::literal(other),
        })
    }
}
