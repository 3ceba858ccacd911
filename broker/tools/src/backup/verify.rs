//! Reads a whole backup: for `--verify`, before a run continues it, and before its logs are restored.

use std::path::PathBuf;

use proto_runtime::process::progress::{self, Unit};

use super::error::{BackupError, Consequence};
use super::manifest::{Backup, Partition, Topic, error_at};
use super::reader::Reader;
use super::segments::{PARTITION_METADATA, derived_files, has_content, has_uncounted_bytes};

#[derive(Debug, Default)]
pub(super) struct Findings {
    /// one error for each partition that cannot be restored
    pub(super) damage: Vec<BackupError>,
    /// files that follow from the manifest and differ from it. Only a plain copy of `logs` needs them.
    pub(super) wrong_files: Vec<PathBuf>,
    /// topics and partitions, by index, whose folders have such files or bytes that the manifest does not count
    pub(super) untidy: Vec<(usize, usize)>,
}

impl Findings {
    /// Fails with the damage and the consequence, if there is damage.
    pub(super) fn refuse_damage(self, consequence: Consequence) -> Result<Self, BackupError> {
        if self.damage.is_empty() {
            Ok(self)
        } else {
            Err(BackupError::DamagedPartitions { errors: self.damage, consequence })
        }
    }
}

/// Reads the chosen topics. The manifest in memory gets the checksums that an earlier version did not write, and the
/// offsets of the open transactions.
pub(super) fn scan(backup: &mut Backup, is_chosen: impl Fn(&Topic) -> bool) -> Findings {
    let chosen = backup.manifest.topics.iter().filter(|one| is_chosen(one));
    let total = chosen.map(Topic::bytes).sum();
    let _step = progress::begin("Verifying the backup", Some(total), Unit::Bytes);
    let mut findings = Findings::default();
    for at in 0..backup.manifest.topics.len() {
        if !is_chosen(&backup.manifest.topics[at]) {
            continue;
        }

        for index in 0..backup.manifest.topics[at].partitions.len() {
            match scan_partition(backup, (at, index), &mut findings) {
                Ok(found) => {
                    let partition = &mut backup.manifest.topics[at].partitions[index];
                    partition.checksum = found.checksum;
                    partition.open_offsets = found.open_offsets;
                }
                Err(error) => findings.damage.push(error),
            }
        }
    }

    let (path, text) = backup.log_starts_file();
    if backup.manifest.has_checksums() && !has_content(&path, text.as_bytes()) {
        findings.wrong_files.push(path);
    }

    // An interrupted run has changed these files on purpose.
    if backup.manifest.is_running {
        findings.wrong_files.clear();
    }
    findings
}

fn scan_partition(
    backup: &Backup,
    (at, index): (usize, usize),
    findings: &mut Findings,
) -> Result<Partition, BackupError> {
    let topic = &backup.manifest.topics[at];
    let dir = backup.partition_dir(topic, index);
    let partition = &topic.partitions[index];
    let found = Reader::verify(&dir, partition)?;
    let mut is_untidy = has_uncounted_bytes(&dir, partition).unwrap_or(true);
    let files = derived_files(&dir, partition, topic.id.as_deref()).map_err(error_at(&dir))?;
    for (path, _) in files.iter().filter(|(path, bytes)| !has_content(path, bytes)) {
        if !backup.manifest.has_checksums() && path.ends_with(PARTITION_METADATA) && path.exists() {
            return Err(BackupError::TopicIdsDiffer(path.clone()));
        }
        findings.wrong_files.push(path.clone());
        is_untidy = true;
    }

    if is_untidy {
        findings.untidy.push((at, index));
    }
    Ok(found)
}

/// Carries out `--verify`. Returns the lines of its report.
pub(super) fn run(backup: &mut Backup) -> Result<Vec<String>, BackupError> {
    let findings = scan(backup, |_| true);
    let manifest = &backup.manifest;
    let dir = backup.dir().display();
    let findings = findings.refuse_damage(Consequence::NotWhole(backup.dir().to_owned()))?;
    if let Some(path) = findings.wrong_files.first() {
        return Err(BackupError::WrongDerivedFiles {
            first: path.clone(),
            count: findings.wrong_files.len(),
        });
    }

    if let Some(reason) = manifest.incomplete_reason() {
        return Err(BackupError::Incomplete { dir: backup.dir().to_owned(), reason });
    }

    let mut lines = Vec::new();
    if manifest.is_running || !findings.untidy.is_empty() {
        lines.push(
            "A later run was interrupted. A restore leaves out what it has not finished.".into(),
        );
    }

    if !manifest.has_checksums() {
        lines.push(
            "An earlier version wrote this backup, so only its batches have checksums. The next run adds the others.".into(),
        );
    }

    let bytes: u64 = manifest.topics.iter().map(Topic::bytes).sum();
    let topics = manifest.topics.len();
    lines.push(format!("Verified {bytes} bytes of {topics} topic(s): {dir} is complete."));
    Ok(lines)
}
