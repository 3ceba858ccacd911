//! The content of one page: findings, facts and tables. HTML and JSON are both made from it.

use super::query::{Query, Subject};
use crate::findings::{Finding, Level};

/// Rows of a table on one page.
const PAGE_ROWS: usize = 100;
/// Rows of a table on the overview.
const OVERVIEW_ROWS: usize = 10;

/// One value of a table or a fact.
#[derive(Debug, Clone)]
pub enum Cell {
    Unknown,
    Text(String),
    /// an address, a path or an id
    Code(String),
    Number(i64),
    Bytes(u64),
    /// milliseconds since 1970
    Time(i64),
    /// text and target
    Link(String, String),
    State(Level, &'static str),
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

/// The rows of a list that one page shows.
#[derive(Debug, Clone)]
pub struct Table {
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    pub(super) columns: &'static [&'static str],
    pub(super) rows: Vec<Vec<Cell>>,
    /// rows of the list before the first one here
    pub(super) skipped: usize,
    /// rows of the list
    pub(super) total: usize,
    /// text and target of the links to further rows
    pub(super) links: Vec<(&'static str, String)>,
}

impl Table {
    /// Calls `row` for the rows that `query` selects from a list of `total`.
    pub fn new(
        query: &Query,
        (id, title): (&'static str, &'static str),
        columns: &'static [&'static str],
        total: usize,
        row: &dyn Fn(usize) -> Vec<Cell>,
    ) -> Self {
        let is_selected = query.table.as_deref() == Some(id);
        let is_preview = query.subject == Subject::Overview && !is_selected;
        let rows = if is_preview { OVERVIEW_ROWS } else { PAGE_ROWS };
        let pages = total.div_ceil(rows).max(1);
        let page = if is_selected {
            query.page.min(pages)
        } else {
            1
        };
        let mut links = Vec::new();
        if page > 1 {
            links.push(("Previous", query.href_of(id, page - 1)));
        }
        if page < pages {
            links.push(match is_preview {
                true => ("Show all", query.href_of(id, 1)),
                false => ("Next", query.href_of(id, page + 1)),
            });
        }
        let skipped = (page - 1) * rows;
        Self {
            id,
            title,
            columns,
            rows: (skipped..total.min(skipped + rows)).map(row).collect(),
            skipped,
            total,
            links,
        }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Page {
    /// empty on the overview
    pub title: String,
    /// text and target of the links to the pages above this one
    pub parents: Vec<(String, String)>,
    /// the link to the history, where the page does not include it
    pub history_href: Option<String>,
    /// the verdict if there is no finding
    pub summary: Option<String>,
    pub findings: Vec<Finding>,
    /// remarks on what the page leaves out
    pub notes: Vec<String>,
    pub facts: Vec<(&'static str, Cell)>,
    /// the content of a znode
    pub data: Option<String>,
    pub tables: Vec<Table>,
    /// the subject does not exist
    pub is_missing: bool,
}

impl Page {
    pub fn titled(title: String) -> Self {
        Self {
            title,
            ..Self::default()
        }
    }

    /// The page of a subject that does not exist.
    pub fn missing(title: String, note: &str) -> Self {
        Self {
            notes: vec![note.to_owned()],
            is_missing: true,
            ..Self::titled(title)
        }
    }

    /// Adds a table, unless it has no rows.
    pub fn add(&mut self, table: Table) {
        if table.total > 0 {
            self.tables.push(table);
        }
    }

    /// The first finding, else the summary.
    pub(super) fn verdict(&self) -> Option<(Level, &str)> {
        match self.findings.first() {
            Some(worst) => Some((worst.level, &worst.sentence)),
            None => Some((Level::Ok, self.summary.as_deref()?)),
        }
    }
}
