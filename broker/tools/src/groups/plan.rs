//! Offsets of groups as lines of CSV: what `--export` prints, and what `--from-file` reads, also after a spreadsheet has
//! saved it (Java: `CsvUtils`, `ConsumerGroupService.parseResetPlan`).
#![allow(clippy::disallowed_methods, reason = "reads the plan that the user names")]

use std::collections::BTreeMap;

use kafka_record_tools::errors::Failure;
use proto::java::config_lint::Stray;
use proto::java::text::{decode, trim};
use proto_client::kafka_client::offsets::TopicPartition;

pub(super) type Offsets = BTreeMap<TopicPartition, i64>;
pub(super) type Plan = BTreeMap<String, Offsets>;

/// Spreadsheets write semicolons where the comma is the decimal sign.
const SEPARATORS: [char; 3] = [',', ';', '\t'];

/// Titles of the columns, as the tool itself prints them and as people name them.
const TITLES: [(Column, &[&str]); 4] = [
    (Column::Group, &["group", "groupid", "consumergroup"]),
    (Column::Topic, &["topic", "topicname"]),
    (Column::Partition, &["partition"]),
    (Column::Offset, &["offset", "newoffset", "currentoffset"]),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Column {
    Group,
    Topic,
    Partition,
    Offset,
}

fn quote_cell(text: &str) -> String {
    if text.contains(['"', ',', '\n']) {
        return format!("\"{}\"", text.replace('"', "\"\""));
    }
    text.to_owned()
}

pub(super) fn format_csv(results: &Plan, one_group: bool) -> String {
    let mut out = String::new();
    for (group, offsets) in results {
        for ((topic, partition), offset) in offsets {
            if !one_group {
                out.push_str(&quote_cell(group));
                out.push(',');
            }
            out.push_str(&format!("{},{partition},{offset}\n", quote_cell(topic)));
        }
    }
    out
}

pub(super) fn read_plan(path: &str, groups: &[String]) -> Result<Plan, Failure> {
    let text = std::fs::read(path).map_err(|e| Failure(format!("{path}: {e}")))?;
    parse(&decode(&text), groups)
        .map_err(|(line, why)| Failure(format!("{path}, line {line}: {why}")))
}

/// Lines of `topic,partition,offset` for the one group, or with the group in front; else the number of the first line that is
/// neither, and why.
fn parse(text: &str, groups: &[String]) -> Result<Plan, (usize, String)> {
    let mut plan = Plan::new();
    let mut titles = None;
    let text = text.replace("\r\n", "\n");
    // a carriage return alone ends the lines of old spreadsheets
    for (at, row) in text.split(['\n', '\r']).enumerate() {
        // Excel's own first line, and rows of empty cells
        let is_empty = row.chars().all(|c| c <= ' ' || SEPARATORS.contains(&c) || c == '"');
        if is_empty || at == 0 && row.starts_with("sep=") {
            continue;
        }

        if plan.is_empty() && titles.is_none() {
            titles = parse_header(row);
            if titles.is_some() {
                continue;
            }
        }

        let read = match &titles {
            Some((separator, columns)) => parse_row_by_header(row, *separator, columns, groups),
            None => parse_row_by_position(row, groups),
        };
        let (group, partition, offset) = read.map_err(|why| (at + 1, why))?;
        let offsets = plan.entry(group).or_default();
        match offsets.insert(partition, offset) {
            Some(before) if before != offset => {
                let why = format!(
                    "'{row}' sets a partition again, which an earlier line sets to {before}"
                );
                return Err((at + 1, why));
            }
            _ => {}
        }
    }
    Ok(plan)
}

/// The separator and the columns of a line of titles.
fn parse_header(row: &str) -> Option<(char, Vec<Option<Column>>)> {
    let column = |title: &String| {
        let letters = title.chars().filter(char::is_ascii_alphabetic);
        let title: String = letters.collect::<String>().to_ascii_lowercase();
        let mut known = TITLES.iter();
        known.find(|(_, titles)| titles.contains(&&*title)).map(|(column, _)| *column)
    };
    SEPARATORS.into_iter().find_map(|separator| {
        let columns: Vec<Option<Column>> =
            split_cells(row, separator)?.iter().map(column).collect();
        let needed = [Column::Topic, Column::Partition, Column::Offset];
        let has_all = needed.iter().all(|one| {
            let times = columns.iter().filter(|column| **column == Some(*one));
            times.count() == 1
        });
        has_all.then_some((separator, columns))
    })
}

type Row = (String, TopicPartition, i64);

fn parse_row_by_header(
    row: &str,
    separator: char,
    columns: &[Option<Column>],
    groups: &[String],
) -> Result<Row, String> {
    let cells = split_cells(row, separator).ok_or_else(|| bad_row_message(row))?;
    let cell = |column: Column| {
        let at = columns.iter().position(|one| *one == Some(column))?;
        cells.get(at).map(String::as_str)
    };
    let group = match (cell(Column::Group), groups) {
        (Some(group), _) => group,
        (None, [group]) => group,
        (None, _) => return Err(format!("'{row}' has no group")),
    };

    let value = |column| cell(column).ok_or_else(|| bad_row_message(row));
    let rest = [value(Column::Topic)?, value(Column::Partition)?, value(Column::Offset)?];
    offset_of(group, rest)
}

fn parse_row_by_position(row: &str, groups: &[String]) -> Result<Row, String> {
    for separator in SEPARATORS {
        let Some(mut cells) = split_cells(row, separator) else {
            continue;
        };

        // as Java's reader has it, a comma may end the line
        if cells.len() > 3 && cells.last().is_some_and(String::is_empty) {
            cells.pop();
        }

        let cells: Vec<&str> = cells.iter().map(String::as_str).collect();
        match (&cells[..], groups) {
            ([topic, partition, offset], [group]) => {
                return offset_of(group, [topic, partition, offset]);
            }
            ([group, topic, partition, offset], _) => {
                return offset_of(group, [topic, partition, offset]);
            }
            _ => {}
        }
    }
    Err(bad_row_message(row))
}

fn bad_row_message(row: &str) -> String {
    format!("'{row}' is not [group,]topic,partition,offset")
}

fn offset_of(group: &str, [topic, partition, offset]: [&str; 3]) -> Result<Row, String> {
    let unread = |what: &str, text: &str| {
        let why = match Stray::find(text) {
            Some(stray) => format!(": it has {stray}"),
            // its last digits are gone
            None if text.contains(['E', 'e']) && text.starts_with(|c: char| c.is_ascii_digit()) => {
                ": a spreadsheet has rounded it, export the offsets again".to_owned()
            }
            None => String::new(),
        };
        format!("the {what} '{text}' is not a whole number{why}")
    };

    // so do programs write whole numbers that know fractions alone
    let bare = |text| str::strip_suffix(text, ".0").unwrap_or(text);
    let index = bare(partition).parse();
    let index = index.map_err(|_| unread("partition", partition))?;
    let number = bare(offset).parse();
    let number = number.map_err(|_| unread("offset", offset))?;
    Ok((group.to_owned(), (topic.into(), index), number))
}

/// The cells of a line of CSV; `None` when a quote has no end.
fn split_cells(row: &str, separator: char) -> Option<Vec<String>> {
    let mut cells = vec![String::new()];
    let mut quoted = false;
    let mut chars = row.chars().peekable();
    while let Some(c) = chars.next() {
        let cell = cells.last_mut()?;
        match c {
            '"' if quoted && chars.peek() == Some(&'"') => {
                chars.next();
                cell.push('"');
            }
            '"' => quoted = !quoted,
            c if c == separator && !quoted => cells.push(String::new()),
            _ => cell.push(c),
        }
    }

    let trimmed = |cell: String| trim(&cell).to_owned();
    (!quoted).then(|| cells.into_iter().map(trimmed).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_comes_back_as_it_was_exported() {
        let offsets = Offsets::from([(("t".into(), 0), 5), (("t".into(), 1), 6)]);
        let plan = BTreeMap::from([("a,\"b".to_owned(), offsets)]);
        let several = format_csv(&plan, false);
        assert_eq!(several, "\"a,\"\"b\",t,0,5\n\"a,\"\"b\",t,1,6\n");
        assert_eq!(parse(&several, &[]), Ok(plan.clone()));
        let one = format_csv(&plan, true);
        assert_eq!(parse(&one, &["a,\"b".to_owned()]), Ok(plan));
    }

    #[test]
    fn files_of_spreadsheets_are_read() {
        let group = ["g".to_owned()];
        let expected = parse("t,0,5\nt,1,6\n", &group).unwrap();
        assert_eq!(expected["g"].len(), 2);
        for text in [
            "t,0,5,\r\nt,1,6,\r\n",
            "t;0;5\r\nt;1;6\r\n;;\r\n",
            "t\t0\t5\nt\t1\t6\n",
            "t,0,5\rt,1,6\r",
            "t,0.0,5.0\nt,1.0,6.0",
            "sep=;\n\"t\";\"0\";\"5\"\ng;t;1;6",
            "topic,partition,offset\nt,0,5\nt,1,6",
            "GROUP;TOPIC;PARTITION;NEW-OFFSET;LAG\ng;t;0;5;1\ng;t;1;6;0",
            "Offset,Partition,Topic\n5,0,t\n6,1,t",
        ] {
            assert_eq!(parse(text, &group).as_ref(), Ok(&expected), "{text}");
        }
    }

    #[test]
    fn invalid_row_is_named_with_its_line() {
        let group = ["g".to_owned()];
        for (text, line, part) in [
            ("t,0,1\nt,0", 2, "'t,0' is not [group,]topic,partition,offset"),
            ("t,0,1,,", 1, "the offset '' is not"),
            ("Thema,Partition,Offset\nt,0,1", 1, "'Partition' is not a whole number"),
            ("t;0;1,5", 1, "the offset '1,5' is not a whole number"),
            ("t,0,1.2E+09", 1, "a spreadsheet has rounded it"),
            ("t,0,\u{a0}5", 1, "a no-break space (U+00A0)"),
            ("t,0,1\nt,0,2", 2, "sets a partition again"),
        ] {
            let (at, why) = parse(text, &group).unwrap_err();
            assert!(at == line && why.contains(part), "{text}: {at} {why}");
        }
    }
}
