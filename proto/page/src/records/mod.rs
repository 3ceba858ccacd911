//! The records of a topic on the page. A broker reads them, or `kafka-browse.sh` does.
//!
//! | file | content |
//! | --- | --- |
//! | `selection` | the records that a URL asks for |
//! | `reading` | the partitions of one page, and its limits |
//! | `cursor` | the order of several partitions, and the place of the next page |
//! | `reader` | the fetches of one partition |
//! | `decode` | batches into records that are cut |
//! | `field` | keys, values and headers as text |
//! | `render` | HTML and JSON |

mod cursor;
mod decode;
mod field;
mod reader;
mod reading;
mod render;
mod selection;

pub use cursor::Cursor;
pub use field::{Field, Format};
pub(super) use reading::max_count_fact;
pub use reading::{Leaders, Records};
pub(super) use render::{records_json, render_records};
pub use selection::{Selection, Start, Wanted};

#[derive(Debug, Clone)]
pub struct Record {
    pub partition: i32,
    pub offset: i64,
    /// milliseconds since 1970; negative in format 0
    pub timestamp: i64,
    pub key: Option<Field>,
    pub value: Option<Field>,
    /// the first ones of `header_count`
    pub headers: Vec<(Field, Option<Field>)>,
    pub header_count: usize,
    /// the state of its transaction, unless that is known to be committed
    pub transaction: Option<&'static str>,
}

/// The records of one page, in its order.
#[derive(Debug, Clone, Default)]
pub struct Listing {
    /// partitions of the topic
    pub partitions: usize,
    pub records: Vec<Record>,
    /// if one partition is shown and has older records: the offset that they are below
    pub older: Option<i64>,
    /// if it has newer ones: the offset where they begin
    pub newer: Option<i64>,
    /// if several partitions are shown: those that have older records
    pub cursor: Cursor,
}
