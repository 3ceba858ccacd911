//! Tests that span several files of `pipeline`.

mod golden;
