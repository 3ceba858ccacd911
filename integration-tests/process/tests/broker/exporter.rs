//! The JMX exporter's port of both servers, next to the real agent: rules, beans, passwords and TLS.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use harness::broker::{BrokerConfig, RawKafka};
use harness::certificates::Authority;
use harness::peers::{Java, JavaBroker, recorded};
use harness::proc::{Port, Process, binary, repo_root, run, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto_status::exporter::{Agent, AgentVersion, Collector, Rules, Value};

use crate::metrics::use_it;

/// The servers need only the name of the jar.
const MISSING_JAR: &str = "/missing/jmx_prometheus_javaagent-1.0.1.jar";

/// A port, and a folder with the exporter's file.
struct Lab {
    dir: tempfile::TempDir,
    port: Port,
}

impl Lab {
    fn new(rules: &str) -> Self {
        let lab = Self { dir: tempfile::tempdir().unwrap(), port: Port::reserve() };
        lab.write_rules(rules);
        lab
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Gives the file a later time, by which the agent notices the change.
    fn write_rules(&self, rules: &str) {
        let path = self.path("rules.yml");
        let before = path.metadata().and_then(|file| file.modified()).unwrap_or(SystemTime::now());
        std::fs::write(&path, rules).unwrap();
        std::fs::File::open(path).unwrap().set_modified(before + Duration::from_secs(1)).unwrap();
    }

    fn option(&self, jar: &str) -> String {
        format!("-javaagent:{jar}={}:{}", self.port.addr(), self.path("rules.yml").display())
    }

    fn start_zookeeper(&self, options: &str) -> ZkServer {
        let options = format!("{} {options}", self.option(MISSING_JAR));
        ZkConfig::new(&self.path("zk")).start_ours_with(&[("SERVER_JVMFLAGS", Path::new(&options))])
    }

    fn start_broker(&self, zookeeper: &ZkServer, lines: &[&str]) -> (BrokerConfig, Process) {
        let config = BrokerConfig::new(&self.path("broker"), 0, &zookeeper.connect_string(), lines);
        let process = config.start_with(&[("KAFKA_OPTS", Path::new(&self.option(MISSING_JAR)))]);
        (config, process)
    }

    /// Starts the real agent, with the beans of `beans.txt`.
    fn start_agent(&self, java: Java, peer: &str) -> Process {
        std::fs::write(self.path("column"), "2").unwrap();
        let option = self.option(&agent_jar(java, peer));
        let mut command = java.program_with(peer, &[&option], &fixture("Beans.java"));
        command.arg(fixture("beans.txt")).arg(self.path("column"));
        let mut process = Process::spawn("the agent", command, &self.path("agent.log"));
        wait_until("the beans", || {
            process.assert_running();
            process.log().contains("registered")
        });
        process
    }

    fn curl(&self, scheme: &str, path: &str, options: &[&str]) -> String {
        wait_until("the exporter's port", || TcpStream::connect(self.port.addr()).is_ok());
        let mut curl = Command::new("curl");
        curl.current_dir(&self.dir).args(["-q", "-sg", "--compressed", "--noproxy", "*"]);
        curl.args(options).arg(format!("{scheme}://{}{path}", self.port.addr()));
        run(curl, b"").stdout
    }

    fn scrape(&self) -> String {
        self.curl("http", "/metrics", &[])
    }

    fn status(&self, scheme: &str, options: &[&str]) -> String {
        self.curl(scheme, "/metrics", &[options, &["-o", "body", "-w", "%{http_code}"]].concat())
    }
}

fn fixture(name: &str) -> PathBuf {
    repo_root().join("integration-tests/peers/jmx-exporter").join(name)
}

fn agent_jar(java: Java, peer: &str) -> String {
    java.class_path(peer).split(':').find(|jar| jar.contains("javaagent")).unwrap().to_owned()
}

/// Returns the sorted samples of the beans in `beans.txt`, with one spelling of numbers.
fn lab_samples(text: &str) -> Vec<String> {
    let samples = text.lines().filter(|line| line.starts_with("lab")).map(|line| {
        let (series, value) = line.rsplit_once(' ').unwrap();
        format!("{series} {}", value.parse::<f64>().unwrap())
    });
    let mut samples: Vec<String> = samples.collect();
    samples.sort();
    samples
}

fn scrape_column(collector: &mut Collector, beans: &str, column: usize) -> Vec<String> {
    collector.begin(Duration::ZERO);
    for line in beans.lines() {
        let row: Vec<&str> = line.split('|').collect();
        let (domain, list) = row[0].split_once(':').unwrap();
        let properties = list.splitn(list.matches('=').count(), ',');
        let properties: Vec<_> = properties.map(|one| one.split_once('=').unwrap()).collect();
        let text = row[column];
        let number = text.parse().map(Value::Int).or(text.parse().map(Value::Real));
        let value = number.or(text.parse().map(Value::Bool)).unwrap_or(text.into());
        collector.bean(domain, &properties).add(row[1], value);
    }
    lab_samples(&collector.finish(&[]))
}

/// Each file is applied twice, with other values, so that a stale result of the cache shows.
#[test]
fn rules_give_the_series_of_the_real_agents() {
    let [beans, files] =
        ["beans.txt", "rules.yml"].map(|name| std::fs::read_to_string(fixture(name)).unwrap());
    for (peer, version) in
        [("jmx-exporter", AgentVersion::V0), ("jmx-exporter-1", AgentVersion::V1)]
    {
        let theirs: Vec<[Vec<String>; 2]> =
            recorded(&format!("rules-{peer}"), &format!("{beans}{files}"), |java| {
                let lab = Lab::new("rules: []");
                let renamed = lab.path("jmx_exporter.jar");
                std::fs::copy(agent_jar(java, peer), &renamed).unwrap();
                let agent = Agent::parse(&lab.option(renamed.to_str().unwrap())).unwrap();
                assert_eq!(agent.read_version(), Some(version));
                let _agent = lab.start_agent(java, peer);
                let scrapes = files.split("---\n").map(|file| {
                    lab.write_rules(file);
                    ["2", "3"].map(|column| {
                        std::fs::write(lab.path("column"), column).unwrap();
                        lab_samples(&lab.scrape())
                    })
                });
                scrapes.collect()
            });
        for (file, theirs) in files.split("---\n").zip(theirs) {
            let mut collector = Collector::new(Rules::parse(file.as_bytes(), version).unwrap());
            let ours = [2, 3].map(|column| scrape_column(&mut collector, &beans, column));
            assert_eq!(ours, theirs, "{peer}\n{file}");
        }
    }
}

/// Rules that show each attribute with the kind of its value.
const LISTING_RULES: &str = r"rules:
- {pattern: '^(.*?)<>(.+?): -?\d+$', name: bean, value: 1, labels: {is: '$1|$2:int|'}}
- {pattern: '^(.*?)<>(.+?): (NaN|-?\d+\.[\dE-]+)$', name: bean, value: 1, labels: {is: '$1|$2:real|'}}
- {pattern: '^(.*?)<>(.+?): ', name: bean, value: 1, labels: {is: '$1|$2:text|'}}
";

/// Returns the attributes of each bean, whose name is without the parts that differ from run to run.
fn list_beans(text: &str) -> BTreeMap<String, String> {
    let mut beans: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for line in text.lines().filter(|line| line.starts_with("bean{")) {
        let mut fields = line.rsplit("is=\"").next().unwrap().split('|');
        let parts = fields.next().unwrap().trim_end_matches('>').split(", ").map(|part| {
            let (key, value) = part.split_once('=').unwrap();
            match (key.contains('<') || key.starts_with("name")) && !value.starts_with("0x") {
                true => part.trim_end_matches(|c: char| c.is_ascii_digit()),
                false => key,
            }
        });
        beans.entry(parts.collect::<Vec<_>>().join(",")).or_default().extend(fields.next());
    }
    beans.into_iter().map(|(bean, all)| (bean, Vec::from_iter(all).join(" "))).collect()
}

#[test]
fn beans_and_attributes_are_those_of_apaches_servers() {
    let theirs = recorded("beans-kafka-3.9.2-zookeeper-3.9.5", LISTING_RULES, |java| {
        let (zk, kafka, jar) =
            (Lab::new(LISTING_RULES), Lab::new(LISTING_RULES), agent_jar(java, "jmx-exporter"));
        // An archive of classes and an agent exclude each other by default.
        let options = format!(
            "-XX:+UnlockDiagnosticVMOptions -XX:+AllowArchivingWithJavaAgent {}",
            zk.option(&jar)
        );
        let variables = [("JAVA_TOOL_OPTIONS", Path::new(&options))];
        let mut zookeeper =
            ZkConfig::new(&zk.path("zk")).start_java_with(java, "3.9.5", &variables);
        let (dir, connect) = (kafka.path("broker"), zookeeper.connect_string());
        let mut broker =
            JavaBroker::start_with(java, "3.9.2", &dir, 0, &connect, &[], &[&kafka.option(&jar)]);
        use_it(broker.addr());
        let beans = list_beans(&(zk.scrape() + &kafka.scrape()));
        // A killed server writes no archive.
        zookeeper.process.kill();
        broker.process.kill();
        beans
    });
    let (zk, kafka) = (Lab::new(LISTING_RULES), Lab::new(LISTING_RULES));
    let zookeeper = zk.start_zookeeper("");
    let (config, _broker) = kafka.start_broker(&zookeeper, &[]);
    use_it(config.addr());
    let ours = list_beans(&(zk.scrape() + &kafka.scrape()));
    assert!(ours.len() > 120 && ours.keys().any(|bean| bean.contains("=Connections")), "{ours:#?}");
    let mut invented = Vec::new();
    for (bean, attributes) in &ours {
        // Apache's broker creates the meter of a topic with its first event.
        let known = theirs.get(bean).or(theirs.get(bean.trim_end_matches(",topic")));
        let is_known =
            |one: &str| known.is_some_and(|all| all.split(' ').any(|other| other == one));
        invented.extend(attributes.split(' ').filter(|one| !is_known(one)).map(|one| (bean, one)));
    }
    assert!(invented.is_empty(), "{invented:?}");
}

#[test]
fn port_follows_its_file_and_the_connections() {
    let lab = Lab::new("rules: [{pattern: 'SoftwareName=(lab), .*connections', name: $1}]");
    let zookeeper = ZkConfig::new(&lab.path("zk")).start_ours();
    let (config, mut broker) = lab.start_broker(&zookeeper, &[]);
    let mut client = RawKafka::connect(config.addr()).unwrap();
    let request = ApiVersionsRequest {
        client_software_name: "lab".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    client.call(3, &request).unwrap();
    let text = lab.scrape();
    assert_eq!(lab_samples(&text), ["lab 1"]);
    assert!(text.contains("\nprocess_open_fds ") && text.contains("\njvm_threads_current "));
    assert!(!text.contains("jvm_memory") && !text.contains("jvm_gc"));
    assert_eq!(lab.curl("http", "/?name[]=lab", &[]).lines().count(), 3);
    drop(client);
    wait_until("the connection to end", || lab_samples(&lab.scrape()).is_empty());

    for rules in ["rules: [{pattern: BrokerState, name: lab_state}]", "rules: [{pattern: (}]"] {
        lab.write_rules(rules);
        assert_eq!(lab_samples(&lab.scrape()), ["lab_state 3"]);
    }
    assert!(lab.scrape().contains("jmx_config_reload_failure_total 1.0"));
    broker.stop();
    assert!(!broker.log().contains("panicked") && !broker.log().contains("-javaagent"));
}

#[test]
fn passwords_are_checked_as_by_the_real_agent() {
    let logins = [
        "password: 'se:cret'",
        "algorithm: SHA-256, salt: pepper, passwordHash: 9421ed847a44ad4674f878bd77e03bac8be44eb57ba67ff9c73afcb1738c5b81",
        "algorithm: PBKDF2WithHmacSHA512, salt: pepper, iterations: 10, keyLength: 16, passwordHash: 845a13094e4336b2975d64b923a97ca5",
    ];
    let files = logins.map(|login| {
        format!("httpServer: {{authentication: {{basic: {{username: me, {login}}}}}}}")
    });
    let ask = |lab: &Lab| {
        let users = ["me:wrong", "me:se:cret", "me:se:cret", "you:se:cret", "me:"];
        let statuses = users.map(|user| lab.status("http", &["-u", user]));
        format!("{} {}", statuses.join(" "), lab.status("http", &[]))
    };
    let theirs = recorded("logins-jmx-exporter-1", &files.concat(), |java| {
        files.each_ref().map(|file| {
            let lab = Lab::new(file);
            let _agent = lab.start_agent(java, "jmx-exporter-1");
            ask(&lab)
        })
    });
    for (file, theirs) in files.iter().zip(theirs) {
        let lab = Lab::new(file);
        let _server = lab.start_zookeeper("");
        assert_eq!([ask(&lab), theirs], ["401 200 200 401 401 401"; 2], "{file}");
    }
}

/// Creates stores and a file that asks for TLS with clients' certificates.
fn lab_with_tls() -> Lab {
    let lab = Lab::new("");
    let ca = Authority::new(lab.dir.path());
    ca.certify("server", "/CN=server", "IP:127.0.0.1", 99);
    ca.certify("client", "/CN=client", "DNS:client", 99);
    let (keys, trusted) = (ca.pkcs12("server", "changeit", ""), ca.path("ca.pem"));
    lab.write_rules(&format!(
        "httpServer: {{ssl: {{keyStore: {{filename: {keys:?}}}, certificate: {{alias: server}}, \
         mutualTLS: true, trustStore: {{filename: {trusted:?}}}}}}}"
    ));
    lab
}

const STORE_PASSWORD: &str = "-Djavax.net.ssl.keyStorePassword=changeit";

#[test]
fn tls_of_the_file_is_in_force() {
    let lab = lab_with_tls();
    let _server = lab.start_zookeeper(STORE_PASSWORD);
    assert_eq!(lab.status("https", &["--cacert", "ca.pem", "--cert", "client.pem"]), "200");
    assert_eq!(lab.status("https", &["--cacert", "ca.pem"]), "000");
    assert_ne!(lab.status("http", &[]), "200");
}

#[test]
fn file_that_cannot_be_applied_closes_only_its_port() {
    let missing = Lab::new("");
    std::fs::remove_file(missing.path("rules.yml")).unwrap();
    let login = |text| Lab::new(&format!("httpServer: {{authentication: {text}}}"));
    let only_tls13 = format!("{STORE_PASSWORD} -Djdk.tls.server.protocols=TLSv1.3");
    for (lab, options, reason) in [
        (missing, "", "cannot be read"),
        (Lab::new("a: 1\nb: Hush: c"), "", "not YAML, in line 2"),
        (Lab::new("rules: [{}, {pattern: (}]"), "", "rules.2 has an invalid pattern"),
        (Lab::new("httpServer:\n  ssl:\n"), "", "httpServer.ssl is not a map"),
        (login("{plugin: {class: a.B}}"), "", "supports only the keys basic"),
        (login("{basic: {password: Hush}}"), "", "basic has no username"),
        (login("{basic: {username: a, password: '${Hush}'}}"), "", "variable that is not set"),
        (lab_with_tls(), "-Djavax.net.ssl.keyStorePassword=Hush", "server.p12"),
        (lab_with_tls(), &only_tls13, "httpServer.ssl.protocols"),
    ] {
        let server = lab.start_zookeeper(options);
        wait_until(reason, || server.process.log().contains("stays closed"));
        let log = server.process.log();
        assert!(log.contains(reason) && !log.contains("Hush"), "{reason}\n{log}");
        assert!(TcpStream::connect(lab.port.addr()).is_err());
    }
}

#[test]
fn own_port_outranks_the_agents_and_a_check_serves_nothing() {
    let lab = Lab::new("rules: []");
    let config = ZkConfig::new(&lab.path("zk"));
    let mut check = Command::new(binary("zk-server"));
    check.arg("--check").arg(config.write()).env("KAFKA_OPTS", lab.option(MISSING_JAR));
    assert!(!run(check, b"").success().contains("JMX"));
    let zookeeper = config.start_ours();
    let own = format!("metrics.http.port={}", lab.port.number());
    let (_config, broker) = lab.start_broker(&zookeeper, &[&own]);
    wait_until("the warning", || broker.log().contains("metrics.http.port has the same port"));
    assert!(lab.scrape().contains("kafka_server_kafkaserver_brokerstate 3.0"));
}
