//! Commands of findings are safe to paste, whatever the names in the facts are.
#![allow(clippy::disallowed_methods, reason = "starts a shell")]

use std::process::Command;

use serde_json::Value;

use super::*;

/// Creates a file in a shell, both outside and inside of quotes.
const PAYLOAD: &str = "$(>pasted)'$(>pasted)'\n>pasted\u{1b}[2J";

/// Beginnings of the paths, hosts and names in the facts.
const NAMES: [&str; 6] = ["/", "pi", "old", "mmc", "zoo.", "server.p"];

/// Adds the payload to each path, host and name. Equal texts stay equal. Paths become relative, so that a command writes only
/// into the test's folder.
fn poison(value: &mut Value) {
    match value {
        Value::String(text) if NAMES.iter().any(|start| text.starts_with(start)) => {
            *text = format!("{}{PAYLOAD}", text.trim_start_matches('/'))
        }
        Value::Array(items) => items.iter_mut().for_each(poison),
        Value::Object(fields) => fields.values_mut().for_each(poison),
        _ => {}
    }
}

#[test]
fn pasted_command_runs_no_foreign_text() {
    let dir = tempfile::tempdir().unwrap();
    let mut with_payload = 0;
    for (_, damage, _) in BROKEN {
        let mut facts = sound();
        damage(&mut facts);
        let mut machines = serde_json::to_value(&facts.machines).unwrap();
        poison(&mut machines);
        facts.machines = serde_json::from_value(machines).unwrap();
        if let Some(Ok(kafka)) = &mut facts.kafka {
            let topics = kafka.topics.iter_mut().map(|topic| &mut topic.name);
            let dirs = kafka.log_dirs.iter_mut().map(|dir| &mut dir.path);
            let names = topics.chain(dirs).chain(kafka.brokers.values_mut());
            names.for_each(|name| name.push_str(PAYLOAD));
        }
        for finding in run(&facts) {
            let text = finding.text();
            assert!(text.lines().count() == 2 && !text.contains('\u{1b}'), "{text}");
            if !finding.command.contains("pasted") {
                continue;
            }
            with_payload += 1;
            // The shell finds no program.
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", &finding.command]).env("PATH", dir.path());
            shell.current_dir(dir.path()).output().unwrap();
            assert!(!dir.path().join("pasted").exists(), "{finding:?}");
        }
    }
    assert!(with_payload >= 5, "{with_payload}");
}
