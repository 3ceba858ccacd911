//! `scripts/deploy.sh` and `scripts/add-client.sh`, over ssh to three machines with systemd and dpkg.
#![allow(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test: drives real processes"
)]

mod apache;
mod backups;
mod days;
mod guide;
mod inherited;
mod logins;
mod nights;
mod origin;
mod owner;
mod pis;
mod producer;
mod refusals;
mod repairs;
mod strangers;
mod tutorial;

use std::fs;

use harness::proc::{run, wait_until};
use harness::zk::http_get;
use nix::sys::signal::Signal;

use pis::{NAMES, Pis, follow};
use producer::{ADMIN, Producer, TOPIC, assert_all_stored, connection, create_topic};

const PIDS: &str = "systemctl show --property=MainPID --value zookeeper kafka";
const VERSION: &str = "dpkg-query --show --showformat '${Version}' zookeeper-kafka";
const OWN_LINES: &str = "# my own\nlog.segment.bytes=9999999\n";
const BROKER_FILE: &str = "/opt/kafka/config/server.properties";

/// Checks that both servers of each machine run the installed programs.
#[track_caller]
fn assert_installed_programs_run(pis: &Pis) {
    pis.on_each(
        "for unit in zookeeper:zookeeper/lib/zk-server kafka:kafka/libs/broker; do
           systemctl is-enabled ${unit%:*}
           [ /proc/$(systemctl show --property=MainPID --value ${unit%:*})/exe -ef /opt/${unit#*:} ]
         done",
    );
}

#[track_caller]
fn assert_only_tls_is_open(pis: &Pis) {
    let ports = "ss -Hltn | awk '$4 !~ /^127/ { sub(/.*:/, \"\", $4); print $4 }' | sort -un | grep -vx 2888 | xargs";
    assert_eq!(pis.on_each(ports), ["22 2281 3888 9093\n"; 3]);
    let weak = format!(
        "! grep -E '^(portUnification|authorizer.dry|allow.everyone)' /opt/zookeeper/conf/zoo.cfg {BROKER_FILE}"
    );
    pis.on_each(&weak);
    pis.on_each("grep -x kafka.protectedRoots=/ /opt/zookeeper/conf/zoo.cfg");
}

/// Runs the command for records that `deploy.sh` has printed in `log`.
fn assert_tunnel_shows_records(pis: &Pis, log: &str) {
    let line = log.lines().find_map(|line| line.strip_prefix("All records:")).unwrap();
    let mut ssh = pis.spawn("ssh", pis.ssh(line.trim().strip_prefix("ssh ").unwrap()));
    wait_until("the address", || {
        ssh.assert_running();
        ssh.log().contains("Ctrl-C")
    });
    let printed = ssh.log();
    let mut words = printed.split_whitespace();
    let path = words.find_map(|word| word.strip_prefix("http://127.0.0.1:7073")).unwrap();
    wait_until("a record in the page", || {
        let page = http_get(
            ([127, 0, 0, 1], 7073).into(),
            &format!("{path}status.json?records={TOPIC}"),
            &[],
        );
        page.json()["records"][0]["value"]["text"].is_string()
    });
}

/// Runs `deploy.sh` without names and without `--verbose`, on a cluster that needs no change.
fn assert_output_is_short(pis: &Pis) {
    let output = run(pis.script("deploy.sh", "--packages 2"), b"").success();
    println!("{output}");
    assert_eq!(output.matches(": unchanged\n").count(), 3);

    // The number of findings depends on the machine that runs the test.
    let is_finding = |line: &str| line.starts_with("pi-node") || line.starts_with("    ");
    assert!(output.lines().filter(|line| !is_finding(line)).count() <= 10);
    assert!(
        fs::read_to_string(pis.path("logs/deploy.log"))
            .unwrap()
            .contains("The doctor on pi-node15")
    );
}

#[test]
fn cluster_is_installed_upgraded_and_secured_under_a_producer() {
    let Some(pis) = Pis::boot() else { return };
    pis.pack();
    pis.on(1, "mkdir -p /opt/kafka/config");
    // With the last line, any certificate could read every topic that has no ACL.
    let own = format!("{OWN_LINES}allow.everyone.if.no.acl.found=true\n");
    fs::write(pis.file(1, BROKER_FILE), own).unwrap();
    let log = pis.deploy("--packages 1 --open", 0);
    assert!(log.contains("pi-node13:9092,pi-node14:9092,pi-node15:9092"));
    assert_eq!(pis.on_each("cat /opt/zookeeper_data/myid"), ["1\n", "2\n", "3\n"]);
    create_topic(&pis, None);
    let plain = Producer::start(&pis, 1, None);

    // The upgrade is interrupted at its first restart.
    let mut upgrade = pis.start_deploy("--packages 2 --open");
    follow(&mut upgrade, |log| log.contains(": restarting "));
    upgrade.signal(Signal::SIGTERM);
    assert!(!upgrade.wait().success());
    plain.wait_for_more();

    // The next run ends the upgrade, and leaves the producer its port.
    pis.on_each("chmod 755 /opt/kafka_data /opt/zookeeper_data");
    let log = pis.deploy("--packages 2 --secure", 3);
    assert_eq!(pis.on_each("stat -c %a /opt/kafka_data /opt/zookeeper_data"), ["750\n750\n"; 3]);
    assert!(log.contains("10.77.0.254 on port 9092"));
    assert_eq!(pis.on_each(VERSION), ["2"; 3]);
    assert_installed_programs_run(&pis);
    let add = format!("{} importer {TOPIC}", NAMES[2]);
    let added = run(pis.script("add-client.sh", &add), b"");
    assert!(added.stderr.contains("ACLs are not enforced"), "{added:?}");
    added.success();
    let importer = Some("keys/users/importer/client.properties");
    let secured = Producer::start(&pis, 2, importer);
    let mut acknowledged = plain.finish();
    let log = pis.deploy("--packages 2 --secure", 0);
    acknowledged.extend(secured.finish());
    assert_all_stored(&pis, Some(ADMIN), &acknowledged);
    assert_only_tls_is_open(&pis);
    let kept = fs::read_to_string(pis.file(1, BROKER_FILE)).unwrap();
    assert!(kept.starts_with(OWN_LINES), "{kept}");
    assert_eq!(kept.matches("log.segment.bytes").count(), 1, "{kept}");

    // The client has its topic, and neither another one nor the znodes with the ACLs.
    let topics = |keys, line: &str| {
        let line = format!("kafka-topics {} {line}", connection("--command-config", keys));
        run(pis.tool(&line), b"")
    };
    assert!(!log.contains("/tmp/tmp."), "{log}");
    let without_sudo = run(pis.ssh("pi-node13 zkDoctor.sh"), b"").stdout;
    assert!(without_sudo.contains("may not read myid"), "{without_sudo}");
    assert!(!topics(importer, "--create --topic other").status.success());
    topics(Some(ADMIN), "--create --topic other").success();
    assert_eq!(topics(importer, "--list").success(), "orders\n");
    assert_tunnel_shows_records(&pis, &log);
    // The doctor finds the machine's own keys.
    let findings = run(pis.ssh("pi-node13 sudo kafka-doctor.sh"), b"").stdout;
    assert!(!findings.is_empty() && !findings.contains("not asked"), "{findings}");
    let greet = |store: &str| {
        let line = format!(
            "printf srvr | openssl s_client -quiet -connect 10.77.0.1:2281 -cert keys/{store}/client.pem 2>&1 || true"
        );
        pis::shell(&line, &pis.path(""))
    };
    assert!(greet("client").contains("Mode: "));
    assert!(!greet("users/importer").contains("Mode: "));
    let refused = run(pis.script("add-client.sh", "pi-node13 pi-node14 t"), b"");
    assert!(refused.stderr.contains("is a super user"), "{refused:?}");

    let before = pis.on_each(PIDS);
    let log = pis.deploy("--packages 2 --secure --keys elsewhere", 1);
    assert!(log.contains("trusts another authority"));
    pis.deploy("--packages 2 --secure", 0);
    for (setting, reason) in [
        ("num.io.threads=many", "would not start"),
        ("tickTim=1", "tickTime"),
        ("colour=red", "neither server"),
    ] {
        let log = pis.deploy(&format!("--packages 2 --set {setting}"), 1);
        assert!(log.contains(reason) && log.ends_with("nothing was changed\n"));
    }
    assert_output_is_short(&pis);
    assert_eq!(pis.on_each(PIDS), before);
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn secured_cluster_survives_a_new_disk_a_wrong_line_and_a_lagging_broker() {
    let Some(mut pis) = Pis::boot() else { return };
    pis.pack();
    pis.deploy("--packages 1 --secure", 0);
    assert_only_tls_is_open(&pis);
    create_topic(&pis, Some(ADMIN));
    let producer = Producer::start(&pis, 1, Some(ADMIN));

    pis.replace_disk(1);
    let log = pis.deploy("--packages 1", 0);
    assert!(!log.contains(": restarting "));
    assert_only_tls_is_open(&pis);

    // A file that the new programs refuse stops the upgrade before any machine has them.
    let before = pis.on_each(PIDS);
    pis.on(2, &format!("echo num.io.threads=many >> {BROKER_FILE}"));
    assert!(pis.deploy("--packages 2", 1).contains("num.io.threads"));
    assert_eq!(pis.on_each(VERSION), ["1"; 3]);
    pis.on(2, &format!("sed -i s/=many/=4/ {BROKER_FILE}"));

    // No server stops while a replica is behind.
    let rules = "add table ip slow; add chain ip slow out { type filter hook output priority 0; }; \
                 add rule ip slow out tcp dport 9093 drop";
    pis.on(2, &format!("nft '{rules}'"));
    let behind =
        "kafka-topics.sh --zookeeper localhost:2181 --describe --under-replicated-partitions";
    wait_until("a replica to fall behind", || !pis.on(0, behind).is_empty());
    let log = pis.deploy("--packages 2 --wait 1", 1);
    assert!(log.contains("replicas are not in sync: orders-"));
    assert_eq!(pis.on_each(PIDS), before);
    pis.on(2, "nft flush ruleset");

    pis.deploy("--packages 2", 0);
    assert_eq!(pis.on_each(VERSION), ["2"; 3]);
    assert_installed_programs_run(&pis);
    assert_all_stored(&pis, Some(ADMIN), &producer.finish());
}
