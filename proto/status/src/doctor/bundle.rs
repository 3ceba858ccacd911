//! An archive for support: findings, facts and the ends of this machine's logs. `harmless` chooses all of its content.
#![allow(clippy::disallowed_methods, reason = "reads logs and writes the archive")]

use std::fs::{self, DirBuilder, File};
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use proto::escape;

use super::facts::Facts;
use super::harmless::Harmless;
use super::{KafkaSupport, checks, report};
use crate::tool::Error;
use crate::tool::installation::Installation;

/// Of each log.
const MAX_LOG_BYTES: u64 = 4 << 20;

/// Folders of the logs, as the scripts write them.
fn log_folders() -> Vec<(&'static str, PathBuf)> {
    let folders = |own: Installation| {
        vec![("kafka", own.kafka.join("logs")), ("zookeeper", own.zookeeper.join("logs"))]
    };
    Installation::find().map(folders).unwrap_or_default()
}

/// Returns the harmless part of the end of a log.
fn end_of(log: &Path, harmless: &Harmless) -> std::io::Result<String> {
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(MAX_LOG_BYTES)))?;
    let mut text = Vec::new();
    file.take(MAX_LOG_BYTES).read_to_end(&mut text)?;
    let text = String::from_utf8_lossy(&text);
    let lines = text.lines().filter_map(|line| harmless.log_line(line));
    Ok(lines.map(|line| format!("{}\n", escape::line(&line))).collect())
}

/// Start of the name of the folder in a bundle.
const FOLDER_PREFIX: &str = "kafka-doctor-";

/// Whether this path is free, is not a file with content, or is an earlier bundle.
fn is_replaceable(archive: &Path) -> bool {
    if !fs::metadata(archive).is_ok_and(|found| found.is_file() && found.len() > 0) {
        return true;
    }
    let listed =
        File::open(archive).and_then(|file| Command::new("tar").arg("-tz").stdin(file).output());
    listed.is_ok_and(|listed| listed.stdout.starts_with(FOLDER_PREFIX.as_bytes()))
}

pub(super) fn write(
    archive: &str,
    facts: &Facts,
    kafka: Option<&dyn KafkaSupport>,
) -> Result<(), Error> {
    // Premise: the file that tar overwrites is an earlier bundle.
    if !is_replaceable(Path::new(archive)) {
        let reason = "the file exists and is not a bundle. Name a new file".to_owned();
        return Err(Error::Archive { archive: archive.to_owned(), reason });
    }

    let name = format!("{FOLDER_PREFIX}{}", std::process::id());
    let folder = std::env::temp_dir().join(&name);
    // fails if an entry of that name already exists
    DirBuilder::new().mode(0o700).create(&folder)?;

    let written = write_files(&folder, facts, kafka).and_then(|()| {
        let mut tar = Command::new("tar");
        tar.arg("-czf").arg(archive).arg("-C").arg(std::env::temp_dir());
        let packed = tar.arg(&name).output()?;
        let reason = String::from_utf8_lossy(&packed.stderr).trim().to_owned();
        if packed.status.success() {
            Ok(())
        } else {
            Err(Error::Archive { archive: archive.to_owned(), reason })
        }
    });
    let _ = fs::remove_dir_all(&folder);
    written
}

fn write_files(
    folder: &Path,
    facts: &Facts,
    kafka: Option<&dyn KafkaSupport>,
) -> Result<(), Error> {
    let harmless = Harmless::new(facts, kafka)?;
    let facts = &harmless.facts;
    let machines = serde_json::to_string_pretty(&facts.machines)?;
    fs::write(folder.join("machines.json"), machines)?;

    // The findings on the terminal quote values that the bundle leaves out.
    let findings = serde_json::to_string_pretty(&report::to_json(&checks::run(facts, kafka)))?;
    fs::write(folder.join("findings.json"), &*escape::json(&findings))?;
    fs::write(folder.join("cluster.txt"), format!("{:#?}\n{:#?}\n", facts.members(), facts.kafka))?;

    for (service, logs) in log_folders() {
        let files = fs::read_dir(logs).into_iter().flatten().flatten();
        for log in files.filter(|file| file.path().is_file()) {
            let name = format!("{service}-{}", log.file_name().to_string_lossy());
            let text = end_of(&log.path(), &harmless).unwrap_or_default();
            if !text.is_empty() {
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
    fn bundle_replaces_only_an_earlier_bundle() {
        let dir = tempfile::tempdir().unwrap();
        let archive = dir.path().join("archive.tar.gz");
        assert!(is_replaceable(&archive));
        for (folder, is_bundle) in [("kafka-doctor-7", true), ("backup", false)] {
            fs::create_dir(dir.path().join(folder)).unwrap();
            let mut tar = Command::new("tar");
            tar.arg("-czf").arg(&archive).arg(folder).current_dir(dir.path());
            assert!(tar.status().unwrap().success());
            assert_eq!(is_replaceable(&archive), is_bundle);
        }
    }
}
