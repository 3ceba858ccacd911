//! The mapping from variables to `zoo.cfg`.

use proto_container::Variables;
use proto_container::host::FakeHost;

use super::folders::LogMove;
use super::mapping::{Place, Start, map};

/// A container of the image without further mounts.
fn bare() -> FakeHost {
    let declared = "/data /datalog /var/lib/zookeeper/data /var/lib/zookeeper/log".split(' ');
    declared.fold(FakeHost::default(), FakeHost::with_anonymous_volume)
}

fn start(lines: &str, host: &FakeHost) -> Start {
    map(Variables::from_lines(lines), host).unwrap()
}

fn refusal(lines: &str, host: &FakeHost) -> String {
    map(Variables::from_lines(lines), host).err().unwrap().0
}

/// `expected` has lines of the file, separated by blanks. A beginning after `!` must be missing.
#[track_caller]
fn assert_file(lines: &str, host: &FakeHost, expected: &str) {
    let file = start(lines, host).plan.text_of("zoo.cfg").unwrap();
    for wanted in expected.split_whitespace() {
        let holds = match wanted.strip_prefix('!') {
            Some(begin) => !file.lines().any(|line| line.starts_with(begin)),
            None => file.lines().any(|line| line == wanted),
        };
        assert!(holds, "{wanted}:\n{file}");
    }
}

#[test]
fn each_image_has_its_variables_and_defaults() {
    for (lines, expected) in [
        ("", "clientPort=2181 initLimit=5 dataDir=/data dataLogDir=/datalog 4lw.commands.whitelist=srvr,ruok"),
        (
            "ZOO_MY_ID=2\nZOO_SERVERS=server.1=a:1:2;3 server.2=b:1:2;3\nZOO_CFG_EXTRA=tickTime=9 a.b=c",
            "server.2=b:1:2;3 tickTime=9 a.b=c !clientPort",
        ),
        ("SERVER_ID=other\nLOG_LEVEL=20", "clientPort=2181"),
        ("ZOO_PORT=2182\nZOO_SERVERS=server.1=a:1:2", "clientPort=2182"),
        ("ZOO_STANDALONE_ENABLED=false", "server.1=localhost:2888:3888"),
        (
            "ZOOKEEPER_SECURE_CLIENT_PORT=1\nZOOKEEPER_SERVER_ID=1\nZOOKEEPER_SERVERS=a:1:2;b:1:2
             ZOOKEEPER_SSL_QUORUM_CIPHER_SUITES=x\nZOOKEEPER_GROUPS=1:2",
            "server.2=b:1:2 group.1=1:2 ssl.quorum.ciphersuites=x dataDir=/var/lib/zookeeper/data !clientPort !tickTime",
        ),
        (
            "ZOO_SERVER_ID=7\nZOO_SERVERS=a:1:2::7,b:1:2::9\nZOO_LISTEN_ALLIPS_ENABLED=yes\nZOO_CFG_a_b=c
             ZOO_TLS_CLIENT_ENABLE=true\nZOO_TLS_CLIENT_AUTH=none",
            "server.9=b:1:2 quorumListenOnAllIPs=true a.b=c admin.enableServer=false secureClientPort=3181 ssl.clientAuth=none",
        ),
        ("SERVER_ID=2\nSERVER_COUNT=3", "server.2=0.0.0.0:2888:3888 server.3=zookeeper-3:2888:3888"),
        ("KAFKA_OPTS=-Dzookeeper.4lw.commands.whitelist=*", "!4lw"),
    ] {
        assert_file(lines, &bare(), expected);
    }
}

#[test]
fn data_goes_to_the_volume_of_any_image() {
    for (volumes, expected) in [
        ("/bitnami", "dataDir=/bitnami/zookeeper/data !dataLogDir"),
        (
            "/var/lib/zookeeper/data /var/lib/zookeeper/log",
            "dataDir=/var/lib/zookeeper/data dataLogDir=/var/lib/zookeeper/log",
        ),
        ("/zookeeper/data /zookeeper/txns", "dataDir=/zookeeper/data dataLogDir=/zookeeper/txns"),
        ("/opt/zookeeper-3.4.6/data", "dataDir=/opt/zookeeper-3.4.6/data !dataLogDir"),
        ("/data", "dataDir=/data !dataLogDir"),
    ] {
        let host = bare().with_file("/opt/zookeeper-3.4.6/data", "");
        let host = volumes.split(' ').fold(host, FakeHost::with_volume);
        assert_file("", &host, expected);
        let notes = start("", &host).plan.notes.concat();
        assert!(!notes.contains("volume"), "{notes}");
    }
    let notes = start("", &bare()).plan.notes.concat();
    assert!(notes.contains("/data is on an anonymous volume"), "{notes}");
}

#[test]
fn existing_data_decides() {
    let host = FakeHost::default().with_volume("/bitnami");
    let host = host.with_file("/data/version-2/log.1", "");
    assert_file("ZOOKEEPER_CLIENT_PORT=1", &host, "dataDir=/data !dataLogDir");
    let host = host.with_file("/zookeeper/data/version-2/snapshot.0", "");
    assert!(refusal("", &host).starts_with("Both /data and /zookeeper/data "));
}

#[test]
fn variable_that_the_former_image_ignores_hides_no_data() {
    let (data, logs) = ("/var/lib/zookeeper/data", "/var/lib/zookeeper/log");
    let lines = "ZOOKEEPER_CLIENT_PORT=1\nZOOKEEPER_DATA_DIR=/d\nZOOKEEPER_DATA_LOG_DIR=/l";
    let expected = format!("dataDir={data} dataLogDir={logs}");
    assert_file(lines, &bare().with_volume(data).with_volume(logs), &expected);
    let named = || bare().with_volume("/d").with_volume("/l");
    assert_file(lines, &named(), "dataDir=/d dataLogDir=/l");
    let host = named().with_file(&format!("{data}/version-2/snapshot.0"), "");
    let host = host.with_file(&format!("{logs}/version-2/log.1"), "");
    assert!(refusal(lines, &host).contains("your volume at /d would stay unused"));
    assert_file(&format!("{lines}\nZOO_DATA_DIR={data}"), &host, &expected);
    let notes = start("ZOO_DATA_DIR=/d", &host).plan.notes.concat();
    assert!(notes.contains(&format!("does not use that in {data}.")), "{notes}");
    // The logs belong to the other tree.
    let host = host.with_file("/data/version-2/snapshot.0", "");
    assert_file("ZOO_DATA_DIR=/data", &host, "dataLogDir=/datalog");
}

#[test]
fn switch_is_read_from_a_file_and_a_mistyped_name_gets_a_note() {
    let host = bare().with_file("/f", "yes\n");
    assert!(refusal("ZOO_ENABLE_AUTH_FILE=/f", &host).contains("needs ZOO_SERVER_USERS"));
    let notes = start("ZOO_TLS_ENABLE=yes\nZOO_TLS_CLIENT_AUTH=need", &host).plan.notes;
    let unused: Vec<_> = notes.iter().filter(|it| it.contains("no effect")).collect();
    assert_eq!(unused, ["ZOO_TLS_ENABLE has no effect in this image."]);
}

#[test]
fn existing_logs_are_found() {
    let host = || {
        let host = bare().with_volume("/d");
        host.with_file("/d/version-2/snapshot.0", "")
    };
    for logs in ["/datalog", "/var/lib/zookeeper/log"] {
        let host = host().with_volume(logs).with_file(&format!("{logs}/version-2/log.1"), "");
        assert_file("ZOO_DATA_DIR=/d", &host, &format!("dataLogDir={logs}"));
    }
    let host = host().with_file("/d/version-2/log.1", "");
    assert_file("ZOO_DATA_DIR=/d", &host, "!dataLogDir");
    let in_both = host.with_file("/datalog/version-2/log.1", "");
    assert_file("ZOO_DATA_DIR=/d", &in_both, "dataLogDir=/datalog");
}

#[test]
fn logs_on_an_anonymous_volume_are_moved_to_the_snapshots() {
    let confluent =
        ("ZOOKEEPER_CLIENT_PORT=1", "/var/lib/zookeeper/data", "/var/lib/zookeeper/log");
    for (lines, data, logs) in [("ZOO_MY_ID=1", "/data", "/datalog"), confluent] {
        let snapshots =
            || bare().with_volume(data).with_file(&format!("{data}/version-2/snapshot.0"), "");
        let host = snapshots().with_file(&format!("{logs}/version-2/log.1"), "");
        let planned = |lines: &str, host: &FakeHost| start(lines, host).log_move;
        let whole = || Some(LogMove { data: data.to_owned(), from: Some(logs.to_owned()) });
        assert_file(lines, &host, &format!("dataLogDir={logs}"));
        assert_eq!(planned(lines, &host), whole());
        assert_eq!(planned(&format!("{lines}\nZOO_DATA_LOG_DIR={logs}"), &host), None);

        // Copies count only after the former folder has been given up.
        let copied = format!("{data}/logs.copied/log.1");
        let host = host.with_file(&copied, "");
        assert_eq!(planned(lines, &host), whole());
        let interrupted = snapshots().with_file(&copied, "");
        assert_file(lines, &interrupted, "!dataLogDir");
        assert_eq!(
            planned(lines, &interrupted),
            Some(LogMove { data: data.to_owned(), from: None })
        );

        let foreign = host.with_file(&format!("{logs}/version-2/pairing"), "version 1\nid 7\n");
        assert_eq!(planned(lines, &foreign), None);

        // The former server has created its folder, and has had no write.
        let unused = snapshots().with_file(&format!("{logs}/version-2"), "");
        assert_file(lines, &unused, "!dataLogDir");
    }
}

#[test]
fn snapshots_without_their_logs_are_reported() {
    let host = |data: &str| {
        let host = bare().with_volume(data);
        host.with_file(&format!("{data}/version-2/snapshot.0"), "")
    };
    let notes = start("", &host("/data")).plan.notes.concat();
    assert!(notes.contains("without transaction logs"), "{notes}");
    let debezium = || host("/zookeeper/data");
    assert!(refusal("", &debezium()).contains("volume at /zookeeper/txns,"));
    let mounted = debezium().with_volume("/zookeeper/txns");
    assert_file("", &mounted, "dataLogDir=/zookeeper/txns");
    let restarted = debezium().with_file("/zookeeper/data/.why-history", "");
    assert_file("", &restarted, "!dataLogDir");
}

#[test]
fn stored_members_win_over_variables() {
    let stored = "dynamicConfigFile=/data/conf/zoo.cfg.dynamic.1";
    let host = FakeHost::default().with_file("/data/conf/zoo.cfg", stored);
    let lines = "ZOO_RECONFIG_ENABLED=yes\nZOO_SERVERS=a:1:2,b:1:2";
    assert_file(lines, &host, &format!("{stored} !server."));
    assert_eq!(start(lines, &host).place, Place::Data("/data/conf".into()));
}

#[test]
fn mounted_file_drops_no_protection() {
    let host = FakeHost::default().with_file("/conf/zoo.cfg", "dataDir=/d\nsslQuorum=true");
    let mounted = start("ZOO_TLS_QUORUM_ENABLE=yes", &host);
    assert_eq!(mounted.place, Place::Mounted("/conf".into()));
    assert_eq!(mounted.plan.data_folders, ["/d"]);
    assert!(mounted.plan.files.is_empty());
    for line in [
        "ZOO_ENABLE_AUTH=yes",
        "ALLOW_ANONYMOUS_LOGIN=no",
        "ZOO_TLS_CLIENT_ENABLE=1",
        "ZOOKEEPER_ENFORCE_AUTH_ENABLED=true",
        "ZOOKEEPER_SECURE_CLIENT_PORT=2281",
    ] {
        assert!(refusal(line, &host).contains("has no effect with the mounted /conf/zoo.cfg"));
    }
}

#[test]
fn mounted_file_of_debezium_needs_its_members_and_its_logs() {
    let text = "dataDir=/zookeeper/data\ndataLogDir=/zookeeper/txns";
    let host = bare().with_file("/zookeeper/conf/zoo.cfg", text);
    assert!(refusal("SERVER_COUNT=3", &host).contains("write the server.N lines"));
    let host = host.with_volume("/zookeeper/data");
    assert!(refusal("", &host).contains("mount one at /zookeeper/txns."));
    let plan = start("SERVER_COUNT=1", &host.with_volume("/zookeeper/txns")).plan;
    assert_eq!(plan.data_folders, ["/zookeeper/data", "/zookeeper/txns"]);
}

#[test]
fn logins_come_from_variables_or_the_mounted_jaas_file() {
    let lines = "ZOO_ENABLE_AUTH=yes\nZOO_SERVER_USERS=a\nZOO_SERVER_PASSWORDS=b";
    let host = FakeHost::default();
    assert_file(lines, &host, "sessionRequireClientSASLAuth=true");
    let plan = start(lines, &host).plan;
    assert!(plan.text_of("jaas.conf").unwrap().contains(" user_a=\"b\";"));
    assert!(!plan.text_of("java.env").unwrap().contains("CLIENT_JVMFLAGS"));
    let text = "Server {};\nClient {};";
    let host = host.with_file("/opt/bitnami/zookeeper/conf/zoo_jaas.conf", text);
    let plan = start("ZOO_ENABLE_AUTH=yes", &host).plan;
    assert_eq!(plan.text_of("jaas.conf").unwrap(), text);
    assert!(plan.text_of("java.env").unwrap().contains("CLIENT_JVMFLAGS"));
}

#[test]
fn added_volume_ends_the_start_until_a_variable_chooses() {
    let used = || {
        bare().with_file("/data/version-2/snapshot.0", "").with_file("/datalog/version-2/log.1", "")
    };
    assert_file("", &used().with_volume("/secrets"), "dataDir=/data dataLogDir=/datalog");

    let host = used().with_volume("/zookeeper");
    let sentence = refusal("", &host);
    for part in [
        "cp -aT /data /zookeeper/data ",
        "cp -aT /datalog /zookeeper/txns ",
        "ZOO_DATA_DIR=/zookeeper/data and ZOO_DATA_LOG_DIR=/zookeeper/txns",
    ] {
        assert!(sentence.contains(part), "{sentence}");
    }
    assert_file("ZOO_DATA_DIR=/data", &host, "dataDir=/data dataLogDir=/datalog");

    let sentence = refusal("", &host.with_file("/zookeeper/txns/version-2/log.9", ""));
    assert!(sentence.contains("/zookeeper/txns has data too") && !sentence.contains("cp "));
}
