//! The way from a clone to the images. These tests build nothing: `integration-tests/packages/dockerfile` does that.

use std::fs;
use std::path::Path;
use std::process::Command;

use harness::proc::{Finished, repo_root, run};
use serde_json::{Value, json};

use super::compose_file;
use super::engine::HOSTS;

fn git(dir: &Path, arguments: &[&str]) {
    let mut git = Command::new("git");
    git.current_dir(dir).args(arguments);
    run(git, b"").success();
}

fn read_stage(dockerfile: &Path, stage: &str) -> Finished {
    let mut reader = Command::new("python3");
    reader.arg(repo_root().join("scripts/package/image_config.py"));
    reader.arg(dockerfile).args([stage, "json"]);
    run(reader, b"")
}

fn stage_config(stage: &str) -> Value {
    let text = read_stage(&repo_root().join("Dockerfile"), stage).success();
    serde_json::from_str(&text).unwrap()
}

/// Whether `.dockerignore` lets a build see the path.
fn is_in_context(path: &Path) -> bool {
    let text = fs::read_to_string(repo_root().join(".dockerignore")).unwrap();
    let mut rules = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    assert_eq!(rules.next(), Some("*"));

    rules.any(|rule| path.starts_with(rule.strip_prefix('!').unwrap()))
}

#[test]
fn checkout_on_windows_keeps_the_bytes_of_scripts_and_recordings() {
    let files = [
        ("Dockerfile", "FROM scratch\n"),
        ("scripts/package.sh", "#!/bin/bash\n"),
        ("scripts/package/cc", "#!/bin/bash\n"),
        ("docs/picture.png", "PNG\r\n\0\n"),
        ("integration-tests/golden/answer.txt", "HTTP/1.1 200 OK\r\n\r\nbody\n"),
    ];
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    fs::copy(repo_root().join(".gitattributes"), dir.join(".gitattributes")).unwrap();
    for (name, text) in files {
        let file = dir.join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    git(dir, &["init"]);
    git(dir, &["config", "core.autocrlf", "true"]);
    git(dir, &["add", "."]);
    git(dir, &["checkout-index", "--all", "--prefix=windows/"]);

    for (name, text) in files {
        assert_eq!(fs::read_to_string(dir.join("windows").join(name)).unwrap(), text, "{name}");
    }
}

/// Git for Windows checks a link out as a text file.
#[test]
fn context_has_no_symbolic_link() {
    let mut find = Command::new("find");
    find.current_dir(repo_root());
    find.args([".", "-name", "target", "-prune", "-o", "-type", "l", "-printf", "%P\n"]);

    for link in run(find, b"").success().lines() {
        assert!(!is_in_context(Path::new(link)), "{link}");
    }
}

#[test]
fn context_has_no_keys_data_or_build_results() {
    for path in [
        "target/debug/broker",
        "integration-tests/fuzz/target/debug",
        "keys/authority.key",
        "quickstart-data/kafka",
        "my-backup/records",
        "conf/jaas.conf",
        ".git/config",
    ] {
        assert!(!is_in_context(Path::new(path)), "{path}");
    }
}

#[test]
fn context_has_each_member_of_the_workspace() {
    let manifest = fs::read_to_string(repo_root().join("Cargo.toml")).unwrap();
    let (_, rest) = manifest.split_once("\nmembers = [").unwrap();
    let (list, _) = rest.split_once(']').unwrap();
    let members: Vec<&str> = list.split('"').skip(1).step_by(2).collect();

    assert!(members.contains(&"zk-server/programs"), "{members:?}");
    for member in members {
        assert!(is_in_context(Path::new(member)), "add {member} to .dockerignore");
    }
}

#[test]
fn compose_builds_each_image_once_and_pulls_none() {
    let file = compose_file();
    let mut stages = Vec::new();

    for name in HOSTS {
        let service = &file["services"][name];
        assert_eq!(service["pull_policy"], "never", "{name}");
        let Some(build) = service.get("build") else { continue };

        let stage = build["target"].as_str().unwrap();
        let context = repo_root().join("conf").join(build["context"].as_str().unwrap());
        read_stage(&context.join("Dockerfile"), stage).success();
        assert_eq!(service["image"], format!("localhost/{stage}:latest"));
        stages.push(stage);
    }

    assert_eq!(stages, ["zk-server", "broker"]);
}

#[test]
fn both_stages_start_and_check_their_server_without_a_shell() {
    let second: u64 = 1_000_000_000;
    let health_check = json!({
        "Test": ["CMD", "/opt/container/health"],
        "Interval": 10 * second,
        "Timeout": 8 * second,
        "StartPeriod": 60 * second,
        "Retries": 3,
    });

    for stage in ["zk-server", "broker"] {
        let config = stage_config(stage);
        assert_eq!(config["Labels"]["org.opencontainers.image.title"], stage);
        assert_eq!(config["Entrypoint"], json!(["/opt/container/start"]));
        assert_eq!(config["User"], "1000:1000");
        assert_eq!(config["Healthcheck"], health_check);
    }
}

#[test]
fn instruction_that_only_docker_could_follow_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let dockerfile = dir.path().join("Dockerfile");

    for line in [
        "RUN true",
        "COPY README.md /",
        "ENV PATH=$PATH:/opt",
        "ENV NAME value",
        "ENTRYPOINT /opt/container/start",
        r#"VOLUME ["/data"]"#,
        r#"HEALTHCHECK --interval=1m CMD ["true"]"#,
    ] {
        fs::write(&dockerfile, format!("FROM scratch AS broker\n{line}\n")).unwrap();
        let refused = read_stage(&dockerfile, "broker");
        assert!(!refused.status.success(), "{line}");
        assert!(refused.stderr.starts_with(&format!("Cannot read '{line}'")), "{}", refused.stderr);
    }
}
