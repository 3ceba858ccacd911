//! Tests that span several files of `election`.

mod links;
mod scenarios;
mod weights;
