//! Tests of the table of keys and of what is made of zoo.cfg.

mod test_names;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use proto::java::properties::Properties;

use self::test_names::{test_functions, tests_in};
use super::key::{Key, Kind, Status};
use super::{Config, JvmFlags, Sources, keys};
use crate::core::Settings;
use crate::ids::ServerId;
use crate::start;
use crate::threads::{member, prepare};

const BASE: &str = "dataDir=/data\nclientPort=2181\n";

fn config_of(cfg: &str, flags: &str, dynamic: Option<&str>) -> Result<Config, String> {
    config_with(cfg, flags, dynamic, dynamic.map(|_| "1"))
}

fn config_with(
    cfg: &str,
    flags: &str,
    dynamic: Option<&str>,
    myid: Option<&str>,
) -> Result<Config, String> {
    let mut jvm = JvmFlags::default();
    jvm.add("SERVER_JVMFLAGS", flags);
    let file = |name: &str, text: &str| Properties::parse(name, text.as_bytes()).unwrap();
    Config::new(Sources {
        cfg: file("zoo.cfg", cfg),
        flags: jvm,
        dynamic: dynamic.map(|text| file("zoo.cfg.dynamic.1f", text)),
        next: None,
        jaas: None,
        voter_security: None,
        myid: myid.map(str::to_owned),
        no_data_dir: None,
        warnings: Vec::new(),
    })
    .map_err(|error| error.message)
}

pub(super) fn with(lines: &str) -> Result<Config, String> {
    config_of(&format!("{BASE}{lines}"), "", None)
}

/// A value that differs from the default, as the key's kind needs it.
fn other_value(key: &Key) -> String {
    match (key.name, key.kind) {
        ("DigestAuthenticationProvider.digestAlg", _) => "SHA-256".to_owned(),
        ("ssl.clientAuth" | "ssl.quorum.clientAuth", _) => "none".to_owned(),
        (name, _) if name.ends_with(".enabledProtocols") || name.ends_with(".protocol") => {
            "TLSv1.2".to_owned()
        }
        ("kafka.protectedRoots", _) => "/".to_owned(),
        ("admin.status", _) => "all".to_owned(),
        ("forceSync", _) => "no".to_owned(),
        ("version", _) => "1f".to_owned(),
        ("maxSessionTimeout", _) => "70000".to_owned(),
        ("leaderServes", _) => "no".to_owned(),
        ("skipACL", _) => "yes".to_owned(),
        ("admin.enableServer", _) => "false".to_owned(),
        ("readonlymode.enabled", _) => "true".to_owned(),
        ("snapshot.compression.method", _) => "gz".to_owned(),
        ("metricsProvider.className", _) => {
            "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider".to_owned()
        }
        ("metricsProvider.exportJvmInfo", _) => "false".to_owned(),
        (_, Kind::Int | Kind::Long | Kind::Hours) => {
            let default: i64 = key.default.parse().unwrap_or(5);
            (default.max(4) + 1).to_string()
        }
        (_, Kind::Float) => "0.5".to_owned(),
        (_, Kind::Bool) => (key.default != "true").to_string(),
        _ => "other".to_owned(),
    }
}

fn effective() -> impl Iterator<Item = &'static Key> {
    keys::all().filter(|key| key.status == Status::Effective)
}

/// Keys whose value is judged together with others.
fn is_independent(key: &Key) -> bool {
    let together = "server.* group* weight* dynamicConfigFile peerType enforce.auth.enabled \
        sessionRequireClientSASLAuth java.security.auth.login.config sasl.serverconfig \
        secureClientPort secureClientPortAddress client.portUnification fips-mode ssl.hostnameVerification \
        ssl.crl ssl.crl.location ssl.quorum.crl ssl.quorum.crl.location \
        ssl.allowReverseDnsLookup standaloneEnabled metricsProvider.ssl.want.client.auth security.auth_to_local \
        voter.securityFile com.sun.net.ssl.checkRevocation";
    let is_password =
        key.name.to_lowercase().contains(".password") || key.name.ends_with("superPassword");
    let is_among = together.split(' ').any(|name| name == key.name);
    let needs_jaas = key.name.starts_with("quorum.auth.") || key.name.starts_with("kerberos.");
    !is_among && !is_password && !needs_jaas
}

#[test]
fn effective_keys_reach_the_settings() {
    let settings =
        |config: Config| Config { properties: Vec::new(), in_force: Vec::new(), ..config };
    let before = settings(with("").unwrap());
    for key in effective().filter(|key| is_independent(key)) {
        let value = other_value(key);
        let base = BASE.lines().filter(|line| !line.starts_with(&format!("{}=", key.name)));
        let base: Vec<&str> = base.collect();
        let cfg = format!("{}\n{}={value}\n", base.join("\n"), key.name);
        let after = settings(config_of(&cfg, "", None).unwrap());
        assert_ne!(before, after, "{}={value} in zoo.cfg changes nothing", key.name);
        if let Some(property) = key.property_name() {
            let after = config_of(BASE, &format!("-D{property}={value}"), None).unwrap();
            assert_ne!(before, settings(after), "-D{property}={value} changes nothing");
        }
    }
}

#[test]
fn noted_keys_are_accepted_with_their_note() {
    for key in keys::all() {
        let Status::Noted(why) = key.status else {
            continue;
        };
        let name = key.name.replace('*', "some");
        if name.starts_with("server.") {
            continue; // a property whose line in zoo.cfg would be one of an ensemble, in Java too
        }
        let config = with(&format!("{name}={}\n", other_value(key))).unwrap();
        let noted = |note: &&String| note.contains(why) && note.contains("zoo.cfg, line 3");
        assert!(config.notes.iter().any(|n| noted(&n)), "{name}: {:?}", config.notes);
        if let Some(property) = key.property_name() {
            let property = property.replace('*', "some");
            let flag = format!("-D{property}={}", other_value(key));
            let config = config_of(BASE, &flag, None).unwrap();
            assert!(config.notes.iter().any(|note| note.contains(why)), "{flag}");
        }
    }
}

#[test]
fn warned_keys_are_accepted_with_a_warning() {
    for key in keys::all() {
        let Status::Warned { unless, why } = key.status else {
            continue;
        };
        let name = key.name.replace('*', "some");
        let warnings = |line: &str| with(line).unwrap().warnings;
        let warned = warnings(&format!("{name}={}\n", other_value(key)));
        let right = |line: &String| line.starts_with("zoo.cfg, line 3: ") && line.contains(why);
        assert!(warned.iter().any(|one| right(&one.message)), "{name}: {warned:?}");
        for harmless in unless {
            assert!(warnings(&format!("{name}={harmless}\n")).is_empty());
        }
    }
}

#[test]
fn refused_keys_name_key_file_and_line() {
    for key in keys::all() {
        let Status::Refused { unless, why } = key.status else {
            continue;
        };
        let name = key.name.replace('*', "some");
        let error = with(&format!("{name}={}\n", other_value(key))).unwrap_err();
        assert!(error.starts_with("zoo.cfg, line 3: "), "{error}");
        assert!(error.contains(&name) && error.contains(why), "{error}");
        for harmless in unless {
            with(&format!("{name}={harmless}\n")).unwrap();
        }
        if let Some(property) = key.property_name() {
            let property = property.replace('*', "some");
            let flag = format!("-D{property}={}", other_value(key));
            let error = config_of(BASE, &flag, None).unwrap_err();
            assert!(error.contains("SERVER_JVMFLAGS") && error.contains(why), "{error}");
        }
    }
}

#[test]
fn every_key_of_java_is_in_the_table() {
    let list = include_str!("keys/java_keys.txt");
    let lines = list.lines().filter(|line| !line.starts_with('#'));
    let mut missing = Vec::new();
    for line in lines {
        let (kind, name) = line.split_once(' ').unwrap();
        let found = match kind {
            "cfg" => keys::find(name).is_some_and(|key| key.place.in_cfg()),
            _ => {
                let bare = name.strip_prefix("zookeeper.");
                keys::find(bare.unwrap_or(name)).is_some()
            }
        };
        if !found {
            missing.push(line);
        }
    }
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn keys_are_unique_and_each_names_one_test() {
    let mut names = BTreeSet::new();
    let tests = test_functions();
    for key in keys::all() {
        assert!(names.insert(key.name), "{} is listed twice", key.name);
        assert!(!key.doc.is_empty() && !key.since.is_empty(), "{}", key.name);
        assert_eq!(
            tests.iter().filter(|test| *test == key.test).count(),
            1,
            "{}: its test is {:?}",
            key.name,
            key.test
        );
        // That a value arrives in the settings does not show what it does.
        assert_ne!(key.test, "effective_keys_reach_the_settings", "{}", key.name);
    }
}

/// Stories take settings: that the key's value becomes one of them is shown here.
#[test]
fn keys_held_by_stories_reach_what_the_stories_are_about() {
    let stories = tests_in(&[
        "src/auth",
        "src/core",
        "src/session",
        "src/store",
        "src/tree",
        "../../integration-tests/sim/tests/simulations/store_crash.rs",
    ]);
    let given = |lines: &str| {
        let config = with(lines).unwrap();
        let settings = Settings { seed: 0, ..prepare::core_settings(&config) };
        let files = prepare::store_config(&config);
        format!("{settings:?} {files:?} {:?}", prepare::database_settings(&config))
    };
    let before = given("");
    let in_a_story = |key: &&Key| stories.iter().any(|story| *story == key.test);
    let keys: Vec<&Key> = effective().filter(in_a_story).collect();
    assert!(keys.len() >= 25, "{}", keys.len());
    for key in keys {
        // What it only counts with.
        let (with, value) = match key.name {
            "ensembleAuthName" => (
                "authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider\n",
                "ours".to_owned(),
            ),
            "enforce.auth.enabled" => ("enforce.auth.schemes=ip\n", "true".to_owned()),
            "enforce.auth.schemes" => ("enforce.auth.enabled=true\n", "ip".to_owned()),
            _ => ("", other_value(key)),
        };
        let without = match key.name {
            "ensembleAuthName" => given(with),
            _ => before.clone(),
        };
        let line = format!("{with}{}={value}\n", key.name);
        assert_ne!(given(&line), without, "{line} reaches neither core nor files");
    }
}

#[test]
fn defaults_are_those_of_java() {
    let config = with("").unwrap();
    assert_eq!(config.tick_time_ms, 3000);
    assert_eq!(config.min_session_timeout_ms, 6000);
    assert_eq!(config.max_session_timeout_ms, 60000);
    assert_eq!(config.limits.max_client_cnxns, 60);
    assert_eq!(config.limits.jute_max_buffer, 1_048_575);
    assert_eq!(config.files.snap_count, 100_000);
    assert_eq!(config.four_letter.enabled, ["srvr"]);
    assert_eq!(config.admin.port, 8080);
    assert!(!config.metrics.prometheus && config.admin.enabled);
    assert_eq!(config.data_log_dir, config.data_dir);
    assert!(config.notes.is_empty() && config.warnings.is_empty());
}

#[test]
fn broken_files_are_refused_with_the_line_to_change() {
    for (lines, part) in [
        ("tickTime=0", "zoo.cfg, line 3: tickTime=0: tickTime is not set"),
        ("tickTime=2s", "zoo.cfg, line 3: tickTime=2s: write a whole number"),
        ("tickTime=2000 # ms", "and the comment on a line of its own"),
        ("minSessionTimeout=90000", "minSessionTimeout must not be larger"),
        ("clientPort=70000", "port out of range"),
        ("reconfigEnabled=yes", "Invalid option yes for reconfigEnabled"),
        ("peerType=king", "Unrecognised peertype"),
        ("metricsProvider.className=no.Such", "metrics provider class was not found"),
        ("electionAlg=0", "Only 3 is supported"),
        ("DigestAuthenticationProvider.digestAlg=MD0", "not a digest algorithm"),
    ] {
        let error = with(lines).unwrap_err();
        assert!(error.contains(part), "{lines}: {error}");
    }
    for (lines, part) in [
        ("enforce.auth.enabled=true", "enforce.auth.schemes is not set"),
        (
            "enforce.auth.enabled=true\nenforce.auth.schemes=ip,sasl",
            "line 4: enforce.auth.schemes=ip,sasl: Authentication scheme sasl is not available",
        ),
        (
            "enforce.auth.enabled=true\nenforce.auth.schemes=ensemble",
            "scheme ensemble is not available",
        ),
    ] {
        let error = with(lines).unwrap_err();
        assert!(error.contains(part), "{lines}: {error}");
    }
    let error = config_of("clientPort=1", "", None).unwrap_err();
    assert!(error.starts_with("zoo.cfg: dataDir is not set"), "{error}");
    let error = config_of("dataDir=/d\nclientPortAddress=::1", "", None).unwrap_err();
    assert!(error.contains("clientPort is not set"), "{error}");
}

#[test]
fn members_make_an_ensemble() {
    let two = "server.1=a:1:2\nserver.2=b:1:2\n";
    let limits = "initLimit=10\nsyncLimit=5\n";
    let of = |cfg: &str, myid: &str| {
        config_with(&format!("{BASE}{cfg}"), "", None, Some(myid).filter(|id| !id.is_empty()))
    };
    let error = of(two, "1").unwrap_err();
    assert!(error.contains("initLimit is not set"), "{error}");
    let error = of(&format!("{two}initLimit=10\nsyncLimit=0"), "1").unwrap_err();
    assert!(error.starts_with("zoo.cfg, line 6: syncLimit=0: syncLimit is not set"), "{error}");
    let error = of(&format!("{two}{limits}"), "").unwrap_err();
    let part =
        "zoo.cfg, line 1: dataDir=/data: myid file is missing: there is no /data/myid: write";
    assert!(error.starts_with(part) && error.contains("its disk is mounted"), "{error}");
    let error = of(&format!("{two}{limits}"), "3").unwrap_err();
    let part = "My id 3 not in the peer list: /data/myid says 3, and the servers are 1, 2";
    assert!(error.contains(part), "{error}");
    for myid in ["\r", " ", "one", "1 2"] {
        let error = of(&format!("{two}{limits}"), myid).unwrap_err();
        let what = match myid.trim() {
            "" => "has no number in its first line".to_owned(),
            text => format!("serverid {text:?} is not a number"),
        };
        let all = format!("/data/myid: {what}: write the N of this server's line server.N into it");
        assert!(error.starts_with(&all), "{error}");
    }
    for (line, part) in [
        (
            "server.3=B:1:4",
            "zoo.cfg, line 7: server.3 and server.2 (zoo.cfg, line 4) both have B:1: two servers",
        ),
        ("server.3=c:1:2", ""),
        ("server.3=a:5:1", "server.3 and server.1 (zoo.cfg, line 3) both have a:1:"),
        ("server.3=0.0.0.0:1:2\nserver.4=0.0.0.0:1:2", ""),
    ] {
        let warnings = of(&format!("{two}{limits}{line}"), "1").unwrap().warnings;
        let twice = warnings.iter().find(|line| line.message.contains("both have"));
        assert_eq!(twice.is_some(), !part.is_empty(), "{warnings:?}");
        assert!(twice.is_none_or(|line| line.message.contains(part)), "{twice:?}");
    }
    // A leader of Java's commits it.
    let cfg = format!("dataDir=/data\n{limits}dynamicConfigFile=zoo.cfg.dynamic\n");
    let lines = "server.1=a:1:2;2181\nserver.2=a:1:2;2182\n";
    let config = config_of(&cfg, "", Some(lines)).unwrap();
    assert!(
        config.warnings[1]
            .message
            .contains("line 2: server.2 and server.1 (zoo.cfg.dynamic.1f, line 1)"),
        "{:?}",
        config.warnings
    );
    let config = of(&format!("{two}{limits}"), "2").unwrap();
    assert!(config.members.distributed);
    assert!(config.warnings[0].message.contains("You need at least 3 servers"));
    for line in ["sslQuorum=true", "portUnification=true", "quorum.auth.enableSasl=true"] {
        let error = of(&format!("{two}{limits}{line}"), "1").unwrap_err();
        assert!(error.starts_with(&format!("zoo.cfg, line 7: {line}")));
    }
    let config = of(&format!("{two}{limits}commitLogCount=7\ncnxTimeout=900"), "2").unwrap();
    let member = &config.ensemble;
    assert_eq!((member.init_limit, member.sync_limit), (10, 5));
    assert_eq!((member.commit_log_count, member.connect_timeout_ms), (7, 900));
    assert_eq!((member.max_snap_syncs, member.max_diff_syncs), (10, 100));
    let none = format!("{two}{limits}leader.maxConcurrentSnapSyncs=0");
    let config = of(&none, "2").unwrap();
    assert_eq!(config.ensemble.max_snap_syncs, 1);
    let warned = |part: &str| config.warnings.iter().any(|text| text.message.contains(part));
    assert!(warned("line 7: leader.maxConcurrentSnapSyncs=0: no observer"));
    let config = of(&format!("{two}{limits}peerType=observer"), "1").unwrap();
    assert!(config.warnings[1].message.contains("doesn't match peerType"));

    let one = with("server.1=a:1:2").unwrap();
    assert!(one.warnings[0].message.contains("only one server specified (ignoring)"));
    assert!(!one.members.distributed);
    let one = format!("server.1=a:1:2\nstandaloneEnabled=false\n{limits}");
    assert!(of(&one, "1").unwrap().members.distributed);
    let error = with("server.1=a:1:2:observer").unwrap_err();
    assert!(error.contains("Observers w/o participants"), "{error}");
    assert!(with("standaloneEnabled=false").unwrap_err().contains("number of participants"));
    assert!(with("peerType=observer").is_ok());
}

#[test]
fn a_dynamic_file_is_read() {
    let cfg = "dataDir=/data\ndynamicConfigFile=zoo.cfg.dynamic\n";
    let config = config_of(cfg, "", Some("server.1=a:1:2;2182\n")).unwrap();
    assert_eq!(config.client.unwrap().port, 2182);
    assert_eq!(config.members.quorum.version, 0x1f);
    let error = config_of(cfg, "", Some("tickTime=1")).unwrap_err();
    assert!(error.contains("Unrecognised parameter: tickTime"), "{error}");
    let both = format!("{cfg}server.1=a:1:2\n");
    let error = config_of(&both, "", Some("")).unwrap_err();
    assert!(error.contains("must be in a separate dynamic config file"), "{error}");
}

#[test]
fn unknown_keys_become_properties() {
    let config = with("controlled.shutdown.enable=true\nticktime=5\n").unwrap();
    let set = |name: &str| config.properties.iter().any(|(known, _)| known == name);
    assert!(set("zookeeper.controlled.shutdown.enable"));
    assert!(config.notes[0].contains("zookeeper.controlled.shutdown.enable"));
    assert!(config.warnings[0].message.contains("write tickTime"), "{:?}", config.warnings);
}

#[test]
fn unknown_key_on_security_gets_a_warning() {
    let names = "ssl ssl.future.limit ssl.client.future ssl.server.future ssl.quorum.future.limit metricsProvider.ssl.future \
        sasl.future.limit kerberos.future quorum.auth.future enforce.auth.future X509AuthenticationProvider.future";
    for name in names.split(' ') {
        let option = format!("-Dzookeeper.{name}=x");
        for config in [with(&format!("{name}=x\n")), config_of(BASE, &option, None)] {
            let warnings = config.unwrap().warnings;
            assert!(warnings.iter().any(|one| one.message.contains(name)), "{name}: {warnings:?}");
        }
    }
}

#[test]
fn options_for_the_jvm_count_as_in_java() {
    let config = config_of(
        &format!("{BASE}snapCount=7\njute.maxbuffer=70\n"),
        "-Xmx1g -Dzookeeper.snapCount=9 -Djute.maxbuffer=0x50 -Dfsync.warningthresholdms=20",
        None,
    )
    .unwrap();
    // zoo.cfg sets zookeeper.snapCount after the options did; jute.maxbuffer it does not know.
    assert_eq!(config.files.snap_count, 7);
    assert_eq!(config.limits.jute_max_buffer, 0x50);
    assert_eq!(config.files.fsync_warning_ms, 20);
    assert!(config.notes[0].ends_with("-Xmx1g"), "{:?}", config.notes);
    let has_jmx_note = |config: &Config| config.notes.iter().any(|note| note.contains("JMX needs"));
    assert!(!has_jmx_note(&config));
    for option in ["-Dcom.sun.management.jmxremote.port=9999", "-javaagent:jolokia.jar=port=7000"] {
        assert!(has_jmx_note(&config_of(BASE, option, None).unwrap()));
    }
}

#[test]
fn values_are_trimmed_and_bad_numbers_of_properties_fall_back() {
    let config = with("tickTime= 2000 \nsnapCount=many\n").unwrap();
    assert_eq!(config.tick_time_ms, 2000);
    assert_eq!(config.files.snap_count, 100_000);
    assert!(config.warnings[0].message.contains("zoo.cfg, line 4: snapCount=many"));
}

#[test]
fn a_server_line_without_its_dot_is_warned_about() {
    let config = with("server1=pi-node13:2888:3888\n").unwrap();
    let warned = config.warnings.iter().any(|text| {
        text.message.contains("zoo.cfg, line 3")
            && text.message.contains("write server.1, with a dot")
    });
    assert!(warned, "{:?}", config.warnings);
}

/// The data would seem gone once the comment is.
#[test]
fn a_comment_behind_a_folder_is_warned_about() {
    let config = config_of("dataDir=/srv/zk # fast disk\nclientPort=1", "", None).unwrap();
    assert_eq!(config.data_dir, Path::new("/srv/zk # fast disk"));
    let expected = "zoo.cfg, line 1: as in Java, what follows the # is part of dataDir";
    let warned = config.warnings.iter().any(|text| text.message.contains(expected));
    assert!(warned, "{:?}", config.warnings);
}

#[test]
fn a_tilde_is_warned_about() {
    for (dir, expected) in [("~/zookeeper", true), ("zookeeper", false), ("/~", false)] {
        let config = config_of(&format!("dataDir={dir}\nclientPort=1"), "", None).unwrap();
        assert_eq!(config.data_dir, Path::new(dir), "as Java takes it");
        let warned = config.warnings.iter().any(|text| text.message.contains("not your home"));
        assert_eq!(warned, expected, "{:?}", config.warnings);
    }
}

#[test]
fn a_switch_that_is_neither_on_nor_off_is_warned_about() {
    let lines = "admin.enableServer=flase\nforceSync=noo\nenforceQuota=yes\nmetricsProvider.exportJvmInfo=No\n";
    let config = with(lines).unwrap();
    assert!(!config.metrics.export_process);
    assert!(config.admin.enabled && config.files.force_sync);
    assert!(!prepare::core_settings(&config).enforce_quota);
    let expected = [
        "zoo.cfg, line 3: admin.enableServer=flase is neither true nor false; as in Java, true applies.",
        "zoo.cfg, line 4: forceSync=noo is neither yes nor no; as in Java, yes applies.",
        "zoo.cfg, line 5: enforceQuota=yes is neither true nor false; as in Java, false applies.",
        "zoo.cfg, line 6: metricsProvider.exportJvmInfo=No is neither true nor false; as in Java, false applies.",
    ];
    let mut warnings: Vec<_> = config.warnings.iter().map(ToString::to_string).collect();
    warnings.sort();
    assert_eq!(warnings, expected);
    let right = "admin.enableServer=false\nforceSync=no\nenforceQuota=TRUE\nskipACL=yes\n";
    assert_eq!(with(right).unwrap().warnings, []);
    let strict = with("reconfigEnabled=ture").unwrap_err();
    assert!(strict.contains("Choose 'true' or 'false.'"), "{strict}");
}

#[test]
fn an_address_that_is_not_checked_has_the_whole_cnx_timeout() {
    let timeout = |line: &str| {
        let config = with(&format!("cnxTimeout=9000\n{line}\n")).unwrap();
        member::election_net_settings(&config, ServerId(1), None).tcp_user_timeout(true).as_millis()
    };
    assert_eq!(timeout(""), 1000);
    let off = "multiAddress.reachabilityCheckEnabled=false";
    assert_eq!(timeout(off), 9000);
}

#[test]
fn a_purge_comes_again_after_each_interval() {
    let config = with("autopurge.purgeInterval=2\n").unwrap();
    let interval = start::purge_interval(&config);
    assert_eq!(interval, Duration::from_hours(2));
    let config = with("autopurge.purgeInterval=30m\n").unwrap();
    assert_eq!(start::purge_interval(&config), Duration::from_mins(30));
    with("autopurge.purgeInterval=30x\n").unwrap_err();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    runtime.unwrap().block_on(async {
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        let purged = move || sender.send(()).unwrap();
        // Hours are milliseconds here.
        let purging = start::purge(interval / 3_600_000, purged);
        let three_purges = async {
            for _ in 0..3 {
                receiver.recv().await.unwrap();
            }
        };
        tokio::select! {
            () = purging => {}
            () = three_purges => {}
        }
    });
}

#[test]
fn a_misspelt_key_is_warned_about() {
    for (line, key) in [
        ("maxClientCnxn=9", "maxClientCnxns"),
        ("autopurge.purgeIntervall=1", "autopurge.purgeInterval"),
        ("tickTme=1", "tickTime"),
        ("dataDri=/data", "dataDir"),
    ] {
        let warnings = with(line).unwrap().warnings;
        let part = format!("has no effect: did you mean {key}?");
        assert!(warnings[0].message.starts_with("zoo.cfg, line 3: "), "{warnings:?}");
        assert!(warnings[0].message.contains(&part), "{warnings:?}");
    }
    for line in ["my.own.property=1", "abc=1"] {
        assert_eq!(with(line).unwrap().warnings, []);
    }
    let error = config_of("datadir=/data", "", None).unwrap_err();
    assert!(error.contains("line 1: datadir is not a key"), "{error}");
    let lines = "dataDir=/data\nclientport=1\nclientPortAddress=::1";
    let error = config_of(lines, "", None).unwrap_err();
    assert!(
        error.ends_with(
            "line 2: clientport is not a key of zoo.cfg and has no effect: write clientPort."
        ),
        "{error}"
    );
}
