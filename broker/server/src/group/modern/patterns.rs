//! Regular expressions in subscriptions. They have RE2's syntax, and match the whole name of a topic.

use regex_automata::meta::Regex;
use regex_automata::util::syntax;

const MAX_PATTERN_BYTES: usize = 16 << 10;
/// Memory of a compiled pattern. The time for a match grows with it.
const MAX_AUTOMATON_BYTES: usize = 1 << 20;

/// Returns the names that match, or the reason why the pattern is not valid. May take seconds.
pub(crate) fn matching<N: AsRef<str>>(pattern: &str, mut names: Vec<N>) -> Result<Vec<N>, String> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(format!("it is longer than {MAX_PATTERN_BYTES} bytes"));
    }
    let pattern = escape_quoted(pattern);
    // RE2's \w, \d and \s are ASCII, as the names of topics are. Only classes such as \pL need Unicode's tables.
    let regex = compile(&pattern, false).or_else(|_| compile(&pattern, true))?;
    names.retain(|name| regex.is_match(name.as_ref()));
    Ok(names)
}

fn compile(pattern: &str, is_unicode: bool) -> Result<Regex, String> {
    let syntax = syntax::Config::new().unicode(is_unicode).utf8(false);
    let last_line = |text: String| {
        text.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
    };
    // The parentheses below would complete a pattern such as `a)|(b`.
    syntax::parse_with(pattern, &syntax).map_err(|error| last_line(error.to_string()))?;
    let limits = Regex::config().nfa_size_limit(Some(MAX_AUTOMATON_BYTES)).utf8_empty(false);
    let built =
        Regex::builder().syntax(syntax).configure(limits).build(&format!("^(?:{pattern})$"));
    built.map_err(|error| match error.size_limit() {
        Some(limit) => format!("it needs more than {limit} bytes of memory"),
        None => last_line(error.to_string()),
    })
}

/// Replaces the text between `\Q` and `\E`, which Java's `Pattern.quote` writes, with escaped characters.
fn escape_quoted(pattern: &str) -> String {
    let (mut escaped, mut rest) = (String::new(), pattern.chars());
    while let Some(character) = rest.next() {
        if character != '\\' {
            escaped.push(character);
        } else if let Some(tail) = rest.as_str().strip_prefix('Q') {
            let (quoted, tail) = tail.split_once("\\E").unwrap_or((tail, ""));
            escaped.extend(quoted.chars().map(|one| format!("\\x{{{:x}}}", u32::from(one))));
            rest = tail.chars();
        } else {
            escaped.push(character);
            escaped.extend(rest.next());
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(pattern: &str) -> Result<Vec<&'static str>, String> {
        matching(pattern, vec!["a.b", "axb", "orders", "orders-eu", "Orders2"])
    }

    #[test]
    fn pattern_matches_whole_names() {
        assert_eq!(found("orders").unwrap(), ["orders"]);
        assert_eq!(found("a.b|orders").unwrap(), ["a.b", "axb", "orders"]);
        assert_eq!(found("(^orders.*)|(^axb)").unwrap(), ["axb", "orders", "orders-eu"]);
        assert_eq!(found(r"(?i)orders\d").unwrap(), ["Orders2"]);
        assert_eq!(found(r"\Qa.b\E").unwrap(), ["a.b"]);
        assert_eq!(found(r"\pL+").unwrap(), ["axb", "orders"]);
        assert_eq!(found(r"[\w-]{7,249}").unwrap(), ["orders-eu", "Orders2"]);
    }

    #[test]
    fn invalid_and_oversized_patterns_are_refused() {
        assert_eq!(found("a)|(b"), Err("unopened group".to_owned()));
        assert!(found("(?!__).*").unwrap_err().contains("look-around"));
        assert!(found("(a{1000}){1000}").unwrap_err().contains("memory"));
        assert!(found(&"a".repeat(MAX_PATTERN_BYTES + 1)).unwrap_err().contains("longer"));
    }
}
