//! Times as the flags of `kafka-consumer-groups` write them (Java: `Utils.getDateTime`,
//! `Duration.parse`), and shorter where that is clear: `7d`, `2026-12-20T10:00`.

use broker_common::config::duration::parse_duration;
use jiff::civil::DateTime;
use kafka_record_tools::errors::Failure;
use proto::java::config_lint::{Unit, intended_number};

/// Milliseconds since 1970 of `yyyy-MM-ddTHH:mm:ss.SSS`, with a zone (`Z`, `+02`, `+0200`,
/// `+02:00`) or in UTC. Seconds and their parts may be left out.
pub(super) fn parse_date_time(text: &str) -> Result<i64, Failure> {
    const EXAMPLE: &str = "(write 2026-12-20T10:00:00.000)";

    let unparseable = || {
        Failure::new(format!("java.text.ParseException: Unparseable date: \"{text}\" {EXAMPLE}"))
    };
    let Some((date, time)) = text.split_once(['T', ' ']) else {
        return Err(Failure::new(format!(
            "java.text.ParseException: Error parsing timestamp. It does not contain a 'T' according to ISO8601 format \
             {EXAMPLE}"
        )));
    };

    let at = time.find(['Z', '+', '-']).unwrap_or(time.len());
    let (clock, zone) = time.split_at(at);
    let numbers = |text: &str, separator: char| -> Option<Vec<i64>> {
        text.split(separator)
            .map(|n| {
                let digits = !n.is_empty() && n.len() < 7 && n.bytes().all(|b| b.is_ascii_digit());
                digits.then(|| n.parse().ok())?
            })
            .collect()
    };

    let date = numbers(date, '-').ok_or_else(unparseable)?;
    let (whole, fraction) = clock.split_once('.').unwrap_or((clock, "0"));
    let mut clock = numbers(whole, ':').ok_or_else(unparseable)?;
    if clock.len() == 2 && !time.contains('.') {
        clock.push(0);
    }

    let millis = numbers(fraction, '.').ok_or_else(unparseable)?;
    let offset = zone_offset(zone).ok_or_else(unparseable)?;
    let (&[year, month, day], &[hour, minute, second], &[millis]) =
        (&date[..], &clock[..], &millis[..])
    else {
        return Err(unparseable());
    };

    if millis >= 1000 {
        return Err(unparseable());
    }
    let seconds = utc_seconds(year, [month, day, hour, minute, second]);
    Ok((seconds.ok_or_else(unparseable)? - offset) * 1000 + millis)
}

/// Seconds east of Greenwich.
fn zone_offset(zone: &str) -> Option<i64> {
    if zone.is_empty() || zone == "Z" {
        return Some(0);
    }

    let (sign, rest) = match zone.split_at_checked(1)? {
        ("+", rest) => (1, rest),
        ("-", rest) => (-1, rest),
        _ => return None,
    };
    let digits = rest.replacen(':', "", 1);
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }

    let (hours, minutes): (i64, i64) = match digits.len() {
        2 => (digits.parse().ok()?, 0),
        4 => (digits[..2].parse().ok()?, digits[2..].parse().ok()?),
        _ => return None,
    };
    (hours < 24 && minutes < 60).then_some(sign * (hours * 3600 + minutes * 60))
}

/// Seconds since 1970 of a year, and of month, day, hour, minute and second. `None` if the calendar has no such time.
fn utc_seconds(year: i64, parts: [i64; 5]) -> Option<i64> {
    // Java's years continue after jiff's last one, and the calendar repeats after 400 years.
    const CYCLE_SECONDS: i64 = 146_097 * 86_400;
    const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
    let [month, day, hour, minute, second] = parts.map(|part| i8::try_from(part).unwrap_or(-1));
    let time = DateTime::new((year % 400) as i16, month, day, hour, minute, second, 0).ok()?;
    Some(time.duration_since(EPOCH).as_secs() + year / 400 * CYCLE_SECONDS)
}

/// Milliseconds of `PnDTnHnMn.nS`; each number may have a sign, and the whole too. Without the `P`: `7d`, `12h`.
pub(super) fn duration_ms(text: &str) -> Result<i64, Failure> {
    if let Some(ms) = parse_duration(text) {
        return Ok(ms);
    }

    let short = intended_number(text, Unit::Time(1.0));
    match short {
        Some(ms) if text.ends_with(char::is_alphabetic) => {
            let seconds = ms / 1000;
            tracing::warn!(
                "{text} is taken for {seconds} seconds; Kafka's own tool wants a form like P7D or PT12H"
            );
            Ok(ms)
        }
        _ => Err(Failure::new(format!(
            "Text cannot be parsed to a Duration (write P7D for 7 days, PT12H for 12 hours, instead of {text})"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates() {
        let at = |s: &str| parse_date_time(s).ok();
        assert_eq!(at("1970-01-01T00:00:00.000"), Some(0));
        assert_eq!(at("2026-11-21T14:00:00.500Z"), Some(1_795_269_600_500));
        assert_eq!(at("2026-11-21T14:00:00.500+02:00"), Some(1_795_262_400_500));
        assert_eq!(at("2026-11-21T14:00:00.500-0130"), Some(1_795_275_000_500));
        assert_eq!(at("2024-02-29T00:00:00.000+01"), Some(1_709_161_200_000));
        assert_eq!(at("10000-01-01T00:00"), Some(253_402_300_800_000));
        for shorter in ["2026-11-21T14:00:00Z", "2026-11-21T14:00", "2026-11-21 14:00:00"] {
            assert_eq!(at(shorter), Some(1_795_269_600_000), "{shorter}");
        }
        for bad in [
            "2026-02-29T00:00:00.000",
            "2026-11-21",
            "2026-11-21T14:00.500",
            "2026-11-21T14",
            "2026-11-21T24:00:00.000",
            "2026-11-21T23:59:60.000",
            "2100-02-29T00:00",
            "T",
            "2026-11-21T14:00:00.500+é9",
        ] {
            assert_eq!(at(bad), None, "{bad}");
        }
    }

    #[test]
    fn durations() {
        let ms = |s: &str| duration_ms(s).ok();
        assert_eq!(ms("PT0S"), Some(0));
        assert_eq!(ms("P1DT2H3M4.5S"), Some(93_784_500));
        assert_eq!(ms("-PT1M"), Some(-60_000));
        assert_eq!(ms("PT-1.5S"), Some(-1500));
        assert_eq!((ms("7d"), ms("12 h"), ms("90s")), (ms("P7D"), ms("PT12H"), ms("PT90S")));
        let why = duration_ms("soon").unwrap_err().0;
        assert!(why.contains("write P7D") && why.contains("soon"), "{why}");
        for bad in ["P", "PT", "7", "P1H", "PT1D", "PT1.1234567890S", "P99999999999999999D"] {
            assert_eq!(ms(bad), None, "{bad}");
        }
    }
}
