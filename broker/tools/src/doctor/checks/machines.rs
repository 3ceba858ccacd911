//! Checks of each machine: disks, memory, power, ports, names, and files that no server starts with.

use proto::escape::{name_or, shell_word};
use proto_runtime::process::disk_space::{Shortage, Volume, format_megabytes};

use super::brokers::is_local;
use super::format_size;
use crate::doctor::facts::{
    BROKER_MIN_FREE, ConfigFile, DAY_MS, Facts, Folder, Kind, Machine, ZOOKEEPER_MIN_FREE,
};
use crate::doctor::finding::Finding;

/// Clocks differ from here on.
const CLOCK_LIMIT_MS: i64 = 1000;
/// One part in `FREE_PART` has to be free.
const FREE_PART: u64 = 10;
/// Less in swap is what the system has put aside unused.
const SWAP_LIMIT_KB: u64 = 16 << 10;
/// Files that a broker needs: for each partition, and for connections.
const FILES_PER_PARTITION: u64 = 3;
const OTHER_FILES: u64 = 4096;

/// A finding for each thing of each machine.
fn findings_per_item<'a, T: 'a>(
    facts: &'a Facts,
    things: impl Fn(&'a Machine) -> Vec<T>,
    finding: impl Fn(&'a Machine, T) -> Option<Finding>,
) -> Vec<Finding> {
    let mut found = Vec::new();
    for machine in &facts.machines {
        let of_machine = things(machine).into_iter();
        let findings = of_machine.filter_map(|thing| finding(machine, thing));
        found.extend(findings.map(|finding| finding.on_machine(machine)));
    }
    found
}

pub(super) fn check_config(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.files.iter().collect(),
        |_, file| {
            let check = match file.kind {
                Kind::ZooKeeper => "zkServer.sh --check",
                _ => "kafka-server-start.sh --check",
            };
            let refusal = file.refusal.as_deref()?;
            Some(Finding::error(
                refusal,
                format!("{check} {}", shell_word(&file.path)),
            ))
        },
    )
}

pub(super) fn check_typos(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for (machine, file) in facts
        .files(Kind::ZooKeeper)
        .chain(facts.files(Kind::Broker))
    {
        for (line, sentence) in &file.typos {
            let finding = Finding::warning(sentence, "correct the key, and restart the server");
            found.push(Finding {
                line: *line,
                ..finding.at_key(machine, file, "")
            });
        }
    }
    found
}

pub(super) fn check_clock(facts: &Facts) -> Vec<Finding> {
    let clocks = facts.machines.iter();
    let mut clocks = clocks.filter_map(|machine| Some((machine, machine.clock_ahead_ms?)));
    let Some((first, base)) = clocks.next() else {
        return Vec::new();
    };
    let differ = clocks.filter_map(|(machine, ahead)| {
        let apart = ahead - base;
        let error = machine.clock_error_ms + first.clock_error_ms;
        (apart.abs() - error > CLOCK_LIMIT_MS).then(|| {
            let direction = if apart > 0 { "ahead of" } else { "behind" };
            let seconds = apart.abs() / 1000;
            let sentence = format!(
                "the clock is {seconds} s {direction} that of {}",
                first.name
            );
            Finding::warning(sentence, "timedatectl set-ntp true").on_machine(machine)
        })
    });
    differ.collect()
}

/// Returns the first file and key that name a host.
fn find_host<'a>(machine: &'a Machine, host: &str) -> Option<(&'a ConfigFile, &'a str)> {
    let has_hosts =
        |key: &str| key.starts_with("server.") || ["listeners", "zookeeper.connect"].contains(&key);
    let has_host = |value: &str| {
        value
            .split([':', ',', '/', ';', '|'])
            .any(|part| part.trim() == host)
    };
    machine.files.iter().find_map(|file| {
        let mut entries = file.entries.iter();
        let (key, ..) = entries.find(|(key, value, _)| has_hosts(key) && has_host(value))?;
        Some((file, key.as_str()))
    })
}

pub(super) fn check_host_names(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.unknown_hosts.iter().collect(),
        |machine, host| {
            let sentence = format!("{host}, which the configuration names, has no address here");
            let name = name_or(host, "HOST");
            let command = format!(
                "correct the name if it is misspelt, or else write its address: echo 'ADDRESS {name}' >> /etc/hosts"
            );
            let finding = Finding::error(sentence, command);
            Some(match find_host(machine, host) {
                Some((file, key)) => finding.at_key(machine, file, key),
                None => finding,
            })
        },
    )
}

pub(super) fn check_ports(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.taken_ports.iter().collect(),
        |_, taken| {
            let sentence = format!("{} has port {} of {}", taken.holder, taken.port, taken.file);
            let command = format!(
                "end it, or set another port with {}",
                name_or(&taken.key, "KEY")
            );
            Some(Finding::error(sentence, command))
        },
    )
}

pub(super) fn findings_per_folder(
    facts: &Facts,
    finding: impl Fn(&Folder) -> Option<Finding>,
) -> Vec<Finding> {
    let all = |machine: &'_ Machine| machine.folders.clone();
    findings_per_item(facts, all, |_, folder| finding(&folder))
}

/// Returns the amount that ends the state of a full disk. `file` is the configuration of its server, if that is known.
fn local_shortage(kind: Kind, file: Option<&ConfigFile>, folder: &Folder) -> Option<String> {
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
    let shortage = volume.shortage(configured.map(|bytes| bytes.max(1)));
    shortage.map(|shortage| shortage.to_string())
}

/// `name` is what the sentence calls the folder.
fn low_space_finding(
    facts: &Facts,
    kind: Kind,
    shortage: Option<String>,
    folder: &Folder,
    name: &str,
) -> Option<Finding> {
    let (free, total) = (folder.free_bytes, folder.total_bytes);
    let mount_point = format!("\"$(stat -c %m {})\"", shell_word(&folder.path));
    let command = match kind {
        Kind::ZooKeeper => format!(
            "zkCleanup.sh -n 3 removes old snapshots and logs, du -x -d 1 {mount_point} shows all other files"
        ),
        _ => format!(
            "kafka-log-dirs.sh --bootstrap-server {} --describe shows the largest topics, du -x -d 1 {mount_point} all others",
            facts.broker_address()
        ),
    };
    if let Some(shortage) = shortage.filter(|_| total > 0) {
        let free = format_megabytes(free);
        let sentence = format!("{free} are free for {name}: the disk is full, and {shortage}");
        let command = match Shortage::command(&shortage) {
            "df -i" => {
                format!("du -x -d 1 --inodes {mount_point} shows the folders with the most files")
            }
            _ => command,
        };
        return Some(Finding::error(sentence, command));
    }
    let sentence = format!(
        "{} of {} are free for {name}",
        format_size(free),
        format_size(total)
    );
    (free < total / FREE_PART).then(|| Finding::warning(sentence, command))
}

pub(super) fn check_disk_space(facts: &Facts) -> Vec<Finding> {
    let mut found = findings_per_item(
        facts,
        |machine| machine.folders.iter().collect(),
        |machine, folder| {
            let has_folder = |file: &&ConfigFile| {
                file.data_folders()
                    .iter()
                    .any(|(_, path)| *path == folder.path)
            };
            let file = machine.files.iter().find(has_folder);
            let kind = file.map_or(Kind::Broker, |file| file.kind);
            let shortage = local_shortage(kind, file, folder);
            low_space_finding(facts, kind, shortage, folder, &folder.path)
        },
    );
    // those of other machines
    let here = facts
        .files(Kind::Broker)
        .filter_map(|(_, file)| file.number("broker.id"));
    let here: Vec<i64> = here.collect();
    let dirs = facts.kafka().into_iter().flat_map(|kafka| &kafka.log_dirs);
    for dir in dirs.filter(|dir| !here.contains(&dir.broker.into())) {
        let (total_bytes, free_bytes) = dir.space.unwrap_or_default();
        let folder = Folder {
            path: dir.path.clone(),
            total_bytes,
            free_bytes,
            ..Folder::default()
        };
        found.extend(low_space_finding(
            facts,
            Kind::Broker,
            dir.shortage.clone(),
            &folder,
            &format!("{} of broker {}", dir.path, dir.broker),
        ));
    }
    found
}

pub(super) fn check_volatile_folders(facts: &Facts) -> Vec<Finding> {
    let finding = |path: &str| {
        let sentence = format!("a restart of the machine empties {path}");
        Finding::error(
            sentence,
            "stop the server, copy the folder to a disk, and set dataDir or log.dirs to the copy",
        )
    };
    let mut found = findings_per_folder(facts, |folder| {
        folder.is_volatile.then(|| finding(&folder.path))
    });
    for kind in [Kind::ZooKeeper, Kind::Broker] {
        for (machine, file) in facts.files(kind) {
            for (key, path) in file.data_folders() {
                let is_known = machine.folders.iter().any(|folder| folder.path == path);
                if !is_known && (path == "/tmp" || path.starts_with("/tmp/")) {
                    found.push(finding(&path).at_key(machine, file, key));
                }
            }
        }
    }
    found
}

pub(super) fn check_fs_errors(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.disk_errors.iter().collect(),
        |_, (disk, count)| {
            let sentence = format!("the file system on {disk} has had {count} errors");
            let disk = name_or(disk, "DISK");
            let command =
                format!("copy its data away, then with the disk unmounted: fsck /dev/{disk}");
            Some(Finding::error(sentence, command))
        },
    )
}

fn findings_where(
    facts: &Facts,
    is_set: impl Fn(&Machine) -> bool,
    finding: impl Fn(&Machine) -> Finding,
) -> Vec<Finding> {
    let machines = facts.machines.iter().filter(|machine| is_set(machine));
    machines
        .map(|machine| finding(machine).on_machine(machine))
        .collect()
}

pub(super) fn check_power(facts: &Facts) -> Vec<Finding> {
    let is_set = |machine: &Machine| machine.low_voltage;
    findings_where(facts, is_set, |_| {
        let sentence = "the power supply is too weak: the voltage was too low since the last start";
        Finding::warning(
            sentence,
            "vcgencmd get_throttled, with another power supply or cable",
        )
    })
}

pub(super) fn check_oom(facts: &Facts) -> Vec<Finding> {
    let is_set = |machine: &Machine| machine.oom_kills > 0;
    findings_where(facts, is_set, |machine| {
        let kills = machine.oom_kills;
        let sentence = format!("memory ran out, and the kernel killed {kills} processes");
        Finding::warning(sentence, "journalctl -k --grep 'Out of memory'")
    })
}

pub(super) fn check_swap(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.servers.iter().collect(),
        |_, server| {
            let megabytes = server.swapped_kb >> 10;
            (server.swapped_kb > SWAP_LIMIT_KB).then(|| {
                let sentence = format!("{megabytes} MB of {} are swapped out", server.name);
                Finding::warning(sentence, "sysctl vm.swappiness=1")
            })
        },
    )
}

/// Files that the brokers of this machine need, by the partitions of the largest one.
pub(super) fn check_open_files(facts: &Facts) -> Vec<Finding> {
    let dirs = facts.kafka().into_iter().flat_map(|kafka| &kafka.log_dirs);
    let partitions = dirs
        .map(|dir| dir.partitions.len() as u64)
        .max()
        .unwrap_or(0);
    let needed = partitions * FILES_PER_PARTITION + OTHER_FILES;
    let brokers = |machine: &'_ Machine| machine.servers.clone();
    findings_per_item(facts, brokers, |_, server| {
        let limit = server.open_file_limit;
        (server.name == "broker" && limit < needed).then(|| {
            let sentence = format!("the broker may open {limit} files, and needs up to {needed}");
            Finding::warning(
                sentence,
                "systemctl edit kafka: [Service] LimitNOFILE=65536",
            )
        })
    })
}

pub(super) fn check_file_owners(facts: &Facts) -> Vec<Finding> {
    findings_per_folder(facts, |folder| {
        let (count, one) = folder.foreign.as_ref()?;
        let sentence = format!(
            "{count} files in {} belong to another user: {one}",
            folder.path
        );
        let command = format!("chown -R --reference={0} {0}", shell_word(&folder.path));
        Some(Finding::error(sentence, command))
    })
}

fn version_numbers(machine: &Machine) -> Vec<u64> {
    let numbers = machine.version.split(['.', '-']);
    numbers.map_while(|number| number.parse().ok()).collect()
}

/// An upgrade that has not reached all machines or processes after a day.
pub(super) fn check_versions(facts: &Facts) -> Vec<Finding> {
    let is_settled = |machine: &&Machine| machine.installed_ms_ago > DAY_MS;
    let settled = facts.machines.iter().filter(is_settled);
    let mut found = Vec::new();
    if let Some(newest) = settled
        .clone()
        .max_by_key(|machine| version_numbers(machine))
    {
        let is_older = |machine: &Machine| version_numbers(machine) < version_numbers(newest);
        found = findings_where(facts, is_older, |_| {
            let (name, version) = (&newest.name, &newest.version);
            let sentence =
                format!("this machine has an older version than {name}, which has {version}");
            let command = "install the same package, or: scripts/install.sh --prefix /opt";
            Finding::warning(sentence, command)
        });
    }
    for machine in settled {
        for server in machine.servers.iter().filter(|server| server.is_replaced) {
            let sentence = format!("{} runs an older program than is installed", server.name);
            let service = match server.name.as_str() {
                "broker" => "kafka",
                _ => "zookeeper",
            };
            let command = format!("one machine at a time: systemctl restart {service}");
            found.push(Finding::warning(sentence, command).on_machine(machine));
        }
    }
    found
}

/// Whether a host of a configuration is another machine.
pub(in crate::doctor) fn is_elsewhere(host: &str) -> bool {
    !is_local(host)
}
