//! Reads the table of the answers that differ from Apache's, to which the manual links.

use crate::servers::Mode;

const TABLE: &str = include_str!("differences.txt");
const HEADER: &str = "| Kafka | request and subject | Apache's answer | our answer | reason |";

/// A subject, with Apache's value and ours.
pub(crate) type Difference = [String; 3];

/// The rows for one release. Each has the patterns for the three parts of a difference.
pub(crate) struct Manual(Vec<[Vec<String>; 3]>);

impl Manual {
    pub(crate) fn read(mode: Mode) -> Self {
        let (_, table) = TABLE.split_once(HEADER).expect("the file has the table");

        let mut rows = Vec::new();
        for line in table.lines().skip(2).take_while(|line| line.starts_with('|')) {
            let cells: Vec<&str> = line.split('|').skip(1).map(str::trim).collect();
            if cells[0].split(", ").any(|release| mode.version().starts_with(release)) {
                rows.push([cells[1], cells[2], cells[3]].map(code_spans));
            }
        }
        Self(rows)
    }

    pub(crate) fn lists(&self, difference: &Difference) -> bool {
        let fits = |(patterns, text): (&Vec<String>, &String)| {
            patterns.iter().any(|pattern| matches(pattern, text))
        };
        self.0.iter().any(|row| row.iter().zip(difference).all(fits))
    }
}

fn code_spans(cell: &str) -> Vec<String> {
    cell.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

/// Returns whether a text fits a pattern, in which `*` stands for any characters.
fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(text) = text.strip_prefix(start) else { return false };
    (0..=text.len()).filter_map(|at| text.get(at..)).any(|end| matches(rest, end))
}

#[test]
fn manual_excuses_only_what_it_lists() {
    let manual = Manual::read(Mode::Nodes);
    let lists = |difference: [&str; 3]| manual.lists(&difference.map(str::to_owned));

    assert!(lists(["DescribeConfigs message.format.version", "absent", "3.0-IV1 (default)"]));
    assert!(!lists(["CreateTopics", "NONE", "TOPIC_ALREADY_EXISTS"]));
    assert!(!lists(["CreateTopics", "NONE", "INVALID_REPLICATION_FACTOR"]));
}
