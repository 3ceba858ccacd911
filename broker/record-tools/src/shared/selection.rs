//! A list of topics that a tool changes, deletes or leaves out. A legal name in it is never a pattern.

use broker_common::names::is_legal_in_topics;

use super::options::TopicFilter;
use crate::errors::Failure;

/// The alternatives of such a list.
pub struct Selection {
    names: Vec<String>,
    /// the alternatives that are no legal names
    pattern: Option<TopicFilter>,
}

impl Selection {
    pub fn parse(text: &str) -> Result<Self, Failure> {
        let mut names = Vec::new();
        let mut patterns = Vec::new();
        for part in split_alternatives(text.trim().trim_matches(['"', '\''])) {
            if part.bytes().all(is_legal_in_topics) {
                names.push(part.to_owned());
            } else {
                patterns.push(part);
            }
        }

        let pattern = (!patterns.is_empty()).then(|| TopicFilter::new(&patterns.join("|")));
        Ok(Self { names, pattern: pattern.transpose()? })
    }

    pub fn names(&self) -> &[String] {
        &self.names
    }

    pub fn has_pattern(&self) -> bool {
        self.pattern.is_some()
    }

    pub fn allows(&self, topic: &str) -> bool {
        self.names.iter().any(|name| name == topic)
            || self.pattern.as_ref().is_some_and(|rest| rest.allows(topic))
    }
}

/// Splits at each comma and each bar outside of brackets.
fn split_alternatives(text: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    let parts = text.split(move |character| {
        match character {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
        depth == 0 && matches!(character, ',' | '|')
    });
    parts.map(str::trim).filter(|part| !part.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legal_name_is_never_a_pattern() {
        const ALL: [&str; 6] = ["a.b", "a-b", "ab", "c", "tmp1", "tmp2"];

        for (text, taken, has_pattern) in [
            ("a.b", "a.b", false),
            ("'a.b'", "a.b", false),
            ("a.b, c,", "a.b c", false),
            ("a.b|c", "a.b c", false),
            ("..", "", false),
            ("", "", false),
            ("a.b,tmp[12]", "a.b tmp1 tmp2", true),
            ("a(.|x)b", "a.b a-b", true),
            (r"a\.b", "a.b", true),
            ("a b", "ab", true),
        ] {
            let selection = Selection::parse(text).unwrap();
            let found: Vec<&str> = ALL.into_iter().filter(|name| selection.allows(name)).collect();
            assert_eq!(
                (&*found.join(" "), selection.has_pattern()),
                (taken, has_pattern),
                "{text}"
            );
        }
    }
}
