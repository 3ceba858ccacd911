//! The days of `--backup` and `--restore`.

use std::fs;

use harness::proc::run;

use super::days::Life;
use super::pis::{ALL_NAMES, shell};
use super::producer::{TOPIC, assert_all_stored};
use super::{BROKER_FILE, PIDS};

const OWN_FILE: &str = "/opt/kafka/config/own file";

impl Life {
    pub(super) fn back_up(&mut self) -> String {
        let pids = self.on_members(PIDS);
        let log = self.deploy("--backup backup");
        assert_eq!(self.on_members(PIDS), pids);
        log
    }

    /// Returns all that a restore must bring back, apart from the records.
    fn describe(&self) -> Vec<String> {
        let mut state = self.on_members(&format!(
            "cat /opt/zookeeper/conf/zoo.cfg {BROKER_FILE} '{OWN_FILE}'; stat -c '%U %a' '{OWN_FILE}'
             cat /opt/zookeeper_data/myid || true; grep -E '^(broker|cluster).id' /opt/kafka_data/meta.properties | sort"
        ));
        state.push(self.pis.on(self.members[0], "zkCli.sh get /own 2>&1 | grep ^day-"));
        state.push(self.tool(&format!("kafka-get-offsets --topic {TOPIC}")));
        state.push(self.tool("kafka-consumer-groups --describe --group readers"));
        state.push(
            self.tool(&format!(
                "kafka-configs --describe --entity-type topics --entity-name {TOPIC}"
            )),
        );
        if self.is_secure {
            let acls = self.tool("kafka-acls --list");
            state
                .extend(acls.lines().map(str::to_owned).collect::<std::collections::BTreeSet<_>>());
        }
        state
    }

    /// Makes a last backup, loses all cards and the keys, and restores the cluster.
    pub(super) fn lose_all_and_restore(&mut self) {
        self.stop_producer();
        let day = self.producer_count;
        self.on_members(&format!("hostname | install -o kafka -m 600 /dev/fd/0 '{OWN_FILE}'"));
        self.pis.on(
            self.members[0],
            &format!("zkCli.sh create /own || true; zkCli.sh set /own day-{day}"),
        );
        self.tool(&format!("kafka-consumer-groups --group readers --topic {TOPIC} --reset-offsets --to-latest --execute"));
        self.tool(&format!(
            "kafka-configs --alter --entity-type topics --entity-name {TOPIC} --add-config max.message.bytes=9999{day}"
        ));
        self.back_up();
        let before = self.describe();

        for n in self.members.clone() {
            self.pis.replace_disk(n);
        }
        fs::remove_dir_all(self.pis.path("keys")).unwrap();
        // The ids must not follow from the order of the names.
        self.members.reverse();
        self.deploy("--restore backup");
        self.members.reverse();

        assert_eq!(self.describe(), before);
        assert_all_stored(&self.pis, self.admin(), &self.acknowledged);
        self.replace_producer();
        assert!(
            self.pis.deploy_line(&self.line("--restore backup"), 1).contains("overwrites no data")
        );
    }
}

#[test]
fn backup_reports_missed_records_and_restores_only_onto_a_blank_machine() {
    let Some(mut life) = Life::begin(1, 1, false) else { return };
    life.stop_producer();
    let deploy = |life: &Life, options: &str, code| life.pis.deploy_line(&life.line(options), code);
    deploy(&life, "--backup backup", 0);
    assert!(deploy(&life, "--backup backup", 0).contains("Added 0 bytes"));
    assert!(deploy(&life, "--restore backup", 1).contains("overwrites no data"));

    // The broker deletes a record between two backups.
    let write =
        "echo gone | kafka-console-producer.sh --bootstrap-server localhost:9092 --topic short";
    life.pis.on(0, write);
    deploy(&life, "--backup backup", 0);
    life.pis.on(0, write);
    let offsets = r#"{"version":1,"partitions":[{"topic":"short","partition":0,"offset":2}]}"#;
    fs::write(life.pis.path("offsets"), offsets).unwrap();
    life.tool("kafka-delete-records --offset-json-file offsets");
    assert!(deploy(&life, "--backup backup --keep 1", 1).contains("is incomplete"));
    let runs = deploy(&life, "--backup backup --list", 0);
    assert!(
        !runs.contains("run 2:") && runs.contains("run 3:") && runs.contains("run 4:"),
        "{runs}"
    );
    deploy(&life, "--backup backup --verify --run 3", 0);
    shell("find backup/runs/000004 -name 'log.*' -links 2 | grep .", &life.pis.path(""));
    life.pis.on(0, "{ kafka-doctor.sh || true; } | grep 'The last complete backup is'");

    life.pis.replace_disk(0);
    for file in ["kafka/logs/orders-0/*.log", "runs/000003/replicas"] {
        shell(
            &format!("rm -rf damaged; cp -r backup damaged; truncate -s 9 damaged/{file}"),
            &life.pis.path(""),
        );
        deploy(&life, "--backup damaged --verify --run 3", 1);
    }
    assert!(deploy(&life, "--restore damaged --run 3", 1).contains("choose another run"));
    life.pis.on(0, "test ! -e /opt/kafka; install -D /etc/hosts /opt/kafka_data/mine");
    assert!(deploy(&life, "--restore backup", 1).contains("mine is in a data folder"));
    life.pis.on(0, "test ! -e /opt/kafka; rm /opt/kafka_data/mine");
    let plan = deploy(
        &life,
        "--restore backup --run 3 --set log.retention.ms=1 --accept-loss --dry-run",
        0,
    );
    assert!(plan.contains("delete up to 1 restored record(s) of short"), "{plan}");
    let log = deploy(&life, "--restore backup --set log.retention.ms=-1", 1);
    assert!(log.contains("that backup has missed records"), "{log}");
    life.pis.on(0, &format!("grep -x log.retention.ms=-1 {BROKER_FILE}"));
    life.end();
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn backup_that_has_not_ended_is_restored_with_keys_in_another_folder() {
    let Some(mut life) = Life::begin(3, 3, true) else { return };
    for topic in ["deleted", "recreated"] {
        life.tool(&format!("kafka-topics --create --topic {topic}"));
    }
    life.pis.on(
        0,
        "cd /opt/kafka/config; mkdir -m 700 secrets; install -o pi -m 644 /etc/hosts secrets",
    );
    life.back_up();
    life.tool("kafka-topics --delete --topic deleted,recreated");
    // The restarts give the later records leader epochs that the saved znodes do not have.
    life.change_settings();
    life.stop_producer();
    life.tool("kafka-topics --create --topic later");
    life.tool("kafka-topics --create --topic recreated");
    life.tool("kafka-backup --to backup/kafka");
    // Without the list of its own records, a run gets the newest ones.
    fs::remove_dir_all(life.pis.path("backup/kafka/runs")).unwrap();

    (0..3).for_each(|n| life.pis.replace_disk(n));
    fs::remove_dir_all(life.pis.path("keys")).unwrap();
    let log = life.pis.deploy_line("--packages 1 --restore backup --keys moved", 1);
    assert!(
        log.contains("topic deleted was deleted") && log.contains("topic recreated was deleted")
    );
    assert_eq!(
        life.pis.on(0, "stat -c '%U %G %a' /opt/kafka/config/secrets/hosts"),
        "root kafka 640\n"
    );
    assert!(log.contains("Newer partitions of later are left out"));
    assert_all_stored(
        &life.pis,
        Some("moved/users/importer/client.properties"),
        &life.acknowledged,
    );
    let line = format!("{} guest {TOPIC} --keys moved", ALL_NAMES[0]);
    run(life.pis.script("add-client.sh", &line), b"").success();
}
