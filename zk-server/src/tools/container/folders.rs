//! The choice of `dataDir` and `dataLogDir`: existing data decides, then the volumes.

use proto_container::{Host, Result, Settings, refuse};

const OFFICIAL: &str = "/data";
const CONFLUENT: &str = "/var/lib/zookeeper/data";
const BITNAMI: &str = "/bitnami/zookeeper/data";
const DEBEZIUM: &str = "/zookeeper/data";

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

pub(super) fn choose(settings: &mut Settings, host: &dyn Host, is_confluent: bool) -> Result<()> {
    let data = match settings.get("dataDir") {
        Some(named) => named.to_owned(),
        None => choose_data_dir(host, is_confluent)?,
    };
    if settings.get("dataLogDir").is_none() {
        if let Some(folder) = choose_log_dir(host, &data)? {
            settings.set("dataLogDir", folder);
        }
    }
    settings.set("dataDir", data);
    Ok(())
}

fn choose_data_dir(host: &dyn Host, is_confluent: bool) -> Result<String> {
    let (own, other) = match is_confluent {
        true => (CONFLUENT, OFFICIAL),
        false => (OFFICIAL, CONFLUENT),
    };
    let known = [BITNAMI, own, other, DEBEZIUM, "/opt/zookeeper/data"];
    let mut all = known.map(str::to_owned).to_vec();
    all.extend(versioned_homes(host).into_iter().map(|home| home + "/data"));
    let used: Vec<&String> = all.iter().filter(|it| has_data(host, it)).collect();
    match used[..] {
        [] => {
            let mounted = all.iter().find(|folder| host.is_on_volume(folder));
            Ok(mounted.map_or(own, String::as_str).to_owned())
        }
        [folder] => Ok(folder.clone()),
        [first, second, ..] => refuse(format!(
            "Both {first} and {second} have data of ZooKeeper: name the right one in ZOO_DATA_DIR."
        )),
    }
}

/// Returns `None` if the logs are in the folder of the snapshots.
fn choose_log_dir(host: &dyn Host, data: &str) -> Result<Option<String>> {
    let usual = match data {
        DEBEZIUM => "/zookeeper/txns",
        _ if data.starts_with("/var/lib/zookeeper/") => "/var/lib/zookeeper/log",
        _ => "/datalog",
    };
    let inside = format!("{data}/datalog");
    if has_files(host, data, "log.") || data.starts_with("/bitnami/") {
        return Ok(None);
    }
    if has_data(host, &inside) {
        return Ok(Some(inside));
    }
    if has_data(host, usual) || host.is_on_volume(usual) {
        return Ok(Some(usual.to_owned()));
    }
    // wurstmeister's image has one folder for both.
    if data.starts_with("/opt/zookeeper") {
        return Ok(None);
    }
    if has_files(host, data, "snapshot.") {
        return refuse(format!(
            "{data} has snapshots, and their transaction logs are missing: mount the former container's volume at {usual}, \
             which may be an anonymous one. To start without the changes since the last snapshot, set ZOO_DATA_LOG_DIR={inside}."
        ));
    }
    // Snapshots that outlive their logs would be an outdated tree.
    Ok(Some(match host.is_on_volume(data) {
        true => inside,
        false => usual.to_owned(),
    }))
}
