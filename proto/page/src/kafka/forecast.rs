//! The table of how far back a broker's records reach, and when its disks are full.

use proto_runtime::format::text::format_duration;

use super::LogDir;
use crate::{Cell, Query, Table};

pub(super) fn table(query: &Query, dirs: &[LogDir]) -> Table {
    let known =
        Vec::from_iter(dirs.iter().filter_map(|dir| Some((&dir.path, dir.forecast.as_ref()?))));
    let duration = |ms| Cell::Text(format_duration(ms));
    let row = |at: usize| {
        let (path, forecast) = known[at];
        vec![
            Cell::Code(path.clone()),
            forecast.reach_ms.map_or(Cell::Unknown, duration),
            forecast.full_in_ms.map_or(Cell::text("does not fill"), duration),
            Cell::bytes(forecast.limit_bytes),
            forecast.limited_reach_ms.map_or(Cell::Unknown, duration),
        ]
    };
    let columns = &["Path", "Records reach back", "Full in", "Limit", "The limit leaves"];
    Table::new(query, "outlook", "Outlook of the disks", columns, known.len(), &row)
}
