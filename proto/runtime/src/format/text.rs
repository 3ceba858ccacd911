//! Parts of sentences for operators: counts, sizes, times, durations, lists, and the text of clients. The status page, the
//! history and the doctor use these, so all name an amount in the same way.

use proto::escape;

use super::local_time::LocalTime;

/// Characters of a name or reason that a client has chosen.
const MAX_NAME_CHARS: usize = 200;
/// Names that [`format_first_names`] lists.
const MAX_LISTED_NAMES: usize = 3;

/// Escapes the unprintable characters among the first `max_chars`, and replaces the rest with `...`.
pub fn shorten(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}...", escape::line(&text[..end])),
        None => escape::line(text).into_owned(),
    }
}

/// Escapes and shortens a client's text, so that the rest of the sentence has room.
pub fn format_name(text: &str) -> String {
    shorten(text, MAX_NAME_CHARS)
}

/// `1,234,567`
pub fn format_thousands(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut text = String::from(if number < 0 { "-" } else { "" });
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 broker`, `3 brokers`
pub fn format_count(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    let count = format_thousands(i64::try_from(count).unwrap_or(i64::MAX));
    format!("{count} {noun}{plural}")
}

/// `512 B`, `1.5 MiB`, `27 GiB`; rounded down.
pub fn format_size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let power = bytes.max(1).ilog2() / 10;
    let tenths = (u128::from(bytes) * 10) >> (power * 10);
    let unit = units[power as usize];
    if power > 0 && tenths < 100 {
        format!("{}.{} {unit}", tenths / 10, tenths % 10)
    } else {
        format!("{} {unit}", tenths / 10)
    }
}

/// The local time of day, with the date unless it is today's.
pub fn format_clock(ms: i64, now_ms: i64) -> String {
    let at = LocalTime::from_millis(ms);
    let now = LocalTime::from_millis(now_ms);
    let time = format!("{:02}:{:02}:{:02}", at.hour, at.minute, at.second);
    if (at.year, at.month, at.day) == (now.year, now.month, now.day) {
        time
    } else {
        format!("{}-{:02}-{:02} {time}", at.year, at.month, at.day)
    }
}

/// `3 min ago`
pub fn format_age(ms: i64, now_ms: i64) -> String {
    let seconds = now_ms.abs_diff(ms) / 1000;
    let span = match seconds {
        0 => "0 s".to_owned(),
        _ => format_duration(seconds * 1000),
    };
    if ms > now_ms && seconds > 0 { format!("in {span}") } else { format!("{span} ago") }
}

/// Local time: `2026-11-21 13:08:14`.
pub fn format_time(ms: i64) -> String {
    let mut text = LocalTime::from_millis(ms).to_string();
    text.truncate(text.len() - ",000".len());
    text
}

/// `250 ms`, `6.5 s`, `3 min`, `7 days`; rounded down.
pub fn format_duration(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        1000..10_000 if ms % 1000 >= 100 => format!("{}.{} s", ms / 1000, ms % 1000 / 100),
        1000..120_000 => format!("{} s", ms / 1000),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        7_200_000..172_800_000 => format!("{} h", ms / 3_600_000),
        _ => format!("{} days", ms / 86_400_000),
    }
}

/// `a, b and c`, or `a, b, c and 7 more` if `names` are the first of `total`.
pub fn format_list(names: &[String], total: usize) -> String {
    match names {
        _ if total > names.len() => {
            format!("{} and {} more", names.join(", "), total - names.len())
        }
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        _ => names.concat(),
    }
}

/// `a, b`, or `a, b, c and 7 more`.
pub fn format_first_names(mut names: impl Iterator<Item = String>) -> String {
    let first: Vec<String> = names.by_ref().take(MAX_LISTED_NAMES).collect();
    match names.count() {
        0 => first.join(", "),
        more => format_list(&first, first.len() + more),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_sizes_are_short() {
        let numbers = [0, 999, 1000, -1_234_567].map(format_thousands);
        assert_eq!(numbers, ["0", "999", "1,000", "-1,234,567"]);
        let sizes = [0, 1023, 1536, 2000 << 20, 27 << 30, u64::MAX].map(format_size);
        let expected = ["0 B", "1023 B", "1.5 KiB", "1.9 GiB", "27 GiB", "15 EiB"];
        assert_eq!(sizes, expected);
    }

    #[test]
    fn ages_have_whole_units() {
        let ages = [0, 6500, 180_000, -2000].map(|ago| format_age(-ago, 0));
        assert_eq!(ages, ["0 s ago", "6 s ago", "3 min ago", "in 2 s"]);
    }

    #[test]
    fn long_list_ends_with_the_number_of_the_others() {
        let list = |count: u8| format_first_names((0..count).map(|name| name.to_string()));
        assert_eq!([0, 3, 5].map(list), ["", "0, 1, 2", "0, 1, 2 and 2 more"]);
    }
}
