//! Restarts by `deploy.sh` while a broker repairs a log.

use harness::proc::wait_until;

use super::pis::{NAMES, Pis};
use super::{BROKER_FILE, PIDS};

const CLIENT: &str = "/opt/kafka/config/tls/client.properties";

/// Keeps a broker from opening connections to the others. Its fetchers have theirs, so it stays in sync.
const DELAY_REPAIRS: &str = "nft 'add table ip slow; add chain ip slow out { type filter hook output priority 0; }; \
    add rule ip slow out oifname != lo tcp dport 9093 tcp flags syn / syn,ack drop'";

/// Returns the command of a tool for the broker of the machine that runs it.
fn tool(name: &str) -> String {
    format!("{name}.sh --bootstrap-server localhost:9093 --command-config {CLIENT}")
}

fn create_filled_topic(pis: &Pis, topic: &str, replicas: &str) {
    let create = format!(
        "--create --topic {topic} --replica-assignment {replicas} --config min.insync.replicas=1"
    );
    pis.on(0, &format!("{} {create}", tool("kafka-topics")));
    pis.on(0, &format!(
        "seq 1000 | kafka-console-producer.sh --bootstrap-server localhost:9093 --producer.config {CLIENT} \
         --topic {topic} --request-required-acks -1"
    ));
}

/// Changes bytes in the first batch of a replica, and waits until its broker reports this text.
fn damage(pis: &Pis, n: usize, topic: &str, report: &str) {
    let segment = format!("/opt/kafka_data/{topic}-0/00000000000000000000.log");
    pis.on(n, &format!("printf XXXX | dd of={segment} bs=1 seek=62 conv=notrunc"));

    // The tool would wait for the repair.
    let log_dirs =
        format!("{} --broker-list {} --topic-list {topic}", tool("kafka-log-dirs"), n + 1);
    pis.on(n, &format!("systemd-run --quiet /opt/kafka/bin/{log_dirs} --scrub"));
    wait_until("the broker to find the damage", || {
        pis.try_on(n, &format!("{log_dirs} --damage")).stdout.contains(report)
    });
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn restart_waits_for_a_running_repair_and_not_for_lost_records() {
    let Some(pis) = Pis::boot() else { return };
    pis.pack();
    pis.deploy("--packages 1 --secure", 0);

    // The machine of ZooKeeper's leader restarts last, and the source of its repair first.
    let is_leader = |n: &usize| pis.on(*n, "zkServer.sh status").contains("leader");
    let damaged = (0..3).find(is_leader).unwrap();
    let source = usize::from(damaged == 0);
    create_filled_topic(&pis, "shared", &format!("{}:{}", source + 1, damaged + 1));
    create_filled_topic(&pis, "single", &(damaged + 1).to_string());
    damage(&pis, damaged, "single", "these records are lost");
    pis.on(damaged, DELAY_REPAIRS);
    damage(&pis, damaged, "shared", "cannot serve");

    let before = pis.on_each(PIDS);
    let change = "--packages 1 --set num.partitions=2";
    let log = pis.deploy(&format!("{change} --wait 5"), 1);
    assert_eq!(pis.on_each(PIDS), before);
    assert!(log.contains(&format!("may need the replica of broker {}", source + 1)));
    pis.on(source, &format!("! grep -x num.partitions=2 {BROKER_FILE}"));

    pis.on(damaged, "nft flush ruleset");
    let log = pis.deploy(change, 0);
    let note = format!("Note: {}: Broker {} cannot serve", NAMES[damaged], damaged + 1);
    assert!(log.lines().any(|line| line.contains(&note) && line.contains("of single-0")));

    let read_journal = |n, text: &str| {
        let line = format!("journalctl -q -o short-unix -u kafka | grep '{text}' | tail -n 1");
        pis.on(n, &line).split(' ').next().unwrap().parse::<f64>().unwrap()
    };
    assert!(read_journal(damaged, "shared-0 is repaired") < read_journal(source, "shutting down"));
}

const LOGIN_LINES: &str = r#"listeners=SASL_PLAINTEXT://10.77.0.1:9092
advertised.listeners=SASL_PLAINTEXT://pi-node13:9092
security.inter.broker.protocol=SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
config.providers=file
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="broker" password="${file:/srv/login:password}" user_broker="geheim";"#;

#[test]
#[ignore = "further ways through deploy.sh"]
fn broker_is_asked_with_its_own_login_and_without_the_rights_of_root() {
    let Some(pis) = Pis::boot_some(1) else { return };
    pis.pack();
    pis.deploy_line("pi-node13 --packages 1 --open", 0);
    pis.on(0, &format!("echo password=geheim > /srv/login; echo '{LOGIN_LINES}' >> {BROKER_FILE}"));
    pis.deploy_line("pi-node13 --packages 1", 0);

    let gather_facts = || pis.on(0, "/opt/kafka/libs/deploy-planner facts pi-node13");
    assert!(gather_facts().contains(r#""repairs":{"Answered":[{"#), "{}", gather_facts());

    // The broker still listens at its former address. No machine answers at 10.77.0.99.
    for edit in ["s/:9092/:9094/", "s/10.77.0.1/10.77.0.99/", "s/10.77.0.99/0.0.0.0/"] {
        pis.on(0, &format!("sed -i {edit} {BROKER_FILE}"));
        assert!(gather_facts().contains(r#""repairs":{"Answered":[{"#), "{}", gather_facts());
    }

    pis.on(0, "chmod 600 /srv/login");
    assert!(gather_facts().contains(r#""repairs":{"Refused":"#), "{}", gather_facts());
}
