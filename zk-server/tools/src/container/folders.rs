//! The choice of `dataDir` and `dataLogDir`: existing data decides, then the volumes.

use proto_container::added_volume::{self, AfterDown, Relocation};
use proto_container::mounts::Storage;
use proto_container::{Host, Result, Settings, refuse};

use super::log_move::COPIED;
use super::mapping::Family;

const OFFICIAL: &str = "/data";
const CONFLUENT: &str = "/var/lib/zookeeper/data";
const BITNAMI: &str = "/bitnami/zookeeper/data";
const DEBEZIUM: &str = "/zookeeper/data";
pub(super) const DEBEZIUM_LOGS: &str = "/zookeeper/txns";
const OFFICIAL_LOGS: &str = "/datalog";
const CONFLUENT_LOGS: &str = "/var/lib/zookeeper/log";

/// Returns the installation folders of wurstmeister's image, whose names have the version.
pub(super) fn versioned_homes(host: &dyn Host) -> Vec<String> {
    let names = host.list("/opt").into_iter();
    let names = names.filter(|name| name.starts_with("zookeeper-"));
    names.map(|name| format!("/opt/{name}")).collect()
}

fn has_data(host: &dyn Host, folder: &str) -> bool {
    host.exists(&format!("{folder}/version-2"))
}

fn has_files(host: &dyn Host, folder: &str, prefix: &str) -> bool {
    let names = host.list(&format!("{folder}/version-2"));
    names.iter().any(|name| name.starts_with(prefix))
}

struct Folders {
    data: String,
    /// `None`: the logs are in `data`.
    logs: Option<String>,
}

impl Folders {
    fn log_dir(&self) -> &str {
        self.logs.as_ref().unwrap_or(&self.data)
    }
}

/// The work that is due before the transaction logs are next to the snapshots in `data`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LogMove {
    pub(super) data: String,
    /// `None`: an earlier start has copied them, and has given up their former folder.
    pub(super) from: Option<String>,
}

pub(super) fn choose(
    settings: &mut Settings,
    host: &dyn Host,
    family: Family,
    notes: &mut Vec<String>,
) -> Result<Option<LogMove>> {
    let chosen = choose_folders(settings, host, family, notes)?;
    refuse_unused_volume(&chosen, settings, host, family)?;
    let is_named = settings.get("dataLogDir") == chosen.logs.as_deref();
    let log_move = plan_log_move(&chosen, is_named, host);

    match chosen.logs {
        Some(logs) => settings.set("dataLogDir", logs),
        None => settings.retain(|key| key != "dataLogDir"),
    }
    settings.set("dataDir", chosen.data);
    Ok(log_move)
}

/// Ends the start if no variable names the data on an anonymous volume, and a first start would choose a volume of the user.
fn refuse_unused_volume(
    chosen: &Folders,
    settings: &Settings,
    host: &dyn Host,
    family: Family,
) -> Result<()> {
    let later = AfterDown(host);
    if settings.get("dataDir") == Some(chosen.data.as_str()) || !later.loses(&chosen.data) {
        return Ok(());
    }
    let fresh = choose_folders(settings, &later, family, &mut Vec::new())?;
    if !host.is_on_volume(&fresh.data) {
        return Ok(());
    }

    // Logs that lie next to the snapshots are copied with them, and the server refuses a second folder then.
    let has_one_folder = chosen.log_dir() == chosen.data;
    let to = if has_one_folder { fresh.data.as_str() } else { fresh.log_dir() };
    let logs = Relocation { variable: "ZOO_DATA_LOG_DIR", from: chosen.log_dir(), to };
    let data = Relocation { variable: "ZOO_DATA_DIR", from: &chosen.data, to: &fresh.data };
    Err(added_volume::describe(host, "version-2", &data, Some(&logs)))
}

/// Whether `compose down` would keep the snapshots and leave the logs behind.
fn outlives_logs(host: &dyn Host, data: &str, logs: &str) -> bool {
    host.is_on_volume(data) && AfterDown(host).loses(logs)
}

/// Whether a server of ours has run with these snapshots.
fn has_run(host: &dyn Host, data: &str) -> bool {
    host.exists(&format!("{data}/.why-history"))
}

fn has_copied_logs(host: &dyn Host, data: &str) -> bool {
    host.exists(&format!("{data}/{COPIED}"))
}

/// Returns the id by which a server of ours has paired this folder with its other one.
fn read_pairing_id(host: &dyn Host, folder: &str) -> Option<Vec<u8>> {
    let text = host.read(&format!("{folder}/version-2/pairing"))?;
    text.split(|byte| *byte == b'\n').nth(1).map(<[u8]>::to_vec)
}

/// Plans the move of logs that another image has left on an anonymous volume, unless a variable names their folder.
fn plan_log_move(chosen: &Folders, is_named: bool, host: &dyn Host) -> Option<LogMove> {
    let data = chosen.data.as_str();
    let Some(logs) = chosen.logs.as_deref().filter(|it| *it != data && has_files(host, it, "log."))
    else {
        return has_copied_logs(host, data).then(|| LogMove { data: data.to_owned(), from: None });
    };

    // The server itself reports logs without snapshots, logs in both folders, and those of another server.
    let is_foreign =
        read_pairing_id(host, logs).is_some_and(|id| read_pairing_id(host, data) != Some(id));
    let is_movable = has_data(host, data) && !has_files(host, data, "log.") && !is_foreign;
    (is_movable && !is_named && outlives_logs(host, data, logs))
        .then(|| LogMove { data: data.to_owned(), from: Some(logs.to_owned()) })
}

fn choose_folders(
    settings: &Settings,
    host: &dyn Host,
    family: Family,
    notes: &mut Vec<String>,
) -> Result<Folders> {
    let named = settings.get("dataDir").map(str::to_owned);
    let data = choose_data_dir(host, named, family, notes)?;
    // Confluent's image has no variable for this folder either, and users set one.
    let is_overruled = |named: &str| {
        family == Family::Confluent
            && !has_files(host, named, "log.")
            && (has_files(host, CONFLUENT_LOGS, "log.") && data == CONFLUENT
                || host.is_on_volume(&data) && !host.is_on_volume(named))
    };
    let mut logs = settings.get("dataLogDir");
    if let Some(named) = logs.take_if(|it| is_overruled(it)) {
        notes.push(format!(
            "{named} is not used, as in the image that the variables are written for."
        ));
    }

    if logs.is_none() {
        logs = choose_log_dir(host, &data, notes)?;
    }
    Ok(Folders { data, logs: logs.map(str::to_owned) })
}

fn choose_data_dir(
    host: &dyn Host,
    named: Option<String>,
    family: Family,
    notes: &mut Vec<String>,
) -> Result<String> {
    let (own, other) = match family {
        Family::Confluent => (CONFLUENT, OFFICIAL),
        _ => (OFFICIAL, CONFLUENT),
    };
    let known = [BITNAMI, own, other, DEBEZIUM, "/opt/zookeeper/data"];
    let mut all = known.map(str::to_owned).to_vec();
    all.extend(versioned_homes(host).into_iter().map(|home| home + "/data"));

    let used: Vec<&String> = all.iter().filter(|it| has_data(host, it)).collect();
    let mounted = all.iter().find(|folder| host.is_on_volume(folder));
    match named {
        Some(named) if has_data(host, &named) => return Ok(named),
        // Only the official image reads such a variable. Users also set one for the others.
        Some(named) if family == Family::Official => {
            notes.extend(used.iter().map(|other| {
                format!("This server starts without data, and does not use that in {other}.")
            }));
            return Ok(named);
        }
        Some(named) if used.is_empty() && (mounted.is_none() || host.is_on_volume(&named)) => {
            return Ok(named);
        }
        Some(named) => notes.push(format!(
            "{named} is not used, as in the image that the variables are written for."
        )),
        None => {}
    }

    match used[..] {
        [] => Ok(mounted.map_or(own, String::as_str).to_owned()),
        [folder] => Ok(folder.clone()),
        [first, second, ..] => refuse(format!(
            "Both {first} and {second} have data of ZooKeeper: name the right one in ZOO_DATA_DIR."
        )),
    }
}

/// Returns `None` if the logs are in the folder of the snapshots.
fn choose_log_dir(
    host: &dyn Host,
    data: &str,
    notes: &mut Vec<String>,
) -> Result<Option<&'static str>> {
    let usual = match data {
        _ if data.starts_with("/bitnami/") => return Ok(None),
        DEBEZIUM => DEBEZIUM_LOGS,
        _ if data.starts_with("/var/lib/zookeeper/") => CONFLUENT_LOGS,
        _ => OFFICIAL_LOGS,
    };

    // The server refuses to start if both folders have logs.
    if has_files(host, usual, "log.") {
        return Ok(Some(usual));
    }
    if has_files(host, data, "log.") {
        return Ok(None);
    }

    let has_snapshots = has_files(host, data, "snapshot.");
    // A variable may name the folder of the snapshots, while the logs stay where the former image has them.
    let pairs = [(OFFICIAL, OFFICIAL_LOGS), (CONFLUENT, CONFLUENT_LOGS)];
    let mut others =
        pairs.into_iter().filter(|(snapshots, _)| has_snapshots && !has_data(host, snapshots));
    if let Some((_, logs)) = others.find(|(_, logs)| has_files(host, logs, "log.")) {
        return Ok(Some(logs));
    }
    if has_copied_logs(host, data) {
        return Ok(None);
    }
    if has_data(host, usual) || host.is_on_volume(usual) {
        return Ok((!outlives_logs(host, data, usual)).then_some(usual));
    }

    // A server of ours may have had no write yet, and wurstmeister's image has one folder for both.
    let has_no_logs = has_run(host, data) || data.starts_with("/opt/zookeeper");
    if has_snapshots && !has_no_logs {
        let finding = format!("{data} has snapshots without transaction logs");
        // The former container may still have its logs in a volume that only Debezium's image declares.
        if data == DEBEZIUM {
            return refuse(format!(
                "{finding}: mount the former container's volume at {usual}, which may be an anonymous one. To start \
                 without the changes since the last snapshot, set ZOO_DATA_LOG_DIR={data}."
            ));
        }
        notes.push(format!(
            "{finding}: any later changes are in the former container's volume at {usual}."
        ));
    }

    // Snapshots that outlive their logs would be an outdated tree, so both have the same kind of storage.
    let is_anonymous = |folder| host.mounts().covering(folder) == Some(Storage::Anonymous);
    Ok((is_anonymous(data) && is_anonymous(usual)).then_some(usual))
}
