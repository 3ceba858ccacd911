//! Commands that start and restart a server in the way in which its machine runs it.

use proto::escape::name_or;

use crate::doctor::facts::{Facts, Kind, Machine, Server};

/// Process id of the first process of a container.
const FIRST_PID: u32 = 1;

/// Returns the name of a service's program, that of its unit, and its script.
fn names(kind: Kind) -> [&'static str; 3] {
    match kind {
        Kind::Broker => [
            "broker",
            "kafka",
            "kafka-server-start.sh -daemon server.properties",
        ],
        _ => ["zk-server", "zookeeper", "zkServer.sh start"],
    }
}

/// Returns the command that starts a stopped server. The running servers of the machines show how they are run.
pub fn start_command(facts: &Facts, kind: Kind) -> String {
    let [program, unit, script] = names(kind);
    let servers = || facts.machines.iter().flat_map(|machine| &machine.servers);
    let is_installed = |machine: &Machine| machine.units.iter().any(|name| name == unit);
    let unit = match servers().find(|server| server.name == program) {
        Some(server) => server.unit.as_deref(),
        None if servers().any(|server| server.unit.is_none()) => None,
        None => facts.machines.iter().any(is_installed).then_some(unit),
    };
    match unit {
        Some(unit) => format!("on its machine: systemctl start {}", name_or(unit, "UNIT")),
        None if servers().any(|server| server.pid == FIRST_PID) => "start its container".to_owned(),
        None => format!("on its machine: {script}"),
    }
}

pub(super) fn restart_command(server: &Server) -> String {
    match &server.unit {
        Some(unit) => format!("systemctl restart {}", name_or(unit, "UNIT")),
        None if server.pid == FIRST_PID => "restart its container".to_owned(),
        None if server.name == "broker" => {
            format!("kafka-server-stop.sh, then {}", names(Kind::Broker)[2])
        }
        None => "zkServer.sh restart".to_owned(),
    }
}

pub fn open_files_command(server: &Server) -> String {
    match &server.unit {
        Some(unit) => format!(
            "systemctl edit {}: [Service] LimitNOFILE=65536",
            name_or(unit, "UNIT")
        ),
        None if server.pid == FIRST_PID => {
            "start its container with --ulimit nofile=65536".to_owned()
        }
        None => "start it after ulimit -n 65536, which /etc/security/limits.conf has to allow"
            .to_owned(),
    }
}
