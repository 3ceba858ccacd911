//! The content of one page: findings, facts, curves, records and tables. HTML and JSON are both made from it.

use proto_runtime::process::clock::now_ms;
use proto_status::findings::backups::LastBackup;
use proto_status::findings::{Finding, Level};
use proto_status::history::Entry;

use super::Subject;
use super::chart::Chart;
use super::records::Listing;
use super::table::Table;

/// One value of a table or a fact.
#[derive(Debug, Clone)]
pub enum Cell {
    Unknown,
    Text(String),
    /// an address, a path or an id
    Code(String),
    Names(Vec<String>),
    Number(i64),
    /// a count of the user's things and one of internal things; JSON has their sum
    Total {
        own: usize,
        internal: usize,
    },
    Bytes(u64),
    /// milliseconds since 1970
    Time(i64),
    /// text and target
    Link(String, String),
    State(Level, &'static str),
    /// a state whose value in JSON is less exact than its label, because programs compare the value
    LabelledState {
        level: Level,
        label: &'static str,
        value: &'static str,
    },
    /// brokers, each with whether it is in sync
    Replicas(Vec<(i32, bool)>),
    Disk {
        free: u64,
        total: u64,
    },
}

impl Cell {
    pub fn text(text: &str) -> Self {
        Self::Text(text.to_owned())
    }

    pub fn count(count: usize) -> Self {
        Self::Number(i64::try_from(count).unwrap_or(i64::MAX))
    }

    pub fn number(number: Option<i64>) -> Self {
        number.map_or(Self::Unknown, Self::Number)
    }

    pub fn bytes(bytes: Option<u64>) -> Self {
        bytes.map_or(Self::Unknown, Self::Bytes)
    }

    pub fn time(ms: Option<i64>) -> Self {
        ms.map_or(Self::Unknown, Self::Time)
    }

    pub fn topic(name: &str) -> Self {
        Self::Link(name.to_owned(), Subject::Topic(name.to_owned()).href())
    }

    /// A link to a broker. A negative id stands for none.
    pub fn broker(id: i32) -> Self {
        match id {
            ..0 => Self::Unknown,
            _ => Self::Link(id.to_string(), Subject::Broker(id.to_string()).href()),
        }
    }
}

/// One entry of a tree.
#[derive(Debug, Clone, Default)]
pub struct Branch {
    pub name: String,
    pub href: String,
    /// `None`: the number is not public
    pub child_count: Option<usize>,
    /// the children that are shown
    pub children: Vec<Branch>,
    /// the subject of the page
    pub is_current: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Page {
    /// empty on the overview
    pub title: String,
    /// text and target of the links to the pages above this one
    pub parents: Vec<(String, String)>,
    /// text and target of the links to the other pages of the same subject
    pub tabs: Vec<(&'static str, String)>,
    pub tree: Option<Branch>,
    /// the verdict if there is no finding
    pub summary: Option<String>,
    pub findings: Vec<Finding>,
    /// remarks on what the page leaves out
    pub notes: Vec<String>,
    pub facts: Vec<(&'static str, Cell)>,
    /// the content of a znode
    pub data: Option<String>,
    pub charts: Vec<Chart>,
    /// a remark on what the charts leave out
    pub chart_note: Option<String>,
    /// the events that the charts mark, and the id of their table
    pub(super) marks: (Vec<Entry>, &'static str),
    pub records: Option<Listing>,
    pub tables: Vec<Table>,
    /// the viewer may not see the subject
    pub is_forbidden: bool,
    /// the subject does not exist
    pub is_missing: bool,
}

impl Page {
    pub fn add_last_backup(&mut self) {
        let Some(last) = LastBackup::read() else { return };
        self.facts.push(("Last backup", Cell::Time(now_ms() - last.age_ms)));
        if last.missed_interval_ms.is_some() {
            self.findings.push(last.finding());
        }
    }

    pub fn titled(title: String) -> Self {
        Self { title, ..Self::default() }
    }

    /// The page of a subject that does not exist.
    pub fn missing(title: String, note: &str) -> Self {
        Self { notes: vec![note.to_owned()], is_missing: true, ..Self::titled(title) }
    }

    /// The page of a subject that the viewer may not see.
    pub fn forbidden(title: String, note: String) -> Self {
        Self { notes: vec![note], is_forbidden: true, ..Self::titled(title) }
    }

    /// Adds a table, unless it has no rows.
    pub fn add(&mut self, table: Table) {
        if table.total > 0 {
            self.tables.push(table);
        }
    }

    /// Adds a chart, unless it has no lines.
    pub fn add_chart(&mut self, chart: Chart) {
        if !chart.lines.is_empty() {
            self.charts.push(chart);
        }
    }

    /// The first finding, else the summary.
    pub(super) fn verdict(&self) -> Option<(Level, &str)> {
        match self.findings.first() {
            Some(worst) => Some((worst.level, worst.headline())),
            None => Some((Level::Ok, self.summary.as_deref()?)),
        }
    }
}
