//! Why a port between servers could not be bound (Java: `QuorumCnxManager.Listener`, `Leader`'s server sockets).

use std::io;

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
pub(super) fn describe_port_holder(port: u16, line: &str) -> String {
    let holder = proto_runtime::net::port_holder::describe(port);
    let may_be_a_server = ["(zk-server)", "(java)"].map(|name| holder.contains(name));
    let otherwise = match may_be_a_server.contains(&true) {
        true => {
            "if that is a server of this ensemble, the two have one number: correct the myid of the one that \
             is not meant by that line; otherwise "
        }
        false => "",
    };
    let stop = stop_advice(port);
    format!("the port is taken{holder}: {otherwise}{stop}change the line {line} on all servers")
}

/// The first alternative for a taken port. It is empty if this container would end with the port's process.
pub(super) fn stop_advice(port: u16) -> &'static str {
    match proto_runtime::net::port_holder::may_be_stopped(port) {
        true => "stop what listens there, or ",
        false => "",
    }
}
