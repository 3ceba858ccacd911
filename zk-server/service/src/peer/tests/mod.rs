//! Tests that span several files of `peer`.

mod scenarios;
