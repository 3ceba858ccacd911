//! Compares Apache's reading of a zoo.cfg with ours: what one refuses the other refuses, and what one
//! understands the other understands. Syntax of the file, odd values of keys, lines of servers.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: writes configurations")]

use std::path::{Path, PathBuf};

use harness::peers::recorded;
use harness::proc::{repo_root, run};
use zk_service::config::{Config, JvmFlags, load};

/// Meaning of the text for our server, in the format of `ReadConfig.java`.
fn ours(file: &Path) -> String {
    match load(file, JvmFlags::default()) {
        Ok((config, _)) => understood(&config),
        Err(_) => "refused".to_owned(),
    }
}

fn understood(config: &Config) -> String {
    let client = config.client.as_ref().map_or("null".to_owned(), |client| {
        let host = client.host.as_deref().unwrap_or("0.0.0.0");
        let host = host.replace("localhost", "127.0.0.1");
        format!("{host}:{} {}", client.port, client.backlog.unwrap_or(0))
    });
    let mut servers: Vec<String> =
        config.members.quorum.to_string().lines().map(str::to_owned).collect();
    servers.sort();
    let mut all = vec![
        format!("data={} {}", config.data_dir.display(), config.data_log_dir.display()),
        format!("client={client}"),
        format!(
            "times={} {} {}",
            config.tick_time_ms, config.min_session_timeout_ms, config.max_session_timeout_ms
        ),
        format!("connections={}", config.limits.max_client_cnxns),
        format!("purge={} {}", config.files.retain, config.files.purge_interval_ms / 3_600_000),
        format!("distributed={}", config.members.distributed),
        format!("reconfig={}", config.core.reconfig_enabled),
        servers.join(" "),
    ];
    if config.members.distributed {
        let member = &config.ensemble;
        all.extend([
            format!("limits={} {} {}", member.init_limit, member.sync_limit, member.connect_limit),
            format!("id={} {}", config.server_id.unwrap(), member.observer_port.unwrap_or(0)),
            format!("local={} {}", member.local_sessions, member.local_sessions_upgrading),
            format!("sync={} all={}", member.sync_enabled, member.listen_on_all),
        ]);
    }
    all.join("; ")
}

/// Lines as people write them, and as they should not.
const SYNTAX: [&str; 16] = [
    "tickTime:2000",
    "tickTime 2000",
    "tickTime = 2000\t",
    "\t tickTime\t=\t2000",
    "tick\\u0054ime=2000",
    "tickTime=20\\\n    00",
    "tickTime=2000\\",
    "! a comment\n# another\\\ntickTime=4000",
    "tickTime=2000\r\nminSessionTimeout=5000\r\n",
    "tickTime=2000 # no comment",
    "tickTime=2000\ntickTime=3000",
    "tickTime",
    "=7",
    "dataLogDir=/a\\b",
    "dataLogDir=/a\\\\b/ c ",
    "\u{feff}tickTime=4000",
];

const NUMBERS: [&str; 13] = [
    "clientPort",
    "clientPortListenBacklog",
    "tickTime",
    "maxClientCnxns",
    "minSessionTimeout",
    "maxSessionTimeout",
    "initLimit",
    "syncLimit",
    "connectToLearnerMasterLimit",
    "autopurge.snapRetainCount",
    "autopurge.purgeInterval",
    "observerMasterPort",
    "quorum.cnxn.threads.size",
];

/// Java's server starts with some numbers that it cannot go by: ours refuses them. And 3.10 has 32 bits for the
/// milliseconds between purges.
const ODD: [&str; 5] =
    ["tickTime", "initLimit", "syncLimit", "observerMasterPort", "autopurge.purgeInterval"];

const SWITCHES: [&str; 8] = [
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "syncEnabled",
    "standaloneEnabled",
    "reconfigEnabled",
    "quorumListenOnAllIPs",
    "multiAddress.enabled",
    "jvm.pause.monitor",
];

/// The third server of an ensemble, with what else the line brings.
const SERVERS: [&str; 49] = [
    "server.3=10.0.0.3:2888:3888",
    "server.3 = 10.0.0.3:2888:3888",
    "server.3:10.0.0.3:2888:3888",
    "server.3=10.0.0.3:2888:3888:participant",
    "server.3=10.0.0.3:2888:3888:Observer",
    "server.3=10.0.0.3:2888:3888: observer ",
    "server.3=10.0.0.3:2888:3888:king",
    "server.3=10.0.0.3:2888:3888:",
    "server.3=10.0.0.3:2888:3888;2181",
    "server.3=10.0.0.3:2888:3888; 2181",
    "server.3=10.0.0.3:2888:3888;10.0.0.9:2181",
    "server.3=10.0.0.3:2888:3888;0.0.0.0:2181",
    "server.3=10.0.0.3:2888:3888:observer;2181",
    "server.3=10.0.0.3:2888:3888;2181:observer",
    "server.3=10.0.0.3:2888:3888;",
    "server.3=10.0.0.3:2888:3888;;2181",
    "server.3=10.0.0.3:2888:3888;2181;2182",
    "server.3=10.0.0.3:2888:3888;a:b:1",
    "server.3=10.0.0.3:2888:3888;70000",
    "server.3=10.0.0.3:2888",
    "server.3=10.0.0.3",
    "server.3=",
    "server.3=:2888:3888",
    "server.3=10.0.0.3:2888:2888",
    "server.3=10.0.0.3:0:3888",
    "server.3=10.0.0.3:-1:3888",
    "server.3=10.0.0.3:2888:99999",
    "server.3=10.0.0.3: 2888:3888",
    "server.3=10.0.0.3:2888:3888:participant:x",
    "server.3=[::1]:2888:3888",
    "server.3=[fe80::3]:2888:3888:observer;[::1]:2181",
    "server.3=[::1]:2888:3888;[::]:2181",
    "server.3=::1:2888:3888",
    "server.3=[::1:2888:3888",
    "server.3=10.0.0.3:2888:3888|10.0.1.3:2889:3889",
    "multiAddress.enabled=true\nserver.3=10.0.0.3:2888:3888|10.0.1.3:2889:3889",
    "multiAddress.enabled=true\nserver.3=10.0.1.3:2888:3888:observer|10.0.0.3:2889:3889:observer;2181",
    "multiAddress.enabled=true\nserver.3=10.0.0.3:2888:3888:observer|10.0.1.3:2889:3889:participant",
    "multiAddress.enabled=true\nserver.3=10.0.0.3:2888:3888|",
    "server.03=10.0.0.3:2888:3888",
    "server.-3=10.0.0.3:2888:3888",
    "server.x=10.0.0.3:2888:3888",
    "server.=10.0.0.3:2888:3888",
    "server.3.4=10.0.0.3:2888:3888",
    "server.3=10.0.0.3:2888:3888\ngroup.1=1:2:3",
    "server.3=10.0.0.3:2888:3888\ngroup.1=1:2:3\nweight.3=0\nweight.9=4",
    "server.3=10.0.0.3:2888:3888\ngroup.1=1:2\ngroup.2=2:3",
    "server.3=10.0.0.3:2888:3888\ngroup.1=1:2",
    "server.3=10.0.0.3:2888:3888:;2181",
];

const TWO: &str = "server.1=10.0.0.1:2888:3888\nserver.2=10.0.0.2:2888:3888\n";
const ENSEMBLE_LIMITS: &str = "initLimit=10\nsyncLimit=5\n";

/// Everything that is read.
fn texts() -> Vec<String> {
    let mut all: Vec<String> = SYNTAX.map(str::to_owned).into();
    let member = format!("{TWO}{ENSEMBLE_LIMITS}");
    for key in NUMBERS {
        let member = match key {
            "clientPortListenBacklog" => format!("{member}clientPort=2181\n"),
            _ => member.clone(),
        };
        let values = ["", " 7 ", "+7", "07", "0x7", "7s", "7.0", "2147483648"];
        // It is read alike, and shown in whole hours by Java.
        let has_unit = |value: &&str| key == "autopurge.purgeInterval" && *value == "7s";
        let values = values.into_iter().filter(|value| !has_unit(value));
        all.extend(values.map(|value| format!("{member}{key}={value}")));
        if !ODD.contains(&key) {
            all.extend(["-7", "2147483647"].map(|value| format!("{member}{key}={value}")));
        }
    }
    for key in SWITCHES {
        let values = ["true", "FALSE", " True ", "yes", "1", ""];
        all.extend(values.map(|value| format!("{member}{key}={value}")));
    }
    all.extend(SERVERS.map(|lines| format!("{member}{lines}")));
    for lines in [
        "clientPort=2181\nclientPortAddress=127.0.0.1",
        "clientPort=2181\nclientPortAddress=",
        "clientPortAddress=127.0.0.1",
        "clientPort=2181\nserver.1=10.0.0.1:1:2;2181",
        "clientPort=2181\nserver.1=10.0.0.1:1:2;2182",
        "clientPort=2181\nclientPortAddress=127.0.0.1\nserver.1=10.0.0.1:1:2;127.0.0.1:2181",
        "clientPort=2181\nclientPortAddress=127.0.0.1\nserver.1=10.0.0.1:1:2;2181",
        "server.1=10.0.0.1:1:2:observer",
        "server.1=10.0.0.1:1:2\nserver.2=10.0.0.2:1:2:observer",
        "server.1=10.0.0.1:1:2\nstandaloneEnabled=false\ninitLimit=1\nsyncLimit=1",
        "standaloneEnabled=false",
        "peerType=Observer",
        "peerType=king",
        "electionAlg=1",
        "version=1f",
        "version=x",
        "minSessionTimeout=9000\nmaxSessionTimeout=8000",
        "minSessionTimeout=0\nmaxSessionTimeout=0",
        "dataDir=",
        "metricsProvider.className=no.Such",
    ] {
        all.push(lines.to_owned());
    }
    all
}

#[test]
fn zoo_cfg_is_read_as_java_reads_it() {
    let dir = tempfile::tempdir().unwrap();
    let texts = texts();
    let files: Vec<PathBuf> =
        (0..texts.len()).map(|n| dir.path().join(n.to_string()).join("zoo.cfg")).collect();
    for (file, text) in files.iter().zip(&texts) {
        let data = file.with_file_name("data");
        std::fs::create_dir_all(&data).unwrap();
        std::fs::write(data.join("myid"), "1\n").unwrap();
        std::fs::write(file, format!("dataDir={}\n{text}\n", data.display())).unwrap();
    }
    let without_dir = |line: &str| line.replace(dir.path().to_str().unwrap(), "DIR");
    let javas = recorded("zoo-cfg-zookeeper-3.10.0", &texts.join("\0"), |java| {
        let source = repo_root().join("integration-tests/scenarios/zookeeper/ReadConfig.java");
        let mut program = java.program("zookeeper-3.10.0", &source);
        program.args(&files);
        let output = run(program, b"").success();
        let lines = output.lines().filter(|l| !l.contains(" - "));
        lines.map(without_dir).collect::<Vec<_>>()
    });
    assert_eq!(javas.len(), texts.len(), "{javas:#?}");
    let mut differences = Vec::new();
    for ((file, text), java) in files.iter().zip(&texts).zip(javas) {
        let ours = without_dir(&ours(file));
        if ours != java {
            differences.push(format!("{text:?}\n  Java {java}\n  ours {ours}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
