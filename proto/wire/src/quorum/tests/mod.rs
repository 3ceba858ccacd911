//! Tests that span several files of `quorum`.

mod golden;
