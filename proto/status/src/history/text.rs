//! Parts of the history's sentences: users' text, times, durations, sizes and lists.

use proto::escape;
use proto_runtime::format::local_time::LocalTime;

/// Characters of a sentence, before escaping.
const MAX_SENTENCE_CHARS: usize = 1500;
/// Characters of a name or reason that a client has chosen.
const MAX_NAME_CHARS: usize = 200;

fn shorten(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}...", escape::line(&text[..end])),
        None => escape::line(text).into_owned(),
    }
}

pub(super) fn shorten_sentence(text: &str) -> String {
    shorten(text, MAX_SENTENCE_CHARS)
}

/// Escapes and shortens a client's text, so that the rest of the sentence has room.
pub fn format_name(text: &str) -> String {
    shorten(text, MAX_NAME_CHARS)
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

/// `1 segment`, `2 segments`
pub fn format_count(count: usize, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{ending}")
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
