//! Operations of zk-server against Apache's: four-letter words, AdminServer, metrics, zkServer.sh.
//! What differs by its nature (times, ids, sizes) is masked; everything else must be equal.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: drives real processes"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use harness::peers::{Java, recorded, with_apache};
use harness::proc::{Port, TEST_TIMEOUT, binary, exchange, run, script, wait_until};
use harness::prometheus;
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig, ZkServer, masked, shape};
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::{CreateRequest, PathWatchRequest};
use serde_json::{Value, json};

const VERSION: &str = "3.10.0";

/// A client with an ephemeral znode and watches, so that every word has something to show.
fn busy_client(server: &ZkServer) -> ZkClient {
    let mut client = ZkClient::connect(server.addr(), 20_000).expect("a session");
    client.must(
        OpCode::Create,
        &CreateRequest { path: "/eph", data: Some(b"x"), acl: vec![Acl::OPEN], flags: 1 },
    );
    for path in ["/eph", "/none"] {
        let watch = PathWatchRequest { path, watch: true };
        let _ = client.call(OpCode::Exists, &watch.to_vec());
    }
    client
}

/// The lines of an answer, without what names a build, a folder or a day.
fn lines(word: &str, text: &str) -> Vec<String> {
    let mut lines: Vec<String> = text
        .lines()
        // Java also lists a bucket of deadlines that is empty by now.
        .filter(|line| !line.starts_with("0 expire at "))
        .map(|line| match line {
            _ if line.starts_with("Zookeeper version: ") => "Zookeeper version: ".to_owned(),
            _ if line.starts_with("dataDir=") => "dataDir=".to_owned(),
            _ if line.starts_with("dataLogDir=") => "dataLogDir=".to_owned(),
            _ => match line.split_once(" expire at ") {
                Some((count, _)) => format!("{count} expire at"),
                None => masked(line),
            },
        })
        .collect();
    if matches!(word, "cons" | "stat") {
        // Connections come in no order.
        lines.sort();
    }
    lines
}

fn names(text: &str, separator: &str) -> BTreeSet<String> {
    let lines = text.lines().filter_map(|line| line.split_once(separator));
    lines.map(|(name, _)| name.to_owned()).collect()
}

#[test]
fn four_letter_words_answer_as_java() {
    with_apache("four-letter-words-zookeeper-3.10.0", |apache| {
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let theirs = apache.start(|&java| ZkConfig::new(dirs[0].path()).start_java(java, VERSION));
        let ours = ZkConfig::new(dirs[1].path()).start_ours();
        let _clients = (theirs.start(busy_client), busy_client(&ours));
        for word in [
            "conf",
            "cons",
            "dump",
            "gtmk",
            "ruok",
            "srvr",
            "stat",
            "wchc",
            "wchp",
            "wchs",
            "isro",
            "hash",
            "dirs",
            "crst",
            "srst",
            "stmk\0\0\0\0\0\0\0\x07",
            "gtmk",
            "abcd",
        ] {
            let ask = |server: &ZkServer| {
                let text = server.four_letter(word);
                (lines(word, &text), text.ends_with('\n'))
            };
            assert_eq!(theirs.answer(word, ask), ask(&ours), "{word}");
        }
        let envi = |server: &ZkServer| names(&server.four_letter("envi"), "=");
        let mut ours = envi(&ours);
        // Until 3.10 Java called its memory that of the system.
        ours.retain(|name| !name.starts_with("os.memory."));
        assert_eq!(theirs.answer("envi", envi), ours);
    });
}

#[test]
fn mntr_has_the_names_of_java() {
    const FIGURES: [&str; 5] = [
        "zk_ephemerals_count",
        "zk_znode_count",
        "zk_watch_count",
        "zk_global_sessions",
        "zk_cnt_propagation_latency",
    ];
    let ask = |server: &ZkServer| {
        let _client = busy_client(server);
        let before = server.four_letter("mntr");
        let figures = FIGURES.map(|name| {
            let figure = before.lines().find_map(|line| line.strip_prefix(name));
            figure.map(str::to_owned)
        });
        // A reset takes no name away.
        server.four_letter("srst");
        let after = server.four_letter("mntr");
        assert!(after.contains("zk_sum_eph_write_per_namespace\t0"));
        ([before, after].map(|text| names(&text, "\t")), figures)
    };
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let theirs = recorded("mntr-zookeeper-3.10.0", &FIGURES.join(" "), |java| {
        ask(&ZkConfig::new(dirs[0].path()).start_java(java, VERSION))
    });
    let ours = ask(&ZkConfig::new(dirs[1].path()).start_ours());
    for (java, ours) in theirs.0.iter().zip(&ours.0) {
        let missing: Vec<_> = java.difference(ours).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }
    assert_eq!(theirs.1, ours.1, "{FIGURES:?}");
}

/// Durations of the start: the snapshot, and the log behind it, where there is one.
#[test]
fn mntr_shows_the_start_as_java() {
    const WRITES: usize = 5000;
    let figures = |server: &ZkServer, names: [&str; 4]| {
        let mntr = server.four_letter("mntr");
        names.map(|name| -> u64 {
            let of = |line: &str| line.strip_prefix(&format!("zk_{name}\t"))?.parse().ok();
            mntr.lines().find_map(of).unwrap()
        })
    };
    let started = |java: Option<Java>| {
        let dir = tempfile::tempdir().unwrap();
        let config = ZkConfig::new(dir.path());
        let start = || match java {
            Some(java) => config.start_java(java, VERSION),
            None => config.start_ours(),
        };
        let shown = [
            "cnt_startup_txns_loaded",
            "cnt_startup_snap_load_time",
            "cnt_startup_txns_load_time",
            "sum_startup_txns_loaded",
        ];
        let mut server = start();
        let new = figures(&server, shown);
        let mut client = ZkClient::connect(server.addr(), 20_000).unwrap();
        for n in 0..WRITES {
            let request = CreateRequest {
                path: &format!("/n{n}"),
                data: None,
                acl: vec![Acl::OPEN],
                flags: 0,
            };
            client.send(OpCode::Create, &request.to_vec());
        }
        for _ in 0..WRITES {
            assert_eq!(client.receive().unwrap().0, 0);
        }
        server.process.kill();
        let server = start();
        let took = figures(
            &server,
            [
                "sum_dbinittime",
                "sum_startup_snap_load_time",
                "sum_startup_txns_load_time",
                "sum_startup_txns_loaded",
            ],
        );
        ([new, figures(&server, shown)], took)
    };
    let theirs =
        recorded("start-zookeeper-3.10.0", &WRITES.to_string(), |java| started(Some(java)).0);
    let (ours, took) = started(None);
    assert_eq!(theirs, ours);
    // The snapshot is that of an empty tree.
    let [all, snapshot, log, _] = took;
    assert!(snapshot < log && snapshot + log <= all, "{took:?}");
}

#[test]
fn words_outside_the_whitelist_are_refused_as_java() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(dir.path()).line("4lw.commands.whitelist=ruok").start_ours();
    assert_eq!(server.four_letter("ruok"), "imok");
    // zkServer.sh needs it, so it is always allowed.
    assert!(server.four_letter("srvr").contains("Mode: standalone"));
    let refused = server.four_letter("mntr");
    let (first, rest) = refused.split_once('\n').unwrap();
    assert_eq!(first, "mntr is not executed because it is not in the whitelist.");
    assert!(rest.contains("4lw.commands.whitelist=ruok,srvr,mntr"), "{rest}");
}

/// Status line, headers and body.
fn get(port: u16, path: &str, header: &str) -> (String, String, Vec<u8>) {
    let mut socket = TcpStream::connect(("127.0.0.1", port)).expect("the port answers");
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\n{header}Connection: close\r\n\r\n");
    socket.write_all(request.as_bytes()).unwrap();
    let mut bytes = Vec::new();
    socket.read_to_end(&mut bytes).unwrap();
    let end = bytes.windows(4).position(|w| w == b"\r\n\r\n").expect("a head");
    let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
    let (status, headers) = head.split_once("\r\n").unwrap();
    (status.to_owned(), headers.to_owned(), bytes[end + 4..].to_vec())
}

#[test]
fn admin_server_has_the_fields_of_java() {
    with_apache("admin-server-zookeeper-3.10.0", |apache| {
        let (theirs_dir, ours_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let with_admin = |dir: &Path| {
            let admin = Port::reserve();
            let config = ZkConfig::new(dir)
                .line("admin.enableServer=true")
                .line("admin.serverAddress=127.0.0.1")
                .line(&format!("admin.serverPort={}", admin.number()));
            (config, admin)
        };
        let (theirs_config, theirs_admin) = with_admin(theirs_dir.path());
        let (ours_config, ours_admin) = with_admin(ours_dir.path());
        let theirs = apache.start(|&java| {
            let server = theirs_config.start_java(java, VERSION);
            wait_until("Java's AdminServer", || TcpStream::connect(theirs_admin.addr()).is_ok());
            server
        });
        let ours = ours_config.start_ours();
        let clients = (theirs.start(busy_client), busy_client(&ours));
        let page = |port: u16| String::from_utf8(get(port, "/commands", "").2).unwrap();
        let list = theirs.answer("/commands", |_| page(theirs_admin.number()));
        assert_eq!(list, page(ours_admin.number()));
        let commands: Vec<&str> = list
            .lines()
            .filter_map(|line| line.strip_prefix("<a href=\"/commands/")?.split('"').next())
            .collect();
        assert_eq!(commands.len(), 29);
        let asked = commands.iter().copied().chain([
            "nosuch",
            "conf",
            "stat",
            "set_trace_mask?traceMask=5",
            "set_trace_mask?traceMask=x",
        ]);
        for command in asked {
            let ask = |port: u16| {
                let (status, _, body) = get(port, &format!("/commands/{command}"), "");
                let body: Value = serde_json::from_slice(&body).expect(command);
                (status, body)
            };
            let compared = |(status, body): &(String, Value)| {
                let part = match command {
                    // What a process sets and counts is its own; names are compared elsewhere.
                    "system_properties" | "monitor" => json!([body["command"], body["error"]]),
                    "last_snapshot" => json!([shape(body), body["zxid"]]),
                    _ => shape(body),
                };
                (status.clone(), part)
            };
            let java = theirs.answer(command, |_| compared(&ask(theirs_admin.number())));
            let mut ours = ask(ours_admin.number());
            if let Some(fields) = ours.1.as_object_mut() {
                // Of 3.9.
                fields.retain(|name, _| !name.starts_with("os.memory."));
            }
            assert_eq!(java, compared(&ours), "{command}");
            if command == "last_snapshot" {
                assert!(ours.1["timestamp"].as_i64() > Some(0), "{ours:?}");
            }
        }
        // What watches over a server may ask for the head alone.
        let head = |port: &Port, command: &str| {
            let request = format!(
                "HEAD /commands/{command} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
            );
            let answer = exchange(port.addr(), request.as_bytes());
            let answer = String::from_utf8(answer).unwrap();
            let (head, body) = answer.split_once("\r\n\r\n").unwrap();
            assert_eq!(body, "", "{command}");
            head.lines().next().unwrap().to_owned()
        };
        for command in ["ruok", "nosuch", ""] {
            let java = theirs.answer(&format!("HEAD {command}"), |_| head(&theirs_admin, command));
            assert_eq!(java, head(&ours_admin, command));
        }
        drop(clients);
    });
}

/// One member of three, alone.
#[test]
fn admin_server_without_a_quorum_answers_as_java() {
    let commands = ["srvr", "stat", "cons", "ruok", "leader", "watches", "dirs"];
    let answers = |java: Option<Java>| {
        let dir = tempfile::tempdir().unwrap();
        let admin = Port::reserve();
        let ensemble = Ensemble::local(dir.path(), 3, 0)
            .line("admin.enableServer=true")
            .line("admin.serverAddress=127.0.0.1")
            .line(&format!("admin.serverPort={}", admin.number()));
        let (mut ensemble, kind) = match java {
            Some(java) => (ensemble.java(java), Kind::Java(VERSION)),
            None => (ensemble, Kind::Ours),
        };
        ensemble.start(1, kind);
        wait_until("the AdminServer to answer", || TcpStream::connect(admin.addr()).is_ok());
        commands.map(|command| {
            let (status, _, body) = get(admin.number(), &format!("/commands/{command}"), "");
            let body: serde_json::Value = serde_json::from_slice(&body).expect("JSON");
            (command.to_owned(), status, body["error"].clone(), body.as_object().map(|o| o.len()))
        })
    };
    let name = "admin-server-without-quorum-zookeeper-3.10.0";
    let theirs = recorded(name, &commands.join(" "), |java| answers(Some(java)));
    assert_eq!(answers(None), theirs);
}

#[test]
fn a_taken_admin_port_does_not_stop_the_server() {
    let holder = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = holder.local_addr().unwrap().port();
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(dir.path())
        .line("admin.enableServer=true")
        .line("admin.serverAddress=127.0.0.1")
        .line(&format!("admin.serverPort={port}"))
        .start_ours();
    assert_eq!(server.four_letter("ruok"), "imok");
    let us = format!("process {}", std::process::id());
    wait_until("the log to tell", || {
        let log = server.process.log();
        log.contains("runs without AdminServer") && log.contains(&us)
    });
}

fn prometheus_config(dir: &Path) -> (ZkConfig, Port) {
    let port = Port::reserve();
    let config = ZkConfig::new(dir)
        .line("metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider")
        .line("metricsProvider.httpHost=127.0.0.1")
        .line(&format!("metricsProvider.httpPort={}", port.number()));
    (config, port)
}

fn with_prometheus(dir: &Path) -> (ZkServer, Port) {
    let (config, port) = prometheus_config(dir);
    let server = config.start_ours();
    wait_until("the metrics", || TcpStream::connect(port.addr()).is_ok());
    (server, port)
}

/// Name, type and help of each family, and the quantiles of its samples.
fn families(text: &str) -> BTreeMap<String, String> {
    let mut families: BTreeMap<String, String> = BTreeMap::new();
    for line in text.lines() {
        let Some(rest) = line.strip_prefix("# ") else {
            let name = line.split(['{', ' ']).next().unwrap();
            if let (Some(family), Some((_, rank))) =
                (families.get_mut(name), line.split_once("quantile=\""))
            {
                let rank = rank.split('"').next().unwrap();
                if !family.contains(&format!(" {rank}")) {
                    family.push_str(&format!(" {rank}"));
                }
            }
            continue;
        };
        let (what, rest) = rest.split_once(' ').unwrap();
        let (name, text) = rest.split_once(' ').unwrap_or((rest, ""));
        let family = families.entry(name.to_owned()).or_default();
        family.push_str(&format!("{what}={text} "));
    }
    families
}

fn metrics(port: &Port) -> String {
    let (status, headers, body) = get(port.number(), "/metrics", "");
    assert!(status.contains("200"), "{status}");
    assert!(headers.contains("version=0.0.4"), "{headers}");
    String::from_utf8(body).unwrap()
}

#[test]
fn prometheus_has_the_names_of_java() {
    with_apache("prometheus-zookeeper-3.10.0", |apache| {
        let (theirs_dir, ours_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (theirs_config, theirs_port) = prometheus_config(theirs_dir.path());
        let apache = apache.start(|&java| theirs_config.start_java(java, "3.10.0-prometheus"));
        let (ours_server, ours_port) = with_prometheus(ours_dir.path());
        let servers = apache.live().into_iter().chain([&ours_server]);
        let mut clients: Vec<ZkClient> = servers.map(busy_client).collect();
        for client in &mut clients {
            for (path, data) in [
                ("/eph-quota", "x"),
                ("/zookeeper/quota/eph-quota", ""),
                ("/zookeeper/quota/eph-quota/zookeeper_limits", "count=5,bytes=7"),
                ("/zookeeper/quota/eph-quota/zookeeper_stats", "count=1,bytes=1"),
            ] {
                let create = CreateRequest {
                    path,
                    data: Some(data.as_bytes()),
                    acl: vec![Acl::OPEN],
                    flags: 0,
                };
                client.must(OpCode::Create, &create);
            }
        }
        let theirs = apache.answer("families", |_| families(&metrics(&theirs_port)));
        let ours = families(&metrics(&ours_port));
        let labelled = |text: &str| -> Vec<String> {
            // Percentiles are estimates.
            let lines = text.lines().filter(|line| {
                line.contains("_per_namespace")
                    && !line.contains("_total{")
                    && line.contains("{key=\"")
                    && !line.contains("quantile")
            });
            let mut lines: Vec<String> = lines.map(str::to_owned).collect();
            lines.sort();
            lines
        };
        let javas = apache.answer("labelled", |_| {
            // Java's summaries are computed by another thread: the last write may be missing for a moment.
            wait_until("Java's figures of the last write", || {
                metrics(&theirs_port).contains("write_per_namespace_count{key=\"zookeeper\",} 3.0")
            });
            labelled(&metrics(&theirs_port))
        });
        assert_eq!(javas, labelled(&metrics(&ours_port)));
        // A scrape may ask for some of them, which come in no order.
        let some = |port: &Port| -> BTreeSet<String> {
            let asked = "/metrics?name%5B%5D=znode_count&name[]=updatelatency_count&name[]=nosuch";
            let text = String::from_utf8(get(port.number(), asked, "").2).unwrap();
            text.lines().map(masked).collect()
        };
        assert_eq!(apache.answer("some", |_| some(&theirs_port)), some(&ours_port));
        // What only a JVM has, or only a process without one.
        let of_the_jvm = |name: &str| name.starts_with("jvm_");
        let of_the_process = |name: &str| name.starts_with("process_");
        let missing: Vec<_> = theirs
            .iter()
            .filter(|(name, family)| !of_the_jvm(name) && ours.get(*name) != Some(family))
            .map(|(name, family)| (name, family, ours.get(name)))
            .collect();
        assert!(missing.is_empty(), "{missing:#?}");
        let more: Vec<&String> = ours
            .keys()
            .filter(|name| !theirs.contains_key(*name) && !of_the_process(name))
            .filter(|name| !["disk_free_bytes", "disk_full"].contains(&name.as_str()))
            .filter(|name| !name.starts_with("scrub_"))
            .collect();
        // Counters have the names of 3.10 too.
        let of_3_10 = theirs.iter().filter(|(_, family)| family.contains("TYPE=counter"));
        let of_3_10: Vec<String> = of_3_10.map(|(name, _)| format!("{name}_total")).collect();
        assert!(more.iter().all(|name| of_3_10.contains(name)) && !more.is_empty(), "{more:?}");
    });
}

#[test]
fn metrics_come_as_text_and_as_protobuf() {
    let dir = tempfile::tempdir().unwrap();
    let (server, port) = with_prometheus(dir.path());
    let client = busy_client(&server);
    let text = metrics(&port);
    assert!(text.contains("\nephemerals_count 1.0\n"), "{text}");
    assert!(text.contains("\nprocess_resident_memory_bytes "), "{text}");
    let accept = "Accept: application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited\r\n";
    let (_, headers, body) = get(port.number(), "/metrics", accept);
    assert!(headers.contains("encoding=delimited"), "{headers}");
    let name = b"readlatency";
    assert!(body.windows(name.len()).any(|window| window == name));
    drop(client);
}

#[test]
fn debians_prometheus_scrapes_us() {
    if !prometheus::is_here() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let (server, port) = with_prometheus(dir.path());
    let client = busy_client(&server);
    let queries = [
        "ephemerals_count==1",
        "readlatency_count",
        "readlatency%7Bquantile=%220.5%22%7D",
        "write_per_namespace_count%7Bkey=%22eph%22%7D",
        "up==1",
    ];
    prometheus::knows(dir.path(), port.addr(), &queries);
    drop(client);
}

/// zkServer.sh on a configuration of its own.
struct Script {
    conf: std::path::PathBuf,
    logs: std::path::PathBuf,
}

impl Script {
    fn run(&self, arguments: &[&str]) -> (Option<i32>, String) {
        let mut command = Command::new(script("zkServer.sh", &self.conf.join("home")));
        command.arg("--config").arg(&self.conf).args(arguments);
        command.env("ZOO_LOG_DIR", &self.logs);
        command.env_remove("ZOOCFGDIR").env_remove("ZOOPIDFILE");
        let finished = run(command, b"");
        (finished.status.code(), finished.stdout)
    }
}

#[test]
fn zkserver_sh_starts_reports_and_stops() {
    assert!(binary("zk-server").exists());
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path());
    let zoo_cfg = config.write();
    let script =
        Script { conf: zoo_cfg.parent().unwrap().to_owned(), logs: dir.path().join("logs") };
    assert_eq!(script.run(&["status"]).0, Some(1));
    let (code, output) = script.run(&["start"]);
    assert_eq!((code, output.as_str()), (Some(0), "Starting zookeeper ... STARTED\n"));
    let pid = std::fs::read_to_string(config.data_dir().join("zookeeper_server.pid")).unwrap();
    let (code, output) = script.run(&["start"]);
    let running = format!("Starting zookeeper ... already running as process {pid}.\n");
    assert_eq!((code, output), (Some(1), running));
    // On a busy machine it serves a moment after it was started.
    wait_until("zkServer.sh to tell the mode", || {
        let (code, output) = script.run(&["status"]);
        code == Some(0) && output.ends_with("Mode: standalone\n")
    });
    let logs: Vec<String> = std::fs::read_dir(&script.logs)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    assert!(logs.iter().any(|n| n.contains("-server-") && n.ends_with(".out")), "{logs:?}");
    assert!(logs.iter().any(|n| n.contains("-server-") && n.ends_with(".log")), "{logs:?}");
    let (code, output) = script.run(&["stop"]);
    assert_eq!((code, output.as_str()), (Some(0), "Stopping zookeeper ... STOPPED\n"));
    let (code, output) = script.run(&["stop"]);
    assert_eq!(code, Some(0));
    assert!(output.starts_with("Stopping zookeeper ... no zookeeper to stop"), "{output}");
    assert!(TcpStream::connect(config.addr()).is_err());
    // Apache's script ends with 0 after its usage, although it has done nothing.
    assert_eq!(script.run(&["dance"]).0, Some(1));
}

#[test]
fn a_start_that_cannot_serve_prints_why() {
    let dir = tempfile::tempdir().unwrap();
    let start = |lines: &str| {
        let path = dir.path().join("zoo.cfg");
        std::fs::write(&path, lines).unwrap();
        let mut command = Command::new(binary("zk-server"));
        command.arg(&path).env_remove("SERVER_JVMFLAGS").env_remove("JVMFLAGS");
        let finished = run(command, b"");
        let output = format!("{}{}", finished.stdout, finished.stderr);
        let output = output.replace(&path.display().to_string(), "ZOO_CFG");
        (finished.status.code(), output)
    };
    let data = dir.path().join("data");
    let data = data.display();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let file = dir.path().join("file");
    std::fs::write(&file, "").unwrap();
    for (lines, code, part) in [
        ("clientPort=1".to_owned(), 2, "dataDir is not set"),
        (format!("dataDir={data}"), 2, "clientPort is not set"),
        (
            format!("dataDir={data}\nclientport=2181"),
            2,
            "clientPort is not set, so no client could connect: ZOO_CFG, line 2: clientport is not a key",
        ),
        (format!("dataDir={data}\nclientPort=x"), 2, "line 2: clientPort=x"),
        (
            format!("dataDir={data}\nclientPort=1\nsecureClientPort=2"),
            2,
            "line 3: secureClientPort=2: TLS needs this server's private key and certificate",
        ),
        (format!("dataDir={}\nclientPort=1", file.display()), 3, "Change dataDir"),
        (
            format!(
                "dataDir={data}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false"
            ),
            1,
            "line 2: cannot bind",
        ),
    ] {
        let (left, output) = start(&lines);
        assert_eq!(left, Some(code), "{lines}\n{output}");
        assert!(output.contains(part), "{lines}\n{output}");
    }
}

#[test]
fn client_port_address_is_listened_on() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path());
    let server = config.start_ours();
    assert_eq!(server.four_letter("ruok"), "imok");
    let other = SocketAddr::from(([127, 0, 0, 2], config.addr().port()));
    assert!(TcpStream::connect(other).is_err());
}
