//! Times in a pattern that the user gives (Java: `SimpleDateFormat`).

use proto_runtime::format::local_time::LocalTime;

use crate::errors::Failure;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(String),
    /// a letter of the pattern, and how many of them
    Field(char, usize),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DateFormat(Vec<Part>);

impl DateFormat {
    pub fn new(pattern: &str) -> Result<Self, Failure> {
        let mut parts = Vec::new();
        let mut rest = pattern;
        while let Some(first) = rest.chars().next() {
            if let Some(quoted) = rest.strip_prefix('\'') {
                let Some((text, behind)) = quoted.split_once('\'') else {
                    return Err(Failure::new("Unterminated quote"));
                };
                let text = if text.is_empty() { "'" } else { text };
                parts.push(Part::Text(text.to_owned()));
                rest = behind;
            } else if "GyYMLwWDdFEuaHkKhmsSzZX".contains(first) {
                let behind = rest.trim_start_matches(first);
                parts.push(Part::Field(first, rest.len() - behind.len()));
                rest = behind;
            } else if first.is_ascii_alphabetic() {
                return Err(Failure(format!("Illegal pattern character '{first}'")));
            } else {
                parts.push(Part::Text(first.to_string()));
                rest = &rest[first.len_utf8()..];
            }
        }
        Ok(Self(parts))
    }

    pub fn format_millis(&self, millis: i64) -> String {
        self.format_time(&LocalTime::from_millis(millis))
    }

    fn format_time(&self, time: &LocalTime) -> String {
        let date = time.java_date().to_string();
        let mut words = date.split(' ');
        let day = words.next().unwrap_or_default();
        let month = words.next();
        let shown = self.0.iter().map(|part| {
            let (letter, count) = match part {
                Part::Text(text) => return text.clone(),
                Part::Field(letter, count) => (*letter, *count),
            };
            let number = match letter {
                'G' => return "AD".to_owned(),
                'y' if count == 2 => time.year % 100,
                'y' => time.year,
                'Y' if count == 2 => week_year(time) % 100,
                'Y' => week_year(time),
                'M' | 'L' if count > 2 => return month.unwrap_or_default().to_owned(),
                'M' | 'L' => time.month.into(),
                'w' if week_year(time) > time.year => 1,
                'w' => week(time, day_of_year(time)),
                'W' => week(time, time.day.into()),
                'D' => day_of_year(time),
                'd' => time.day.into(),
                'F' => i64::from((time.day - 1) / 7 + 1),
                'u' => i64::from((time.weekday + 6) % 7 + 1),
                'H' => time.hour.into(),
                'k' => i64::from((time.hour + 23) % 24 + 1),
                'K' => i64::from(time.hour % 12),
                'h' => i64::from((time.hour + 11) % 12 + 1),
                'm' => time.minute.into(),
                's' => time.second.into(),
                'S' => time.millis.into(),
                'a' => return if time.hour < 12 { "AM" } else { "PM" }.to_owned(),
                'E' => return day.to_owned(),
                'Z' | 'X' => return format_zone_offset(time.offset_s, letter, count),
                _ => return time.zone.clone(),
            };
            format!("{number:0count$}")
        });
        shown.collect()
    }
}

fn days_in(year: i64, month: u8) -> i64 {
    match month {
        2 if year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

fn day_of_year(time: &LocalTime) -> i64 {
    let before: i64 = (1..time.month).map(|month| days_in(time.year, month)).sum();
    before + i64::from(time.day)
}

/// The week of a month or year in which this is its `day`th. As in the USA, weeks begin on Sunday, and the first may be
/// short.
fn week(time: &LocalTime, day: i64) -> i64 {
    let first_weekday = (i64::from(time.weekday) + 1 - day).rem_euclid(7);
    (day - 1 + first_weekday) / 7 + 1
}

/// The year to which the week belongs: the next one from the Sunday before its first day on.
fn week_year(time: &LocalTime) -> i64 {
    let saturday = i64::from(time.day) + 6 - i64::from(time.weekday);
    time.year + i64::from(time.month == 12 && saturday > 31)
}

/// `+0100`, or as ISO 8601 has it: `+01`, `+0100`, `+01:00`, `Z`.
fn format_zone_offset(seconds: i32, letter: char, count: usize) -> String {
    let sign = if seconds < 0 { '-' } else { '+' };
    let minutes = seconds.unsigned_abs() / 60;
    let hours = minutes / 60;
    let minutes = minutes % 60;
    match (letter, count) {
        ('X', _) if seconds == 0 => "Z".to_owned(),
        ('X', 1) => format!("{sign}{hours:02}"),
        ('X', 3..) => format!("{sign}{hours:02}:{minutes:02}"),
        _ => format!("{sign}{hours:02}{minutes:02}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_those_of_java() {
        let shown =
            |pattern: &str| DateFormat::new(pattern).unwrap().format_millis(1_797_884_779_083);
        let time = LocalTime::from_millis(1_797_884_779_083);
        let (date, _) =
            time.to_string().split_once(',').map(|(d, m)| (d.to_owned(), m.to_owned())).unwrap();
        assert_eq!(shown("yyyy-MM-dd HH:mm:ss:SSS"), format!("{date}:083"));
        assert_eq!(shown("yy MMM ''d'T'"), format!("26 Dec '{}T", time.day));
        // what Java shows for them in the locale of the USA
        for (year, month, day, weekday, expected) in [
            (2026, 12, 26, 6, "2026 52 4 360 4 6"),
            (2026, 12, 27, 0, "2027 1 5 361 4 7"),
            (2027, 1, 1, 5, "2027 1 1 1 1 5"),
            (2024, 3, 1, 5, "2024 9 1 61 1 5"),
        ] {
            let time = LocalTime { year, month, day, weekday, ..time.clone() };
            let format = DateFormat::new("YYYY w W D F u").unwrap();
            assert_eq!(format.format_time(&time), expected);
        }
        for (seconds, pattern, expected) in [
            (3600, "Z X XXX", "+0100 +01 +01:00"),
            (-5400, "Z XX", "-0130 -0130"),
            (0, "Z X", "+0000 Z"),
        ] {
            let time = LocalTime { offset_s: seconds, ..time.clone() };
            assert_eq!(DateFormat::new(pattern).unwrap().format_time(&time), expected);
        }
        for (pattern, why) in
            [("yyyy-MM-dd'T", "Unterminated quote"), ("b", "Illegal pattern character 'b'")]
        {
            assert_eq!(DateFormat::new(pattern).unwrap_err().0, why);
        }
    }
}
