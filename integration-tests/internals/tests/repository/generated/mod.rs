//! The pages that follow from the code or from the benchmark's rounds. `TEST_WRITE_PAGES=1` writes them again.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: reads the repository")]

mod keys;

use std::fs;

use bench::report::Report;
use harness::pages::{check_file, check_generated, table};
use harness::proc::repo_root;
use proto_status::findings::rules::Rule;

use crate::share::commands;
use crate::tidy::deletions;

const PROGRAM: &str = "repository";

#[test]
fn figures_are_those_of_the_last_run() {
    let root = repo_root();
    let rounds = fs::read_to_string(root.join(bench::pages::CSV)).unwrap();
    let report = Report::from_csv(&rounds).unwrap();

    let command = "TEST_WRITE_PAGES=1 cargo test --workspace --test repository generated::";
    for (path, text) in bench::pages::render(root, &report).unwrap() {
        check_file(path, command, &text);
    }
}

#[test]
fn page_lists_all_keys() {
    check_generated("docs/reference/keys.md", PROGRAM, &keys::page());
}

#[test]
fn page_lists_all_findings() {
    let code = |id: Option<&str>| id.map(|id| format!("`{id}`")).unwrap_or_default();
    let row = |rule: &Rule| {
        assert!(rule.doctor_id().or(rule.page_id()).is_some(), "{rule:?} has no id");
        let meaning = rule.meaning().trim().to_owned();
        [code(rule.doctor_id()), code(rule.page_id()), meaning]
    };
    let header = ["id of the doctor", "id of the status page", "problem"];
    let findings = table(header, Rule::ALL.iter().map(row));

    let page = format!(
        "# Findings

[The doctor and the status page](diagnosis.md) report these problems. Each finding comes with a command that helps. The ids stay the
same in later versions, so your scripts can use them. An empty cell means that this program does not report the problem.

{findings}"
    );
    check_generated("docs/reference/findings.md", PROGRAM, &page);
}

#[test]
fn page_lists_all_tools() {
    let list = |scripts: Vec<(&str, clap::Command)>| {
        let row = |(summary, command): &(&str, clap::Command)| {
            [format!("`{}`", command.get_name()), format!("{summary}.")]
        };
        let mut rows: Vec<_> = scripts.iter().map(row).collect();
        rows.sort();
        table(["script", "task"], rows)
    };
    let of_zookeeper = list(commands::of_zookeeper());
    let of_kafka = list(commands::of_kafka());

    let page = format!(
        "# All tools

Each script has a manual page with its options, such as `man kafka-topics.sh`. [Tools](tools.md) describes their behaviour and their
variables.

## In zookeeper/bin

{of_zookeeper}
## In kafka/bin

These scripts also run without the ending `.sh`.

{of_kafka}"
    );
    check_generated("docs/reference/tool-list.md", PROGRAM, &page);
}

#[test]
fn page_lists_all_premises_of_deletions() {
    check_generated("docs/design/deletions.md", PROGRAM, &deletions::page());
}
