//! The rows of a list that one page shows: searched, sorted and cut into pages.

use proto_status::findings::Level;

use super::Subject;
use super::model::Cell;
use super::query::{Query, Sort};

/// Rows of a table on one page.
const PAGE_ROWS: usize = 100;
/// Rows of a table on the overview.
const OVERVIEW_ROWS: usize = 10;
/// The label of a number of offsets, of which some may have no record.
pub(super) const ESTIMATED_RECORDS: &str = "Estimated records";

#[derive(Debug, Clone)]
pub struct Table {
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    pub(super) columns: &'static [&'static str],
    pub(super) rows: Vec<Vec<Cell>>,
    /// rows of the list before the first one here
    pub(super) skipped: usize,
    /// rows of the list that the search has found
    pub(super) total: usize,
    /// items that have no row of their own, because one row stands for several
    pub(super) folded: usize,
    /// text and target of the links to further rows
    pub(super) links: Vec<(&'static str, String)>,
}

/// The name of a column or a fact in JSON and in URLs: `In sync` is `in_sync`.
pub(super) fn field_name(name: &str) -> String {
    if name == ESTIMATED_RECORDS {
        return "records_at_most".to_owned();
    }
    name.to_lowercase().replace(' ', "_")
}

impl Table {
    /// Calls `row` for the rows that `query` selects from a list of `total`. A search and an order call it for all rows.
    pub fn new(
        query: &Query,
        id: &'static str,
        title: &'static str,
        columns: &'static [&'static str],
        total: usize,
        row: &dyn Fn(usize) -> Vec<Cell>,
    ) -> Self {
        let is_selected = query.table.as_deref() == Some(id);
        let sort = if is_selected { query.sort.as_ref() } else { None };
        let order = select_rows(query.search.as_deref(), sort, columns, total, row);
        let total = order.as_ref().map_or(total, Vec::len);
        let is_preview = query.subject == Subject::Overview && !is_selected;
        let rows = if is_preview { OVERVIEW_ROWS } else { PAGE_ROWS };
        let pages = total.div_ceil(rows).max(1);
        let page = if is_selected { query.page.min(pages) } else { 1 };
        let href = |page| query.for_table(id, page).href();
        let mut links = Vec::new();
        if page > 1 {
            links.push(("Previous", href(page - 1)));
        }

        if page < pages {
            links.push(if is_preview { ("Show all", href(1)) } else { ("Next", href(page + 1)) });
        }

        let skipped = (page - 1) * rows;
        let shown = skipped..total.min(skipped + rows);
        let shown = shown.map(|at| order.as_ref().map_or(at, |order| order[at]));
        let rows = shown.map(row).collect();
        Self { id, title, columns, rows, skipped, total, folded: 0, links }
    }
}

/// Returns the numbers of the rows in their order, or `None` for all rows as they are.
fn select_rows(
    search: Option<&str>,
    sort: Option<&Sort>,
    columns: &[&str],
    total: usize,
    row: &dyn Fn(usize) -> Vec<Cell>,
) -> Option<Vec<usize>> {
    let is_sorted_by = |name: &&str| sort.is_some_and(|sort| sort.field == field_name(name));
    let column = columns.iter().position(is_sorted_by);
    if search.is_none() && column.is_none() {
        return None;
    }

    let search = search.map(str::to_lowercase);
    let mut found = Vec::new();
    for at in 0..total {
        let cells = row(at);
        let has_text = |text: &String| cells.iter().any(|cell| contains(cell, text));
        if search.as_ref().is_none_or(has_text) {
            found.push((column.and_then(|column| sort_key(cells.get(column)?)), at));
        }
    }

    let is_descending = sort.is_some_and(|sort| sort.is_descending);
    // Unknown values are last in both directions.
    found.sort_by(|(a, _), (b, _)| {
        let order = if is_descending { b.cmp(a) } else { a.cmp(b) };
        a.is_none().cmp(&b.is_none()).then(order)
    });
    Some(found.into_iter().map(|(_, at)| at).collect())
}

/// Whether the words of a cell contain a text in lower case.
fn contains(cell: &Cell, text: &str) -> bool {
    match cell {
        Cell::Text(own) | Cell::Code(own) | Cell::Link(own, _) => own.to_lowercase().contains(text),
        Cell::State(_, word) | Cell::LabelledState { label: word, .. } => word.contains(text),
        Cell::Names(names) => names.iter().any(|name| name.to_lowercase().contains(text)),
        _ => false,
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SortKey {
    Number(i128),
    Text(String),
    State(Level, &'static str),
    Brokers(Vec<i32>),
}

fn sort_key(cell: &Cell) -> Option<SortKey> {
    Some(match cell {
        Cell::Unknown => return None,
        // Broker 10 follows broker 9.
        Cell::Text(text) | Cell::Code(text) | Cell::Link(text, _) => {
            text.parse().map_or_else(|_| SortKey::Text(text.to_lowercase()), SortKey::Number)
        }
        Cell::Number(number) | Cell::Time(number) => SortKey::Number((*number).into()),
        Cell::Total { own, .. } => SortKey::Number(*own as i128),
        Cell::Bytes(bytes) | Cell::Disk { free: bytes, .. } => SortKey::Number((*bytes).into()),
        Cell::State(level, word) | Cell::LabelledState { level, label: word, .. } => {
            SortKey::State(*level, word)
        }
        Cell::Names(names) => SortKey::Text(names.first()?.to_lowercase()),
        Cell::Replicas(all) => SortKey::Brokers(all.iter().map(|(id, _)| *id).collect()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(parameters: &[(&str, &str)]) -> Vec<String> {
        let all = [("b", Some(1)), ("10", None), ("Ab", Some(30)), ("9", Some(4))];
        let pairs: Vec<_> =
            parameters.iter().map(|(a, b)| (a.to_string(), b.to_string())).collect();
        let row = |at: usize| vec![Cell::text(all[at].0), Cell::number(all[at].1)];
        let query = Query::parse(&pairs, false);
        let table = Table::new(&query, "t", "T", &["Name", "End offset"], 4, &row);
        let name = |row: &Vec<Cell>| match &row[0] {
            Cell::Text(name) => name.clone(),
            other => panic!("{other:?}"),
        };
        table.rows.iter().map(name).collect()
    }

    #[test]
    fn rows_are_sorted_by_value_with_unknown_ones_last() {
        let sorted = |by| names(&[("table", "t"), ("sort", by)]);
        assert_eq!(sorted("name"), ["9", "10", "Ab", "b"]);
        assert_eq!(sorted("end_offset"), ["b", "9", "Ab", "10"]);
        assert_eq!(sorted("-end_offset"), ["Ab", "9", "b", "10"]);
        assert_eq!(sorted("none"), ["b", "10", "Ab", "9"]);
        assert_eq!(names(&[("table", "u"), ("sort", "name")]), sorted("none"));
    }

    #[test]
    fn search_ignores_case_and_blanks() {
        assert_eq!(names(&[("search", " B ")]), ["b", "Ab"]);
        assert_eq!(names(&[("search", " ")]).len(), 4);
    }
}
