//! The status page of both services. A service fills in a [`Page`] for a [`Query`]; [`Site`] checks access and sends it
//! as HTML or JSON. Nothing runs between requests.
//!
//! | file | content |
//! | --- | --- |
//! | `site` | paths, access, headers |
//! | `query` | the subject of a page and its links |
//! | `model` | facts and tables |
//! | `html`, `json` | the two forms of a page |
//! | `commands` | the commands of findings |
//! | `placement` | the finding of a broker without replicas |
//! | `shared` | one computation for all viewers |
//! | [`ensemble`] | ZooKeeper's servers |
//! | [`events`] | the history |
//! | [`kafka`] | brokers, topics and partitions |

mod commands;
pub mod ensemble;
pub mod events;
mod html;
mod json;
pub mod kafka;
mod model;
mod placement;
mod query;
mod shared;
mod site;

pub use model::{Cell, Page, Table};
pub use query::{Query, Subject};
pub use shared::Shared;
pub use site::{Audience, Route, Site};
