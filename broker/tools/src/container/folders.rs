//! The choice of `log.dirs`: existing data decides, then the volumes.

use proto::kafka::broker_file::BrokerFile;
use proto_container::added_volume::{self, AfterDown, Relocation};
use proto_container::{Host, Result};

use super::aliases::Family;
use super::config::Config;
use super::former::{self, Cluster};

pub(super) const CONFLUENT: &str = "/var/lib/kafka/data";
const BITNAMI: &str = "/bitnami/kafka/data";
/// The folder of Apache's image without variables, and of confluent-local.
const COMBINED: &str = "/tmp/kraft-combined-logs";
/// The default of `log.dir`.
const KAFKA_DEFAULT: &str = "/tmp/kafka-logs";

pub(super) fn has_data(host: &dyn Host, folder: &str) -> bool {
    host.exists(&format!("{folder}/meta.properties"))
}

/// Returns the folders of the data, and sets `log.dirs` if the user has named none.
pub(super) fn choose(
    config: &mut Config,
    family: Family,
    cluster: &Cluster,
    host: &dyn Host,
    notes: &mut Vec<String>,
) -> Result<Vec<String>> {
    if config.get("log.dirs").is_none() {
        // In Bitnami's image, KAFKA_LOG_DIR is the folder of the log files.
        let is_for_log_files = |it: &str| it == "/opt/bitnami/kafka/logs" && !has_data(host, it);
        if config.settings.get("log.dir").is_some_and(is_for_log_files) {
            config.settings.retain(|key| key != "log.dir");
        }
        if let Some(folder) = choose_default(config, family, cluster, host)? {
            refuse_unused_volume(&folder, config, family, cluster, host)?;
            config.settings.set("log.dirs", folder);
        }
    }

    let folders = BrokerFile::new(|key| config.get(key)).named_log_dirs().into_iter().flatten();
    // The broker fills in the variables of its providers.
    let folders = folders.filter(|folder| !folder.is_empty() && !folder.contains("${"));
    let mut folders: Vec<String> = folders.map(str::to_owned).collect();
    if let (Some(_), Some(quorum)) = (config.get("process.roles"), config.get("metadata.log.dir")) {
        folders.retain(|folder| folder != quorum);
        folders.push(quorum.to_owned());
    }

    if !folders.iter().any(|folder| has_data(host, folder)) {
        let others = all_with_data(host).into_iter();
        notes.extend(others.map(|other| {
            format!("This broker starts without data, and does not use that in {other}.")
        }));
    }
    Ok(folders)
}

/// Ends the start if `chosen` is on an anonymous volume, and a first start would choose a volume of the user.
fn refuse_unused_volume(
    chosen: &str,
    config: &Config,
    family: Family,
    cluster: &Cluster,
    host: &dyn Host,
) -> Result<()> {
    let later = AfterDown(host);
    if !later.loses(chosen) {
        return Ok(());
    }

    let fresh = choose_default(config, family, cluster, &later)?;
    let fresh = fresh.as_deref().or(config.get("log.dir"));
    let Some(mounted) = fresh.filter(|folder| host.is_on_volume(folder)) else {
        return Ok(());
    };
    let data = Relocation { variable: "KAFKA_LOG_DIRS", from: chosen, to: mounted };
    Err(added_volume::describe(host, "meta.properties", &data, None))
}

/// Returns the folders with data that no running broker uses, among those of all images.
fn all_with_data(host: &dyn Host) -> Vec<String> {
    let below = |parent: &'static str| {
        host.list(parent).into_iter().map(move |name| format!("{parent}/{name}"))
    };
    let fixed = [CONFLUENT, BITNAMI, COMBINED].map(str::to_owned).into_iter();
    let all = fixed.chain(below("/kafka")).chain(below("/kafka/data"));
    all.filter(|folder| has_data(host, folder) && !is_in_use(host, folder)).collect()
}

pub(super) fn is_in_use(host: &dyn Host, folder: &str) -> bool {
    host.is_locked(&format!("{folder}/.lock"))
}

/// Returns `None` if `log.dir` is in effect.
fn choose_default(
    config: &Config,
    family: Family,
    cluster: &Cluster,
    host: &dyn Host,
) -> Result<Option<String>> {
    // Confluent's and wurstmeister's images ignore KAFKA_LOG_DIR, and Apache's does not: existing data decides.
    if let Some(used) = [CONFLUENT, BITNAMI].into_iter().find(|it| has_data(host, it)) {
        return Ok(Some(used.to_owned()));
    }

    if config.get("process.roles").is_some() {
        let debezium = format!("/kafka/data/{}", config.get("node.id").unwrap_or("1"));
        let others = [&debezium, COMBINED, KAFKA_DEFAULT];
        return Ok(choose_among(config, &others, &others, host));
    }

    let id = config.get("broker.id").filter(|id| *id != "-1");
    let debezium = format!("/kafka/data/{}", id.unwrap_or("1"));
    let wurstmeister = former::choose_folder(id, cluster, host)?;
    let (first, second) = match family {
        Family::Debezium => (debezium, wurstmeister),
        _ => (wurstmeister, debezium),
    };

    // No image keeps new data of a broker with ZooKeeper in Kafka's default folder.
    Ok(choose_among(config, &[&first, &second, KAFKA_DEFAULT], &[&first, &second], host))
}

/// Returns the first folder of `known` that has data, or else a folder on a volume: Bitnami's, Confluent's or one of `fresh`.
fn choose_among(
    config: &Config,
    known: &[&str],
    fresh: &[&str],
    host: &dyn Host,
) -> Option<String> {
    let used = known.iter().copied().find(|folder| has_data(host, folder));
    let mut mounted = [BITNAMI, CONFLUENT].iter().chain(fresh).copied();
    let mounted = mounted.find(|folder| host.is_on_volume(folder));
    let chosen = match config.get("log.dir") {
        Some(named) if has_data(host, named) => None,
        Some(named) if host.is_on_volume(named) => used,
        Some(_) => used.or(mounted),
        None => used.or(mounted).or(Some(CONFLUENT)),
    };
    chosen.map(str::to_owned)
}
