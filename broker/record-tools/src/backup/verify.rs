//! Reads a whole backup: for `--verify`, and before a run continues it.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use proto_runtime::process::progress::{self, Unit};

use super::error::{BackupError, Consequence};
use super::manifest::{Backup, Partition, Topic, error_at};
use super::reader::Reader;
use super::runs;
use super::segments::{PARTITION_METADATA, derived_files, has_content, has_uncounted_bytes};

#[derive(Debug, Default)]
pub(super) struct Findings {
    /// one error for each partition that cannot be restored
    pub(super) damage: Vec<BackupError>,
    /// files that follow from the manifest and differ from it. Only a plain copy of `logs` needs them.
    pub(super) wrong_files: Vec<PathBuf>,
    /// partitions whose folders have such files or bytes that the manifest does not count
    pub(super) to_reset: Vec<ManifestIndex>,
}

/// The place of a partition in the manifest.
#[derive(Debug, Clone, Copy)]
pub(super) struct ManifestIndex {
    pub(super) topic: usize,
    pub(super) partition: usize,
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

/// Reads all topics. The manifest in memory gets the checksums that an earlier version did not write, and the
/// offsets of the open transactions.
pub(super) fn scan(backup: &mut Backup) -> Findings {
    let total = backup.manifest.topics.iter().map(Topic::bytes).sum();
    let _step = progress::begin("Verifying the backup", Some(total), Unit::Bytes);
    let mut findings = Findings::default();
    for at in 0..backup.manifest.topics.len() {
        for index in 0..backup.manifest.topics[at].partitions.len() {
            match scan_partition(
                backup,
                ManifestIndex { topic: at, partition: index },
                &mut findings,
            ) {
                Ok(found) => {
                    let partition = &mut backup.manifest.topics[at].partitions[index];
                    partition.checksum = found.checksum;
                    partition.open_offsets = found.open_offsets;
                    partition.prefixes = found.prefixes;
                    partition.gaps = found.gaps;
                }
                Err(error) => {
                    backup.manifest.topics[at].partitions[index].is_damaged = true;
                    findings.damage.push(error);
                }
            }
        }
    }

    let (path, text) = backup.log_starts_file();
    if backup.manifest.has_checksums() && !has_content(&path, text.as_bytes()) {
        findings.wrong_files.push(path);
    }

    // An interrupted or a later run has changed these files on purpose.
    if backup.manifest.is_running || backup.run_number.is_some() {
        findings.wrong_files.clear();
    }
    findings
}

fn scan_partition(
    backup: &Backup,
    at: ManifestIndex,
    findings: &mut Findings,
) -> Result<Partition, BackupError> {
    let topic = &backup.manifest.topics[at.topic];
    let dir = backup.partition_dir(topic, at.partition);
    let partition = &topic.partitions[at.partition];
    let found = Reader::verify(&dir, partition)?;
    if backup.run_number.is_some() {
        return Ok(found);
    }

    let mut needs_reset = has_uncounted_bytes(&dir, partition).unwrap_or(true);
    let files = derived_files(&dir, partition, topic.id.as_deref()).map_err(error_at(&dir))?;
    for (path, _) in files.iter().filter(|(path, bytes)| !has_content(path, bytes)) {
        // Without a checksum, the manifest's topic id may be the damaged one.
        if !backup.manifest.has_checksums() && path.ends_with(PARTITION_METADATA) && path.exists() {
            return Err(BackupError::TopicIdsDiffer(path.clone()));
        }
        findings.wrong_files.push(path.clone());
        needs_reset = true;
    }

    if needs_reset {
        findings.to_reset.push(at);
    }
    Ok(found)
}

/// Reads the manifests of the runs, and the logs that only they count.
fn scan_runs(backup: &Backup, findings: &mut Findings) -> Result<(), BackupError> {
    let _step = progress::begin("Verifying the earlier runs", None, Unit::Bytes);
    let log_id = |topic: &Topic, index: usize| {
        (topic.name.clone(), topic.generation, index, topic.partitions[index].edition)
    };
    let mut scanned_from = HashMap::new();
    for topic in &backup.manifest.topics {
        for (index, partition) in topic.partitions.iter().enumerate() {
            scanned_from.insert(log_id(topic, index), partition.omitted.next_segment);
        }
    }

    // Of the runs that begin a log at the same segment, the newest counts the bytes of all.
    let mut starts = HashSet::new();
    for number in runs::list_numbers(backup.dir())?.into_iter().rev() {
        let run = runs::read(backup.dir(), number).map_err(|error| findings.damage.push(error));
        for topic in run.iter().flat_map(|run| &run.topics) {
            for (index, partition) in topic.partitions.iter().enumerate() {
                let id = log_id(topic, index);
                let start = partition.omitted.next_segment;
                let is_scanned = scanned_from.get(&id).is_some_and(|first| *first <= start);
                if !is_scanned && starts.insert((id, start)) {
                    let dir = backup.partition_dir(topic, index);
                    findings.damage.extend(Reader::verify(&dir, partition).err());
                }
            }
        }
    }
    Ok(())
}

/// Carries out `--verify`. Returns the lines of its report.
pub(super) fn run(backup: &mut Backup) -> Result<Vec<String>, BackupError> {
    let mut findings = scan(backup);
    if backup.run_number.is_none() {
        scan_runs(backup, &mut findings)?;
    }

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

    let mut lines = Vec::from_iter(manifest.describe_skipped());
    if manifest.is_running || !findings.to_reset.is_empty() {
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
    let run = backup.run_number.map(|number| format!("run {number} of ")).unwrap_or_default();
    lines.push(format!("Verified {bytes} bytes of {topics} topic(s): {run}{dir} is complete."));
    Ok(lines)
}
