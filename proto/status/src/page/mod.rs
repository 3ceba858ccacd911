//! The status page of both services. A service fills in a [`Page`] for a [`Query`]; [`Site`] checks access and sends it
//! as HTML or JSON. Nothing runs between requests.
//!
//! | file | content |
//! | --- | --- |
//! | `site` | paths, access, headers |
//! | `query` | the subject of a page and its links |
//! | `model` | findings, facts and tables |
//! | `html`, `json` | the two forms of a page |
//! | `text` | numbers, sizes, times and names as text |
//! | `shared` | one computation for all viewers |
//! | [`ensemble`] | ZooKeeper's servers |
//! | [`events`] | the history |
//! | [`kafka`] | brokers, topics and partitions |

pub mod ensemble;
pub mod events;
mod html;
mod json;
pub mod kafka;
mod model;
mod query;
mod shared;
mod site;
mod text;

pub use model::{Cell, Finding, Level, Page, Table};
pub use query::{Query, Subject};
pub use shared::Shared;
pub use site::{Audience, Route, Site};
pub use text::{format_count, size};
