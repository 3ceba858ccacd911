//! `zkServer.sh status`: prints the mode of the server.

use std::path::Path;
use std::process::ExitCode;

use proto_security::notes::KEPT_CERTIFICATES;
use proto_status::control::unit_of_main_process;

use super::Instance;
use super::client_port::ClientPort;
use crate::cli::four_letter;

pub(super) fn run(instance: &Instance<'_>) -> ExitCode {
    let Some(port) = ClientPort::find(instance, |line| out!("{line}")) else {
        out!("Unable to find either secure or unsecure client port in any configs. Terminating.");
        return ExitCode::FAILURE;
    };
    let ClientPort { host, number, is_secure } = &port;
    out!("Client port found: {number}. Client address: {host}. Client SSL: {is_secure}.");

    if let Some(server) = instance.find_server()
        && let Some(unit) = unit_of_main_process(server.pid)
    {
        err!("Process {} is a service of systemd: systemctl status {unit}", server.pid);
    }

    let mut answer = port.ask(instance).unwrap_or_default();
    if answer.is_empty() && *is_secure {
        // The server may refuse its own certificate from a client. Apache's script uses the stores of `CLIENT_JVMFLAGS`.
        answer = four_letter::ask(host, &number.to_string(), "srvr", true).unwrap_or_default();
    }

    if let Some(mode) = answer.lines().find(|line| line.starts_with("Mode")) {
        out!("{mode}");
        return ExitCode::SUCCESS;
    }

    // A member without a quorum answers without a mode, and so does another program on this port.
    out!("Error contacting service. It is probably not running.");
    let answer = answer.trim_end();
    if !answer.is_empty() {
        err!("But it answers: {answer}; see the newest lines in {}", instance.log_dir().display());
    } else if *is_secure && let Some(reason) = find_kept_certificate(instance) {
        err!("But it runs: this command connects with the key store, and {reason}");
    }
    ExitCode::FAILURE
}

/// Returns the reason why the running server has not taken the certificate in its key store.
fn find_kept_certificate(instance: &Instance<'_>) -> Option<String> {
    // The file outlasts the server.
    instance.find_server()?;
    KEPT_CERTIFICATES.read(Path::new(&instance.value("dataDir")?)).pop()
}
