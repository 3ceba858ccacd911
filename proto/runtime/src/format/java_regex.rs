//! Regular expressions as users write them, for Java (`java.util.regex.Pattern`): with what may or may not
//! follow (`(?!__).*`), quoted parts (`\Q...\E`) and POSIX classes (`\p{Alnum}`).

use fancy_regex::{Captures, Regex};

/// Java's names for what others write in brackets. They stand for ASCII alone.
const CLASSES: [(&str, &str); 21] = [
    (r"\p{Alnum}", "[0-9A-Za-z]"),
    (r"\p{Alpha}", "[A-Za-z]"),
    (r"\p{ASCII}", r"[\x00-\x7f]"),
    (r"\p{Blank}", r"[ \t]"),
    (r"\p{Cntrl}", r"[\x00-\x1f\x7f]"),
    (r"\p{Digit}", "[0-9]"),
    (r"\p{Graph}", "[!-~]"),
    (r"\p{Lower}", "[a-z]"),
    (r"\p{Print}", "[ -~]"),
    (r"\p{Punct}", "[!-/:-@\\[-`{-~]"),
    (r"\p{Space}", r"[ \t-\r]"),
    (r"\p{Upper}", "[A-Z]"),
    (r"\p{XDigit}", "[0-9A-Fa-f]"),
    (r"\d", "[0-9]"),
    (r"\D", "[^0-9]"),
    (r"\s", r"[ \t-\r]"),
    (r"\S", r"[^ \t-\r]"),
    (r"\w", "[0-9A-Za-z_]"),
    (r"\W", "[^0-9A-Za-z_]"),
    // Elsewhere these two are the ends of a word.
    (r"\<", "<"),
    (r"\>", ">"),
];

#[derive(Debug)]
pub struct JavaRegex(Regex);

/// The groups of one match.
pub struct Groups<'t>(Captures<'t, str>);

impl Groups<'_> {
    /// Fills in a replacement, as [`JavaRegex::replace_all`] does.
    pub fn expand(&self, replacement: &str) -> String {
        let mut out = String::new();
        expand_replacement(&self.0, replacement, &mut out);
        out
    }

    /// Returns the position behind the last byte that a group has.
    pub fn end(&self) -> usize {
        (1..self.0.len()).filter_map(|at| Some(self.0.get(at)?.end())).max().unwrap_or(0)
    }
}

impl JavaRegex {
    /// The error says what is wrong with the pattern.
    pub fn new(pattern: &str) -> Result<Self, String> {
        let regex = Regex::new(&translate_classes(&escape_quoted_sections(pattern)));
        regex.map(Self).map_err(|error| error.to_string())
    }

    /// One that has to match a whole text.
    pub fn anchored(pattern: &str) -> Result<Self, String> {
        // a bracket too many must not close this one
        Self::new(pattern)?;
        Self::new(&format!(r"\A(?:{pattern})\z"))
    }

    /// A search that would take too long finds nothing.
    pub fn is_match(&self, text: &str) -> bool {
        self.0.is_match(text).unwrap_or(false)
    }

    /// Returns the groups of the first match.
    pub fn find_groups<'t>(&self, text: &'t str) -> Option<Groups<'t>> {
        // The search without groups is much quicker.
        self.is_match(text).then(|| self.0.captures_from_pos(text, 0).ok()?.map(Groups))?
    }

    /// Refuses a replacement with a `$` that names no group. Java fails with it at each use. As text it would make all
    /// results alike.
    pub fn check_replacement(&self, replacement: &str) -> Result<(), String> {
        let mut rest = replacement.chars();
        while let Some(c) = rest.next() {
            if c == '\\' {
                rest.next();
            } else if c == '$' {
                let is_group = match split_group_name(rest.as_str()) {
                    Some((name, _)) => self.0.capture_names().any(|known| known == Some(name)),
                    None => match rest.as_str().bytes().next() {
                        Some(b'0') => true,
                        Some(b'1'..=b'9') => self.0.captures_len() > 1,
                        _ => false,
                    },
                };
                if !is_group {
                    return Err("a $ names no group of the pattern: write $1 or ${NAME}".into());
                }
            }
        }
        Ok(())
    }

    /// `String.replaceAll`: in the replacement `$1` and `${name}` are groups, and `\\` takes the meaning from what follows. `$` with a
    /// number that no group has stays.
    pub fn replace_all(&self, text: &str, replacement: &str) -> String {
        self.replace(text, replacement, usize::MAX)
    }

    /// Replaces the first `count` matches.
    pub fn replace(&self, text: &str, replacement: &str, count: usize) -> String {
        let mut out = String::new();
        let mut copied = 0;
        let mut from = 0;
        for _ in 0..count {
            let Ok(Some(groups)) = self.0.captures_from_pos(text, from) else {
                break;
            };
            let Some(all) = groups.get(0) else {
                break;
            };

            out.push_str(&text[copied..all.start()]);
            expand_replacement(&groups, replacement, &mut out);
            copied = all.end();

            // An empty match right behind another counts, unlike elsewhere.
            from = copied;
            if all.start() == copied {
                let Some(next) = text[copied..].chars().next() else {
                    break;
                };
                from += next.len_utf8();
            }
        }

        out.push_str(&text[copied..]);
        out
    }

    /// Splits a text at the matches.
    pub fn split<'t>(&self, text: &'t str) -> Vec<&'t str> {
        self.0.split(text).map_while(Result::ok).collect()
    }
}

/// Splits `{name}` off the front of a text.
fn split_group_name(text: &str) -> Option<(&str, &str)> {
    text.strip_prefix('{')?.split_once('}')
}

fn expand_replacement(groups: &Captures<'_, str>, replacement: &str, out: &mut String) {
    let mut rest = replacement.chars();
    while let Some(c) = rest.next() {
        match c {
            '\\' => out.extend(rest.next()),
            '$' => {
                if let Some((name, after)) = split_group_name(rest.as_str()) {
                    out.push_str(groups.name(name).map_or("", |group| group.as_str()));
                    rest = after.chars();
                    continue;
                }

                let digits = rest.as_str();
                let digits = digits.bytes().take_while(u8::is_ascii_digit).count();
                // As many digits belong to the number as leave it one of a group.
                let numbers = (1..=digits.min(4)).rev();
                let number = |digits| rest.as_str()[..digits].parse().ok();
                let found = numbers
                    .filter_map(|digits| Some((digits, number(digits)?)))
                    .find(|(_, number): &(usize, usize)| *number < groups.len());
                let Some((digits, number)) = found else {
                    out.push('$');
                    continue;
                };

                out.push_str(groups.get(number).map_or("", |group| group.as_str()));
                rest = rest.as_str()[digits..].chars();
            }
            c => out.push(c),
        }
    }
}

/// Each of Java's names in [`CLASSES`] as what it stands for.
fn translate_classes(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some(at) = rest.find('\\') {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let class = CLASSES.iter().find(|(name, _)| rest.starts_with(name));
        let length = match class {
            Some((name, class)) => {
                out.push_str(class);
                name.len()
            }
            // with what it escapes
            None => {
                let length = rest.chars().take(2).map(char::len_utf8).sum();
                out.push_str(&rest[..length]);
                length
            }
        };
        rest = &rest[length..];
    }

    out.push_str(rest);
    out
}

/// `\Q...\E` with each character escaped.
fn escape_quoted_sections(pattern: &str) -> String {
    let mut out = String::with_capacity(pattern.len());
    let mut rest = pattern;
    while let Some((before, quoted)) = rest.split_once(r"\Q") {
        let (quoted, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
        out.push_str(before);
        out.push_str(&fancy_regex::escape(quoted));
        rest = after;
    }
    out.push_str(rest);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_to_java() {
        for (pattern, matched, others) in [
            ("(?!__).*", "test", &["__consumer_offsets"][..]),
            ("(?!.*-dlq$)orders.*", "orders-1", &["orders-dlq"]),
            (r"\Qa.b\E|c", "a.b", &["axb"]),
            (r"[\p{Alnum}_]+", "a_1", &["a-1"]),
            ("a|ab", "ab", &["abc", ""]),
            (r"(\w)\1", "aa", &["ab"]),
            (r"\\w[\w.]+", r"\wa.", &["wwa", r"\wä"]),
        ] {
            let regex = JavaRegex::anchored(pattern).unwrap();
            assert!(regex.is_match(matched), "{pattern} {matched}");
            for other in others {
                assert!(!regex.is_match(other), "{pattern} {other}");
            }
        }
        JavaRegex::anchored("(").unwrap_err();
        JavaRegex::anchored("a)|(?:b").unwrap_err();
        assert_eq!(JavaRegex::new(r"\s*;").unwrap().split("a ;b"), ["a", "b"]);
    }
}
