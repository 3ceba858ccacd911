//! Restores a subtree through a client: compares the past with the running ensemble, and writes the difference.
//!
//! It deletes nothing. A restore that was interrupted continues when it is run again.

use proto::zk::client::ConnectString;
use proto_client::zk_client::{ClientConfig, ZkClient};
use proto_runtime::process::progress;

use super::arguments::Options;
use super::error::ToolError;
use super::execute::{execute, find_opened_znodes};
use super::plan::Plan;
use super::server::Server;
use crate::backup::files::{Counters, Folders, Moment, Past, is_within};
use crate::cli::arguments::Arguments;
use crate::cli::fail::Failure;
use crate::cli::shell::client_config;

const INCOMPLETE: &str = "The restore is incomplete. Run the command again";

pub(super) fn run(
    source: &Folders,
    past: &Past,
    root: &str,
    options: &Options,
) -> Result<(), ToolError> {
    if is_within(root, "/zookeeper") {
        return Err(ToolError::ServerZnodes);
    }

    let config = connection_config(options)?;
    let logins = read_logins(options)?;
    let counters = (!options.is_skipping_counters).then(|| {
        let mut counters = Counters::new(past);
        if let Err(error) = counters.read(source) {
            err!("Warning: sequence numbers from after this damage may repeat. {error}");
        }
        counters
    });

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(ToolError::Runtime)?;
    runtime.block_on(async {
        let server = config.connect.clone();
        let timeout = config.session_timeout;
        let has_login = !logins.is_empty() || config.login.is_some() || config.kerberos.is_some();
        let (zk, _events) = ZkClient::connect(config)?;
        if let Err(error) = zk.wait_connected(timeout).await {
            let attempts = zk.reach().describe_failures();
            return Err(ToolError::NoSession { server, error, attempts });
        }

        for (scheme, secret) in &logins {
            zk.add_auth(scheme, Some(secret.as_bytes())).await;
        }

        out!("Restore of {root} at {} into {server}:", past.describe());
        let done = restore(&zk, past, counters.as_ref(), root, options, has_login).await;
        zk.close().await;
        done
    })
}

/// Collects the settings as `zkCli.sh` does, with the server of `zoo.cfg` or the node's voter as the default.
fn connection_config(options: &Options) -> Result<ClientConfig, ToolError> {
    // A voter's login goes to no server that the user names.
    let names_server = options.connection.iter().any(|option| option.starts_with("-server="));
    let server = if names_server { Server::Ordinary(None) } else { Server::find(options)? };

    let mut args =
        Vec::from_iter(server.local_address().map(|address| format!("-server={address}")));
    args.extend_from_slice(&options.connection);
    let arguments = Arguments::parse(&args).map_err(Failure::new);
    let mut config =
        arguments.and_then(|it| client_config(&it, Err)).map_err(ToolError::Settings)?;
    server.reach_voter(&mut config)?;

    let parsed = ConnectString::parse(&config.connect);
    if parsed.is_ok_and(|parsed| !matches!(parsed.chroot.as_str(), "" | "/")) {
        return Err(ToolError::Chroot);
    }
    Ok(config)
}

/// Reads the schemes and secrets of `--auth-file`.
fn read_logins(options: &Options) -> Result<Vec<(String, String)>, ToolError> {
    let Some(file) = &options.auth_file else {
        return Ok(Vec::new());
    };

    let bytes =
        std::fs::read(file).map_err(|error| ToolError::AuthFile { file: file.clone(), error })?;
    let mut logins = Vec::new();
    for (number, line) in (1..).zip(proto::java::text::decode(&bytes).lines()) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (scheme, secret) = line
            .split_once([' ', '\t'])
            .ok_or_else(|| ToolError::BadLogin { file: file.clone(), line: number })?;
        logins.push((scheme.to_owned(), secret.trim_start().to_owned()));
    }
    Ok(logins)
}

async fn restore(
    zk: &ZkClient,
    past: &Past,
    counters: Option<&Counters<'_>>,
    root: &str,
    options: &Options,
    has_login: bool,
) -> Result<(), ToolError> {
    let planned = Plan::compare(zk, past, counters, root).await;
    let plan = planned
        .map_err(|error| ToolError::Request { error, state: "Nothing was changed.".to_owned() })?;
    plan.print();
    if plan.is_root_refused {
        return Err(ToolError::BrokerZnodes(root.to_owned()));
    }

    let opened = find_opened_znodes(past, &plan);
    if let (Some(first), false) = (opened.first(), has_login) {
        err!(
            "Warning: without a login, the restore lets every client change read-only znodes such as {} and their ACLs until it \
             ends. To keep them closed, add --auth-file with a line digest USER:PASSWORD. Any user and password will do.",
            proto::escape::line(first)
        );
    }

    let steps = plan.steps();
    if steps == 0 {
        out!("Nothing to restore.");
    } else if options.is_executing {
        let advice = match options.at {
            // "10 min ago" is another moment in the next run.
            Some(Moment::Time(_)) => {
                format!("{INCOMPLETE} with --at {:#x} to continue it.", past.zxid().0)
            }
            _ => format!("{INCOMPLETE} to continue it."),
        };

        progress::set_advice(&advice);
        // Premise: the operator has asked for these steps, and each write names the version that the plan has compared.
        let executed = execute(zk, past, &plan).await;
        executed.map_err(|error| ToolError::Request { error, state: advice })?;
        out!("Restored {root} in {steps} step(s).");
    } else {
        out!("Nothing was changed. Add --execute to carry out these {steps} step(s).");
    }
    Ok(())
}
