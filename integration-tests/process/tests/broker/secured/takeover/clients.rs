//! The clients that try each server, with the verdicts of Apache's servers, and the Java machine that runs them.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Stdio};

use harness::peers::Java;
use harness::proc::repo_root;

use super::company::Company;
use super::{KAFKA, PLAIN, SCRAM};

pub(super) const ADMITTED: &str = "admitted";
/// The server knows the client, and an ACL keeps it out.
const DENIED: &str = "denied";
pub(super) const REFUSED: &str = "refused";

/// Users that may describe the topic. `User:ANONYMOUS` is among them, so that only the listener can keep a client out.
pub(super) const READERS: [&str; 15] = [
    "ANONYMOUS",
    "alice",
    "authority",
    "carol",
    "encipherer",
    "forged",
    "leaver",
    "newcomer",
    "outsider",
    "p521",
    "policy",
    "retired",
    "revoked",
    "server",
    "version1",
];

/// One attempt of a client.
pub(super) struct Probe {
    pub(super) name: String,
    pub(super) task: String,
    pub(super) expected: &'static str,
}

/// The verdict on each certificate at a port that trusts the company.
fn certificates(checks_lists: bool) -> [(&'static str, &'static str); 11] {
    let without_lists = if checks_lists { REFUSED } else { ADMITTED };
    [
        ("alice", ADMITTED),
        ("p521", ADMITTED),
        ("authority", ADMITTED),
        ("policy", ADMITTED),
        ("revoked", without_lists),
        ("version1", without_lists),
        ("retired", REFUSED),
        ("outsider", REFUSED),
        ("encipherer", REFUSED),
        ("forged", REFUSED),
        ("", REFUSED),
    ]
}

/// The keys of a Kafka client that trusts the company.
fn kafka_tls(company: &Company, protocol: &str) -> String {
    let root = company.path("root.crt");
    format!("security.protocol={protocol}|ssl.truststore.type=PEM|ssl.truststore.location={root}")
}

/// The keys of a Kafka client that logs in.
pub(super) fn login(company: &Company, mechanism: &str, user: &str, password: &str) -> String {
    let module = if mechanism == "PLAIN" { PLAIN } else { SCRAM };
    format!(
        "{}|sasl.mechanism={mechanism}|sasl.jaas.config={module} username=\"{user}\" password=\"{password}\";",
        kafka_tls(company, "SASL_SSL")
    )
}

pub(super) fn of_broker(
    company: &Company,
    [inner, outer, file]: [SocketAddr; 3],
    checks_lists: bool,
) -> Vec<Probe> {
    let mut probes = Vec::new();
    for (name, expected) in certificates(checks_lists).into_iter().chain([("mallory", DENIED)]) {
        let mut task = format!("describe|{outer}|{}", kafka_tls(company, "SSL"));
        if !name.is_empty() {
            let store = company.path(&format!("{name}.pem"));
            task += &format!("|ssl.keystore.type=PEM|ssl.keystore.location={store}");
        }
        let name = format!("the certificate {name:?}");
        probes.push(Probe { name, task, expected });
    }
    for (addr, mechanism, user, password, expected) in [
        (inner, "PLAIN", "newcomer", "stored", ADMITTED),
        (inner, "PLAIN", "alice", "stored", ADMITTED),
        (inner, "PLAIN", "alice", "file", REFUSED),
        (inner, "PLAIN", "leaver", "file", REFUSED),
        (file, "PLAIN", "leaver", "file", ADMITTED),
        (file, "PLAIN", "newcomer", "stored", REFUSED),
        (inner, "SCRAM-SHA-256", "carol", "scram", ADMITTED),
        (inner, "SCRAM-SHA-256", "carol", "wrong", REFUSED),
        (inner, "SCRAM-SHA-256", "mallory", "scram", DENIED),
        (file, "SCRAM-SHA-256", "carol", "scram", REFUSED),
    ] {
        probes.push(Probe {
            name: format!("{user} with the password {password} of {mechanism} at {addr}"),
            task: format!("describe|{addr}|{}", login(company, mechanism, user, password)),
            expected,
        });
    }
    probes
}

pub(super) fn of_member(
    company: &Company,
    [plain, secure, election]: [SocketAddr; 3],
    checks_lists: bool,
) -> Vec<Probe> {
    let stores = |name: &str| {
        let own = "zookeeper.ssl";
        let mut keys = format!(
            "{own}.trustStore.type=PEM|{own}.trustStore.location={}",
            company.path("root.crt")
        );
        if !name.is_empty() {
            keys += &format!("|{own}.keyStore.location={}", company.path(&format!("{name}.pem")));
        }
        keys
    };
    let mut probes = Vec::new();
    let tls = "zookeeper.sasl.client=false|zookeeper.client.secure=true|\
               zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty";
    for (name, expected) in certificates(checks_lists) {
        probes.push(Probe {
            name: format!("the certificate {name:?}"),
            task: format!("read|{secure}|path=/|{tls}|{}", stores(name)),
            expected,
        });
    }
    for (key, expected) in [
        ("clientconfig=Client", ADMITTED),
        ("clientconfig=Guest", DENIED),
        ("clientconfig=Wrong", REFUSED),
        ("client=false", DENIED),
    ] {
        probes.push(Probe {
            name: format!("the reader of stored passwords with {key}"),
            task: format!("read|{plain}|path=/config/brokers/1|zookeeper.sasl.{key}"),
            expected,
        });
    }
    for (name, expected) in [("server", ADMITTED), ("alice", REFUSED), ("retired", REFUSED)] {
        probes.push(Probe {
            name: format!("the observer with the certificate {name}"),
            task: format!("vote|{election}|{}", stores(name)),
            expected,
        });
    }
    probes
}

/// The Java machine with Apache's clients and tools.
pub(super) struct Clients {
    process: Child,
    answers: BufReader<ChildStdout>,
    log: PathBuf,
}

impl Clients {
    pub(super) fn start(java: Java, options: &[&str], log: &Path) -> Self {
        let source = repo_root().join("integration-tests/scenarios/kafka/Probes.java");
        let mut command = java.program_with(KAFKA, options, &source);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.stderr(File::create(log).unwrap()).spawn().unwrap();
        let answers = BufReader::new(process.stdout.take().unwrap());
        Self { process, answers, log: log.to_owned() }
    }

    /// Runs tasks at once, and returns a word for each.
    #[track_caller]
    pub(super) fn run(&mut self, tasks: &[&str]) -> Vec<String> {
        writeln!(self.process.stdin.as_ref().unwrap(), "{}", tasks.join("\t")).unwrap();
        let mut line = String::new();
        let length = self.answers.read_line(&mut line).unwrap();
        assert_ne!(length, 0, "{}", self.log());
        line.trim_end().split('\t').map(str::to_owned).collect()
    }

    /// Runs a task that has to succeed.
    #[track_caller]
    pub(super) fn complete(&mut self, task: &str) {
        assert_eq!(self.run(&[task]), ["done"], "{task}: {}", self.log());
    }

    /// Runs a tool. Its arguments have blanks between them.
    #[track_caller]
    pub(super) fn tool(&mut self, class: &str, arguments: &str) {
        self.complete(&format!("tool|{class}|{}", arguments.replace(' ', "|")));
    }

    /// The end of the log.
    fn log(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(60)..].join("\n")
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        // The program ends with its input.
        let _ = self.process.wait();
    }
}
