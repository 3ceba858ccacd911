//! The manual pages and completions in `scripts/share`, which follow from the programs' command lines.
//!
//! They are committed because `install.sh` also installs programs that cannot run on its machine.
//! `TEST_WRITE_SHARE=1` writes them again.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: reads the repository")]

pub(crate) mod commands;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use clap::{Command, ValueHint};
use clap_complete::Shell;
use harness::proc::repo_root;

/// Options that Apache's scripts take with one hyphen. clap has only letters with one hyphen.
const ONE_HYPHEN: [(&str, &[&str]); 6] = [
    ("kafka-server-start.sh", &["daemon"]),
    ("kafka-run-class.sh", &["daemon", "name", "loggc"]),
    ("zookeeper-server-start.sh", &["daemon"]),
    ("zookeeper-shell.sh", &["zk-tls-config-file"]),
    ("zkSnapShotToolkit.sh", &["json"]),
    ("zkCli.sh", &["server", "timeout", "waitforconnection", "noprompt", "client-configuration"]),
];

fn manual_page(command: &Command) -> String {
    let mut page = Vec::new();
    let man = clap_mangen::Man::new(command.clone());
    let man = man.source("zookeeper-kafka").manual("ZooKeeper and Kafka");
    man.render(&mut page).unwrap();
    let page = String::from_utf8(page).unwrap().replace(".SH EXTRA", ".SH NOTES");
    // roff skips the empty date unless it has quotes.
    page.replacen(" 1  ", " 1 \"\" ", 1)
}

fn completion(shell: Shell, command: &Command) -> String {
    let (name, mut script) = (command.get_name(), Vec::new());
    // Both generators would offer the options of old releases.
    let shown = command.get_arguments().filter(|arg| !arg.is_hide_set());
    // zsh offers no options in the place of an argument that has no completion.
    let shown = shown.cloned().map(|arg| match (arg.is_positional(), arg.get_value_hint()) {
        (true, ValueHint::Other) => arg.value_hint(ValueHint::Unknown),
        _ => arg,
    });
    let mut command = Command::new(name.to_owned())
        .disable_help_flag(command.is_disable_help_flag_set())
        .args(shown);
    clap_complete::generate(shell, &mut command, name, &mut script);
    let script = String::from_utf8(script).unwrap();
    if name.starts_with("zk") {
        return script;
    }
    // Kafka's scripts are also installed without ".sh".
    let registers = |line: &str| {
        let line = line.trim_start_matches(['#', ' ']);
        line.starts_with("complete -F ") || line.starts_with("compdef ")
    };
    let lines = script.lines().map(|line| match registers(line) {
        true => format!("{line} {}\n", name.trim_end_matches(".sh")),
        false => format!("{line}\n"),
    });
    lines.collect()
}

/// Returns the name and text of each file.
fn generate() -> BTreeMap<String, String> {
    let mut files = BTreeMap::new();
    for command in commands::all() {
        let name = command.get_name();
        for (extension, mut text) in [
            ("1", manual_page(&command)),
            ("bash", completion(Shell::Bash, &command)),
            ("zsh", completion(Shell::Zsh, &command)),
        ] {
            let rows = ONE_HYPHEN.iter().filter(|(script, _)| *script == name);
            for option in rows.flat_map(|(_, options)| *options) {
                let hyphen = if extension == "1" { r"\-" } else { "-" };
                let short = format!("-{option}").replace('-', hyphen);
                text = text.replace(&format!("{hyphen}{short}"), &short);
                // Not all of these take a value after "=".
                text = text.replace(&format!("{short}=["), &format!("{short}["));
            }
            files.insert(format!("{name}.{extension}"), text);
        }
    }
    files
}

fn file_names(dir: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(dir).unwrap();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn pages_and_completions_match_the_command_lines() {
    let (dir, files) = (repo_root().join("scripts/share"), generate());
    let mut names = file_names(&dir);
    names.extend(files.keys().cloned());
    names.retain(|name| fs::read_to_string(dir.join(name)).ok().as_ref() != files.get(name));
    if std::env::var_os("TEST_WRITE_SHARE").is_none() {
        assert!(names.is_empty(), "run this test with TEST_WRITE_SHARE=1 to update {names:?}");
    }
    for name in names {
        match files.get(&name) {
            Some(text) => fs::write(dir.join(name), text).unwrap(),
            None => fs::remove_file(dir.join(name)).unwrap(),
        }
    }
}

#[test]
fn each_installed_script_has_a_definition() {
    let mut scripts = file_names(&repo_root().join("scripts"));
    let is_installed =
        |name: &str| ["zk", "kafka-", "zookeeper-"].iter().any(|it| name.starts_with(it));
    scripts.retain(|name| {
        is_installed(name) && !["zkEnv.sh", "kafka-env.sh"].contains(&name.as_str())
    });
    let defined = commands::all().into_iter().map(|command| command.get_name().to_owned());
    assert_eq!(scripts, defined.collect());
}
