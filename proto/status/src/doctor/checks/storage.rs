//! Checks of the disks of each machine: free space, slow syncs, and wear.

use std::collections::BTreeMap;

use proto::escape::shell_word;
use proto_runtime::format::text::format_size;
use proto_runtime::process::disk_space::{Shortage, Volume};

use super::machines::{findings_per_folder, findings_per_item};
use crate::cluster::findings::space_finding;
use crate::doctor::facts::{
    BROKER_MIN_FREE, ConfigFile, Facts, Folder, Kind, SLOW_SYNC_MS, ZOOKEEPER_MIN_FREE,
};
use crate::findings::{Finding, Rule};

/// Writes a day that wear an SD card out.
const WEAR_BYTES: u64 = 20 << 30;

pub(super) fn check_fsync(facts: &Facts) -> Vec<Finding> {
    findings_per_folder(facts, |folder| {
        let ms = folder.sync_ms.filter(|ms| *ms > SLOW_SYNC_MS)?;
        let write = if folder.has_voter { "change of the metadata" } else { "write to ZooKeeper" };
        let sentence =
            format!("a sync in {} takes up to {ms} ms: each {write} waits for one", folder.path);
        let command = if facts.machines.iter().all(|machine| machine.is_container()) {
            "stop the container, copy this folder to a volume on a faster disk, and mount that volume there"
        } else if folder.has_voter {
            "stop the node, move this folder to a faster disk, and write its new path into server.properties"
        } else {
            "stop the server, move its files version-2/log.* to version-2 on a faster disk, and set dataLogDir=/ssd/zk"
        };
        Some(Rule::SlowSync.warning(sentence, command))
    })
}

pub(super) fn check_refused_data(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.folders.iter().filter_map(|folder| folder.refusal.as_ref()).collect(),
        |_, message| {
            let sentence = format!("the last start has not accepted the stored znodes: {message}");
            let command = "follow that advice. Stop the server before you change its files, and then start it again";
            Some(Rule::RefusedData.error(sentence, command))
        },
    )
}

pub(super) fn check_dropped_znodes(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.folders.iter().flat_map(|folder| &folder.dropped_znodes).collect(),
        |_, path| {
            let sentence = format!(
                "another history has replaced znodes of this server, and {path} has a copy of them"
            );
            let command = format!(
                "zkBackup.sh --from {} export / prints them; move the file away when no znode is missing",
                shell_word(path)
            );
            Some(Rule::DroppedZnodes.warning(sentence, command))
        },
    )
}

pub(super) fn check_scrub(facts: &Facts) -> Vec<Finding> {
    let now_ms = proto_runtime::process::clock::now_ms();
    let of_folder = |folder: &Folder| {
        let Some(report) = &folder.scrub else {
            return Vec::new();
        };
        let mut findings = report.findings(&folder.path, now_ms);
        findings.extend(report.note(&folder.path, now_ms));
        findings
    };

    findings_per_item(
        facts,
        |machine| machine.folders.iter().flat_map(of_folder).collect(),
        |_, finding| Some(finding),
    )
}

pub(super) fn check_sd_card_wear(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for machine in &facts.machines {
        let cards: BTreeMap<String, u64> =
            machine.folders.iter().filter_map(|one| one.card.clone()).collect();
        for (card, bytes) in cards.into_iter().filter(|(_, bytes)| *bytes > WEAR_BYTES) {
            let size = format_size(bytes);
            let sentence = format!("the card {card} takes {size} a day, and wears out");
            let command = "stop the broker, copy its folder to an SSD, and set log.dirs=/ssd/kafka";
            found.push(Rule::Wear.warning(sentence, command).on_machine(machine));
        }
    }
    found
}

/// Returns the amount that ends the state of a full disk. `file` is the configuration of its server, if that is known.
fn local_shortage(kind: Kind, file: Option<&ConfigFile>, folder: &Folder) -> Option<Shortage> {
    let key = match kind {
        Kind::ZooKeeper => ZOOKEEPER_MIN_FREE,
        _ => BROKER_MIN_FREE,
    };
    let volume = Volume {
        total_bytes: folder.total_bytes,
        free_bytes: folder.free_bytes,
        free_inodes: folder.free_inodes,
    };
    let configured = file.and_then(|file| u64::try_from(file.number(key)?).ok());
    volume.shortage(configured.map(|bytes| bytes.max(1)))
}

/// Returns the finding about a disk that is full, or nearly so. `name` is the folder in its sentence.
pub fn low_space_finding(
    facts: &Facts,
    kind: Kind,
    shortage: Option<Shortage>,
    folder: &Folder,
    name: &str,
) -> Option<Finding> {
    let free = folder.free_bytes;
    let total = folder.total_bytes;
    let mount_point = format!("\"$(stat -c %m {})\"", shell_word(&folder.path));
    let command = match kind {
        _ if shortage.as_ref().is_some_and(|one| one.needs_inodes()) => {
            format!("du -x -d 1 --inodes {mount_point} shows the folders with the most files")
        }
        Kind::ZooKeeper => format!(
            "zkCleanup.sh -n 3 removes old snapshots and logs, du -x -d 1 {mount_point} shows all other files"
        ),
        _ => format!(
            "kafka-log-dirs.sh --bootstrap-server {} --describe shows the largest topics, du -x -d 1 {mount_point} all others",
            facts.broker_address()
        ),
    };

    let shortage = if total > 0 { shortage } else { None };
    space_finding(name, free, total, shortage.as_ref(), command)
}

pub(super) fn check_disk_space(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.folders.iter().collect(),
        |machine, folder| {
            let has_folder = |file: &&ConfigFile| {
                file.data_folders().iter().any(|(_, path)| *path == folder.path)
            };
            let file = machine.files.iter().find(has_folder);
            let kind = file.map_or(Kind::Broker, |file| file.kind);
            let shortage = local_shortage(kind, file, folder);
            low_space_finding(facts, kind, shortage, folder, &folder.path)
        },
    )
}
