//! The later days of a cluster, as the guide has them, under a producer.

use std::fs;

use harness::proc::{run, wait_until};
use harness::rng::{Rng, seed};
use nix::sys::signal::Signal;

use super::pis::{ALL_NAMES, Pis, follow, shell};
use super::producer::{ADMIN, Producer, TOPIC, assert_all_stored, connection, create_topic};
use super::{BROKER_FILE, PIDS};

const OWN_LINE: &str = "log.retention.hours=-1";
const CLIENT: &str = "keys/users/importer/client.properties";

pub(super) struct Life {
    producer: Option<Producer>,
    pub pis: Pis,
    pub members: Vec<usize>,
    version: u8,
    pub is_secure: bool,
    pub producer_count: u8,
    pub acknowledged: Vec<String>,
    /// The source of interruptions, if there are any.
    rng: Option<Rng>,
}

impl Life {
    pub(super) fn begin(
        machine_count: usize,
        member_count: usize,
        is_secure: bool,
    ) -> Option<Self> {
        Self::begin_with(machine_count, member_count, is_secure, None)
    }

    fn begin_with(
        machine_count: usize,
        member_count: usize,
        is_secure: bool,
        rng: Option<Rng>,
    ) -> Option<Self> {
        let pis = Pis::boot_some(machine_count)?;
        pis.pack();
        for n in 0..member_count {
            pis.on(n, &format!("mkdir -p /opt/kafka/config; echo {OWN_LINE} > {BROKER_FILE}"));
        }
        let members = (0..member_count).collect();
        let mut life = Self {
            producer: None,
            pis,
            members,
            version: 1,
            is_secure,
            producer_count: 0,
            acknowledged: Vec::new(),
            rng,
        };
        life.deploy(if is_secure { "" } else { "--open" });
        create_topic(&life.pis, life.admin());
        life.replace_producer();
        Some(life)
    }

    pub(super) fn admin(&self) -> Option<&'static str> {
        self.is_secure.then_some(ADMIN)
    }

    pub(super) fn line(&self, options: &str) -> String {
        let names = Vec::from_iter(self.members.iter().map(|n| ALL_NAMES[*n])).join(" ");
        format!("{names} --wait 200 --packages {} {options}", self.version)
    }

    /// Runs a command as a dry run or with an interruption, and then to its end.
    #[track_caller]
    pub(super) fn deploy(&mut self, options: &str) -> String {
        let (line, pis) = (self.line(options), &self.pis);
        if let Some(rng) = &mut self.rng {
            let mut deploy = pis.start_line(&line);
            // The parts of the output are the checks, the plan, and then about one line for each step of the plan.
            follow(&mut deploy, |log| log.matches("\n== ").count() >= 3);
            let count = |text: &str| text.lines().filter(|line| line.starts_with("  ")).count();
            let parts = Vec::from_iter(deploy.log().split("\n== ").map(count));
            assert!(parts.len() > 3, "{}", deploy.log());
            let last = parts[1] + parts[2] + 1 + rng.below(parts[2] + 1);
            follow(&mut deploy, |log| count(log) >= last);
            if deploy.exited().is_none() {
                deploy.signal(Signal::SIGTERM);
            }
            assert_ne!(deploy.wait().code(), Some(1), "{}", deploy.log());
            println!("---- interrupted after: {}", deploy.log().lines().last().unwrap());

            // A restore that has ended cannot be repeated, because its machines have data.
            if deploy.log().matches("ending the restore").count() == self.members.len() {
                return pis.deploy_line(&self.line(""), 0);
            }
        } else {
            let pids = || Vec::from_iter(self.members.iter().map(|n| pis.on(*n, PIDS)));
            let before = pids();
            run(pis.script("deploy.sh", &format!("{line} --dry-run")), b"").success();
            assert_eq!(pids(), before);
        }
        pis.deploy_line(&line, 0)
    }

    pub(super) fn on_members(&self, script: &str) -> Vec<String> {
        self.members.iter().map(|n| self.pis.on(*n, script)).collect()
    }

    /// Sets a key of each server, or removes the one that an earlier day has set.
    pub(super) fn change_settings(&mut self) {
        let count_lines = "grep -cx maxClientCnxns=77 /opt/zookeeper/conf/zoo.cfg || true";
        let was_set = self.pis.on(self.members[0], count_lines) == "1\n";
        let option = if was_set { "--unset maxClientCnxns" } else { "--set maxClientCnxns=77" };
        let setting = format!("num.partitions={}", 2 + u8::from(was_set));
        self.deploy(&format!("{option} --set {setting}"));

        for count in self.on_members(count_lines) {
            assert_eq!(count, if was_set { "0\n" } else { "1\n" });
        }
        let applied = self.tool("kafka-configs --describe --entity-type brokers --all");
        assert_eq!(applied.matches(&format!(" {setting} ")).count(), self.members.len());
    }

    fn add_client(&self, name: &str) {
        let line = format!("{} {name} {TOPIC}", ALL_NAMES[self.members[0]]);
        run(self.pis.script("add-client.sh", &line), b"").success();
    }

    pub(super) fn stop_producer(&mut self) {
        self.acknowledged.extend(self.producer.take().into_iter().flat_map(Producer::finish));
    }

    pub(super) fn replace_producer(&mut self) {
        self.stop_producer();
        if self.is_secure {
            self.add_client("importer");
        }
        self.producer_count += 1;
        self.producer =
            Some(Producer::start(&self.pis, self.producer_count, self.is_secure.then_some(CLIENT)));
    }

    pub(super) fn tool(&self, line: &str) -> String {
        run(self.pis.tool(&format!("{line} {}", connection("--command-config", self.admin()))), b"")
            .success()
    }

    #[track_caller]
    fn assert_sound(&self) {
        let topic = self.tool(&format!("kafka-topics --describe --topic {TOPIC}"));
        let lists =
            topic.split("Replicas: ").skip(1).map(|rest| rest.split_whitespace().next().unwrap());
        let mut replicas = Vec::from_iter(lists.flat_map(|list| list.split(',')));
        assert_eq!(replicas.len(), 9, "{topic}");
        let mut voters = 0;
        for n in self.members.iter().copied() {
            let id = self.pis.on(
                n,
                &format!(
                    "grep -qx {OWN_LINE} {BROKER_FILE}; sed -n s/^broker.id=//p {BROKER_FILE}"
                ),
            );
            assert!(replicas.contains(&id.trim()), "{id} in {topic}");
            replicas.retain(|other| *other != id.trim());
            voters += usize::from(!self.pis.on(n, "zkServer.sh status").contains("observer"));
        }
        assert_eq!((replicas.len(), voters), (0, (self.members.len() - 1) | 1));
        self.producer.as_ref().unwrap().wait_for_more();
    }

    fn upgrade(&mut self) {
        self.version = 3 - self.version;
        self.deploy("");
    }

    fn replace_card(&mut self, n: usize) {
        self.pis.replace_disk(n);
        let alone = self.pis.deploy_line(&format!("{} --packages 1", ALL_NAMES[n]), 1);
        assert!(alone.contains("would found a second one"));
        self.deploy("");
        self.assert_sound();
    }

    fn resize(&mut self, joining: &[usize], leaving: Option<usize>) {
        self.members.retain(|n| Some(*n) != leaving);
        joining.iter().for_each(|n| self.pis.boot_up_to(n + 1));
        let added = joining.iter().map(|n| format!(" --add {}", ALL_NAMES[*n]));
        self.deploy(&String::from_iter(
            added.chain(leaving.map(|n| format!(" --remove {}", ALL_NAMES[n]))),
        ));
        self.members.extend(joining);
        if let Some(n) = leaving {
            self.pis
                .on(n, "! pgrep -x 'broker|zk-server' && ! systemctl is-enabled kafka zookeeper");
            self.pis.replace_disk(n);
        }
        self.assert_sound();
    }

    /// Copies the files of a client to the folder `former`, and checks that they work.
    fn keep_client(&self, name: &str) {
        let copy = format!(
            "rm -rf former; cp -r keys/users/{name} former; sed -i s#keys/users/{name}#former# former/client.properties"
        );
        shell(&copy, &self.pis.path(""));
        assert!(self.is_former_client_admitted());
    }

    fn is_former_client_admitted(&self) -> bool {
        // With TLS 1.2 the refusal is a part of the handshake.
        let address = format!("10.77.0.{}:9093", self.members[0] + 1);
        let line = format!(
            "openssl s_client -tls1_2 -connect {address} -cert former/client.pem > /dev/null 2>&1 || echo refused"
        );
        shell(&line, &self.pis.path("")).is_empty()
    }

    fn remove_client(&mut self) {
        self.add_client("guest");
        self.keep_client("guest");
        // The folder of the keys no longer has the certificate that the client uses.
        fs::remove_dir_all(self.pis.path("keys/users/guest")).unwrap();
        self.add_client("guest");
        self.deploy("--remove-client guest");
        assert!(!self.is_former_client_admitted());
        let acls = self.tool("kafka-acls --list");
        assert!(acls.contains("CN=importer") && !acls.contains("CN=guest"), "{acls}");
    }

    fn lose_keys(&mut self) {
        self.keep_client("importer");
        fs::remove_dir_all(self.pis.path("keys")).unwrap();
        assert!(self.pis.deploy_line(&self.line("--secure"), 1).contains("--new-authority"));
        self.deploy("--secure --new-authority");
        self.replace_producer();
        self.deploy("--secure --drop-old-authority");
        assert!(!self.is_former_client_admitted());
    }

    /// Restarts all servers with certificates that have expired, and then renews them.
    fn renew_expired(&mut self) {
        for n in self.members.iter().copied() {
            self.pis.on(n, "systemctl stop kafka");
        }
        for n in self.members.iter().copied() {
            let file = format!("keys/{}/server.pem", ALL_NAMES[n]);
            let expire = format!(
                "openssl pkey -in {file} > expired
                 openssl x509 -x509toreq -copy_extensions copy -in {file} -key {file} |
                   openssl x509 -req -copy_extensions copy -CA keys/authority.pem -CAkey keys/authority.key -set_serial 1 -days 0 >> expired
                 mv expired {file}"
            );
            shell(&expire, &self.pis.path(""));
            let check = format!("openssl x509 -in {file} -checkend 0 || true");
            wait_until("the expiry", || shell(&check, &self.pis.path("")).contains("will expire"));
            for folder in ["/opt/zookeeper/conf", "/opt/kafka/config"] {
                let installed = self.pis.file(n, &format!("{folder}/tls/server.pem"));
                fs::write(installed, fs::read(self.pis.path(&file)).unwrap()).unwrap();
            }
            self.pis.on(n, "systemctl restart zookeeper");
        }
        wait_until("the end of the quorum", || {
            !self.pis.try_on(self.members[0], "zkServer.sh status").status.success()
        });
        self.deploy("--secure");
        self.assert_sound();
    }

    fn reinstall(&mut self) {
        self.stop_producer();
        self.deploy("--uninstall");
        for n in &self.members {
            self.pis.on(*n, "test ! -e /opt/kafka/libs/broker; ! pgrep -x 'broker|zk-server'");
        }
        self.deploy("");
        self.replace_producer();
    }

    pub(super) fn end(mut self) {
        self.stop_producer();
        assert_all_stored(&self.pis, self.admin(), &self.acknowledged);
    }
}

#[test]
#[ignore = "five machines"]
fn cluster_grows_from_one_machine_to_five_and_shrinks_to_three() {
    let Some(mut life) = Life::begin(5, 1, true) else { return };
    life.resize(&[1, 2], None);
    life.resize(&[3], None);
    life.resize(&[4], None);
    life.resize(&[], Some(0));
    life.resize(&[], Some(2));
    life.end();
}

#[test]
#[ignore = "four machines"]
fn removed_machine_has_no_keys_and_can_join_again() {
    let Some(mut life) = Life::begin(4, 4, true) else { return };
    life.members.pop();
    let log = life.pis.deploy_line(&life.line("--remove pi-node16"), 0);
    assert!(log.contains("are deleted on pi-node16"));
    life.pis.on(3, "! grep -rl 'BEGIN PRIVATE KEY' /opt/kafka/config /opt/zookeeper/conf");

    life.version = 2;
    life.pis.deploy_line(&life.line("--add pi-node16"), 0);

    // The files that name the keys outlast the package too.
    life.pis.deploy_line(&life.line("--remove pi-node16"), 0);
    life.pis.deploy_line("pi-node16 --packages 2 --uninstall", 0);
    life.pis.deploy_line(&life.line("--add pi-node16"), 0);

    life.pis.replace_disk(3);
    life.pis.on(3, "rm /etc/ssh/test_keys");
    wait_until("the session of the dead broker to end", || {
        life.pis.on(0, "zookeeper-shell.sh localhost:2181 ls /brokers/ids").contains("[1, 2, 3]")
    });
    let log = life.pis.deploy_line(&life.line("--remove pi-node16"), 0);
    assert!(log.contains("has deleted no private key on pi-node16"));
    life.end();
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn removed_client_and_lost_authority_are_refused() {
    let Some(mut life) = Life::begin(3, 3, true) else { return };
    life.remove_client();
    life.lose_keys();
    life.end();
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn expired_certificates_are_renewed_on_a_cluster_that_is_down() {
    let Some(mut life) = Life::begin(3, 3, true) else { return };
    life.renew_expired();
    life.end();
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn records_outlast_a_dead_card_a_dead_machine_and_the_package() {
    let Some(mut life) = Life::begin(4, 3, false) else { return };
    life.tool("kafka-topics --create --topic single --replica-assignment 2");
    life.pis.on(0, "echo lost | kafka-console-producer.sh --bootstrap-server pi-node13:9092 --topic single --request-required-acks -1");
    life.pis.replace_disk(1);
    let log = life.pis.deploy_line(&life.line(""), 1);
    assert!(log.contains("these topics: single") && log.contains("single-0 has no leader"));
    life.pis.on(1, &format!("echo lost.partitions.start.empty=true >> {BROKER_FILE}"));
    life.deploy("");

    life.pis.replace_disk(2);
    life.pis.on(2, "rm /etc/ssh/test_keys");
    wait_until("the session of the dead broker to end", || {
        life.pis.on(0, "zookeeper-shell.sh localhost:2181 ls /brokers/ids").contains("[1, 2]")
    });
    life.resize(&[3], Some(2));
    life.reinstall();
    life.end();
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn files_of_the_service_user_give_it_no_rights() {
    let Some(mut life) = Life::begin(1, 1, false) else { return };
    life.pis.on(0, "runuser -u zookeeper -- ln -s /etc/hosts /opt/zookeeper_data/meta.properties");
    life.upgrade();
    assert_eq!(life.pis.on(0, "ps -o user:20= -C zk-server"), "zookeeper\n");
    life.pis.on(
        0,
        "systemctl stop kafka zookeeper
         runuser -u zookeeper -- sed -i '$a dataLogDir=/etc/of-root' /opt/zookeeper/conf/zoo.cfg",
    );
    assert!(life.pis.deploy_line(&life.line(""), 1).contains("who cannot write /etc/of-root"));
    life.pis.on(0, "test ! -e /etc/of-root");
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn machine_with_a_firewall_or_other_znodes_does_not_join() {
    let Some(mut life) = Life::begin(3, 1, false) else { return };
    life.pis.on(
        0,
        "systemctl stop kafka zookeeper; cp -a /opt/zookeeper_data /srv/znodes
         echo dataDir=/srv/znodes >> /opt/zookeeper/conf/zoo.cfg",
    );
    life.deploy("");
    let (before, line) = (life.pis.on(0, PIDS), life.line("--add pi-node14 --add pi-node15"));
    life.pis.on(
        1,
        "nft 'add table ip own; add chain ip own in { type filter hook input priority 0; }; add rule ip own in tcp dport 3888 drop'",
    );
    assert!(life.pis.deploy_line(&line, 1).contains("does not reach port 3888 of pi-node14"));
    life.pis.on(1, "nft flush ruleset; install -D /etc/hosts /srv/znodes/version-2/log.1");
    assert!(life.pis.deploy_line(&line, 1).contains("log.1 is data of another ZooKeeper server"));
    assert_eq!(life.pis.on(0, PIDS), before);
    life.end();
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn new_card_founds_no_cluster_from_another_clone() {
    let Some(mut life) = Life::begin(3, 3, false) else { return };
    life.pis.replace_disk(0);
    life.pis.on(1, "systemctl restart zookeeper");
    for _ in 0..2 {
        let log = life.pis.deploy_line("pi-node13 --packages 1 --keys elsewhere", 1);
        assert!(log.contains("has it in its cluster"));
    }
    life.end();
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn undone_edit_is_applied() {
    let Some(mut life) = Life::begin(1, 1, false) else { return };
    life.pis.on(0, &format!("echo num.partitions=7 >> {BROKER_FILE}; systemctl restart kafka"));
    life.producer.as_ref().unwrap().wait_for_more();
    life.pis.on(0, &format!("sed -i '$d' {BROKER_FILE}"));
    assert!(life.deploy("").contains(": restarting kafka"));
    assert!(life.deploy("").contains("No machine needs a change"));
    life.end();
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn cloned_card_gets_its_own_ids_and_data() {
    let Some(mut life) = Life::begin(3, 3, true) else { return };
    let folders = "kafka_data kafka/config zookeeper_data zookeeper/conf";
    life.pis.on(2, &format!("systemctl stop kafka zookeeper; tar -C /opt -cf /srv/card {folders}"));
    life.deploy("");
    fs::copy(life.pis.file(2, "/srv/card"), life.pis.file(0, "/srv/card")).unwrap();
    life.pis.on(0, &format!(
        "systemctl stop kafka zookeeper; cd /opt; rm -r {folders}; tar -xf /srv/card; systemctl start zookeeper kafka"
    ));

    assert!(life.pis.deploy_line(&life.line(""), 1).contains("Add --reset-clones"));
    life.pis.deploy_line(&life.line("--reset-clones"), 0);
    life.pis.on(0, "grep -x broker.id=3 /opt/kafka_data.clone.*/meta.properties; grep -x 1 /opt/zookeeper_data/myid");
    life.assert_sound();
    life.end();
}

/// `scripts/soak.sh deploy` runs this with one seed after the other.
#[test]
#[ignore = "five machines"]
fn random_days_with_interruptions_lose_no_record() {
    let mut rng = Rng::new(seed());
    let (count, interruptions) = (*rng.pick(&[1, 3, 3, 4]), Rng::new(rng.next_u64()));
    let Some(mut life) = Life::begin_with(count, count, rng.chance(60), Some(interruptions)) else {
        return;
    };
    for _ in 0..std::env::var("TEST_DAYS").map_or(3, |count| count.parse().unwrap()) {
        let (member, count) = (*rng.pick(&life.members), life.members.len());
        let spare = Vec::from_iter((0..5).filter(|n| !life.members.contains(n)));
        match rng.below(20) {
            10..=12 => life.change_settings(),
            13..=15 => {
                life.back_up();
            }
            16..=19 => life.lose_all_and_restore(),
            _ if count == 1 => life.resize(&spare[..2], None),
            0 | 8 => life.replace_card(member),
            1 | 2 if count < 5 => life.resize(&spare[..=rng.below(spare.len())], None),
            1..=3 => life.resize(&spare[..usize::from(count == 3)], Some(member)),
            4 if life.is_secure => life.remove_client(),
            5 if life.is_secure => life.lose_keys(),
            7 if life.is_secure => life.renew_expired(),
            4 | 5 | 7 => {
                life.stop_producer();
                life.deploy("--secure");
                life.is_secure = true;
                life.replace_producer();
            }
            6 => life.reinstall(),
            _ => life.upgrade(),
        }
    }
    life.end();
}
