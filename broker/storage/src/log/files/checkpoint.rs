//! The small text files next to the segments: checkpoints of offsets per log directory, the clean shutdown marker,
//! `meta.properties` and `partition.metadata`. Byte-equal with Java's; each is replaced as a whole (KAFKA-16541).

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use broker_common::ids::BrokerEpoch;
use broker_common::log_files::checkpoint::{format_lines, parse_lines};
use broker_common::names::TopicPartition;

use super::{file, hints};

pub(crate) const RECOVERY_POINT: &str = "recovery-point-offset-checkpoint";
pub(crate) const LOG_START: &str = "log-start-offset-checkpoint";
/// everything below these offsets was compacted once
pub(crate) const CLEANED: &str = "cleaner-offset-checkpoint";
pub(crate) const HIGH_WATERMARK: &str = "replication-offset-checkpoint";
/// the leader epoch in which this broker was alone in sync, and lived: ours alone, and no file that Java looks at
pub(crate) const SOLE_ISR: &str = "alone-in-sync-checkpoint";
/// The checkpoint files that have entries for partitions.
pub(crate) const ALL_FILES: [&str; 5] =
    [RECOVERY_POINT, LOG_START, HIGH_WATERMARK, CLEANED, SOLE_ISR];
const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";
/// The boot in which the logs were last known whole: ours alone, and no file that Java looks at.
const BOOT: &str = ".boot-id";
/// An empty file for a return to 1.6.0. Without it, that release counts each log as synced if its keys say so.
const SYNC_NOTES: &str = "sync-notes";
pub(in crate::log) const PARTITION_METADATA: &str = "partition.metadata";

/// Offsets of partitions, as one of the checkpoint files of a log directory has them.
pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

/// Returns a line that identifies the present version of the checkpoint file `name` next to a log's `folder`, if there is one.
pub(crate) fn version_line(folder: &Path, name: &str) -> Option<String> {
    let file = folder.with_file_name(name).metadata().ok()?;
    Some(format!("{name}={}.{:09}\n", file.mtime(), file.mtime_nsec()))
}

/// Replaces a checkpoint file atomically, and returns its size.
pub(crate) fn write_offsets(dir: &Path, name: &str, offsets: &Offsets) -> io::Result<usize> {
    let lines =
        offsets.iter().map(|(tp, offset)| format!("{} {} {offset}", tp.topic, tp.partition));
    let text = format_lines(lines);
    hints::write(&dir.join(name), text.as_bytes())?;
    Ok(text.len())
}

/// Reads a checkpoint; the inner error is what is wrong with it.
pub(crate) fn read_offsets(dir: &Path, name: &str) -> io::Result<Result<Offsets, String>> {
    let bytes = match hints::read(&dir.join(name))? {
        Some(Ok(bytes)) => bytes,
        Some(Err(what)) => return Ok(Err(what)),
        None => return Ok(Ok(Offsets::new())),
    };
    let entries = parse_lines(&bytes, |fields| match fields {
        [topic, partition, offset] => {
            let partition = partition.parse().ok()?;
            Some((TopicPartition::new(topic, partition), offset.parse().ok()?))
        }
        _ => None,
    });
    Ok(entries.map(|e| e.into_iter().collect()))
}

/// Takes the clean shutdown marker away; true if there was one. It goes before anything is loaded,
/// so that a crash while loading is seen as one (KAFKA-10471).
pub(crate) fn take_clean_shutdown(dir: &Path) -> io::Result<bool> {
    let was = file::remove_if_exists(&dir.join(CLEAN_SHUTDOWN))?;
    if was {
        file::sync_dir(dir)?;
    }
    Ok(was)
}

pub(crate) fn was_clean_shutdown(dir: &Path) -> bool {
    dir.join(CLEAN_SHUTDOWN).exists()
}

pub(crate) fn read_boot(dir: &Path) -> io::Result<Option<String>> {
    let noted = hints::read(&dir.join(BOOT))?.and_then(Result::ok);
    Ok(noted.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned()))
}

pub(crate) fn write_boot(dir: &Path, boot: &str) -> io::Result<()> {
    file::write_atomically(&dir.join(BOOT), format!("{boot}\n").as_bytes())
}

/// Deletes the boot id, so that the next start assumes lost records.
pub(crate) fn forget_boot(dir: &Path) -> io::Result<()> {
    file::remove_if_exists(&dir.join(BOOT)).map(|_| ())
}

/// Whether a broker that notes its synced logs has run in this log directory.
pub(crate) fn has_sync_notes(dir: &Path) -> bool {
    dir.join(SYNC_NOTES).try_exists().unwrap_or(true)
}

/// Marks a log directory for [`has_sync_notes`]. The caller syncs the directory.
pub(crate) fn begin_sync_notes(dir: &Path) -> io::Result<()> {
    file::write_plain(&dir.join(SYNC_NOTES), b"")
}

pub(crate) fn write_clean_shutdown(dir: &Path, broker_epoch: BrokerEpoch) -> io::Result<()> {
    let text = format!("{{\"version\":0,\"brokerEpoch\":{broker_epoch}}}");
    file::write_atomically(&dir.join(CLEAN_SHUTDOWN), text.as_bytes())
}

/// The topic id in a partition's directory, in Kafka's base64 form.
pub(crate) fn read_partition_metadata(dir: &Path) -> io::Result<Result<Option<String>, String>> {
    let Some(bytes) = file::read_if_exists(&dir.join(PARTITION_METADATA))? else {
        return Ok(Ok(None));
    };

    let text = String::from_utf8_lossy(&bytes);
    let mut lines = text.lines();
    let field = |line: Option<&str>, name: &str| -> Option<String> {
        let (key, value) = line?.split_once(':')?;
        (key == name).then(|| value.trim().to_owned())
    };
    let version = field(lines.next(), "version").and_then(|v| v.parse::<i32>().ok());
    Ok(match (version, field(lines.next(), "topic_id")) {
        (Some(0..), Some(id)) if !id.is_empty() => Ok(Some(id)),
        _ => Err(format!(
            "{}: malformed, expected lines 'version: 0' and 'topic_id: ...'",
            dir.join(PARTITION_METADATA).display()
        )),
    })
}

pub(crate) fn write_partition_metadata(dir: &Path, topic_id: &str) -> io::Result<()> {
    file::write_atomically(
        &dir.join(PARTITION_METADATA),
        format!("version: 0\ntopic_id: {topic_id}").as_bytes(),
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::disallowed_methods, reason = "tests damage files on purpose")]
    use super::*;

    #[test]
    fn offsets_come_back() {
        let dir = tempfile::tempdir().unwrap();
        let offsets: Offsets =
            [("a", 0, 5), ("b.c", 12, 0)].map(|(t, p, o)| (TopicPartition::new(t, p), o)).into();
        write_offsets(dir.path(), RECOVERY_POINT, &offsets).unwrap();
        assert_eq!(
            std::fs::read_to_string(dir.path().join(RECOVERY_POINT)).unwrap(),
            "0\n2\na 0 5\nb.c 12 0\n"
        );
        assert_eq!(read_offsets(dir.path(), RECOVERY_POINT).unwrap(), Ok(offsets));
        file::write_atomically(&dir.path().join(RECOVERY_POINT), b"0\n2\na 0 5\n").unwrap();
        assert!(
            read_offsets(dir.path(), RECOVERY_POINT)
                .unwrap()
                .unwrap_err()
                .contains("announces 2 entries")
        );
    }

    #[test]
    fn partition_metadata_as_java_writes_it() {
        let dir = tempfile::tempdir().unwrap();
        write_partition_metadata(dir.path(), "xtzWWN4bTjitpL3kfd9s5g").unwrap();
        let text = std::fs::read_to_string(dir.path().join("partition.metadata")).unwrap();
        assert_eq!(text, "version: 0\ntopic_id: xtzWWN4bTjitpL3kfd9s5g");
        assert_eq!(
            read_partition_metadata(dir.path()).unwrap(),
            Ok(Some("xtzWWN4bTjitpL3kfd9s5g".into()))
        );
    }
}
