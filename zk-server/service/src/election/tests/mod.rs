//! Tests that span several files of `election`.

mod doubt;
mod empty;
mod links;
mod scenarios;
mod weights;
