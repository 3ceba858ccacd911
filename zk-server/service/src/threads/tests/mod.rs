//! Tests that span several files of `threads`.

mod log;
