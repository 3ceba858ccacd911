//! Tests that span several files of `tree`.

mod model;
