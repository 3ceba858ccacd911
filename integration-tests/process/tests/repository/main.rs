//! Rules of the repository that no compiler checks, and the harness itself.

mod child_processes;
mod docs;
mod share;
mod tidy;
