//! Operators' view of an ensemble: leader, follower, observer, a member that looks for a leader, and
//! one that only reads. An ensemble of Apache's servers and one of ours get the same configuration and
//! the same requests; then four-letter words, AdminServer and metrics are compared role by role.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: drives real processes"
)]

mod requests;

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::peers::{Apache, Java, with_apache};
use harness::proc::{Port, name_port, pause_before_retry, wait_until};
use harness::zk::{Ensemble, Kind, ZkClient, http_get, logged, masked, shape};
use proto::zk::OpCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use requests::{create, requests};

const JAVA: Kind = Kind::Java("3.9.5-prometheus");
/// Longer than the whole comparison, during which no client pings. Also too large to be mistaken for a port.
const SESSION_MS: i32 = 300_000;

/// An ensemble, its side ports, and what its members are to it.
struct Side {
    ensemble: Ensemble,
    admins: Vec<Port>,
    metrics: Vec<Port>,
    masters: Vec<Port>,
    /// their sessions are open while the answers are compared
    clients: Vec<ZkClient>,
    kind: Kind,
    _dir: tempfile::TempDir,
}

impl Side {
    /// Apache's servers where there is Java, else ours.
    fn new(java: Option<Java>, voters: usize, observers: usize) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let ensemble = Ensemble::local(dir.path(), voters, observers);
        let (ensemble, kind) = match java {
            Some(java) => (ensemble.java(java), JAVA),
            None => (ensemble, Kind::Ours),
        };
        let mut ensemble = ensemble
            .line("admin.enableServer=true")
            .line("admin.serverAddress=127.0.0.1")
            .line("metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider")
            .line("metricsProvider.httpHost=127.0.0.1")
            .line("leader.ackLoggingFrequency=10")
            // So that there is everything to be counted: snapshots, and syncs of learners of both kinds.
            .line("snapCount=100")
            .line("commitLogCount=50")
            .line("snapshotSizeFactor=-1")
            .line("tickTime=2000")
            .line("maxSessionTimeout=300000");
        let ports = || -> Vec<Port> { (0..voters + observers).map(|_| Port::reserve()).collect() };
        let (admins, metrics, masters) = (ports(), ports(), ports());
        // The observers stay with the leader: they don't know of these.
        for (i, master) in masters.iter().enumerate().take(voters) {
            ensemble.own_line(i + 1, &format!("observerMasterPort={}", master.number()));
        }
        for (i, (admin, metric)) in admins.iter().zip(&metrics).enumerate() {
            ensemble.own_line(i + 1, &format!("admin.serverPort={}", admin.number()));
            ensemble.own_line(i + 1, &format!("metricsProvider.httpPort={}", metric.number()));
        }
        Self { ensemble, admins, metrics, masters, clients: Vec::new(), kind, _dir: dir }
    }

    fn read_only(mut self, enabled: bool) -> Self {
        let value = enabled.to_string();
        self.ensemble = self.ensemble.property("readonlymode.enabled", &value);
        self
    }

    fn start(&mut self) {
        let ids: Vec<usize> = self.ensemble.ids().collect();
        for &id in &ids {
            self.ensemble.start(id, self.kind);
        }
        self.ensemble.wait_serving();
        for id in ids {
            self.wait_admin(id);
        }
    }

    fn wait_admin(&self, id: usize) {
        wait_until("the AdminServer", || TcpStream::connect(self.admins[id - 1].addr()).is_ok());
    }

    fn in_role(&self, role: &str) -> usize {
        let has = |&id: &usize| self.ensemble.mode(id).as_deref() == Some(role);
        let mut found = None;
        wait_until(&format!("a member to be {role}"), || {
            found = self.ensemble.ids().find(has);
            found.is_some()
        });
        found.unwrap()
    }

    fn admin(&self, id: usize, command: &str) -> (u16, Value) {
        let path = format!("/commands/{command}");
        let answer = http_get(self.admins[id - 1].addr(), &path, &[]);
        if answer.status == 500 {
            return (500, Value::Null);
        }
        (answer.status, self.plain(id, answer.json()))
    }

    /// Masks the parts of a text that differ between servers.
    fn plain_text(&self, id: usize, text: &str) -> String {
        let mut text = text.to_owned();
        for other in self.ensemble.ids() {
            let who = if other == id { "own".to_owned() } else { format!("of{other}") };
            let [client, quorum, election] = self.ensemble.ports(other);
            for (port, what) in [
                (client, "client"),
                (quorum, "quorum"),
                (election, "election"),
                (self.admins[other - 1].number(), "admin"),
                (self.metrics[other - 1].number(), "metrics"),
                (self.masters[other - 1].number(), "master"),
            ] {
                text = name_port(&text, port, &format!("<{what} {who}>"));
            }
            let dir = self.ensemble.member_dir(other).display().to_string();
            text = text.replace(&dir, &format!("<dir {who}>"));
        }
        text
    }

    fn plain(&self, id: usize, value: Value) -> Value {
        match value {
            Value::String(text) => self.plain_text(id, &text).into(),
            Value::Number(n) => match self.plain_text(id, &n.to_string()) {
                text if text == n.to_string() => Value::Number(n),
                text => text.into(),
            },
            Value::Array(items) => items.into_iter().map(|v| self.plain(id, v)).collect(),
            Value::Object(map) => map.into_iter().map(|(k, v)| (k, self.plain(id, v))).collect(),
            other => other,
        }
    }

    /// Samples of Prometheus' text by name and labels.
    fn samples(&self, id: usize) -> BTreeMap<String, f64> {
        let answer = http_get(self.metrics[id - 1].addr(), "/metrics", &[]);
        parse_samples(&String::from_utf8(answer.body).unwrap())
    }

    /// The observer comes back with nothing, and gets a snapshot, then with everything.
    fn catch_up(&mut self) {
        let observer = self.in_role("observer");
        let mut client = ZkClient::connect(self.ensemble.addr(1), SESSION_MS).unwrap();
        for i in 0..60 {
            create(&mut client, &format!("/before{i}"), 0);
        }
        client.call(OpCode::CloseSession, &[]).unwrap();
        let files = self.ensemble.member_dir(observer).join("data/version-2");
        for wiped in [true, false] {
            // The second time only its log has this session.
            ZkClient::connect(self.ensemble.addr(1), SESSION_MS).unwrap().close();
            self.wait_level();
            self.wait_logged(observer, &files);
            self.ensemble.kill(observer);
            if wiped {
                std::fs::remove_dir_all(&files).unwrap();
            }
            self.ensemble.start(observer, self.kind);
            self.ensemble.wait_serving();
        }
        self.wait_admin(observer);
    }

    /// Requests of every kind through every member.
    fn load(&mut self) {
        let roles = ["leader", "follower", "observer"];
        let mut clients: Vec<ZkClient> = roles
            .iter()
            .map(|role| {
                ZkClient::connect(self.ensemble.addr(self.in_role(role)), SESSION_MS).unwrap()
            })
            .collect();
        for (client, role) in clients.iter_mut().zip(roles) {
            requests(client, role);
        }
        // A connection that sends nothing, and a session that comes and goes.
        for role in roles {
            let addr = self.ensemble.addr(self.in_role(role));
            drop(TcpStream::connect(addr).unwrap());
        }
        for role in roles {
            let id = self.in_role(role);
            let mut client = ZkClient::connect(self.ensemble.addr(id), SESSION_MS).unwrap();
            create(&mut client, &format!("/{role}-gone"), 1);
            client.send(OpCode::CloseSession, &[]);
            let _ = client.receive();
        }
        self.clients = clients;
        self.wait_level();
    }

    /// An observer shows a transaction before its log has it, and what a kill takes away it does not load again.
    fn wait_logged(&self, id: usize, files: &Path) {
        let zxid = self.ensemble.zxid(id).unwrap();
        let zxid = i64::from_str_radix(zxid.trim_start_matches("0x"), 16).unwrap();
        wait_until("the last transaction to be in a log", || logged(files, &zxid.to_be_bytes()));
    }

    /// Not `Ensemble::wait_level`, which opens a session where it takes long: both sides are to have the
    /// same transactions.
    fn wait_level(&self) {
        wait_until("all members to be level", || self.ensemble.is_level());
    }
}

fn parse_samples(text: &str) -> BTreeMap<String, f64> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| line.rsplit_once(' '))
        .map(|(name, value)| (name.to_owned(), value.parse().unwrap_or(f64::NAN)))
        .collect()
}

/// Commands that are compared, by the shape of their answers where these may differ.
const COMMANDS: [&str; 22] = [
    "configuration",
    "connections",
    "dirs",
    "dump",
    "get_trace_mask",
    "hash",
    "initial_configuration",
    "is_read_only",
    "last_snapshot",
    "leader",
    "monitor",
    "observer_connection_stat_reset",
    "observers",
    "ruok",
    "server_stats",
    "stats",
    "system_properties",
    "voting_view",
    "watch_summary",
    "watches",
    "watches_by_path",
    "zabstate",
];

/// Commands whose answers are equal in two ensembles.
const EQUAL: [&str; 8] = [
    "configuration",
    "get_trace_mask",
    "initial_configuration",
    "is_read_only",
    "leader",
    "ruok",
    "voting_view",
    "zabstate",
];

/// `cons` follows its reset, so that each look finds the same.
const WORDS: [&str; 17] = [
    "conf", "crst", "cons", "dirs", "dump", "envi", "gtmk", "hash", "isro", "mntr", "ruok", "srst",
    "srvr", "stat", "wchc", "wchp", "wchs",
];

/// Metrics that an ensemble of Java's moves and ours does not, each with its reason.
const NOT_HERE: [(&str, &str); 3] = [
    (
        "concurrent_request_processing_in_commit_processor",
        "Java notes it when a transaction finds reads in work; here it never does",
    ),
    ("response_packet_cache_", CACHE),
    ("response_packet_get_children_cache_", CACHE),
];
const CACHE: &str = "replies are not cached";

/// Metrics that the same requests bring to the same value on either kind of server.
const SAME_VALUE: [&str; 33] = [
    "approximate_data_size",
    "close_session_prep_time_count",
    "commit_count",
    "digest_mismatches_count",
    "ephemerals_count",
    "global_sessions",
    "learner_commit_received_count",
    "learner_proposal_received_count",
    "learners",
    "local_sessions",
    "max_proposal_size",
    "min_proposal_size",
    "num_alive_connections",
    "om_commit_process_time_ms_count",
    "om_proposal_process_time_ms_count",
    "outstanding_requests",
    "pending_syncs",
    "prep_process_time_count",
    "proposal_count",
    "proposal_process_time_count",
    "quorum_ack_latency_count",
    "quorum_size",
    "read_final_proc_time_ms_count",
    "request_throttle_queue_time_ms_count",
    "startup_txns_loaded_sum",
    "synced_followers",
    "synced_non_voting_followers",
    "synced_observers",
    "updatelatency_count",
    "watch_count",
    "write_batch_time_in_commit_processor_count",
    "write_final_proc_time_ms_count",
    "znode_count",
];

/// A word's lines, with what names a build, a place or a moment taken out.
fn lines(word: &str, text: &str) -> Vec<String> {
    let lines = text.lines().filter(|line| {
        // Java also lists a bucket of deadlines that is empty by now.
        let empty_bucket = line.starts_with("0 expire at ");
        !empty_bucket
            && !is_later(line.trim_start_matches("zk_"))
            && (word != "mntr" || line.starts_with("zk_"))
    });
    let shown = |line: &str| match (word, line) {
        (_, line) if line.starts_with("Zookeeper version: ") => "Zookeeper version: ".to_owned(),
        ("envi", line) => line.split('=').next().unwrap_or(line).to_owned(),
        // Which session is in which bucket is a matter of moments.
        ("dump", line) if line.contains(" expire at ") => "some expire at".to_owned(),
        ("dump", line) if line.contains("Sets (") => line.split('(').next().unwrap().to_owned(),
        ("mntr", line) => line.split('\t').next().unwrap_or(line).to_owned(),
        (_, line) => masked(line),
    };
    let mut lines: Vec<String> = lines.map(shown).collect();
    // They come in no order.
    if matches!(word, "cons" | "stat" | "dump" | "mntr" | "wchc" | "wchp") {
        lines.sort();
    }
    if matches!(word, "dump" | "mntr") {
        lines.dedup();
    }
    lines
}

fn of_the_process(name: &str) -> bool {
    ["jvm_", "process_"].iter().any(|prefix| name.starts_with(prefix))
}

/// Whether a name is new in 3.10, and missing in the compared release. No later release has both AdminServer and Prometheus.
fn is_later(name: &str) -> bool {
    ["op_count_", "ttl_node_", "jvm.memory."].iter().any(|prefix| name.starts_with(prefix))
        || OWN.iter().any(|own| name.starts_with(own))
}

/// Metrics that Java's servers do not have.
const OWN: [&str; 5] = [
    "scrub_",
    "disk_free_bytes",
    "disk_full",
    "tls_client_certificate_days_left",
    "tls_certificate_days_left",
];

fn is_not_here(name: &str) -> bool {
    // Java's server counts its own writing of the configuration.
    let own_write = name.contains("key=\"zookeeper\"");
    own_write || is_deleted(name) || NOT_HERE.iter().any(|(prefix, _)| name.starts_with(prefix))
}

/// Java's server keeps the series of a deleted namespace.
fn is_deleted(name: &str) -> bool {
    name.contains("_per_namespace") && name.contains("-gone\"")
}

/// The compared parts of a member's answers to words and commands.
#[derive(Serialize, Deserialize)]
struct Shown {
    words: BTreeMap<String, String>,
    commands: BTreeMap<String, (u16, Value)>,
}

fn shown(side: &Side, id: usize) -> Shown {
    let word = |word: &str| {
        let text = side.plain_text(id, &side.ensemble.four_letter(id, word));
        let mut lines = lines(word, &text);
        lines.retain(|line| {
            let name = line.strip_prefix("zk_").unwrap_or_default();
            word != "mntr" || !(of_the_process(name) || is_not_here(name) || is_later(name))
        });
        (word.to_owned(), lines.iter().flat_map(|line| [line, "\n"]).collect())
    };
    let command = |command: &str| {
        let (status, mut answer) = side.admin(id, command);
        let part = match command {
            "monitor" => Value::Null,
            "system_properties" => {
                if let Some(all) = answer.as_object_mut() {
                    all.retain(|name, _| name.starts_with("zookeeper."));
                }
                answer
            }
            // The sets of sessions are a matter of moments.
            "dump" => shape(&answer["session_id_to_ephemeral_paths"]),
            command if EQUAL.contains(&command) => answer,
            _ => shape(&answer),
        };
        (command.to_owned(), (status, part))
    };
    Shown { words: WORDS.map(word).into(), commands: COMMANDS.map(command).into() }
}

/// Everything that the two members show differently.
fn differences(java: &Shown, ours: &Shown, context: &str) -> Vec<String> {
    let mut all = Vec::new();
    for word in WORDS {
        let live = java.words[word].split_inclusive('\n').filter(|line| !is_deleted(line));
        let (java, ours) = (&String::from_iter(live), &ours.words[word]);
        if java != ours {
            let only = |a: &str, b: &str| -> Vec<String> {
                let only = a.lines().filter(|line| b.lines().all(|other| other != *line));
                only.map(str::to_owned).collect()
            };
            let (java, ours) = (only(java, ours), only(ours, java));
            all.push(format!("{context}: {word}: Java {java:#?}, ours {ours:#?}"));
        }
    }
    for command in COMMANDS {
        let (java, ours) = (&java.commands[command], &ours.commands[command]);
        // Java falls over some of them while it has no server.
        if java.0 != 500 && java != ours {
            all.push(format!("{context}: {command}: Java {java:#?}, ours {ours:#?}"));
        }
    }
    all
}

/// The samples of a member of Java's, a line each. Only those of `SAME_VALUE` keep a value other than 0, 1 and NaN.
fn counted(side: &Side, id: usize) -> String {
    let line = |(name, value): (String, f64)| {
        // How long things took is a matter of the machine: only that they happened counts.
        let is_time = name.contains("quantile=")
            || name.contains("_sum")
            || name.contains("latency ")
            || name.ends_with("_latency");
        let value = match value.is_nan() || SAME_VALUE.contains(&name.as_str()) {
            true => value,
            false => f64::from(!is_time && value != 0.0),
        };
        format!("{name} {value}\n")
    };
    let samples = side.samples(id).into_iter();
    samples.filter(|(name, _)| !of_the_process(name)).map(line).collect()
}

/// Metrics that Java's member has counted and ours has not.
fn uncounted(java: &str, ours: &BTreeMap<String, f64>, context: &str) -> Vec<String> {
    let java = parse_samples(java);
    let mut all = Vec::new();
    for (name, value) in &java {
        if is_not_here(name) {
            continue;
        }
        let Some(our) = ours.get(name) else {
            all.push(format!("{context}: {name} is missing, Java has {value}"));
            continue;
        };
        if *value > 0.0 && *our == 0.0 {
            all.push(format!("{context}: {name} is 0, Java has {value}"));
        }
        if SAME_VALUE.contains(&name.as_str()) && value != our {
            all.push(format!("{context}: {name} is {our}, Java has {value}"));
        }
        let elsewhere = ["startup_", "node_", "sync_processor_"];
        let elsewhere = elsewhere.iter().any(|part| name.contains(part));
        if value.is_nan() != our.is_nan() && !elsewhere {
            all.push(format!("{context}: {name} is {our}, Java has {value}"));
        }
    }
    let more = ours
        .keys()
        .filter(|name| !java.contains_key(*name) && !of_the_process(name) && !is_later(name))
        // Prometheus gets counters by their names of 3.10 as well.
        .filter(|name| !name.contains("_total"));
    all.extend(more.map(|name| format!("{context}: {name} is not Java's")));
    all
}

/// Far longer than the reasons below do.
const LASTS: Duration = Duration::from_secs(30);

/// Differences that persist: Java's summaries are computed by another thread, and a connection that a
/// client has closed is shown for a moment.
fn lasting(mut look: impl FnMut() -> Vec<String>) -> Vec<String> {
    let began = Instant::now();
    let mut found = look();
    while !found.is_empty() && began.elapsed() < LASTS {
        pause_before_retry(Duration::from_millis(100));
        found = look();
    }
    found
}

/// Looks at Java's side until ours agrees with it, and returns the differences that last.
fn compare<T: Serialize + DeserializeOwned>(
    theirs: &Apache<'_, Side>,
    question: &str,
    look: impl Fn(&Side) -> T,
    differences: impl Fn(&T) -> Vec<String>,
) -> Vec<String> {
    let java = theirs.answer(question, |side| {
        let mut seen = None;
        lasting(|| differences(seen.insert(look(side))));
        seen.unwrap()
    });
    lasting(|| differences(&java))
}

#[test]
fn members_show_what_javas_members_show() {
    const ROLES: [&str; 3] = ["leader", "follower", "observer"];
    let start = |java| {
        let mut side = Side::new(java, 2, 1);
        side.start();
        side.catch_up();
        side.load();
        side
    };
    with_apache("members-zookeeper-3.9.5", |apache| {
        let (theirs, ours) = (apache.start(|&java| start(Some(java))), start(None));
        let mut all = Vec::new();
        // The words come last, because some of them reset counters.
        for role in ROLES {
            let id = ours.in_role(role);
            let look = |side: &Side| counted(side, side.in_role(role));
            all.extend(compare(&theirs, &format!("metrics of the {role}"), look, |java| {
                uncounted(java, &ours.samples(id), role)
            }));
        }
        for role in ROLES {
            let id = ours.in_role(role);
            let cons =
                |side: &Side| lines("cons", &side.ensemble.four_letter(side.in_role(role), "cons"));
            all.extend(compare(&theirs, &format!("connections of the {role}"), cons, |java| {
                let ours = cons(&ours);
                let difference = format!("{role}: cons: Java {java:#?}, ours {ours:#?}");
                Vec::from_iter((*java != ours).then_some(difference))
            }));
            let look = |side: &Side| shown(side, side.in_role(role));
            all.extend(compare(&theirs, role, look, |java| {
                differences(java, &shown(&ours, id), role)
            }));
        }
        assert!(all.is_empty(), "{}", all.join("\n"));
    });
}

/// One member of three, while it looks for a leader, and when it only reads.
#[test]
fn a_member_without_a_quorum_shows_what_javas_shows() {
    with_apache("member-without-quorum-zookeeper-3.9.5", |apache| {
        for read_only in [false, true] {
            let start = |java| {
                let mut side = Side::new(java, 3, 0).read_only(read_only);
                side.ensemble.start(1, side.kind);
                side.wait_admin(1);
                let expected = if read_only { "ro" } else { "null" };
                wait_until("the member to be in its mode", || {
                    side.ensemble.four_letter(1, "isro") == expected
                });
                side
            };
            let (theirs, ours) = (apache.start(|&java| start(Some(java))), start(None));
            let context = if read_only { "read-only" } else { "looking" };
            let all = compare(
                &theirs,
                context,
                |side| shown(side, 1),
                |java| differences(java, &shown(&ours, 1), context),
            );
            assert!(all.is_empty(), "{}", all.join("\n"));
        }
    });
}
