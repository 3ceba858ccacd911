//! An archive for support: findings, facts and the ends of this machine's logs, without passwords.
#![allow(
    clippy::disallowed_methods,
    reason = "reads logs and writes the archive"
)]

use std::fs::{self, DirBuilder, File};
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use broker_common::config::{keys, strip_listener_prefix};
use service_common::secrets::is_secret;

use super::facts::{Facts, Kind, Machine};
use super::finding::Finding;
use crate::Failure;

/// Of each log.
const MAX_LOG_BYTES: u64 = 4 << 20;

/// Folders of the logs, as the scripts write them.
fn log_folders() -> Vec<(&'static str, PathBuf)> {
    let program = std::env::current_exe().and_then(|path| path.canonicalize());
    let program = program.unwrap_or_default();
    let Some(kafka) = program.ancestors().nth(2) else {
        return Vec::new();
    };
    vec![
        ("kafka", kafka.join("logs")),
        ("zookeeper", kafka.with_file_name("zookeeper").join("logs")),
    ]
}

/// The end of a log, where no line has what may be a password.
fn end_of(log: &Path) -> std::io::Result<String> {
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(MAX_LOG_BYTES)))?;
    let mut text = Vec::new();
    file.take(MAX_LOG_BYTES).read_to_end(&mut text)?;
    Ok(without_secrets(&String::from_utf8_lossy(&text)))
}

fn without_secrets(text: &str) -> String {
    // an unknown key may be a password that has slipped onto a line of its own
    let may_be_secret = |line: &str| is_secret(line) || line.contains(" is not a key of ");
    let lines = text.lines().map(|line| match may_be_secret(line) {
        true => "[a line that names a password is left out]",
        false => line,
    });
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Keys of Kafka's authorizer, which its table does not have.
const AUTHORIZER_KEYS: [&str; 2] = ["super.users", "allow.everyone.if.no.acl.found"];

/// The machines with only those lines of their files that look like settings. Others may be parts of passwords.
fn without_stray_lines(machines: &[Machine]) -> Vec<Machine> {
    let mut machines = machines.to_vec();
    for file in machines.iter_mut().flat_map(|machine| &mut machine.files) {
        let kind = file.kind;
        file.entries.retain(|(key, value, _)| {
            let is_setting = match kind {
                Kind::Broker => {
                    keys::broker_key(strip_listener_prefix(key).unwrap_or(key)).is_some()
                        || AUTHORIZER_KEYS.contains(&key.as_str())
                }
                Kind::ZooKeeper | Kind::MyId => {
                    !key.starts_with("user_") && !value.trim_matches('=').is_empty()
                }
            };
            // a backslash at the end of a line joins the next one to its value
            is_setting && !is_secret(value)
        });
    }
    machines
}

pub(super) fn write(archive: &str, facts: &Facts, findings: &[Finding]) -> Result<(), Failure> {
    let name = format!("kafka-doctor-{}", std::process::id());
    let folder = std::env::temp_dir().join(&name);
    // fails if an entry of that name already exists
    DirBuilder::new().mode(0o700).create(&folder)?;
    let written = write_files(&folder, facts, findings).and_then(|()| {
        let mut tar = Command::new("tar");
        tar.arg("-czf")
            .arg(archive)
            .arg("-C")
            .arg(std::env::temp_dir());
        let packed = tar.arg(&name).output()?;
        let error = String::from_utf8_lossy(&packed.stderr).trim().to_owned();
        match packed.status.success() {
            true => Ok(()),
            false => Err(Failure(format!("{archive} cannot be written: {error}"))),
        }
    });
    let _ = fs::remove_dir_all(&folder);
    written
}

fn write_files(folder: &Path, facts: &Facts, findings: &[Finding]) -> Result<(), Failure> {
    let json = |value: Result<String, serde_json::Error>| value.map_err(|e| Failure(e.to_string()));
    let machines = json(serde_json::to_string_pretty(&without_stray_lines(
        &facts.machines,
    )))?;
    fs::write(folder.join("machines.json"), machines)?;
    let findings = json(serde_json::to_string_pretty(findings))?;
    fs::write(folder.join("findings.json"), findings)?;
    fs::write(
        folder.join("cluster.txt"),
        format!("{:#?}\n{:#?}\n", facts.members(), facts.kafka),
    )?;
    for (service, logs) in log_folders() {
        let files = fs::read_dir(logs).into_iter().flatten().flatten();
        for log in files.filter(|file| file.path().is_file()) {
            let name = format!("{service}-{}", log.file_name().to_string_lossy());
            if let Ok(text) = end_of(&log.path()) {
                fs::write(folder.join(name), text)?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_of_logs_are_left_out() {
        let text = without_secrets("a\n\tssl.key.password = geheim\nb\n");
        assert_eq!(text, "a\n[a line that names a password is left out]\nb\n");
    }
}
