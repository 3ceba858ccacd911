//! Checks of each machine: memory, power, versions, ports and names.

use proto::escape::{name_or, shell_word};
use proto_runtime::format::text::{format_count, format_size};
use proto_runtime::net::port_holder::Holder;

use super::service::restart_command;
use crate::doctor::facts::{ConfigFile, DAY_MS, Facts, Folder, Kind, Machine};
use crate::findings::{Finding, Level, Rule};

/// Less in swap is what the system has put aside unused.
const SWAP_LIMIT_KB: u64 = 16 << 10;

/// A finding for each thing of each machine.
pub fn findings_per_item<'a, T: 'a>(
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

/// Returns the first file and key that name a host.
fn find_host<'a>(machine: &'a Machine, host: &str) -> Option<(&'a ConfigFile, &'a str)> {
    let has_host =
        |value: &str| value.split([':', ',', '/', ';', '|', '@']).any(|part| part.trim() == host);
    machine.files.iter().find_map(|file| {
        let has_hosts = |key: &str| {
            key.starts_with("server.") || ["listeners", file.connect_key()].contains(&key)
        };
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
            let otherwise = if machine.is_container() {
                "start the container of that name in the same network".to_owned()
            } else {
                format!("write its address: echo 'ADDRESS {name}' >> /etc/hosts")
            };
            let command = format!("correct the name if it is misspelt, or else {otherwise}");
            let finding = Rule::UnknownHost.error(sentence, command);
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
            let key = name_or(&taken.key, "KEY");

            // The end of process 1 is that of its container. A server may be this one, with another file.
            let must_stay = match &taken.holder {
                Holder::Process { pid: 1, .. } | Holder::Unknown(_) => true,
                Holder::Process { name, .. } => {
                    matches!(name.as_str(), "broker" | "zk-server" | "java")
                }
            };
            let command = if must_stay {
                format!(
                    "if that is this server, name the file that it runs with: --config FILE. Else set another port with {key}"
                )
            } else {
                format!("end it, or set another port with {key}")
            };
            Some(Rule::PortTaken.error(sentence, command))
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

pub(super) fn check_volatile_folders(facts: &Facts) -> Vec<Finding> {
    let has_zookeeper = facts.files(Kind::ZooKeeper).next().is_some();
    let keys = if has_zookeeper { "dataDir or log.dirs" } else { "log.dirs" };
    let finding = |path: &str| {
        if facts.machines.iter().all(Machine::is_container) {
            let command = "copy the folder into a volume before you remove the container, and mount the volume there";
            return Rule::Volatile.error(format!("{path} ends with its container"), command);
        }

        let sentence = format!("a restart of the machine empties {path}");
        Rule::Volatile.error(
            sentence,
            format!("stop the server, copy the folder to a disk, and set {keys} to the copy"),
        )
    };

    let mut found =
        findings_per_folder(facts, |folder| folder.is_volatile.then(|| finding(&folder.path)));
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
            let errors = format_count(*count as usize, "error");
            let sentence = format!("the file system on {disk} has had {errors}");
            let disk = name_or(disk, "DISK");
            let command =
                format!("copy its data away, then with the disk unmounted: fsck /dev/{disk}");
            Some(Rule::FsErrors.error(sentence, command))
        },
    )
}

fn findings_where(
    facts: &Facts,
    is_set: impl Fn(&Machine) -> bool,
    finding: impl Fn(&Machine) -> Finding,
) -> Vec<Finding> {
    let machines = facts.machines.iter().filter(|machine| is_set(machine));
    machines.map(|machine| finding(machine).on_machine(machine)).collect()
}

pub(super) fn check_power(facts: &Facts) -> Vec<Finding> {
    let is_set = |machine: &Machine| machine.low_voltage;
    findings_where(facts, is_set, |_| {
        let sentence = "the power supply is too weak: the voltage was too low since the last boot";
        Rule::Power.warning(sentence, "vcgencmd get_throttled, with another power supply or cable")
    })
}

pub(super) fn check_oom(facts: &Facts) -> Vec<Finding> {
    let is_set = |machine: &Machine| machine.oom_kills > 0 || machine.unnamed_oom_kills > 0;
    findings_where(facts, is_set, |machine| {
        let (level, killed) = match machine.oom_kills {
            0 => (Level::Note, format_count(machine.unnamed_oom_kills as usize, "unknown program")),
            kills => (Level::Warning, format_count(kills as usize, "server")),
        };
        let sentence = format!("memory ran out, and the kernel killed {killed}");
        let command = if machine.units.is_empty() {
            "dmesg | grep -i 'out of memory'"
        } else {
            "journalctl -k --grep 'Out of memory'"
        };
        Rule::Oom.finding(level, sentence, machine.kernel_command(command))
    })
}

pub(super) fn check_client_limit(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.limited_clients.clone(),
        |_, (address, limit)| {
            let plural = if limit == 1 { "" } else { "s" };
            let sentence = format!(
                "ZooKeeper refuses further clients from {address}, which has the {limit} connection{plural} of maxClientCnxns"
            );
            let command = "if many clients share that address, raise maxClientCnxns in zoo.cfg, and restart the server";
            Some(Rule::ClientLimit.warning(sentence, command))
        },
    )
}

pub(super) fn check_swap(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.servers.iter().collect(),
        |machine, server| {
            (server.swapped_kb > SWAP_LIMIT_KB).then(|| {
                let size = format_size(server.swapped_kb.saturating_mul(1024));
                let sentence = format!("{size} of {} are swapped out", server.name);
                Rule::Swap.warning(sentence, machine.kernel_command("sysctl vm.swappiness=1"))
            })
        },
    )
}

pub(super) fn check_file_owners(facts: &Facts) -> Vec<Finding> {
    findings_per_folder(facts, |folder| {
        let (count, one) = folder.foreign.as_ref()?;
        let files = format_count(*count, "file");
        let verb = if *count == 1 { "belongs" } else { "belong" };
        let sentence = format!("{files} in {} {verb} to another user: {one}", folder.path);
        let command = format!("chown -R --reference={0} {0}", shell_word(&folder.path));
        Some(Rule::Owner.error(sentence, command))
    })
}

/// Machines with different versions, and servers that still run the previous program a day after an upgrade.
pub(super) fn check_versions(facts: &Facts) -> Vec<Finding> {
    // Two builds of one number have no order, so the last installation stands for the intended version.
    let mut found = Vec::new();
    if let Some(last) = facts.machines.iter().min_by_key(|machine| machine.installed_ms_ago) {
        let differs = |machine: &Machine| machine.version != last.version;
        found = findings_where(facts, differs, |machine| {
            let own = &machine.version;
            let name = &last.name;
            let other = &last.version;
            let sentence = format!(
                "the version is {own} here, and {other} on {name}, which was installed last"
            );
            let command = "install the same package, or: scripts/install.sh --prefix /opt";
            Rule::Version.warning(sentence, command)
        });
    }

    for machine in facts.machines.iter().filter(|machine| machine.installed_ms_ago > DAY_MS) {
        for server in machine.servers.iter().filter(|server| server.is_replaced) {
            let sentence = format!("{} runs an older program than is installed", server.name);
            let command = format!("one machine at a time: {}", restart_command(server));
            found.push(Rule::Version.warning(sentence, command).on_machine(machine));
        }
    }
    found
}
