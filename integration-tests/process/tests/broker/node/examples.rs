//! Runs the manual's example for a temporary node as the page prints it, on an installation.

use std::fs;
use std::path::Path;
use std::process::Command;

use harness::java_or_skip;
use harness::proc::{install, repo_root, run};

const PAGE: &str = "docs/reference/testing.md";

/// Writes the page's block of code in this language to a file.
fn write_example(language: &str, file: &Path) {
    let page = fs::read_to_string(repo_root().join(PAGE)).unwrap();
    let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap();
    fs::write(file, rest.split_once("```").unwrap().0).unwrap();
}

/// Runs a test runner with the installed scripts in its `PATH`, checks that no folder stays, and returns its output.
fn run_example(mut runner: Command, dir: &Path) -> String {
    let prefix = dir.join("opt");
    let temporary = dir.join("tmp");
    for folder in [&prefix, &temporary] {
        fs::create_dir(folder).unwrap();
    }
    install(&prefix);

    let path = format!("{}/kafka/bin:{}", prefix.display(), std::env::var("PATH").unwrap());
    runner.env("PATH", path).env("TMPDIR", &temporary).current_dir(dir);
    let output = run(runner, b"").success();

    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
    output
}

#[test]
fn example_for_junit_passes() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let source = dir.path().join("OrdersTest.java");
    write_example("java", &source);

    let mut javac = Command::new("javac");
    javac.args(["-proc:none", "-cp", &java.class_path("junit")]).arg(&source);
    run(javac, b"").success();

    let mut junit = java.command("junit", &[], "org.junit.platform.console.ConsoleLauncher");
    junit.args(["execute", "--class-path", ".", "--select-class", "OrdersTest"]);
    assert!(run_example(junit, dir.path()).contains("1 tests successful"));
}
