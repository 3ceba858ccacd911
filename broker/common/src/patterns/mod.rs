//! Regular expressions in subscriptions. They have RE2's syntax, and match the whole name of a topic.

mod re2;

use regex_automata::meta::Regex;
use regex_automata::util::syntax;

const MAX_PATTERN_BYTES: usize = 16 << 10;
/// Memory of a compiled pattern. The time for a match grows with it.
const MAX_AUTOMATON_BYTES: usize = 1 << 20;

/// Returns the names that match, or the reason why the pattern is not valid. May take seconds.
pub fn matching<N: AsRef<str>>(pattern: &str, mut names: Vec<N>) -> Result<Vec<N>, String> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(format!("it is longer than {MAX_PATTERN_BYTES} bytes"));
    }
    let pattern = re2::translate(pattern);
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
    fn punctuation_has_the_meaning_that_it_has_in_re2() {
        for pattern in [
            r"orders[\w-.]+",
            r"orders[a-z\d-_.]+",
            r"orders[\pL-.]+",
            r"orders[[:alpha:]-.]+",
            r"orders[+--]eu",
            r"orders[--.]eu",
            r"orders[][-]eu",
            r"orders[e&&u~~-]+",
            r"orders\055e[\165]",
            r"orders\p{^L}\x65\x{75}",
            r"orders\<?-eu\>?",
            r"(?P<1st>orders)-(?<2nd>eu)",
            r"orders-.{2}|{tenant}-orders|a{,3}xb|a{01}xb|a{ 1}xb|a{",
        ] {
            assert_eq!(found(pattern), Ok(vec!["orders-eu"]), "{pattern}");
        }
        for pattern in ["[a", "[]", "[z-a]", r"[a-\d]", r"(a)\1", "a\\", "{2}", "(?<=a>)b"] {
            assert!(found(pattern).is_err(), "{pattern}");
        }
    }

    #[test]
    fn invalid_and_oversized_patterns_are_refused() {
        assert_eq!(found("a)|(b"), Err("unopened group".to_owned()));
        assert!(found("(?!__).*").unwrap_err().contains("look-around"));
        assert!(found("(a{1000}){1000}").unwrap_err().contains("memory"));
        assert!(found(&"a".repeat(MAX_PATTERN_BYTES + 1)).unwrap_err().contains("longer"));
    }
}
