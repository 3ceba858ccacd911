//! `zkCli.sh`: ZooKeeper's command line (Java: `ZooKeeperMain` and the package `cli`). Output
//! and messages are those of Java's 3.9, so that scripts written for it go on working. Unlike Java's,
//! it ends with 0 only if each command of its arguments or of its piped input has done all its work.
//!
//! | file | what it is |
//! | --- | --- |
//! | `arguments` | the program's own options, and its settings |
//! | `shell` | prompt, history, redo, connect, quit |
//! | `input` | lines from a terminal, with editing and completion, or from a pipe |
//! | `history_expansion` | `!!` and its kin |
//! | `words` | a line into words |
//! | `commons_cli` | the options of a command, as Apache Commons CLI reads them |
//! | `options` | their errors and usage texts |
//! | `table` | every command: name, usage, options |
//! | `nodes`, `access`, `watching`, `quota`, `ensemble` | what the commands do |
//! | `tree` | walks over a subtree |
//! | `text` | Stats, dates, events, hex dumps, as Java prints them |
//! | `four_letter` | `FourLetterWordMain`, which has the same settings for TLS |
//! | `fail` | why a command failed, and its exit code |

mod access;
pub(super) mod arguments;
mod commons_cli;
mod ensemble;
pub(super) mod fail;
pub(super) mod four_letter;
mod history_expansion;
mod input;
mod nodes;
mod options;
mod quota;
pub(super) mod shell;
mod table;
mod text;
mod tls;
mod tree;
mod watching;
mod words;

pub use four_letter::send_word;
pub use shell::run;
