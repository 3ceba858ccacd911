//! The records that a URL asks for.

use jiff::tz::TimeZone;
use jiff::{Timestamp, civil};
use proto_runtime::format::text::format_name;

use super::Cursor;
use super::field::Format;

/// The parameters as they were typed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Selection {
    pub(super) partition: String,
    pub(super) offset: String,
    pub(super) before: String,
    pub(super) time: String,
    pub(super) cursor: String,
    pub(super) format: Format,
    /// only the record at `offset`, with more of its bytes
    pub(super) is_single: bool,
    /// the page updates itself
    pub(crate) is_live: bool,
    /// the number of the records instead of the records
    pub(super) is_count: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// the newest records below this offset
    Before(i64),
    Offset(i64),
    /// milliseconds since 1970
    Time(i64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// `None`: all
    pub partition: Option<i32>,
    pub start: Start,
    pub cursor: Option<Cursor>,
    pub is_single: bool,
    pub is_live: bool,
    pub is_count: bool,
}

impl Selection {
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        let value = value.trim().to_owned();
        match name {
            "partition" => self.partition = value,
            "offset" => self.offset = value,
            "before" => self.before = value,
            "time" => self.time = value,
            "format" => self.format = Format::from_name(&value),
            "single" => self.is_single = true,
            "cursor" => self.cursor = value,
            "live" => self.is_live = true,
            "count" => self.is_count = true,
            _ => {}
        }
    }

    /// Names and values that [`Self::set`] reads as this selection.
    pub(crate) fn parameters(&self) -> Vec<(&'static str, String)> {
        let format = match self.format {
            Format::Auto => "",
            format => format.name(),
        };
        let all = [
            ("partition", self.partition.as_str()),
            ("offset", &self.offset),
            ("before", &self.before),
            ("time", &self.time),
            ("cursor", &self.cursor),
            ("format", format),
            ("live", if self.is_live { "1" } else { "" }),
            ("count", if self.is_count { "1" } else { "" }),
            ("single", if self.is_single { "1" } else { "" }),
        ];
        let given = all.into_iter().filter(|(_, value)| !value.is_empty());
        given.map(|(name, value)| (name, value.to_owned())).collect()
    }

    /// The error is a sentence for the user.
    pub fn parse(&self, now_ms: i64) -> Result<Wanted, String> {
        let start = match (self.offset.as_str(), self.time.as_str(), self.before.as_str()) {
            ("", "", "") => Start::Before(i64::MAX),
            (offset, "", "") => Start::Offset(parse_number(offset, "an offset")?),
            ("", "", offset) => Start::Before(parse_number(offset, "an offset")?),
            ("", time, "") => {
                let ms = parse_time(time, now_ms, &TimeZone::system());
                Start::Time(ms.map(|ms| ms.max(0)).ok_or_else(|| {
                    let time = format_name(time);
                    format!("'{time}' is not a time: write 13:08, 2026-11-21 13:08:14, or milliseconds since 1970.")
                })?)
            }
            _ => return Err("Give an offset or a time, not both.".to_owned()),
        };

        let partition = Some(self.partition.as_str()).filter(|text| !text.is_empty());
        let partition = partition.map(|text| parse_number(text, "the number of a partition"));
        let cursor = Some(self.cursor.as_str()).filter(|text| !text.is_empty()).map(|text| {
            Cursor::parse(text).ok_or_else(|| format!("'{}' is not a cursor.", format_name(text)))
        });
        let Self { is_single, is_live, is_count, .. } = *self;
        let partition = partition.transpose()?;
        let cursor = cursor.transpose()?;
        Ok(Wanted { partition, start, cursor, is_single, is_live, is_count })
    }
}

/// Accepts the commas with which the page prints numbers.
fn parse_number<T: TryFrom<u64>>(text: &str, noun: &str) -> Result<T, String> {
    let number = text.replace(',', "").parse::<u64>().ok();
    let number = number.and_then(|number| number.try_into().ok());
    number.ok_or_else(|| format!("'{}' is not {noun}.", format_name(text)))
}

/// A time without a zone is in `zone`. One without a date is the last such moment.
fn parse_time(text: &str, now_ms: i64, zone: &TimeZone) -> Option<i64> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        // A smaller number is more likely a year, or seconds.
        return text.parse().ok().filter(|ms| *ms == 0 || *ms >= 100_000_000_000);
    }
    if let Ok(moment) = text.parse::<Timestamp>() {
        return Some(moment.as_millisecond());
    }

    let to_ms = |local| Some(zone.to_timestamp(local).ok()?.as_millisecond());
    if let Ok(local) = text.parse::<civil::DateTime>() {
        return to_ms(local);
    }

    let padding = if text.find(':')? == 1 { "0" } else { "" };
    let clock: civil::Time = format!("{padding}{text}").parse().ok()?;
    let today = zone.to_datetime(Timestamp::from_millisecond(now_ms).ok()?).date();
    let past = to_ms(today.to_datetime(clock)).filter(|ms| *ms <= now_ms);
    past.or_else(|| to_ms(today.yesterday().ok()?.to_datetime(clock)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_type_them() {
        // 2023-11-14 22:13:20 UTC
        let now_ms = 1_700_000_000_000;
        let zone = TimeZone::fixed(jiff::tz::offset(1));
        let seconds_ago = |text| parse_time(text, now_ms, &zone).map(|ms| (now_ms - ms) / 1000);
        for text in ["23:13", "2023-11-14 23:13", "2023-11-14T22:13:00Z", "1699999980000"] {
            assert_eq!(seconds_ago(text), Some(20), "{text}");
        }
        assert_eq!(seconds_ago("23:14:20"), Some(86_400 - 60));
        assert_eq!(seconds_ago("9:13:20"), Some(14 * 3600));
        assert_eq!(seconds_ago("2023-11-14"), Some(23 * 3600 + 800));
        for text in ["noon", "25:00", "2023", "1700000000", "-5"] {
            assert_eq!(seconds_ago(text), None, "{text}");
        }
    }
}
