//! Expands references to earlier lines, as a shell does: `!!`, `!-2`, `!7`, `!get`, `!?text?`, `!$`, `^old^new` (Java:
//! JLine's `DefaultExpander`).

/// Entered lines, without repetitions in a row.
#[derive(Debug, Default)]
pub(super) struct CommandHistory {
    lines: Vec<String>,
}

impl CommandHistory {
    /// The line with what it recalls, which is part of the past from now on. It stays as it is when
    /// something in it cannot be found.
    pub(super) fn expand_and_add(&mut self, line: String) -> String {
        let line = self.expand(&line).unwrap_or(line);
        let kept = line.trim();
        let hidden = kept.is_empty() || line.starts_with(' ');
        if !hidden && self.lines.last().is_none_or(|last| last != kept) {
            self.lines.push(kept.to_owned());
        }
        line
    }

    fn expand(&self, line: &str) -> Option<String> {
        let change = line.strip_prefix('^');
        if let Some((old, new)) = change.and_then(|change| change.split_once('^')) {
            let new = new.split('^').next().unwrap_or_default();
            return Some(self.lines.last()?.replace(old, new));
        }

        let mut out = String::new();
        let mut rest = line;
        let mut quoted = false;
        while let Some(c) = rest.chars().next() {
            rest = &rest[c.len_utf8()..];
            if c == '!' && !quoted {
                let (found, behind) = self.find(rest, &out)?;
                out.push_str(&found);
                rest = behind;
                continue;
            }

            out.push(c);
            if c == '\'' {
                quoted = !quoted;
            } else if c == '\\' && !quoted {
                let escaped = rest.chars().next();
                out.extend(escaped);
                rest = &rest[escaped.map_or(0, char::len_utf8)..];
            }
        }
        Some(out)
    }

    /// Expands a `!` and its argument; returns the rest of the line too.
    fn find<'a>(&self, named: &'a str, so_far: &str) -> Option<(String, &'a str)> {
        let last = || self.lines.last().cloned();
        let latest = |wanted: &dyn Fn(&str) -> bool| {
            let mut latest_first = self.lines.iter().rev();
            latest_first.find(|line| wanted(line)).cloned()
        };
        match named.chars().next() {
            None | Some(' ' | '\t') => Some(("!".to_owned(), named)),
            Some('!') => Some((last()?, &named[1..])),
            Some('#') => Some((so_far.to_owned(), &named[1..])),
            Some('$') => Some((last()?.rsplit(' ').next()?.to_owned(), &named[1..])),
            Some('?') => {
                let (text, behind) = named[1..].split_once('?').unwrap_or((&named[1..], ""));
                Some((latest(&|line| line.contains(text))?, behind))
            }
            Some(c) if c == '-' || c.is_ascii_digit() => {
                let digits = named.strip_prefix('-').unwrap_or(named);
                let end = digits.find(|c: char| !c.is_ascii_digit());
                let (number, behind) = digits.split_at(end.unwrap_or(digits.len()));
                let number: usize = number.parse().ok()?;
                let at = match c {
                    '-' => self.lines.len().checked_sub(number)?,
                    _ => number.checked_sub(1)?,
                };
                Some((self.lines.get(at)?.clone(), behind))
            }
            Some(_) => Some((latest(&|line| line.starts_with(named))?, "")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::CommandHistory;

    #[test]
    fn lines_are_recalled() {
        let mut past = CommandHistory::default();
        for (line, expected) in [
            ("!!", "!!"),
            ("create /a x", "create /a x"),
            ("!!", "create /a x"),
            ("get !-1", "get create /a x"),
            ("get /a", "get /a"),
            ("!2", "create /a x"),
            ("!?et /? -s", "get /a -s"),
            ("ls !$", "ls -s"),
            ("^ls^stat", "stat -s"),
            ("!create", "create /a x"),
            ("set /a '!!' \\!! a! !b", "set /a '!!' \\!! a! !b"),
            ("set /a '!!' \\!1 a! ", "set /a '!!' \\!1 a! "),
            ("!9999999999999999999999", "!9999999999999999999999"),
            ("!0", "!0"),
            ("é!?ü", "é!?ü"),
        ] {
            assert_eq!(past.expand_and_add(line.to_owned()), expected, "{line}");
        }
    }
}
