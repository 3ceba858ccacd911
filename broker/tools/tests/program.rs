//! The program `kafka-tools` as scripts call it.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::process::Command;

/// Exit code, standard output and standard error.
fn run(args: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kafka-tools"));
    let output = command.args(args).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    (output.status.code(), out, err)
}

#[test]
fn unknown_tool_is_refused_with_the_names_of_all() {
    let (code, out, err) = run(&["kafka-topic"]);
    assert_eq!((code, out.as_str()), (Some(1), ""));
    assert!(err.starts_with("kafka-tools has no kafka-topic; it has: kafka-topics, "));
    let (code, _, err) = run(&[]);
    assert_eq!(code, Some(1));
    assert!(err.starts_with("usage: kafka-tools NAME ARGUMENTS"), "{err}");
}

#[test]
fn tool_is_found_by_its_class_in_java() {
    let (code, classes, _) = run(&["--classes"]);
    assert_eq!(code, Some(0));
    assert!(classes.lines().any(|class| class == "kafka.admin.TopicCommand"));
    for name in ["kafka-topics", "kafka-topics.sh", "kafka.admin.TopicCommand"] {
        let (code, version, _) = run(&[name, "--version"]);
        assert_eq!((code, version.as_str()), (Some(0), "3.9.2\n"));
    }
}

#[test]
fn help_lists_each_tool_with_its_summary() {
    let (code, help, _) = run(&["--help"]);
    assert_eq!(code, Some(0));

    for (summary, command) in kafka_tools::commands() {
        let name = command.get_name().trim_end_matches(".sh");
        let is_listed = help.lines().any(|line| line.contains(name) && line.ends_with(summary));
        assert!(is_listed, "{name} is not in: {help}");
    }
}
