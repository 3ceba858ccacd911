//! Commands that depend on the way in which a machine runs its servers.

use proto_runtime::process::runner::{Runner, Service};

use crate::doctor::facts::{Facts, Kind, Machine, Server};

impl Server {
    fn runner(&self) -> Runner {
        match &self.unit {
            Some(unit) => Runner::Systemd(unit.clone()),
            None if self.is_container => Runner::Container,
            None => Runner::Script,
        }
    }

    /// Returns `None` for Apache's servers.
    fn service(&self) -> Option<Service> {
        match self.name.as_str() {
            "broker" => Some(Service::Kafka),
            "zk-server" => Some(Service::ZooKeeper),
            _ => None,
        }
    }
}

impl Machine {
    pub(super) fn is_container(&self) -> bool {
        self.servers.iter().any(|server| server.runner() == Runner::Container)
    }

    /// Returns the advice to run a command that concerns the kernel.
    pub(super) fn kernel_command(&self, command: &str) -> String {
        if self.is_container() {
            format!("on the container's host: {command}")
        } else {
            command.to_owned()
        }
    }
}

/// Returns the probable runner of a service's servers. The running servers of these machines show it.
pub(super) fn infer_runner(machines: &[Machine], service: Service) -> Runner {
    let servers = machines.iter().flat_map(|machine| &machine.servers);
    let running: Vec<_> = servers.map(|one| (one.service(), one.runner())).collect();
    let mut units = machines.iter().flat_map(|machine| &machine.units);
    Runner::infer(service, &running, units.any(|unit| unit == service.unit()))
}

/// Returns the command that starts a stopped server.
pub fn start_command(facts: &Facts, kind: Kind) -> String {
    let service = match kind {
        Kind::Broker => Service::Kafka,
        _ => Service::ZooKeeper,
    };
    let has_servers = facts.machines.iter().any(|machine| !machine.servers.is_empty());

    match infer_runner(&facts.machines, service) {
        Runner::Container => Runner::Container.start_command(service),
        // A client's machine does not show how the servers are run.
        Runner::Script if !has_servers && facts.files(kind).next().is_none() => {
            "on its machine: start its unit, its container or its script".to_owned()
        }
        runner => format!("on its machine: {}", runner.start_command(service)),
    }
}

pub(super) fn restart_command(server: &Server) -> String {
    let service = server.service().unwrap_or(Service::ZooKeeper);
    server.runner().restart_command(service)
}

pub fn open_files_command(server: &Server) -> String {
    server.runner().open_files_command("65536")
}
