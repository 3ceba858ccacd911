//! Numbers, sizes, times and users' names as the page prints them.

use proto::escape;
use proto_runtime::format::local_time::LocalTime;

/// `1,234,567`
pub(super) fn format_thousands(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut text = String::from(if number < 0 { "-" } else { "" });
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at) % 3 == 0 {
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

/// `512 B`, `1.5 MiB`, `27 GiB`
pub fn size(bytes: u64) -> String {
    let units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let power = bytes.max(1).ilog2() / 10;
    let tenths = (u128::from(bytes) * 10) >> (power * 10);
    let unit = units[power as usize];
    match power > 0 && tenths < 100 {
        true => format!("{}.{} {unit}", tenths / 10, tenths % 10),
        false => format!("{} {unit}", tenths / 10),
    }
}

/// The local time of day, with the date unless it is today's.
pub(super) fn format_clock(ms: i64, now_ms: i64) -> String {
    let (at, now) = (LocalTime::from_millis(ms), LocalTime::from_millis(now_ms));
    let time = format!("{:02}:{:02}:{:02}", at.hour, at.minute, at.second);
    match (at.year, at.month, at.day) == (now.year, now.month, now.day) {
        true => time,
        false => format!("{}-{:02}-{:02} {time}", at.year, at.month, at.day),
    }
}

/// `3 min ago`
pub(super) fn format_age(ms: i64, now_ms: i64) -> String {
    let seconds = now_ms.abs_diff(ms) / 1000;
    let span = match seconds {
        ..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    };
    match ms > now_ms && seconds > 0 {
        true => format!("in {span}"),
        false => format!("{span} ago"),
    }
}

/// A command for the machine with this name. `HOST` stands for a name that is unknown or not safe.
pub(super) fn on_host(host: Option<&str>, command: &str) -> String {
    match escape::name_or(host.unwrap_or_default(), "HOST") {
        host if host == "localhost" || host.starts_with("127.") => command.to_owned(),
        host => format!("ssh {host} {command}"),
    }
}

/// The command that shows whether a machine is on the network.
pub(super) fn ping_command(host: &str) -> String {
    format!("ping -c 3 {}", escape::name_or(host, "HOST"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_sizes_are_short() {
        let numbers = [0, 999, 1000, -1_234_567].map(format_thousands);
        assert_eq!(numbers, ["0", "999", "1,000", "-1,234,567"]);
        let sizes = [0, 1023, 1536, 27 << 30, u64::MAX].map(size);
        assert_eq!(sizes, ["0 B", "1023 B", "1.5 KiB", "27 GiB", "15 EiB"]);
    }

    #[test]
    fn only_plain_host_names_get_into_commands() {
        assert_eq!(on_host(Some("pi-node13"), "df"), "ssh pi-node13 df");
        for host in ["a;reboot", "-oProxyCommand=x", "$(x)", ""] {
            assert_eq!(on_host(Some(host), "df"), "ssh HOST df");
        }
        assert_eq!(on_host(Some("localhost"), "df"), "df");
    }
}
