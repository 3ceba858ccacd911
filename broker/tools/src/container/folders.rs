//! The choice of `log.dirs`: existing data decides, then the volumes.

use proto::java::properties::Properties;
use proto_container::{Host, Result, refuse};

use super::aliases::Family;
use super::config::Config;

const CONFLUENT: &str = "/var/lib/kafka/data";
const BITNAMI: &str = "/bitnami/kafka/data";

pub(super) fn has_data(host: &dyn Host, folder: &str) -> bool {
    host.exists(&format!("{folder}/meta.properties"))
}

/// Returns the folders of the data, and sets `log.dirs` if the user has named none.
pub(super) fn choose(
    config: &mut Config,
    family: Family,
    host: &dyn Host,
    notes: &mut Vec<String>,
) -> Result<Vec<String>> {
    if config.get("log.dirs").is_none() {
        // In Bitnami's image, KAFKA_LOG_DIR is the folder of the log files.
        let is_for_log_files = |it: &str| it == "/opt/bitnami/kafka/logs" && !has_data(host, it);
        if config.settings.get("log.dir").is_some_and(is_for_log_files) {
            config.settings.retain(|key| key != "log.dir");
        }
        if let Some(folder) = choose_default(config, family, host)? {
            config.settings.set("log.dirs", folder);
        }
    }
    let list = config.get("log.dirs").or(config.get("log.dir"));
    let folders = list.unwrap_or_default().split(',').map(str::trim);
    // The broker fills in the variables of its providers.
    let folders = folders.filter(|folder| !folder.is_empty() && !folder.contains("${"));
    let folders: Vec<String> = folders.map(str::to_owned).collect();
    if !folders.iter().any(|folder| has_data(host, folder)) {
        let others = all_with_data(host).into_iter();
        notes.extend(others.map(|other| {
            format!("This broker starts without data, and does not use that in {other}.")
        }));
    }
    Ok(folders)
}

/// Returns the folders with data that no running broker uses, among those of all images.
fn all_with_data(host: &dyn Host) -> Vec<String> {
    let below = |parent: &'static str| {
        host.list(parent)
            .into_iter()
            .map(move |name| format!("{parent}/{name}"))
    };
    let fixed = [CONFLUENT, BITNAMI].map(str::to_owned).into_iter();
    let all = fixed.chain(below("/kafka")).chain(below("/kafka/data"));
    all.filter(|folder| has_data(host, folder) && !is_in_use(host, folder))
        .collect()
}

fn is_in_use(host: &dyn Host, folder: &str) -> bool {
    host.is_locked(&format!("{folder}/.lock"))
}

/// Returns `None` if `log.dir` is in effect.
fn choose_default(config: &Config, family: Family, host: &dyn Host) -> Result<Option<String>> {
    let id = config.get("broker.id").filter(|id| *id != "-1");
    let debezium = format!("/kafka/data/{}", id.unwrap_or("1"));
    let wurstmeister = wurstmeister_folder(id, host)?;
    let (first, second) = match family {
        Family::Debezium => (debezium, wurstmeister),
        _ => (wurstmeister, debezium),
    };
    let known = [CONFLUENT, BITNAMI, &first, &second, "/tmp/kafka-logs"];
    let used = known.into_iter().find(|folder| has_data(host, folder));
    let is_mounted = |folder: &&str| match *folder {
        // A volume at /tmp is usually not meant for data.
        "/tmp/kafka-logs" => host.mounts().is_point(folder) && host.is_on_volume(folder),
        folder => host.is_on_volume(folder),
    };
    let mounted = [BITNAMI].into_iter().chain(known).find(is_mounted);
    // Confluent's and wurstmeister's images ignore KAFKA_LOG_DIR, and Apache's does not.
    let chosen = match config.get("log.dir") {
        Some(named)
            if has_data(host, named) && used != Some(CONFLUENT) && used != Some(BITNAMI) =>
        {
            None
        }
        Some(named) if host.is_on_volume(named) => used,
        Some(_) => used.or(mounted),
        None => used.or(mounted).or(Some(CONFLUENT)),
    };
    Ok(chosen.map(str::to_owned))
}

/// Returns the folder in `/kafka`. It is named after the container, whose name changes. Several brokers may share the volume.
fn wurstmeister_folder(id: Option<&str>, host: &dyn Host) -> Result<String> {
    let own = format!("/kafka/kafka-logs-{}", host.name());
    let names = host.list("/kafka").into_iter();
    let names = names.filter(|name| name.starts_with("kafka-logs-"));
    let folders = names.map(|name| format!("/kafka/{name}"));
    let is_of_this_broker = |folder: &String| {
        let meta = host.read(&format!("{folder}/meta.properties"));
        let meta = meta.and_then(|text| Properties::parse("", &text).ok());
        meta.is_some_and(|meta| match id {
            Some(_) => meta.trimmed_value("broker.id") == id,
            None => !is_in_use(host, folder),
        })
    };
    match &folders.filter(is_of_this_broker).collect::<Vec<_>>()[..] {
        _ if has_data(host, &own) => Ok(own),
        [former] => Ok(former.clone()),
        several @ [_, _, ..] if id.is_some() => refuse(format!(
            "Several folders have data of this broker's id: name the right one of {} in KAFKA_LOG_DIRS.",
            several.join(", ")
        )),
        _ => Ok(own),
    }
}
