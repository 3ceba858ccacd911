//! The status page of both services. A service fills in a [`Page`] for a [`Query`]; [`Site`] checks access and sends it
//! as HTML or JSON. Between requests a server only records its [`curves`].
//!
//! | file | content |
//! | --- | --- |
//! | `site` | paths, access, headers |
//! | `query` | the subject of a page and its links |
//! | `model`, `table` | facts, and tables with search and order |
//! | `html`, `json` | the two forms of a page |
//! | `commands` | the commands of findings |
//! | `shared` | one computation for all viewers |
//! | `neighbour` | the page of the other service on this machine |
//! | [`curves`], [`chart`] | the values of the last hour, and their drawing |
//! | [`clients`] | the clients of Kafka |
//! | [`ensemble`] | ZooKeeper's servers |
//! | [`events`] | the history |
//! | [`inquiry`] | questions to other brokers |
//! | [`kafka`] | brokers, topics and partitions |
//! | [`records`] | the records of a topic |
#![warn(clippy::match_bool)]

pub mod chart;
pub mod clients;
mod commands;
pub mod curves;
pub mod ensemble;
pub mod events;
mod html;
pub mod inquiry;
mod json;
pub mod kafka;
mod model;
mod neighbour;
mod query;
pub mod records;
mod shared;
mod site;
mod table;

pub use model::{Branch, Cell, Page};
pub use neighbour::Address;
pub use proto_status::findings::Subject;
pub use query::{Query, Viewer};
pub use shared::Shared;
pub use site::{Audience, Route, Site};
pub use table::Table;
