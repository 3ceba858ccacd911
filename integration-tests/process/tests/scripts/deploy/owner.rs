//! An owner's slips of the hand, a trial cluster, and notifications to a server on the test's own switch.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, mpsc};

use harness::proc::{repo_root, run, wait_until};
use serde_json::Value;

use super::pis::{Pis, shell};
use super::producer::create_topic;
use super::{BROKER_FILE, PIDS};

const NOTIFIER: &str = "zookeeper-kafka-notify";

/// A web server that keeps the bodies which it has accepted.
struct Inbox {
    url: String,
    status: Arc<AtomicU16>,
    bodies: mpsc::Receiver<String>,
}

impl Inbox {
    fn open() -> Self {
        let listener = TcpListener::bind("10.77.0.254:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let status = Arc::new(AtomicU16::new(200));
        let shared = status.clone();
        let (sender, bodies) = mpsc::channel();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut reader = BufReader::new(stream.unwrap());
                let head =
                    reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
                let head = Vec::from_iter(head);
                let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: "));
                let mut body = vec![0; length.unwrap().parse().unwrap()];
                reader.read_exact(&mut body).unwrap();

                let status = shared.load(Ordering::SeqCst);
                if status == 200 {
                    sender.send(String::from_utf8(body).unwrap()).unwrap();
                }
                write!(reader.get_mut(), "HTTP/1.1 {status} Done\r\nContent-Length: 0\r\n\r\n")
                    .unwrap();
            }
        });
        Self { url, status, bodies }
    }

    /// Runs rounds in the place of the timers, and returns their messages.
    fn run_rounds(&self, pis: &Pis, machines: &[usize], count: usize) -> String {
        // These machines share some control groups, so they must not start one unit at the same moment.
        let round = format!(
            "mkdir -p /run/{NOTIFIER}; /var/lib/zookeeper-kafka/notifier notify 2>&1 || true"
        );
        for _ in 0..count {
            std::thread::scope(|scope| {
                for n in machines {
                    scope.spawn(|| print!("{}", pis.on(*n, &round)));
                }
            });
        }
        let messages = Vec::from_iter(self.bodies.try_iter()).join("\n");
        println!("---- {count} rounds on {machines:?}\n{messages}");
        messages
    }
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn dead_machines_and_their_return_are_posted_once() {
    let Some(pis) = Pis::boot() else { return };
    pis.pack();
    let inbox = Inbox::open();
    pis.deploy(&format!("--packages 1 --secure --notify {}/hooks/hidden", inbox.url), 0);
    let test: Value = serde_json::from_str(&inbox.bodies.try_recv().unwrap()).unwrap();
    assert!(test["text"].as_str().unwrap().contains("This is a test"));
    assert_eq!(inbox.bodies.try_iter().count(), 2);
    create_topic(&pis, Some(super::producer::ADMIN));

    pis.on_each(&format!("systemctl is-enabled {NOTIFIER}.timer; systemctl is-active {NOTIFIER}.timer; systemctl stop {NOTIFIER}.timer"));
    assert_eq!(pis.on_each("stat -c %a%U /var/lib/zookeeper-kafka/notify.json"), ["600root\n"; 3]);

    // The machine that speaks for the cluster fails first, while the server refuses all posts.
    let cut = "systemctl stop kafka zookeeper; nft 'add table ip cut; add chain ip cut in { type filter hook input priority 0; policy drop; }'";
    pis.on(0, cut);
    inbox.status.store(500, Ordering::SeqCst);
    inbox.run_rounds(&pis, &[1, 2], 4);
    assert!(pis.try_on(1, "kafka-doctor.sh").stdout.contains("HTTP status 500 [notify]"));
    inbox.status.store(200, Ordering::SeqCst);
    assert_eq!(inbox.run_rounds(&pis, &[1, 2], 1).matches("Error: pi-node13 is down").count(), 1);

    pis.on(1, cut);
    assert!(inbox.run_rounds(&pis, &[2], 4).contains("ZooKeeper has no leader"));

    pis.on_each("nft flush ruleset; systemctl start zookeeper kafka");
    wait_until("all brokers", || !pis.try_on(1, "kafka-doctor.sh").stdout.contains("[brokers]"));
    assert!(inbox.run_rounds(&pis, &[0, 1, 2], 2).contains("Over: pi-node13 is back"));

    pis.deploy("--packages 1 --notify off", 0);
    pis.on_each(&format!("! systemctl cat {NOTIFIER}.timer && ! journalctl | grep hooks/hidden"));
    assert!(!fs::read_to_string(pis.path("logs/deploy.log")).unwrap().contains("hidden"));
}

/// Each tool knows the beginning of an outage from another event, so their minutes may differ.
fn remove_time(sentence: &str) -> String {
    match sentence.split_once(" since ") {
        Some((start, rest)) => format!("{start} since T{}", rest.trim_start_matches(|c| c != '.')),
        None => sentence.to_owned(),
    }
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn page_doctor_and_notification_agree_in_ten_states() {
    const LAST_RESERVE: &str = "Clients can still read and write. One more failure stops writes.";
    const NO_WRITES: &str = "Clients without a group can still read, but cannot write to 3 partitions with acks=all. \
                             Consumers may be unable to join their groups.";
    const NO_QUORUM: &str = "ZooKeeper has no leader, so clients cannot rely on reads or writes.";
    const NO_READS: &str = "Clients can neither read nor write 1 partition.";
    const SINGLE: &str = "kafka-topics.sh --bootstrap-server pi-node13:9092 --create --topic single --replica-assignment 3";

    let Some(pis) = Pis::boot() else { return };
    pis.pack();
    let inbox = Inbox::open();
    pis.deploy(&format!("--packages 1 --open --notify <{}/topic>", inbox.url), 0);
    pis.on_each(&format!("systemctl stop {NOTIFIER}.timer {NOTIFIER}.service"));
    create_topic(&pis, None);

    let read = |command| serde_json::from_str::<Value>(&pis.try_on(0, command).stdout).unwrap();
    let find_outage = |report: &Value| {
        let first = report["findings"].as_array()?.iter().find(|one| one["cause"].is_object())?;
        Some(format!(
            "{}: {}",
            first["level"].as_str()?,
            remove_time(first["cause"]["sentence"].as_str()?)
        ))
    };
    let stop_with_single = format!("{SINGLE}; systemctl stop kafka");
    for (n, command, news, effect) in [
        (2, "systemctl stop kafka", "Error: Broker 3 is out of service since T", LAST_RESERVE),
        (2, "systemctl stop zookeeper", "Error: pi-node15 is down since T", LAST_RESERVE),
        (2, "systemctl start kafka", "Warning: ZooKeeper on pi-node15 is down", LAST_RESERVE),
        (
            1,
            "systemctl stop zookeeper",
            "Error: ZooKeeper on pi-node14 and pi-node15 is down",
            NO_QUORUM,
        ),
        (2, "systemctl start zookeeper", "Warning: ZooKeeper on pi-node14 is down", LAST_RESERVE),
        (
            2,
            "systemctl stop kafka",
            "Error: ZooKeeper on pi-node14 is down. Broker 3 is out of service since T",
            LAST_RESERVE,
        ),
        (
            1,
            "systemctl start zookeeper; systemctl stop kafka",
            "Error: Brokers 2 and 3 are out of service since T",
            NO_WRITES,
        ),
        (2, "systemctl start kafka", "Error: Broker 2 is out of service since T", LAST_RESERVE),
        (1, "systemctl start kafka", "Over: Broker 2 is back", "Clients can read and write."),
        (2, &stop_with_single, "Error: Broker 3 is out of service since T", NO_READS),
    ] {
        pis.on(n, command);
        let (level, failure) = news.split_once(": ").unwrap();
        let expected =
            (level != "Over").then(|| format!("{}: {failure}. {effect}", level.to_lowercase()));
        for tool in ["curl -s localhost:7071/status.json", "kafka-doctor.sh --json"] {
            let mut last = None;
            wait_until(&format!("{news} from {tool}"), || {
                let found = find_outage(&read(tool));
                if found != last {
                    println!("{tool}: {found:?}");
                }
                last = found;
                last == expected
            });
        }

        let messages = inbox.run_rounds(&pis, &[0], 4);
        let line = format!("{news}. {effect}");
        assert_eq!(messages.lines().filter(|one| remove_time(one) == line).count(), 1, "{line}");
    }
}

#[test]
fn pasted_address_loses_the_marks_around_it() {
    let dir = tempfile::tempdir().unwrap();
    let script = format!(
        r#"source <(sed -n '/^set_notified_address/,/^}}/p' '{}')
        for text in 'a/b\r\n' '\xef\xbb\xbfa/b' ' "a/b" \n' '<a/b>'; do set_notified_address - < <(printf "$text"); done
        printf '%s\n' "${{wishes[@]}}""#,
        repo_root().join("scripts/deploy.sh").display()
    );
    assert_eq!(shell(&script, dir.path()), "--notify a/b\n".repeat(4));
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn slips_are_refused_or_undone() {
    let Some(pis) = Pis::boot_some(1) else { return };
    pis.pack();
    let deploy = |options: &str, code| {
        pis.deploy_line(&format!("pi-node13 --packages 1 --wait 30 {options}"), code)
    };
    let inbox = Inbox::open();
    deploy(&format!("--open --notify {}/topic", inbox.url), 0);
    assert!(inbox.bodies.try_recv().unwrap().starts_with("This is a test"));
    pis.on(
        0,
        "seq 5000 | kafka-console-producer.sh --bootstrap-server pi-node13:9092 --topic orders",
    );

    let before = pis.on(0, PIDS);
    inbox.status.store(404, Ordering::SeqCst);
    assert!(deploy(&format!("--notify {}/typo", inbox.url), 1).contains("HTTP status 404"));
    pis.on(0, "grep -q /topic /var/lib/zookeeper-kafka/notify.json");
    assert!(deploy("--set log.retention.ms=30", 1).contains("about 5,000 of 5,000 records"));
    let log = deploy("--set log.retention.ms=30 --set forceSync=no --accept-loss --dry-run", 0);
    assert!(log.contains("The doctor warns of this change: forceSync=no"));
    assert_eq!(pis.on(0, PIDS), before);

    // With the first change ZooKeeper refuses the broker. With the second the broker admits no client.
    for changes in [
        "enforce.auth.enabled=true --set enforce.auth.schemes=digest",
        "max.connections.per.ip=0 --set max.connections.per.ip.overrides=127.0.0.9:1",
    ] {
        let lines = format!("grep '^[a-z]' /opt/zookeeper/conf/zoo.cfg {BROKER_FILE} | sort");
        let former = pis.on(0, &lines);
        assert!(deploy(&format!("--set {changes}"), 1).contains("the change is undone"));
        assert_eq!(pis.on(0, &lines), former);
        pis.on(0, "kafka-topics.sh --bootstrap-server pi-node13:9092 --list | grep orders");
    }

    // The doctor's error about an earlier line does not fail a later command.
    pis.on(0, &format!("echo default.replication.factor=3 >> {BROKER_FILE}"));
    assert!(deploy("--set num.partitions=2", 0).contains("Correct the errors"));
    wait_until("a round of the timer", || {
        pis.file(0, &format!("/run/{NOTIFIER}/alerts.json")).exists()
    });
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn trial_cluster_has_its_own_folder_and_authority() {
    let Some(pis) = Pis::boot_some(2) else { return };
    pis.pack();
    for name in ["pi-node13", "pi-node14"] {
        pis.deploy_line(&format!("{name} --packages 1 --secure"), 0);
        run(pis.script("add-client.sh", &format!("{name} importer orders")), b"").success();
    }

    for file in ["authority.pem", "users/authority.pem", "users/importer/librdkafka.conf"] {
        let read = |folder| fs::read_to_string(pis.path(folder).join(file)).unwrap();
        assert_ne!(read("keys"), read("keys/clusters/pi-node14"));
    }
    assert!(pis.deploy_line("--packages 1 --dry-run", 0).contains("Checking pi-node13 "));
}

#[test]
fn edited_file_of_prometheus_starts_no_build() {
    let dir = tempfile::tempdir().unwrap();
    let script = format!(
        "mkdir -p proto zk-server broker scripts conf/monitoring; touch -d 2001-01-01 Cargo.lock package
         root=$PWD; . '{}'
         for file in conf/monitoring/prometheus.yml conf/server.properties; do
           touch $file; has_newer_source package && echo builds || echo keeps
         done",
        repo_root().join("scripts/deploy/packages.sh").display()
    );
    assert_eq!(shell(&script, dir.path()), "keeps\nbuilds\n");
}
