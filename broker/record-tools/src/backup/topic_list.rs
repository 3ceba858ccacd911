//! The parts of a `--topic` list that match no topic.

use broker_common::names::is_legal_in_topics;

use crate::shared::options::TopicFilter;

/// Returns the names and patterns of `list` that match none of `topics`.
pub(super) fn unmatched_parts(list: &str, topics: &[&str]) -> Vec<String> {
    // A flag such as (?i) applies to the parts after it too.
    if list.contains("(?") {
        return Vec::new();
    }
    let is_unmatched = |part: &String| {
        TopicFilter::new(part).is_ok_and(|filter| !topics.iter().any(|name| filter.allows(name)))
    };
    let list = list.replace(' ', "");
    let parts = split(list.trim().trim_matches(['"', '\'']));
    parts.into_iter().filter(is_unmatched).collect()
}

/// Whether a part is the name of one topic. A pattern may wait for topics that do not exist yet.
pub(super) fn is_name(part: &str) -> bool {
    part.replace("\\.", ".").bytes().all(is_legal_in_topics)
}

/// Splits at the commas and bars outside brackets, and inside those that enclose a whole part.
fn split(list: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut depth = 0;
    let mut is_escaped = false;
    for sign in list.chars() {
        match sign {
            _ if is_escaped => {}
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            ',' | '|' if depth == 0 => {
                parts.push(String::new());
                continue;
            }
            _ => {}
        }

        is_escaped = sign == '\\' && !is_escaped;
        if let Some(part) = parts.last_mut() {
            part.push(sign);
        }
    }

    let unwrap = |part: String| {
        let bare = part.trim_start_matches('^').trim_end_matches('$');
        match bare.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
            Some(inner) if !inner.contains('(') => split(inner),
            _ => vec![bare.to_owned()],
        }
    };
    let parts = parts.into_iter().flat_map(unwrap);
    parts.filter(|part| !part.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_parts_are_found() {
        let topics = ["orders", "payments", "log.eu"];
        for (list, unmatched) in [
            ("orders,paymnets", &["paymnets"][..]),
            ("'ordres | payments'", &["ordres"][..]),
            ("^(orders|paymnets)$", &["paymnets"]),
            ("orders,tmp.*", &["tmp.*"]),
            (r"log\.(eu|us),pay.*,", &[]),
            ("(?i)ORDERS,PAYMENTS", &[]),
        ] {
            assert_eq!(unmatched_parts(list, &topics), unmatched, "{list}");
        }
        assert!(unmatched_parts("orders,", &topics).is_empty());
        assert!(is_name(r"log\.us") && !is_name("tmp.*"));
    }
}
