//! Lengths of time in ISO 8601, as `java.time.Duration.parse` reads them.

/// Milliseconds of `PnDTnHnMn.nS`. Each number may have a sign, and the whole too.
pub fn parse_duration(text: &str) -> Option<i64> {
    let upper = text.to_ascii_uppercase();
    let (sign, rest) = match upper.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, upper.strip_prefix('+').unwrap_or(&upper)),
    };
    let rest = rest.strip_prefix('P')?;
    let (date, time) = match rest.split_once('T') {
        Some((_, "")) => return None,
        Some((date, time)) => (date, time),
        None => (rest, ""),
    };
    if date.is_empty() && time.is_empty() {
        return None;
    }

    let mut total: i64 = 0;
    if !date.is_empty() {
        let days: i64 = date.strip_suffix('D')?.parse().ok()?;
        total = days.checked_mul(86_400_000)?;
    }

    let mut left = time;
    for (unit, size) in [('H', 3_600_000), ('M', 60_000)] {
        if let Some((number, rest)) = left.split_once(unit) {
            let number: i64 = number.parse().ok()?;
            total = total.checked_add(number.checked_mul(size)?)?;
            left = rest;
        }
    }

    if !left.is_empty() {
        let number = left.strip_suffix('S')?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        if fraction.len() > 9 || !fraction.bytes().all(|b| b.is_ascii_digit()) {
            return None;
        }
        let seconds: i64 = whole.parse().ok()?;
        let millis: i64 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
        let millis = if whole.starts_with('-') { -millis } else { millis };
        total = total.checked_add(seconds.checked_mul(1000)?.checked_add(millis)?)?;
    }
    total.checked_mul(sign)
}
