//! The places of a server's files on a machine of `deploy.sh`. The planner, the scripts and the doctor all take them from here.
//!
//! The programs and the keys are in the package's folders. The configuration stays where a replaced server had it.
#![allow(clippy::disallowed_methods, reason = "reads the records of deploy.sh")]

use std::path::{Path, PathBuf};
use std::{fs, io};

use proto_runtime::process::runner::Service;

use crate::control::is_same_file;

/// The folder in which `deploy.sh` records the servers that it has set up.
pub const RECORDS: &str = "/var/lib/zookeeper-kafka";
const HOMES: [&str; 2] = ["/opt/zookeeper", "/opt/kafka"];

/// Returns the package's samples that start a server on the usual ports. A new cluster uses the place of the first.
pub fn samples(service: Service) -> &'static [&'static str] {
    match service {
        Service::ZooKeeper => &[
            "/opt/zookeeper/conf/zoo.cfg",
            "/opt/zookeeper/conf/zoo_sample.cfg",
            "/opt/kafka/config/zookeeper.properties",
        ],
        Service::Kafka => &["/opt/kafka/config/server.properties"],
    }
}

/// Returns the path of a file that `deploy.sh --secure` installs.
pub fn tls_file(service: Service, name: &str) -> PathBuf {
    Path::new(samples(service)[0]).with_file_name("tls").join(name)
}

/// Whether this is one of the package's two folders. Kafka's has scripts for ZooKeeper too.
pub fn is_package_home(home: &Path) -> bool {
    HOMES.iter().any(|own| is_same_file(home, Path::new(own)))
}

/// Returns the file with which the package's unit runs the server, or would run it.
pub fn read_config_path(service: Service) -> io::Result<PathBuf> {
    match fs::read_to_string(format!("{RECORDS}/{}.config", service.unit())) {
        Ok(path) if !path.trim().is_empty() => Ok(path.trim().into()),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(samples(service)[0].into()),
    }
}

/// Returns the file of the server that `deploy.sh` has started. Returns `None` on other machines, and for another installation.
pub fn find_config(service: Service, home: &Path) -> Option<PathBuf> {
    let has_started = Path::new(&format!("{RECORDS}/{}.started", service.unit())).exists();
    if has_started && is_package_home(home) { read_config_path(service).ok() } else { None }
}
