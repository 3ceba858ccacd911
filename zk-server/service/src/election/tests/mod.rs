//! Tests that span several files of `election`.

mod empty;
mod links;
mod scenarios;
mod weights;
