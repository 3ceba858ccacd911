//! Moments as people type them: `10 min ago`, `yesterday 14:30`, `2026-12-24 18:00`, a zxid.

use jiff::civil::DateTime;
use jiff::{Span, Timestamp, Zoned};

use crate::ids::Zxid;
use crate::store::backup::Moment;

/// Parses a moment. Times without a zone are in that of `now`.
pub(super) fn parse(text: &str, now: &Zoned) -> Result<Moment, String> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let typed = words.join(" ").to_lowercase();
    let zxid = |text: &str| {
        let number = i64::from_str_radix(text.strip_prefix("0x")?, 16).ok();
        number.filter(|number| *number >= 0)
    };
    if typed == "now" {
        return Ok(Moment::End);
    }
    if let Some(zxid) = zxid(&typed) {
        return Ok(Moment::Zxid(Zxid(zxid)));
    }
    if let Some(zxid) = typed.strip_prefix("before ").and_then(zxid) {
        return Ok(Moment::Zxid(Zxid(zxid - 1)));
    }
    match parse_time(&typed, now) {
        Some(time) if time > now.timestamp() => Err(format!(
            "\"{text}\" is in the future: it is {} now",
            now.strftime("%Y-%m-%d %H:%M:%S %Z")
        )),
        Some(time) => Ok(Moment::Time(time.as_millisecond())),
        None => Err(format!(
            "\"{text}\" is not a time. Write \"10 min ago\", \"14:30\", \"yesterday 14:30\", \"2026-12-24 14:30:05\", \
             a zxid such as 0x1a, or \"before 0x1a\""
        )),
    }
}

fn parse_time(typed: &str, now: &Zoned) -> Option<Timestamp> {
    if let Some(span) = typed.strip_suffix(" ago") {
        let span: Span = span.parse().ok()?;
        return Some(now.checked_sub(span).ok()?.timestamp());
    }
    let local = |civil: DateTime| Some(civil.to_zoned(now.time_zone().clone()).ok()?.timestamp());
    let yesterday = now.date().yesterday().ok()?;
    if typed == "yesterday" {
        return local(yesterday.to_datetime(now.time()));
    }
    let (day, rest) = match typed.split_once(' ') {
        Some(("yesterday", rest)) => (Some(yesterday), rest),
        Some(("today", rest)) => (Some(now.date()), rest),
        Some((date, rest)) => (date.parse().ok(), rest),
        None if !typed.contains('-') => (Some(now.date()), typed),
        None => (None, typed),
    };
    let clock = match rest.find(':') {
        Some(1) => format!("0{rest}"),
        _ => rest.to_owned(),
    };
    let whole = match day {
        Some(day) if clock.contains(':') => format!("{day}T{clock}"),
        None if rest == typed && typed.contains('-') => clock,
        _ => return None,
    };
    let whole = whole.replace("utc", "z").replace(' ', "").to_uppercase();
    whole.parse().ok().or_else(|| local(whole.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use jiff::tz::{TimeZone, offset};

    use super::*;

    #[test]
    fn times_are_read_as_people_type_them() {
        let instant = |text: &str| text.parse::<Timestamp>().unwrap();
        let now = instant("2026-12-24T12:00:00Z").to_zoned(TimeZone::fixed(offset(2)));
        for (typed, meant) in [
            ("10 min ago", "2026-12-24T11:50:00Z"),
            (" 1 Hour  5 minutes ago ", "2026-12-24T10:55:00Z"),
            ("90s ago", "2026-12-24T11:58:30Z"),
            ("2 days ago", "2026-12-22T12:00:00Z"),
            ("9:30", "2026-12-24T07:30:00Z"),
            ("yesterday", "2026-12-23T12:00:00Z"),
            ("yesterday 14:30", "2026-12-23T12:30:00Z"),
            ("2026-12-20", "2026-12-19T22:00:00Z"),
            ("2026-12-20 10:00:05,250", "2026-12-20T08:00:05.25Z"),
            ("2026-12-20T10:00", "2026-12-20T08:00:00Z"),
            ("2026-12-20 10:00 UTC", "2026-12-20T10:00:00Z"),
            ("2026-12-20T10:00:00-05:00", "2026-12-20T15:00:00Z"),
        ] {
            let meant = Moment::Time(instant(meant).as_millisecond());
            assert_eq!(parse(typed, &now), Ok(meant), "{typed}");
        }
        assert_eq!(parse("0x1A", &now), Ok(Moment::Zxid(Zxid(26))));
        assert_eq!(parse("before 0x1a", &now), Ok(Moment::Zxid(Zxid(25))));
        for typed in ["", "10", "1030", "10 min", "2026-02-30", "25:00", "0x-1"] {
            let error = parse(typed, &now).unwrap_err();
            assert!(error.contains("is not a time"), "{typed}: {error}");
        }
        assert!(parse("15:00", &now).unwrap_err().contains("in the future"));
    }
}
