//! Checks that each place that removes, truncates or overwrites users' data states its premise and has a test.

use std::collections::{BTreeMap, BTreeSet};

use super::{all_sources, files, none};

const LIST: &str = "deletions.txt";

/// Calls that remove, truncate or replace a file, and the calls of the logs that lead to them.
const RUST_CALLS: [&str; 21] = [
    "remove_file(",
    "remove_dir(",
    "remove_dir_all(",
    "fs::rename(",
    "files::replace(",
    "fs::write(",
    "fs::copy(",
    "File::create(",
    ".truncate(true)",
    ".set_len(",
    "chownat(",
    "remove_if_exists(",
    "rename_if_exists(",
    "rename_dir(",
    ".truncate_to(",
    "truncate_to(log",
    "truncate_fully(",
    "Op::RemoveFile(",
    "Op::RemoveDirAll(",
    "Op::Rename",
    ".truncate_data(",
];

/// Commands and options of scripts that do the same.
const SHELL_WORDS: [&str; 7] = ["rm", "mv", "rsync", "shred", "truncate", "dd", "-delete"];

/// Files that change only derived or temporary files of their own, or only carry out their
/// callers' decisions.
const WITHOUT_USER_DATA: &[&str] = &[
    // layers of file access, and callers of a truncation that sets its records aside
    "broker/storage/src/log/files/ops.rs",
    "broker/storage/src/log/files/file.rs",
    "broker/storage/src/log/state/segments.rs",
    "proto/runtime/src/process/files.rs",
    "zk-server/service/src/store/real.rs",
    // state that the logs determine
    "broker/cluster/src/share/partition.rs",
    "broker/storage/src/log/jobs/load.rs",
    "broker/storage/src/log/state/producer.rs",
    "broker/storage/src/log/state/producer/snapshots.rs",
    "broker/storage/src/log/jobs/repair/derivation.rs",
    // markers, notes and logs of the servers
    "scripts/deploy/planner/src/machine/notifier.rs",
    "scripts/deploy/machine/notifier.sh",
    "broker/server/src/membership/session_file.rs",
    "broker/service/src/service/recovery/local_logs.rs",
    "broker/storage/src/log/files/checkpoint.rs",
    "broker/storage/src/log/files/markers.rs",
    "broker/storage/src/log/partition_log/adopted.rs",
    "broker/storage/src/shard/shared/clock_watch.rs",
    "proto/runtime/src/logging/rotate.rs",
    "proto/runtime/src/process/jps.rs",
    "proto/security/src/notes.rs",
    "proto/status/src/history/files.rs",
    "proto/status/src/refused_data.rs",
    "proto/status/src/scrub.rs",
    "zk-server/service/src/store/membership.rs",
    "zk-server/service/src/threads/scrub/identity.rs",
    "zk-server/service/src/threads/scrub/mod.rs",
    "zk-server/tools/src/control/mod.rs",
    "zk-server/tools/src/scrub/mod.rs",
    // configuration that the start of a node or a container derives
    "broker/common/src/node/files.rs",
    "broker/tools/src/container/mod.rs",
    "zk-server/tools/src/container/mod.rs",
    // temporary files, and renames that replace nothing
    "broker/storage/src/log/segment/names.rs",
    "broker/storage/src/shard/manager/retirement.rs",
    "scripts/deploy/planner/src/machine/peers.rs",
    "broker/record-tools/src/backup/salvage.rs",
    "scripts/deploy/machine/backup.sh",
    "scripts/deploy/machine/health.sh",
    "scripts/deploy/machine/units.sh",
    "scripts/deploy/machine/facts.sh",
    "scripts/deploy/keys.sh",
    "scripts/deploy/steps.sh",
    "scripts/deploy/ssh.sh",
    "scripts/package/postinst",
    "scripts/soak.sh",
    "zk-server/service/src/store/snapshot/output.rs",
    "zk-server/tools/src/backup/files/manifest.rs",
    // results of a build
    "scripts/package.sh",
    "scripts/package/build-stage.sh",
    "scripts/package/image.sh",
    "scripts/package/toolchain.sh",
    "scripts/release.sh",
    "scripts/status-picture.sh",
];

/// Returns the path and the text of each source file and script that users get, without its unit tests.
fn shipped_files() -> Vec<(String, String)> {
    let is_test = |path: &str| {
        let mut parts = path.trim_end_matches(".rs").split('/');
        parts.any(|part| part.ends_with("tests") || part == "benches")
    };
    let sources = all_sources().filter(|(path, _)| !is_test(path)).map(|(path, text)| {
        let end = text.find("\nmod tests {").unwrap_or(text.len());
        (path, text[..end].to_owned())
    });
    sources.chain(files("scripts", &["sh", ""])).collect()
}

fn is_comment(line: &str) -> bool {
    line.starts_with("//") || line.starts_with("# ")
}

fn has_premise(text: &str) -> bool {
    text.lines().map(str::trim).any(|line| is_comment(line) && line.contains(" Premise:"))
}

/// Returns the first line that removes, truncates or replaces a file.
fn find_removal<'a>(path: &str, text: &'a str) -> Option<&'a str> {
    let mut code = text.lines().map(str::trim).filter(|line| !is_comment(line));
    if path.ends_with(".rs") {
        code.find(|line| RUST_CALLS.iter().any(|call| line.contains(call)))
    } else {
        code.find(|line| {
            let mut words = line.split([' ', '\'', '"', '(', ';']);
            words.any(|word| SHELL_WORDS.contains(&word))
        })
    }
}

/// The entry of one file in the list.
#[derive(Default)]
struct Place {
    removes: Vec<&'static str>,
    tests: Vec<&'static str>,
}

fn places() -> BTreeMap<&'static str, Place> {
    let mut places = BTreeMap::new();
    for entry in include_str!("deletions.txt").split("\n\n").skip(1) {
        let (path, lines) = entry.split_once('\n').expect("a path and its lines");
        let mut place = Place::default();
        for line in lines.lines() {
            match line.trim().split_once(' ') {
                Some(("removes", data)) => place.removes.push(data),
                Some(("test", name)) => place.tests.push(name),
                _ => panic!("{LIST}: {line}"),
            }
        }
        places.insert(path, place);
    }
    places
}

/// Returns the text of each comment from its word `Premise:` to the end of its paragraph.
fn premises(text: &str) -> Vec<String> {
    let mut premises: Vec<String> = Vec::new();
    let mut is_open = false;
    for line in text.lines().map(str::trim) {
        let comment = if is_comment(line) { line.trim_start_matches(['/', '!', '#']) } else { "" };
        if let Some((_, premise)) = comment.split_once(" Premise:") {
            premises.push(premise.to_owned());
            is_open = true;
        } else if comment.is_empty() {
            is_open = false;
        } else if is_open {
            premises.last_mut().expect("an open premise").push_str(comment);
        }
    }
    premises
}

/// Returns the page for reviewers, with the premises as the code states them.
pub(crate) fn page() -> String {
    let mut page = "# What removes data

This page is for reviewers of the code. If you are missing data, read [Recover from an accident](../reference/recovery.md) instead.

Each place that removes, truncates or overwrites users' data has a *premise*: a fact that makes the removal safe. The code states it in
a comment that begins with `Premise:`, and checks it first. Each test makes the removal unsafe on purpose, and checks that the data stays.

A new place needs that comment, the check, a test, and an entry in `integration-tests/internals/tests/repository/tidy/deletions.txt`.
Code that changes only its own temporary or derived files belongs in the list of exceptions in the Rust file next to it.
"
    .to_owned();

    let files: BTreeMap<String, String> = shipped_files().into_iter().collect();
    for (path, place) in places() {
        page += &format!("\n## {path}\n\nThis file removes {}.\n\n", place.removes.join("; "));
        for premise in premises(&files[path]) {
            page += &format!("- Premise:{premise}\n");
        }
        page += &format!("- Tests: `{}`\n", place.tests.join("`, `"));
    }
    page
}

#[test]
fn files_with_a_premise_are_those_of_the_list() {
    let listed: BTreeSet<String> = places().into_keys().map(str::to_owned).collect();
    let stated = shipped_files().into_iter().filter(|(_, text)| has_premise(text));
    let stated: BTreeSet<String> = stated.map(|(path, _)| path).collect();
    let unlisted = stated.difference(&listed).map(|path| format!("{LIST} has no entry for {path}"));
    let outdated = listed.difference(&stated);
    let outdated = outdated.map(|path| format!("{LIST}: {path} is not a file with a premise"));
    none(unlisted.chain(outdated).collect());
}

#[test]
fn deletions_name_tests_that_exist() {
    let sources: String = all_sources().map(|(_, text)| text).collect();
    let mut complaints = Vec::new();
    for (path, Place { tests, .. }) in places() {
        if tests.is_empty() {
            complaints.push(format!("{LIST}: {path} has no test"));
        }
        let missing = tests.iter().filter(|test| !sources.contains(&format!("fn {test}(")));
        complaints.extend(missing.map(|test| format!("{LIST}: there is no test {test}")));
    }
    none(complaints);
}

#[test]
fn code_that_removes_files_states_its_premise() {
    let mut complaints = Vec::new();
    let mut unused = BTreeSet::from_iter(WITHOUT_USER_DATA.iter().copied());
    for (path, text) in shipped_files() {
        let Some(line) = find_removal(&path, &text) else { continue };
        if !unused.remove(path.as_str()) && !has_premise(&text) {
            complaints.push(format!("{path} has no comment that begins with `Premise:`: {line}"));
        }
    }
    complaints.extend(unused.iter().map(|path| format!("{path} needs no exception")));
    none(complaints);
}
