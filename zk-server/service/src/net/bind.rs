//! Binds a port between servers, and explains why it could not be bound (Java: `QuorumCnxManager.Listener`, `Leader`'s server sockets).

use std::io;

use proto_runtime::net::listen::{Listener, Options};
use proto_runtime::net::port_holder;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::net::deferred_flush;

/// An address that could not be bound.
pub(super) struct Obstacle {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) error: io::Error,
}

/// Opens a port at each address of this server. A server has several so that a network may fail: one address is enough, and
/// the listeners of the others bind when they can. A taken port is a mistake at any address.
pub(super) async fn open_all(
    addresses: Vec<(String, u16)>,
    listen_on_all: bool,
) -> Result<Vec<Listener>, Obstacle> {
    let mut listeners = Vec::new();
    let mut obstacles = Vec::new();
    for (host, port) in addresses {
        let bound_host = if listen_on_all { "" } else { &host };
        let listener = Listener::open(bound_host, port, Options::default()).await;
        if let Some(error) = listener.obstacle() {
            let error = io::Error::new(error.kind(), error.to_string());
            obstacles.push(Obstacle { host, port, error });
        }
        listeners.push(listener);
    }

    if obstacles.len() < listeners.len() {
        obstacles.retain(|one| one.error.kind() == io::ErrorKind::AddrInUse);
    }
    obstacles.into_iter().next().map_or(Ok(listeners), Err)
}

/// Runs a search of `/proc` while another thread serves the sockets. It takes seconds on a busy machine.
fn search_processes<T>(search: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => deferred_flush::flush_and_block(search),
        _ => search(),
    }
}

/// Explains why a port could not be bound, and names the line to change.
pub(super) fn explain_bind_error(
    kind: &str,
    host: &str,
    port: u16,
    line: &str,
    error: &io::Error,
) -> String {
    let what = match error.kind() {
        io::ErrorKind::AddrInUse => describe_port_holder(port, line),
        io::ErrorKind::AddrNotAvailable => format!(
            "this machine has no such address: if it is another server of the ensemble, correct its \
             myid; otherwise name one of its own addresses in the line {line}, or set \
             quorumListenOnAllIPs=true"
        ),
        io::ErrorKind::PermissionDenied => {
            format!("this user may not listen there: take a port over 1023 in the line {line}")
        }
        _ => format!(
            "name an address of this machine in the line {line}, or set quorumListenOnAllIPs=true"
        ),
    };
    format!("cannot bind the {kind} port {host}:{port}: {error}: {what}.")
}

/// Names the process on the port of this server's own line. Several servers of an ensemble on one machine
/// differ by their myid, which is easily copied.
pub(crate) fn describe_port_holder(port: u16, line: &str) -> String {
    let holder = search_processes(|| port_holder::describe(port));
    let may_be_a_server = ["(zk-server)", "(java)"].map(|name| holder.contains(name));
    let otherwise = if may_be_a_server.contains(&true) {
        "if that is a server of this ensemble, the two have one number: correct the myid of the one that \
             is not meant by that line; otherwise "
    } else {
        ""
    };
    let stop = stop_advice(port);
    format!("the port is taken{holder}: {otherwise}{stop}change the line {line} on all servers")
}

/// The first alternative for a taken port. It is empty if this container would end with the port's process.
pub(crate) fn stop_advice(port: u16) -> &'static str {
    if search_processes(|| port_holder::may_be_stopped(port)) {
        "stop what listens there, or "
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_run_during_a_search_of_the_processes() {
        let search = tokio::spawn(async {
            let (sender, receiver) = std::sync::mpsc::channel();
            tokio::spawn(async move { sender.send(()) });
            super::search_processes(|| receiver.recv_timeout(Duration::from_mins(1)))
        });
        assert_eq!(search.await.unwrap(), Ok(()));
    }
}
