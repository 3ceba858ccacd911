//! Tables as the group tools of Kafka 4 print them.

use std::collections::BTreeMap;

use proto::kafka::Str;

/// The cell of a value that is not known.
pub(crate) const MISSING: &str = "-";

/// A column: its title, its least width, and whether it is printed.
pub(crate) type Column = (&'static str, usize, bool);

/// Formats the titles and the rows, after an empty line.
pub(crate) fn format_table<const N: usize>(
    columns: [Column; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    let titles = columns.map(|(title, ..)| title.to_owned());
    let lines: Vec<[String; N]> = [titles].into_iter().chain(rows).collect();
    let width = |at: usize| {
        let cells = lines.iter().map(|line| line[at].chars().count());
        (at, cells.fold(columns[at].1, usize::max))
    };
    let shown: Vec<(usize, usize)> = (0..N).filter(|at| columns[*at].2).map(width).collect();
    let mut out = String::from("\n");

    for line in &lines {
        let cells = shown.iter().map(|&(at, width)| {
            let padding = width - line[at].chars().count();
            format!("{}{}", line[at], " ".repeat(padding))
        });
        out += cells.collect::<Vec<_>>().join(" ").trim_end();
        out.push('\n');
    }
    out
}

/// Formats an offset, an epoch or a lag. Brokers answer -1 for one that is not known.
pub(super) fn format_known(number: impl Into<i64>) -> String {
    match number.into() {
        ..0 => MISSING.to_owned(),
        number => number.to_string(),
    }
}

/// Formats partitions as `a:0,1;b:2`.
pub(super) fn format_partitions(partitions: &[(Str, i32)]) -> String {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions {
        topics.entry(topic).or_default().push(*index);
    }

    let topics = topics.into_iter().map(|(topic, mut indexes)| {
        indexes.sort_unstable();
        let indexes: Vec<String> = indexes.iter().map(i32::to_string).collect();
        format!("{topic}:{}", indexes.join(","))
    });
    match partitions {
        [] => MISSING.to_owned(),
        _ => topics.collect::<Vec<_>>().join(";"),
    }
}
