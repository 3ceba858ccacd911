//! Moments as people type them: `10 min ago`, `yesterday 14:30`, `2026-12-24 18:00`, a zxid.

use jiff::civil::{DateTime, Time};
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{Span, Timestamp, ZonedDateTime};
use zk_service::ids::Zxid;

use crate::backup::files::Moment;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum MomentError {
    #[error(
        "\"{0}\" is not a time. Write \"10 min ago\", \"14:30\", \"yesterday 14:30\", \"2026-12-24 14:30:05\", \
         \"14:30 UTC\", a zxid such as 0x1a, or \"before 0x1a\""
    )]
    Syntax(String),
    #[error("\"{text}\" is in the future: it is {now} now")]
    Future { text: String, now: String },
    #[error(
        "\"{text}\" {why} then. Write \"{before}\" for the clock before the change, or \"{after}\" for the clock after it"
    )]
    Ambiguous { text: String, why: &'static str, before: String, after: String },
}

/// Parses a moment. Times without a zone are in that of `now`.
pub(super) fn parse(text: &str, now: &ZonedDateTime) -> Result<Moment, MomentError> {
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

    let time = match parse_time(&typed, now) {
        Some(Typed::Exact(time)) => time,
        Some(Typed::Local(civil)) => resolve_local(text, civil, now.time_zone())?,
        None => return Err(syntax_error(text)),
    };
    if time > now.timestamp() {
        return Err(MomentError::Future {
            text: text.to_owned(),
            now: now.strftime("%Y-%m-%d %H:%M:%S %Z").to_string(),
        });
    }
    Ok(Moment::Time(time.as_millisecond()))
}

fn syntax_error(text: &str) -> MomentError {
    MomentError::Syntax(text.to_owned())
}

/// Refuses a local time that a change of the clocks repeats or skips.
fn resolve_local(text: &str, civil: DateTime, zone: &TimeZone) -> Result<Timestamp, MomentError> {
    let (why, before, after) = match zone.to_ambiguous_timestamp(civil).offset() {
        AmbiguousOffset::Unambiguous { offset } => {
            return offset.to_timestamp(civil).map_err(|_| syntax_error(text));
        }
        AmbiguousOffset::Fold { before, after } => {
            ("occurs twice, because the clocks go back", before, after)
        }
        AmbiguousOffset::Gap { before, after } => {
            ("never occurs, because the clocks go forward", before, after)
        }
    };

    let with_offset = |offset| {
        let zoned = civil.to_zoned_datetime(TimeZone::fixed(offset));
        let zoned = zoned.map_err(|_| syntax_error(text))?;
        Ok::<_, MomentError>(zoned.strftime("%Y-%m-%d %H:%M:%S%.f%:z").to_string())
    };
    Err(MomentError::Ambiguous {
        text: text.to_owned(),
        why,
        before: with_offset(before)?,
        after: with_offset(after)?,
    })
}

enum Typed {
    Exact(Timestamp),
    /// without an offset
    Local(DateTime),
}

fn parse_time(typed: &str, now: &ZonedDateTime) -> Option<Typed> {
    if let Some(span) = typed.strip_suffix(" ago") {
        let span: Span = span.parse().ok()?;
        return Some(Typed::Exact(now.checked_sub(span).ok()?.timestamp()));
    }

    let yesterday = now.date().yesterday().ok()?;
    if typed == "yesterday" {
        return Some(Typed::Local(yesterday.to_datetime(now.time())));
    }

    let begins_with_clock = typed.find(':').is_some_and(|colon| colon <= 2);
    let (day, rest) = match typed.split_once([' ', 't']) {
        _ if begins_with_clock => (now.date(), typed),
        _ if typed.starts_with("yesterday ") => (yesterday, typed.split_once(' ')?.1),
        _ if typed.starts_with("today ") => (now.date(), typed.split_once(' ')?.1),
        Some((date, rest)) => (date.parse().ok()?, rest),
        None if typed.contains('-') => (typed.parse().ok()?, "00:00"),
        None => return None,
    };

    let zone_at = rest.find(|c: char| !c.is_ascii_digit() && !":.,".contains(c));
    let (clock, zone) = rest.split_at(zone_at.unwrap_or(rest.len()));
    let clock: Time = match clock.find(':') {
        Some(1) => format!("0{clock}").parse().ok()?,
        None if !typed.starts_with(&format!("{day}t")) => return None,
        _ => clock.parse().ok()?,
    };
    if zone.is_empty() {
        return Some(Typed::Local(day.to_datetime(clock)));
    }

    let offset = parse_offset(zone.trim())?;
    let day = if begins_with_clock { offset.to_datetime(now.timestamp()).date() } else { day };
    Some(Typed::Exact(offset.to_timestamp(day.to_datetime(clock)).ok()?))
}

fn parse_offset(zone: &str) -> Option<Offset> {
    if matches!(zone, "utc" | "gmt" | "z") {
        return Some(Offset::UTC);
    }
    let midnight = format!("1970-01-01T00:00{}", zone.to_uppercase());
    let midnight = midnight.parse::<Timestamp>().ok()?;
    Offset::from_seconds(i32::try_from(-midnight.as_second()).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use jiff::tz::offset;

    use super::*;

    #[test]
    fn times_are_read_as_people_type_them() {
        let instant = |text: &str| text.parse::<Timestamp>().unwrap();
        let now = instant("2026-12-24T12:00:00Z").to_zoned_datetime(TimeZone::fixed(offset(2)));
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
            ("11:30 UTC", "2026-12-24T11:30:00Z"),
            ("9:30:05z", "2026-12-24T09:30:05Z"),
            ("6:30-05:00", "2026-12-24T11:30:00Z"),
            ("00:30 +13:00", "2026-12-24T11:30:00Z"),
            ("today 11:30 GMT", "2026-12-24T11:30:00Z"),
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
            let error = parse(typed, &now).unwrap_err().to_string();
            assert!(error.contains("is not a time"), "{typed}: {error}");
        }
        assert_matches!(parse("15:00", &now), Err(MomentError::Future { .. }));
        for typed in ["10:00 CET", "2026-12-20 10:00[Asia/Tokyo]"] {
            assert_eq!(parse(typed, &now), Err(syntax_error(typed)));
        }
    }

    #[test]
    fn repeated_or_skipped_local_time_needs_its_offset() {
        let instant = |text: &str| text.parse::<Timestamp>().unwrap();
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = instant("2026-10-25T12:00:00Z").to_zoned_datetime(zone);
        let error = parse("2:30", &now).unwrap_err().to_string();
        assert!(error.contains("occurs twice"), "{error}");
        let offered = error.split('"').skip(3).step_by(2);
        let offered: Vec<Moment> = offered.map(|text| parse(text, &now).unwrap()).collect();
        let meant = ["2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"];
        assert_eq!(offered, meant.map(|text| Moment::Time(instant(text).as_millisecond())));
        let error = parse("2026-03-29 02:30", &now).unwrap_err().to_string();
        assert!(error.contains("never occurs"), "{error}");
    }
}
