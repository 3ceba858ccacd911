//! Checks of single configuration files: the results of `--check`, and settings of ZooKeeper that it accepts.

use proto::escape::shell_word;
use proto::host_port::is_wildcard;
use proto::quorum::QuorumServer;

use super::machines::findings_per_item;
use crate::check::ProblemKind;
use crate::doctor::facts::{ConfigFile, Facts, Kind, Machine};
use crate::findings::{Finding, Rule};

/// Warnings of `--check` for which the doctor has a check of its own.
const OWN_CHECKS: [(ProblemKind, Rule); 5] = [
    (ProblemKind::Volatile, Rule::Volatile),
    (ProblemKind::Voters, Rule::EvenVoters),
    (ProblemKind::Advertised, Rule::Advertised),
    (ProblemKind::Members, Rule::Members),
    (ProblemKind::Expiry, Rule::Certificate),
];

/// Keys of `zoo.cfg` with a port, each with the key of its address.
const PORT_KEYS: [(&str, &str); 4] = [
    ("clientPort", "clientPortAddress"),
    ("secureClientPort", "secureClientPortAddress"),
    ("admin.serverPort", "admin.serverAddress"),
    ("metricsProvider.httpPort", "metricsProvider.httpHost"),
];

pub(super) fn check_refusals(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.files.iter().collect(),
        |_, file| {
            let check = match file.kind {
                Kind::ZooKeeper => "zkServer.sh --check",
                _ => "kafka-server-start.sh --check",
            };
            let refusal = file.refusal.as_deref()?;
            Some(Rule::Config.error(refusal, format!("{check} {}", shell_word(&file.path))))
        },
    )
}

/// Returns the warnings of `--check` that none of the `others` repeats.
pub(super) fn check_warnings(facts: &Facts, others: &[Finding]) -> Vec<Finding> {
    let mut found = Vec::new();
    for (machine, file) in facts.files(Kind::ZooKeeper).chain(facts.files(Kind::Broker)) {
        let finding = |rule: Rule, what: &str, (line, sentence): &(Option<u32>, String)| {
            let command = format!("correct the {what}, and restart the server");
            Finding { line: *line, ..rule.warning(sentence, command).at_key(machine, file, "") }
        };
        found.extend(file.typos.iter().map(|typo| finding(Rule::Typo, "key", typo)));

        for (warning, &kind) in file.warnings.iter().zip(&file.warning_kinds) {
            // One function describes a certificate's fault for the server and for the doctor.
            let repeats = |other: &Finding| {
                OWN_CHECKS.contains(&(kind, other.rule)) || warning.1.contains(&other.sentence)
            };
            if !others.iter().any(repeats) {
                found.push(finding(Rule::Setting, "setting", warning));
            }
        }
    }
    found
}

pub(super) fn check_force_sync(facts: &Facts) -> Vec<Finding> {
    let files = facts.files(Kind::ZooKeeper);
    let unsynced = files.filter(|(_, file)| file.value("forceSync") == Some("no"));
    let findings = unsynced.map(|(machine, file)| {
        let sentence =
            "forceSync=no acknowledges writes before they are on disk: a power cut loses them";
        let command =
            "remove forceSync from zoo.cfg and from the Java options, and restart the server";
        Rule::NoSync.warning(sentence, command).at_key(machine, file, "forceSync")
    });
    findings.collect()
}

/// Returns the keys of a server that have a port of its line `server.N`, with that port.
fn shared_ports(file: &ConfigFile, server: &QuorumServer) -> Vec<(String, u16)> {
    let of_keys = PORT_KEYS.iter().filter_map(|(key, host)| {
        Some(((*key).to_owned(), file.value(host), file.value(key)?.parse::<u16>().ok()?))
    });
    let of_line = server
        .client
        .iter()
        .map(|(host, port)| (format!("server.{}", server.id), Some(host.as_str()), *port));

    let listens_on_all = file.has_value("quorumListenOnAllIPs", "true");
    let is_shared = |(_, host, port): &(String, Option<&str>, u16)| {
        server.addresses.iter().any(|(own, quorum, election)| {
            let is_same_host = |host: &str| host == own || is_wildcard(host) || is_wildcard(own);
            [quorum, election].contains(&port) && (listens_on_all || host.is_none_or(is_same_host))
        })
    };
    of_keys.chain(of_line).filter(is_shared).map(|(key, _, port)| (key, port)).collect()
}

fn check_ports_of(machine: &Machine, file: &ConfigFile) -> Vec<Finding> {
    let servers = file.ensemble().servers;
    let own = machine.server_id(file);
    // A file without its `myid` may be that of any of its servers.
    let candidates = servers.iter().filter(|server| own.is_none_or(|id| id == server.id));
    let shared: Vec<_> = candidates.map(|server| shared_ports(file, server)).collect();
    if servers.len() < 2 || shared.iter().any(Vec::is_empty) {
        return Vec::new();
    }

    let findings = shared.into_iter().take(1).flatten().map(|(key, port)| {
        let sentence = format!("port {port} is also a port for the quorum or for elections: the server cannot open it twice");
        let command = "give each purpose a port of its own: clientPort=2181 and server.N=HOST:2888:3888";
        Rule::PortTwice.error(sentence, command).at_key(machine, file, &key)
    });
    findings.collect()
}

pub(super) fn check_shared_ports(facts: &Facts) -> Vec<Finding> {
    let files = facts.files(Kind::ZooKeeper);
    files.flat_map(|(machine, file)| check_ports_of(machine, file)).collect()
}
