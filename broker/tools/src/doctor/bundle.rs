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

use super::facts::{Facts, is_secret};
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
    let lines = text.lines().map(|line| match is_secret(line) {
        true => "[a line that names a password is left out]",
        false => line,
    });
    lines.flat_map(|line| [line, "\n"]).collect()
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
    let machines = json(serde_json::to_string_pretty(&facts.machines))?;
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
