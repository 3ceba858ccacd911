//! Finds the clients that closed ports and enforced ACLs would cut off, and removes the ACLs of a client.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use broker_common::security::{Authorizer, Operation, Principal, ResourceType};
use broker_common::zk::acls;
use proto::host_port::HostPort;

use super::{Host, output};
use crate::Failure;

/// The time before a run in which a refusal of a client with a certificate counts.
const REFUSAL_AGE_S: i64 = 3600;
const MAX_LISTED_CLIENTS: usize = 100;
/// The probes of status pages are connected for less than this time.
const PROBE_TIME: Duration = Duration::from_millis(500);

/// A request that only `authorizer.dry.run` has let pass.
#[derive(Debug, PartialEq)]
struct Refusal<'a> {
    time_s: i64,
    principal: Principal,
    operation: Operation,
    host: &'a str,
    kind: ResourceType,
    name: &'a str,
}

impl<'a> Refusal<'a> {
    /// Reads a line of the journal in the format of Apache's authorizer, which never changes.
    fn parse(line: &'a str) -> Option<Self> {
        let (principal, rest) =
            line.split_once("Principal = ")?.1.split_once(" is Denied Operation = ")?;
        let (operation, rest) = rest.split_once(" from host = ")?;
        let (host, rest) = rest.split_once(" on resource = ")?;
        let (kind, rest) = rest.split_once(":LITERAL:")?;
        Some(Self {
            time_s: line.split('.').next()?.parse().ok()?,
            principal: Principal::parse(principal)?,
            operation: Operation::by_name(operation),
            host,
            kind: ResourceType::by_name(kind),
            name: rest.split_once(" for request = ")?.0,
        })
    }

    /// Returns `None` if the client may have been moved or allowed since.
    fn describe(&self, authorizer: &Authorizer, run_start_s: i64) -> Option<String> {
        let Self { principal, operation, host, kind, name, .. } = self;
        let request = format!("{} on the {} {name}", operation.name(), kind.name().to_lowercase());
        if *principal == Principal::anonymous() {
            // The brokers themselves have no name in the first stage, but they use other operations.
            let is_client = matches!(operation, Operation::Read | Operation::Write);
            return (is_client && self.time_s > run_start_s)
                .then(|| format!("{host} has used {request} without TLS"));
        }
        let is_allowed =
            authorizer.allowed_operations(principal, host, *kind, name).contains(*operation);
        (!is_allowed).then(|| format!("{} at {host} has no ACL for {request}", principal.as_str()))
    }
}

/// Returns the local port and the peer of each connection.
fn list_connections() -> Result<BTreeSet<(String, SocketAddr)>, Failure> {
    let sockets = output("ss", &["-Htn", "state", "established"])?;
    let connections = sockets.lines().filter_map(|line| {
        let mut ends = line.split_whitespace().skip(2);
        let port = HostPort::parse(ends.next()?).port?;
        Some((port.to_owned(), ends.next()?.parse().ok()?))
    });
    Ok(connections.collect())
}

impl Host {
    pub(crate) fn list_clients(&self, run_start_s: i64) -> Result<Vec<String>, Failure> {
        let broker = self.kafka.server.settings.plain_listener().map(|(_, port)| port);
        let server = &self.zookeeper.server;
        let zookeeper = server.settings.client_port(server.stored_id);
        let before = list_connections()?;
        std::thread::sleep(PROBE_TIME);

        let mut clients = self.list_refusals(run_start_s)?;
        for (port, peer) in before.intersection(&list_connections()?) {
            let address = peer.ip().to_canonical();
            if Some(port.as_str()) == broker || (*port == zookeeper && !address.is_loopback()) {
                clients.insert(format!("{address} on port {port}"));
            }
        }
        Ok(clients.into_iter().collect())
    }

    fn list_refusals(&self, run_start_s: i64) -> Result<BTreeSet<String>, Failure> {
        let mut authorizer = Authorizer::default();
        for (resource, entries) in self
            .with_identity(async |client| acls::read_all(client).await.ok())
            .ok_or(Failure::NoAcls)?
        {
            authorizer.acls.set(&resource, entries.ok_or(Failure::NoAcls)?);
        }

        let mut command = Command::new("journalctl");
        command.args(["--quiet", "--no-pager", "--all", "--output=short-unix", "--unit=kafka"]);
        let mut journal = command
            .arg(format!("--since=@{}", run_start_s - REFUSAL_AGE_S))
            .stdout(Stdio::piped())
            .spawn()?;

        let mut found = BTreeSet::new();
        for line in
            journal.stdout.take().into_iter().flat_map(|out| BufReader::new(out).split(b'\n'))
        {
            let line = String::from_utf8_lossy(&line?).into_owned();
            if found.len() >= MAX_LISTED_CLIENTS {
                continue;
            }

            let refusal = Refusal::parse(&line);
            found.extend(refusal.and_then(|refusal| refusal.describe(&authorizer, run_start_s)));
        }

        if journal.wait()?.success() {
            Ok(found)
        } else {
            Err(Failure::Unreadable("the journal".into(), io::ErrorKind::Other.into()))
        }
    }

    pub(crate) fn remove_acls(&self, user: &str) -> Result<Vec<String>, Failure> {
        let removed = self.with_identity(async |client| {
            let mut lines = Vec::new();
            for (resource, entries) in acls::read_all(client).await.ok()? {
                if entries?.iter().any(|entry| entry.principal.as_str() == user) {
                    acls::update_acls(client, &resource, |all| {
                        all.retain(|entry| entry.principal.as_str() != user)
                    })
                    .await
                    .ok()?;
                    lines.push(format!(
                        "{user} has lost its ACLs for {} {}.",
                        resource.resource_type.name(),
                        resource.name
                    ));
                }
            }
            Some(lines)
        });
        removed.ok_or(Failure::NoAcls)
    }
}
