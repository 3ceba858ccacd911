//! The written record: each group of loads has a section of its own between two comments, which a
//! run replaces; what people wrote around the sections stays. The rows at the top of the page are taken
//! from the sections below.

#![allow(clippy::disallowed_methods, reason = "reads and writes the record")]

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use proto_runtime::format::local_time::LocalTime;

/// The rows at the top: section, load and figure of a table below; how it reads there, and its unit.
const HEADLINES: &[(&str, &str, &str, &str, &str)] = &[
    (
        "zookeeper",
        "idle",
        "resident MiB",
        "`zk-server`, idle: memory",
        "MiB",
    ),
    (
        "zookeeper",
        "get, 64 in flight",
        "CPU us/op",
        "`zk-server`, reads, 64 in flight: CPU time for each",
        "us",
    ),
    (
        "zookeeper",
        "set, 1 in flight",
        "p50 us",
        "`zk-server`, one write at a time, which waits for the disk: median",
        "us",
    ),
    (
        "ensemble",
        "set, 64 in flight",
        "CPU us/op, all servers",
        "three `zk-server`, writes, 64 in flight: CPU time of all three for each",
        "us",
    ),
    (
        "ensemble",
        "leader killed, tickTime=2000",
        "ms to the first write",
        "three `zk-server`, leader killed: time to the next write",
        "ms",
    ),
    (
        "ensemble",
        "1000000 znodes of 100 bytes",
        "resident MiB, the largest server",
        "three `zk-server`, a million znodes: memory of the largest",
        "MiB",
    ),
    (
        "kafka",
        "start",
        "s to first answer",
        "`broker`: start to the first answer",
        "s",
    ),
    (
        "kafka",
        "idle",
        "resident MiB",
        "`broker`, idle: memory",
        "MiB",
    ),
    (
        "kafka",
        "produce 1 KB, 16 in flight",
        "CPU us/request",
        "`broker`, produce 1 KB, 16 in flight: CPU time for each",
        "us",
    ),
    (
        "kafka",
        "produce 64 KB, 4 in flight",
        "CPU s/GB",
        "`broker`, produce 64 KB: CPU time for each GB",
        "s",
    ),
    (
        "steady",
        "5000 records/s to three, 1 partition, internal topics",
        "CPU us/request, all brokers",
        "three `broker`, 5,000 records/s: CPU time of all three for each request",
        "us",
    ),
    (
        "steady",
        "5000 records/s to three, 1 partition, internal topics",
        "p99 ms",
        "three `broker`, 5,000 records/s: p99",
        "ms",
    ),
    (
        "steady",
        "lone produce to three, 1000 partitions",
        "p50 ms",
        "three `broker` with 1,000 partitions, one produce at a time: median",
        "ms",
    ),
    (
        "steady",
        "64 KB at 100 MB/s",
        "p99.9 ms",
        "`broker`, produce 64 KB at 100 MB/s: p99.9",
        "ms",
    ),
    (
        "security",
        "broker, produce 64 KB over TLS",
        "CPU s/GB",
        "`broker`, produce 64 KB over TLS: CPU time for each GB",
        "s",
    ),
    (
        "security",
        "zk-server, 10000 idle TLS clients",
        "resident MB",
        "`zk-server`, 10,000 idle clients with TLS: memory",
        "MB",
    ),
];

/// The table at the top, made of those below.
pub fn headlines(text: &str) -> String {
    let mut table = "| | ours | Apache's |\n| --- | --- | --- |\n".to_owned();
    for (section, load, figure, label, unit) in HEADLINES {
        let begin = format!("| {load} | {figure} | ");
        let rest = text.split(&format!("<!-- {section}: begin -->\n")).nth(1);
        let rows = rest.and_then(|rest| rest.split("<!-- ").next());
        let row = rows.and_then(|rows| rows.lines().find_map(|row| row.strip_prefix(&*begin)));
        let mut values = row.into_iter().flat_map(|row| row.split(" | "));
        let mut next = || values.next()?.parse().ok().map(short);
        if let (Some(ours), Some(java)) = (next(), next()) {
            let _ = writeln!(table, "| {label} | {ours} {unit} | {java} {unit} |");
        }
    }
    table
}

/// Two digits, or all that stand before the point.
fn short(value: f64) -> String {
    let digits = match value {
        value if value >= 9.95 => 0,
        value if value >= 0.995 => 1,
        value if value >= 0.0995 => 2,
        _ => 3,
    };
    format!("{value:.digits$}")
}

/// Puts `table` into the section `name` of the file.
pub fn write(file: &Path, name: &str, table: &str) -> Result<()> {
    let text =
        fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let text = replaced(&text, name, &format!("{}\n\n{table}", provenance()))
        .with_context(|| format!("{} has no section {name}", file.display()))?;
    let text = replaced(&text, "headlines", &headlines(&text)).unwrap_or(text);
    fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))
}

fn replaced(text: &str, name: &str, content: &str) -> Option<String> {
    let (begin, end) = (
        format!("<!-- {name}: begin -->\n"),
        format!("<!-- {name}: end -->"),
    );
    let from = text.find(&begin)? + begin.len();
    let to = from + text[from..].find(&end)?;
    Some(format!("{}{content}{}", &text[..from], &text[to..]))
}

/// Describes when, where and by which command the numbers were measured.
fn provenance() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let cpu = read("/proc/cpuinfo");
    let model = cpu
        .lines()
        .find_map(|line| line.strip_prefix("model name"))
        .map_or("unknown", |rest| rest.trim_start_matches([' ', '\t', ':']));
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let kernel = read("/proc/sys/kernel/osrelease");
    let load = read("/proc/loadavg");
    let load: Vec<&str> = load.split(' ').take(3).collect();
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = LocalTime::from_millis(now.map_or(0, |d| d.as_millis() as i64));
    let mut arguments = String::new();
    let mut all = std::env::args().skip(1);
    while let Some(argument) = all.next() {
        // What the script adds, each with its value.
        if matches!(&*argument, "--binaries" | "--record") {
            all.next();
        } else {
            let _ = write!(arguments, " {argument}");
        }
    }
    format!(
        "{}-{:02}-{:02}, {cores} cores of {model} ({}), Linux {}, load average at the end {}:\n\
         `scripts/bench.sh{arguments}`",
        now.year,
        now.month,
        now.day,
        std::env::consts::ARCH,
        kernel.trim(),
        load.join(" "),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_is_replaced_and_the_rest_stays() {
        let text = "head\n<!-- a: begin -->\nold\n<!-- a: end -->\ntail\n";
        let new = "head\n<!-- a: begin -->\nnew\n<!-- a: end -->\ntail\n";
        assert_eq!(replaced(text, "a", "new\n").as_deref(), Some(new));
        assert_eq!(replaced(text, "b", "new\n"), None);
    }

    #[test]
    fn the_rows_at_the_top_are_those_of_the_tables() {
        let row = "| start | s to first answer | 0.0151 | 5.178 | 0.003 | ours <= 0.1 met |";
        let text = format!("<!-- zookeeper: begin -->\n<!-- kafka: begin -->\n{row}\n");
        let rows = headlines(&text);
        let last = rows.lines().last();
        let expected = "| `broker`: start to the first answer | 0.015 s | 5.2 s |";
        assert_eq!((last, rows.lines().count()), (Some(expected), 3));
        assert_eq!(
            [0.25, 1.0, 9.96, 603.4].map(short),
            ["0.25", "1.0", "10", "603"]
        );
    }
}
