//! Recognizes the file of a service that is installed, and that this machine has never used. In doubt, a service is in use.

use std::path::Path;

use proto_runtime::process::runner::Service;

use super::facts::{ConfigFile, Ensemble, Kind, host_of, is_local};
use crate::tool::DEFAULT_LOG_DIR;

/// `zookeeper.connect` in the sample of `server.properties`.
const SAMPLE_CONNECT: &str = "localhost:2181";
/// `log.dirs` in that sample before its installation, and in the one of the Debian package.
const SAMPLE_LOG_DIRS: [&str; 2] = [DEFAULT_LOG_DIR, "/opt/kafka_data"];

/// `install.sh` names a folder in its prefix.
fn is_sample_log_dir(path: &str) -> bool {
    path == DEFAULT_LOG_DIR || path.ends_with("/kafka_data")
}

fn is_absent(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
}

fn starts_at_boot(service: Service) -> bool {
    let link = format!("/etc/systemd/system/multi-user.target.wants/{}.service", service.unit());
    !is_absent(Path::new(&link))
}

/// Whether the file of a stopped server is unused. `paths` are all files of this machine, and `ensemble` is its ZooKeeper.
pub(super) fn is_unused(file: &ConfigFile, paths: &[String], ensemble: &Ensemble) -> bool {
    match file.kind {
        Kind::Broker => {
            let own_dirs = file.data_folders().into_iter().map(|(_, path)| path);
            let mut dirs = own_dirs.chain(SAMPLE_LOG_DIRS.map(str::to_owned));
            let has_data = dirs.any(|dir| !is_absent(&Path::new(&dir).join("meta.properties")));
            is_sample_without_cluster(file, ensemble)
                && !has_data
                && !starts_at_boot(Service::Kafka)
        }
        Kind::ZooKeeper => {
            let files = paths.iter().filter_map(|path| ConfigFile::read_as_running(path).ok());
            let brokers = Vec::from_iter(files.filter(|one| one.kind == Kind::Broker));
            let is_needless = !brokers.is_empty() && brokers.iter().all(uses_other_machines);
            is_needless && is_blank_standalone(file) && !starts_at_boot(Service::ZooKeeper)
        }
        _ => false,
    }
}

/// Dead brokers leave their znodes, even if they have lost their disks.
fn is_sample_without_cluster(file: &ConfigFile, ensemble: &Ensemble) -> bool {
    let is_sample = file.value("zookeeper.connect") == Some(SAMPLE_CONNECT)
        && file.data_folders().iter().all(|(_, path)| is_sample_log_dir(path));
    is_sample && ensemble.tree.as_ref().is_some_and(|tree| tree.has_kafka == Some(false))
}

fn is_blank_standalone(file: &ConfigFile) -> bool {
    let is_member = file
        .entries
        .iter()
        .any(|(key, ..)| key.starts_with("server.") || key == "dynamicConfigFile");
    !is_member
        && file.data_folders().iter().all(|(_, path)| is_absent(&Path::new(path).join("version-2")))
}

fn uses_other_machines(broker: &ConfigFile) -> bool {
    let Some(connect) = broker.value("zookeeper.connect") else { return false };
    let own = proto_runtime::net::names::host_name();
    let servers = connect.split('/').next().unwrap_or_default().split(',');
    servers.map(|server| host_of(server.trim())).all(|host| !is_local(host) && host != own)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::facts::Tree;

    fn broker_file(connect: &str, log_dir: &str) -> ConfigFile {
        let mut file = ConfigFile::new(Kind::Broker, "server.properties", &Default::default());
        file.entries = vec![
            ("zookeeper.connect".into(), connect.into(), 1),
            ("log.dirs".into(), log_dir.into(), 2),
        ];
        file
    }

    #[test]
    fn dead_or_configured_broker_is_in_use() {
        for (connect, log_dir, has_kafka, is_sample) in [
            (SAMPLE_CONNECT, DEFAULT_LOG_DIR, Some(false), true),
            (SAMPLE_CONNECT, DEFAULT_LOG_DIR, Some(true), false),
            (SAMPLE_CONNECT, DEFAULT_LOG_DIR, None, false),
            (SAMPLE_CONNECT, "/opt/kafka_data", Some(false), true),
            (SAMPLE_CONNECT, "/home/pi/kafka_data", Some(false), true),
            (SAMPLE_CONNECT, "/mnt/card", Some(false), false),
            ("pi2:2181", DEFAULT_LOG_DIR, Some(false), false),
        ] {
            let ensemble = Ensemble {
                tree: Some(Tree { has_kafka, ..Tree::default() }),
                ..Ensemble::default()
            };
            assert_eq!(
                is_sample_without_cluster(&broker_file(connect, log_dir), &ensemble),
                is_sample
            );
        }
    }

    #[test]
    fn zookeeper_that_a_broker_names_is_in_use() {
        assert!(uses_other_machines(&broker_file("a.example:2181,b.example:2181/kafka", "/data")));
        assert!(!uses_other_machines(&broker_file("a.example:2181,localhost:2181/kafka", "/data")));
    }
}
