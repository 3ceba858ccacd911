//! Lengths of time, as `zoo.cfg` has them.

/// Parses a text like `12`, `30m` or `7d`: a number alone counts hours, as it did before ZooKeeper 3.10 (Java:
/// `Time.parseTimeInterval`).
pub fn parse_interval_ms(text: &str) -> Option<i64> {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match text[number.len()..].to_ascii_lowercase().as_str() {
        "ms" => 1,
        "s" => 1000,
        "m" => 60 * 1000,
        "" | "h" => 3600 * 1000,
        "d" => 24 * 3600 * 1000,
        _ => return None,
    };
    number.parse::<i32>().ok().map(|number| i64::from(number) * unit)
}
