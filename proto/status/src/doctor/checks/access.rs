//! Checks of certificates, of the servers' logins, of the AdminServer, of Kafka's znodes, and of the doctor's own rights.

use std::collections::BTreeSet;

use proto::escape::{name_or, shell_word};
use proto::quorum::PortKind;
use proto::zk::client::ConnectString;

use super::clocks::set_clock_command;
use super::machines::findings_per_item;
use crate::doctor::SCRIPTS;
use crate::doctor::facts::{ConfigFile, Facts, Kind, PROTECTED_ROOTS, is_local};
use crate::findings::rules::certificate_level;
use crate::findings::{Finding, Level, Rule};

pub(super) fn check_certificates(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for machine in &facts.machines {
        let faults = machine.certificates.iter().flat_map(|one| &one.faults);
        for fault in faults.collect::<BTreeSet<_>>() {
            let command = if fault.is_early {
                set_clock_command(Some(machine))
            } else {
                "replace it in that store, which the servers read again within 10 s"
            };
            found.push(Rule::Certificate.error(&fault.sentence, command).on_machine(machine));
        }

        for sentence in &machine.kept_certificates {
            let command = "complete the renewal before you restart this server, because a start takes the store as it is";
            found.push(Rule::Certificate.warning(sentence, command).on_machine(machine));
        }

        for one in &machine.certificates {
            let Some(level) = certificate_level(one.days_left) else {
                continue;
            };

            let name = format!("the certificate {} in {}", one.subject, one.store);
            let command = "replace it in that store, which the servers read again within 10 s: scripts/secure.sh renews \
                           the certificates that it made";
            let day = &one.last_day;
            let days = one.days_left;
            let sentence = match level {
                Level::Error => format!("{name} expired on {day}"),
                _ if days == 1 => format!("{name} expires in 1 day, on {day}"),
                _ => format!("{name} expires in {days} days, on {day}"),
            };
            let finding = Rule::Certificate.finding(level, sentence, command);
            found.push(finding.on_machine(machine));
        }
    }
    found
}

pub(super) fn check_logins(facts: &Facts) -> Vec<Finding> {
    let command = "correct the keytab or the account, or make the KDC or the identity provider reachable: the server \
                   opens no connections with this login after its last ticket or token has expired";
    let mut found = Vec::new();
    for machine in &facts.machines {
        for sentence in &machine.failed_logins {
            found.push(Rule::Login.warning(sentence, command).on_machine(machine));
        }
    }
    found
}

fn serves_snapshots_to_all(file: &ConfigFile) -> bool {
    let is_off = |key: &str| file.has_value(key, "false");
    let is_disabled = is_off("admin.enableServer")
        || is_off("admin.snapshot.enabled") && is_off("admin.restore.enabled");
    let is_private = file.value("admin.serverAddress").is_some_and(is_local)
        || file.has_value("admin.forceHttps", "true")
            && file.has_value("admin.needClientAuth", "true");
    let needs_login = file.has_value("sessionRequireClientSASLAuth", "true")
        || file.has_value("enforce.auth.enabled", "true")
            && file.value("enforce.auth.schemes").is_some_and(|schemes| !schemes.contains("ip"));
    !(is_disabled || is_private || needs_login || file.value(PROTECTED_ROOTS).is_some())
}

/// The commands `snapshot` and `restore` accept any user while no ACL protects a znode.
pub(super) fn check_admin_commands(facts: &Facts) -> Vec<Finding> {
    if !facts.tree().is_some_and(|tree| tree.is_root_open) {
        return Vec::new();
    }

    let files = facts.files(Kind::ZooKeeper);
    let open = files.filter(|(_, file)| serves_snapshots_to_all(file));
    open.map(|(machine, file)| {
        let port = file.value("admin.serverPort").unwrap_or("8080");
        let sentence = format!(
            "any client that reaches port {port} may copy or replace all znodes, as long as no ACL protects one"
        );
        let command = "set admin.serverAddress=127.0.0.1";
        Rule::OpenAdmin.warning(sentence, command).at_key(machine, file, "admin.serverAddress")
    })
    .collect()
}

/// Whether a client with neither a certificate nor a login gets a session on the port without TLS.
fn serves_strangers(file: &ConfigFile, id: Option<i64>) -> bool {
    let is_proof = |scheme: &str| matches!(scheme.trim(), "sasl" | "x509");
    let schemes = file.value("enforce.auth.schemes");
    let needs_identity = file.has_value("sessionRequireClientSASLAuth", "true")
        || file.has_value("enforce.auth.enabled", "true")
            && schemes.is_some_and(|schemes| schemes.split(',').all(is_proof));
    file.client_address(id, PortKind::Plain).is_some() && !needs_identity
}

/// Returns the chroots of the brokers that connect to this port with TLS.
fn chroots_behind(facts: &Facts, port: u16) -> BTreeSet<String> {
    let files = facts.broker_files().map(|(_, file)| file);
    let with_tls = files.filter(|file| file.has_value("zookeeper.ssl.client.enable", "true"));
    with_tls
        .filter_map(|file| ConnectString::parse(file.value("zookeeper.connect")?).ok())
        .filter(|connect| connect.servers.iter().any(|server| server.port == port))
        .map(|connect| format!("/{}", connect.chroot.as_str().trim_start_matches('/')))
        .collect()
}

/// The port without TLS leads around the brokers' certificates and ACLs, even if only its own machine reaches it.
pub(super) fn check_open_znodes(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for (machine, file) in facts.files(Kind::ZooKeeper) {
        let id = machine.server_id(file);
        let Some(secure) = file.client_address(id, PortKind::Tls) else {
            continue;
        };

        let listed = file.value(PROTECTED_ROOTS).into_iter().flat_map(|roots| roots.split(','));
        let protected: BTreeSet<String> = listed.map(|root| root.trim().to_owned()).collect();
        let used = chroots_behind(facts, secure.port);
        if used.is_subset(&protected) || !serves_strangers(file, id) {
            continue;
        }

        let roots = Vec::from_iter(used.union(&protected).map(String::as_str)).join(",");
        let sentence = "a client without a certificate can change Kafka's topics and ACLs on ZooKeeper's port without TLS";
        let command = format!("run deploy.sh --secure, or set {PROTECTED_ROOTS}={roots}");
        let finding = Rule::OpenZnodes.warning(sentence, command);
        found.push(finding.at_key(machine, file, PROTECTED_ROOTS));
    }
    found
}

pub(super) fn check_rights(facts: &Facts) -> Vec<Finding> {
    let script = if facts.is_kafka_missing { SCRIPTS.zookeeper } else { SCRIPTS.kafka };
    let refused = facts.machines.iter().filter_map(|machine| {
        let why = machine.ensemble.refusal.as_ref()?;
        let sentence = format!("not checked: this client may not read ZooKeeper: {why}");
        if machine.is_unprivileged {
            return Some(unprivileged_finding(sentence).on_machine(machine));
        }

        let command = format!(
            "run the doctor as the user of the servers; for a login: KAFKA_OPTS=-Djava.security.auth.login.config=FILE {script}"
        );
        let command = if !machine.ensemble.is_certificate_refused {
            &command
        } else if machine.files.iter().any(ConfigFile::is_node) {
            "the voters run: correct the certificate or the trust store of the controller's listener"
        } else {
            "the servers run: correct the certificate or the trust store that zoo.cfg names. zkServer.sh --check prints them"
        };
        Some(Rule::Rights.error(sentence, command).on_machine(machine))
    });

    let doubtful = findings_per_item(
        facts,
        |machine| machine.doubtful.iter().collect(),
        |_, why| {
            Some(unprivileged_finding(format!("not checked with the rights of the service: {why}")))
        },
    );
    refused.chain(doubtful).collect()
}

/// A warning: the servers may be sound, and the doctor does not know.
pub fn unprivileged_finding(sentence: String) -> Finding {
    Rule::Rights.warning(sentence, "run the doctor with sudo on that machine")
}

pub(super) fn check_unreadable(facts: &Facts) -> Vec<Finding> {
    findings_per_item(
        facts,
        |machine| machine.unreadable.iter().collect(),
        |_, one| {
            let user = name_or(&one.user, "USER");
            let path = shell_word(&one.path);
            let sentence = format!(
                "the service's user {user} cannot read {}, which its next start needs",
                one.path
            );

            let command = if one.is_folder {
                format!("sudo chmod a+x {path}")
            } else {
                format!("sudo chgrp \"$(id -g {user})\" {path} && sudo chmod ug+r {path}")
            };
            Some(Rule::Unreadable.error(sentence, command))
        },
    )
}
