//! `deploy.sh` replaces Apache's servers. ZooKeeper was started by hand as in the tutorials, and Kafka by a unit of the user.

use std::fs;
use std::path::Path;

use harness::peers::java;
use harness::proc::{run, skipped, wait_until};

use super::assert_installed_programs_run;
use super::pis::{Pis, shell};
use super::producer::{ADMIN, Producer, TOPIC, assert_all_stored, connection, create_topic};

const SET_UP: &str = r#"
mkdir -p /opt/zookeeper_data /srv/kafka /etc/kafka
echo $id > /opt/zookeeper_data/myid
printf '%s\n' tickTime=2000 initLimit=20 syncLimit=10 dataDir=/opt/zookeeper_data clientPort=2181 quorumListenOnAllIPs=true \
  admin.enableServer=false server.1=pi-node13:2888:3888 server.2=pi-node14:2888:3888 server.3=pi-node15:2888:3888 > /opt/zookeeper/conf/zoo.cfg
printf '%s\n' broker.id=1$id log.dirs=/srv/kafka default.replication.factor=3 min.insync.replicas=2 \
  'zookeeper.connect= pi-node13:2181, pi-node14:2181, pi-node15:2181/kafka' zookeeper.connection.timeout.ms=120000 > /etc/kafka/broker.properties
echo '[ $(id -u) != 0 ] || touch /srv/run-as-root' > /opt/zookeeper/conf/java.env
printf 'log4j.%s\n' rootLogger=WARN,out appender.out=org.apache.log4j.ConsoleAppender \
  appender.out.layout=org.apache.log4j.SimpleLayout > /etc/kafka/log4j.properties
chown -R pi: /opt/zookeeper /opt/zookeeper_data /srv/kafka
printf '%s\n' '[Service]' User=pi Restart=always \
  'ExecStart=/usr/bin/java -Xmx256m -XX:TieredStopAtLevel=1 -Dlog4j.configuration=file:/etc/kafka/log4j.properties -cp /srv/apache/* kafka.Kafka /etc/kafka/broker.properties' \
  '[Install]' WantedBy=multi-user.target > /etc/systemd/system/kafka.service
systemctl daemon-reload
systemd-run --quiet --unit login --uid pi --remain-after-exit -p Type=oneshot /opt/zookeeper/bin/zkServer.sh start
"#;

fn boot_with_apache(count: usize) -> Option<Pis> {
    let java = java().map_err(|why| skipped(&why)).ok()?;
    let dir = tempfile::tempdir().unwrap();
    java.install_zookeeper("3.9.5", &dir.path().join("zookeeper"));
    let jars = java.class_path("kafka-3.9.2");
    let pis = Pis::boot_some(count)?;
    pis.pack();
    for n in 0..count {
        let copy = format!("cp -rL zookeeper {}", pis.file(n, "/opt/").display());
        shell(&copy, dir.path());
        let folder = pis.file(n, "/srv/apache");
        fs::create_dir_all(&folder).unwrap();
        for jar in jars.split(':').map(Path::new).filter(|jar| jar.is_file()) {
            fs::copy(jar, folder.join(jar.file_name().unwrap())).unwrap();
        }
    }
    Some(pis)
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn exporters_ports_outlast_the_replacement() {
    let Some(pis) = boot_with_apache(1) else { return };
    let jars = java().unwrap().class_path("jmx-exporter-1");
    let jar = jars.split(':').find(|jar| jar.contains("javaagent")).unwrap();
    fs::copy(jar, pis.file(0, "/srv/exporter.jar")).unwrap();
    let rules = "includeObjectNames: ['*:name=LeaderCount,*', '*:name1=InMemoryDataTree,*']";
    fs::write(pis.file(0, "/srv/rules.yml"), rules).unwrap();
    // The paths are relative to the folder that a unit starts in.
    let agent = |port| format!("-javaagent:srv/exporter.jar=127.0.0.1:{port}:srv/rules.yml");
    let set_up = SET_UP
        .replace(" server.", " \\#server.")
        .replace(", pi-node14:2181, pi-node15:2181", "")
        // The doctor reports the default of three replicas as an error, which must not fail the takeover.
        .replace("min.insync.replicas=2", "offsets.topic.replication.factor=1")
        .replace("-Xmx256m", &format!("-Xmx256m {}", agent(9404)))
        .replace("--uid pi", &format!("--uid pi -E SERVER_JVMFLAGS={}", agent(9405)));
    pis.on(0, &format!("id=1{set_up}systemctl enable --now kafka"));
    let wait_for_metrics = || {
        for (port, name) in [(9404, "LeaderCount"), (9405, "NodeCount")] {
            let scrape = format!("curl -s http://127.0.0.1:{port}/metrics");
            wait_until(name, || pis.try_on(0, &scrape).stdout.contains(name));
        }
    };
    wait_for_metrics();
    let log = pis.deploy_line("pi-node13 --packages 1", 0);
    assert!(log.contains("Correct the errors that the doctor has found"));
    pis.on(0, "! pgrep -x java");
    wait_for_metrics();
}

#[test]
#[ignore = "six Java machines"]
fn apaches_servers_are_replaced_one_at_a_time_under_a_producer() {
    let Some(pis) = boot_with_apache(3) else { return };
    for n in 0..3 {
        pis.on(n, &format!("id={}{SET_UP}", n + 1));
    }
    let brokers = format!("kafka-broker-api-versions {}", connection("", None));
    let start_broker = |n: usize| {
        pis.on(n, "systemctl enable --now kafka");
        wait_until("Apache's broker", || {
            let listed = run(pis.tool(&brokers), b"").stdout;
            listed.matches("(id: 1").count() > n
        });
    };
    start_broker(0);
    start_broker(1);
    // The third broker's files are outside /opt, and no process names them.
    let refusal = pis.deploy("--packages 1", 1);
    assert!(refusal.contains("pi-node15: no server of kafka runs"));
    assert!(refusal.ends_with("nothing was changed\n"));
    start_broker(2);
    create_topic(&pis, None);
    let producer = Producer::start(&pis, 1, None);
    let files = "cat /opt/zookeeper/conf/zoo.cfg /etc/kafka/broker.properties";
    let before = pis.on_each(files);

    let log = pis.deploy("--packages 1", 0);
    assert!(log.contains("replace Apache's zookeeper") && log.contains("replace Apache's kafka"));
    assert_installed_programs_run(&pis);
    assert_eq!(pis.on_each(files), before);
    let left = "[ -z \"$(pgrep java)\" ]; test ! -e /srv/run-as-root; test -e /opt/zookeeper/bin.apache/zkServer.sh -a -e /etc/systemd/system/kafka.service.before-deploy
                ps -o user= -C zk-server,broker";
    assert_eq!(pis.on_each(left), ["pi\npi\n"; 3]);
    let acknowledged = producer.finish();
    assert_all_stored(&pis, None, &acknowledged);

    pis.deploy("--packages 1 --secure --close-plaintext", 0);
    let add = format!("pi-node13 reader {TOPIC} --read");
    run(pis.script("add-client.sh", &add), b"").success();
    let reader = Some("keys/users/reader/client.properties");
    assert_all_stored(&pis, reader, &acknowledged);

    // Apache's servers run again in the way that they were started, now with TLS.
    let producer = Producer::start(&pis, 2, Some(ADMIN));
    pis.deploy("--packages 1 --back-to-apache", 0);
    let back = "test ! -e /opt/kafka/libs/broker -a ! -e /srv/run-as-root; systemctl -q is-enabled kafka; ps -o user= -C java";
    assert_eq!(pis.on_each(back), ["pi\npi\n"; 3]);
    assert_all_stored(&pis, reader, &[acknowledged, producer.finish()].concat());
}
