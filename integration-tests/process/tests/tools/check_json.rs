//! `--check --json` of both servers, and the doctor that reads it.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::path::Path;
use std::process::Command;

use harness::proc::{binary, run};
use serde_json::{Value, json};

use crate::doctor::findings;

/// Each program with the first three lines of a file.
const BROKER: [&str; 2] =
    ["broker", "broker.id=1\nzookeeper.connect=localhost:1\nlog.dirs=/no/logs"];
const ZOOKEEPER: [&str; 2] = ["zk-server", "dataDir=/no/data\ninitLimit=5\nsyncLimit=2"];

fn check(file: &Path, [program, start]: [&str; 2], lines: &str) -> Value {
    std::fs::write(file, format!("{start}\n{lines}\n")).unwrap();
    let [text, json] = [&[][..], &["--json"]].map(|option| {
        let mut command = Command::new(binary(program));
        command.arg("--check").args(option).arg(file);
        run(command, b"")
    });
    let report: Value = serde_json::from_str(&json.stdout).unwrap();
    assert_eq!(text.status, json.status);
    assert_eq!(text.stderr.trim(), report["errors"][0]["message"].as_str().unwrap_or_default());
    report
}

fn fields(problem: &Value) -> Value {
    json!(["key", "line", "kind", "scope"].map(|name| &problem[name]))
}

#[test]
fn doctor_refuses_a_copy_for_each_error_of_the_file_and_for_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    let members = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2";
    let of_member = format!("ssl.clientAuth=bogus\n{members}");
    let store = "ssl.keystore.location=/no/store\nlisteners=PLAINTEXT://:1,SSL://:2";
    let provided = "num.partitions=${f:/no/file:a}\nconfig.providers=f\n\
                    config.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider";
    for (server, lines, expected) in [
        (BROKER, "listeners=SSL://:1,SSL://:2", ("listeners", 4, "setting", "file")),
        (BROKER, "ssl.client.auth=bogus", ("ssl.client.auth", 4, "setting", "file")),
        (BROKER, store, ("ssl.keystore.location", 4, "security", "machine")),
        (BROKER, provided, ("num.partitions", 4, "setting", "machine")),
        (ZOOKEEPER, "sslQuorum=bogus", ("sslQuorum", 4, "setting", "file")),
        (ZOOKEEPER, members, ("dataDir", 1, "myid", "machine")),
        (ZOOKEEPER, &of_member, ("ssl.clientAuth", 4, "setting", "file")),
    ] {
        let report = check(&file, server, lines);
        let last = report["errors"].as_array().unwrap().last().unwrap();
        assert_eq!(fields(last), json!(expected), "{report}");
        let (ids, _) = findings(&["--files", file.to_str().unwrap()]);
        assert_eq!(ids.contains("config"), expected.3 == "file", "{lines}");
    }
}

#[test]
fn report_has_warnings_and_values_and_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    for (server, typo, secret, plain) in [
        (BROKER, "num.partition", "ssl.key.password", "broker.rack"),
        (ZOOKEEPER, "tickTme", "ssl.keyStore.password", "dataLogDir"),
    ] {
        let lines = format!("{typo}=1\n{secret}=geheim\ngeheim\n{plain}=/a {secret}=geheim");
        let report = check(&dir.path().join("file"), server, &lines);
        assert!(!report.to_string().contains("geheim"), "{report}");
        let mut warnings = report["warnings"].as_array().unwrap().iter().map(fields);
        assert!(warnings.any(|one| one == json!([typo, 4, "typo", "file"])), "{report}");
        let values = report["values"].as_array().unwrap();
        let value = |key: &str| &values.iter().find(|one| one["key"] == key).unwrap()["value"];
        assert_eq!(*value(plain), format!("/a {secret}=[hidden]"));
        assert!(value(secret).is_null());
    }
}
