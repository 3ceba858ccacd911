//! The forms in which guides and init scripts call the installed scripts. Each row is a call and the condition that follows.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use harness::proc::{Process, binary, repo_root, run, wait_until};
use nix::sys::signal::Signal;

use super::installed::Installed;
use super::process_list::isolated_shell;

/// Forms that Apache's scripts accept. The calls run in their order, in Kafka's folder.
const FORMS: &[(&str, &str)] = &[
    ("KAFKA_OPTS=$LOGIN sh bin/zookeeper-server-start.sh -daemon zoo.cfg", "opens 2181"),
    ("bin/kafka-run-class.sh $FOUR_LETTERS localhost 2181 srvr", "prints Mode:"),
    ("sh bin/kafka-server-start.sh -daemon 1.properties", "registers 1"),
    (
        "sh bin/kafka-topics.sh --bootstrap-server localhost:9091 --create --topic t",
        "prints Created",
    ),
    ("(cd bin && bash zookeeper-shell.sh localhost ls /brokers/topics)", "prints '[t]'"),
    ("echo Oslo | sh bin/kafka-console-producer.sh --broker-list $BROKER --topic t", "true"),
    (
        "(cd bin && ./kafka-console-consumer.sh $AT --topic=t --group g --from-beginning --max-messages 1)",
        "prints Oslo",
    ),
    ("PATH=$PWD/bin:$PATH kafka-consumer-groups.sh $AT -list --timeout 60000", "grep -x g output"),
    ("(cd bin && sh kafka-get-offsets.sh $AT --topic t --time -1)", "prints t:0:1"),
    (
        "bash --posix bin/kafka-configs.sh $AT --alter --topic t --add-config retention.ms=-1",
        "prints Completed",
    ),
    ("env -i PATH=$PATH bin/kafka-cluster.sh cluster-id -b $BROKER", "prints 'Cluster ID'"),
    ("$PWD/../kafka/bin/kafka-broker-api-versions.sh $AT", "prints Produce"),
    ("ln -s kafka ../current && ../current/bin/kafka-log-dirs.sh $AT --describe", "prints t-0"),
    ("sh bin/kafka-reassign-partitions.sh $AT --list", "prints 'No partition reassignments'"),
    (
        "sh bin/kafka-leader-election.sh $AT --election-type PREFERRED --topic t --partition 0",
        "prints t-0",
    ),
    ("sh bin/kafka-dump-log.sh --print-data-log --files records1/t-0/*.log", "prints Oslo"),
    (
        "sh bin/kafka-verifiable-producer.sh $AT --topic t --max-messages 1",
        "prints producer_send_success",
    ),
    (
        "sh bin/kafka-verifiable-consumer.sh $AT --topic t --group-id v --max-messages 1",
        "prints records_consumed",
    ),
    (
        "KAFKA_HEAP_OPTS=-Xmx128m bin/kafka-producer-perf-test.sh --topic t --num-records 2 --record-size 1 --throughput -1 --producer-props bootstrap.servers=$BROKER",
        "prints '2 records sent'",
    ),
    ("sh bin/kafka-consumer-perf-test.sh $AT --topic t --messages 1", "prints MB.sec"),
    ("sh bin/kafka-e2e-latency.sh $BROKER t 1 all 1", "prints 'Avg latency'"),
    (
        "sh bin/kafka-replica-verification.sh --broker-list $BROKER --report-interval-ms 100 &",
        "await grep -q 'max lag' output; kill -KILL $!",
    ),
    (
        "sh bin/kafka-delete-records.sh $AT --offset-json-file offsets.json",
        "prints 'low_watermark: 1'",
    ),
    (
        "sh bin/kafka-streams-application-reset.sh $AT --application-id a --input-topics t --dry-run",
        "prints 'Dry run'",
    ),
    ("sh bin/kafka-transactions.sh $AT list", "prints TransactionalId"),
    (
        "! sh bin/kafka-delegation-tokens.sh $AT --describe --command-config /dev/null",
        "grep -i not.allowed output",
    ),
    (
        "sh bin/kafka-acls.sh --authorizer-properties zookeeper.connect=localhost --add --allow-principal User:a --topic t",
        "prints User:a",
    ),
    (
        "KAFKA_OPTS=$LOGIN sh bin/zookeeper-security-migration.sh --zookeeper.acl=unsecure --zookeeper.connect=localhost",
        "true",
    ),
    ("bin/kafka-server-stop.sh 1.properties", "unregisters 1"),
    (
        "EXTRA_ARGS='-daemon -name own' bin/kafka-server-start.sh 2.properties",
        "registers 2; [ -e logs/own.out ]",
    ),
    ("bin/kafka-server-stop.sh -daemon config/server.properties", "unregisters 2"),
    (
        "nohup sh bin/kafka-server-start.sh 3.properties --override num.partitions=2 &",
        "registers 3",
    ),
    ("SIGNAL=SIGTERM bash bin/kafka-server-stop.sh stop", "unregisters 3"),
    ("! bin/kafka-server-stop.sh 3.properties", "prints 'No kafka server to stop'"),
    (
        "bin/kafka-run-class.sh -Dzookeeper.client.secure=false -server -ea $FOUR_LETTERS localhost 2181 srvr false",
        "prints Mode:",
    ),
    ("bin/kafka-run-class.sh $FOUR_LETTERS", "prints 'Usage: FourLetterWordMain'"),
    ("bin/zookeeper-server-stop.sh zoo.cfg", "closes 2181"),
    (
        "bin/kafka-run-class.sh $SERVER.persistence.TxnLogToolkit znodes/version-2/log.1",
        "prints /brokers",
    ),
    ("bin/kafka-run-class.sh $SERVER.PurgeTxnLog znodes -n 3", "true"),
    (
        "bin/kafka-run-class.sh -daemon -name alone $SERVER.ZooKeeperServerMain zoo.cfg",
        "opens 2181",
    ),
    ("kill $(pgrep -f ZooKeeperServerMain)", "closes 2181"),
    ("../zookeeper/bin/zkServer.sh start ./zoo.cfg -Dignored", "opens 2181"),
    ("(cd ../zookeeper/bin && bash zkServer.sh status ../../kafka/zoo.cfg)", "prints Mode:"),
    ("echo ls / | ../zookeeper/bin/zkCli.sh --config . -server localhost", "prints brokers"),
    ("../zookeeper/bin/zkServer.sh --config . stop", "closes 2181"),
    ("bash ../zookeeper/bin/zkTxnLogToolkit.sh --dump znodes/version-2/log.1", "prints /brokers"),
    ("PATH=../zookeeper/bin:$PATH bash zkSnapShotToolkit.sh -d $SNAPSHOT", "prints /zookeeper"),
    (
        "JVMFLAGS=-Xmx128m ../zookeeper/bin/zkSnapshotRecursiveSummaryToolkit.sh $SNAPSHOT / 1",
        "prints /zookeeper",
    ),
    (
        "../zookeeper/bin/zkSnapshotComparer.sh --left $SNAPSHOT -r $SNAPSHOT -b 1 -n 1",
        "prints 'All layers compared'",
    ),
    (
        "bin/kafka-run-class.sh $SERVER.SnapshotComparer -l $SNAPSHOT -r $SNAPSHOT -b 1 -n 1",
        "prints 'All layers compared'",
    ),
    ("ZOOCFGDIR=. ../zookeeper/bin/zkCleanup.sh -n 3", "true"),
    ("../zookeeper/bin/zkCleanup.sh --config . $PWD/znodes -n 3", "true"),
    (
        "../zookeeper/bin/zkServer-initialize.sh --configfile zoo.cfg --myid 4 --force",
        "grep -x 4 znodes/myid",
    ),
    (
        "KAFKA_OPTS=-Dzookeeper.admin.enableServer=false bin/zookeeper-server-start.sh -daemon 2181 znodes",
        "opens 2181",
    ),
    ("SIGNAL=9 sh bin/zookeeper-server-stop.sh", "closes 2181"),
];

/// Scripts that Apache's release 3.9 does not have, and forms that fail there or stop other servers.
const OWN_FORMS: &[(&str, &str)] = &[
    ("sh ../zookeeper/bin/zkServer.sh start ./zoo.cfg", "opens 2181"),
    (
        "(cd ../zookeeper/bin && ZOOCFG=zoo.cfg bash zkServer.sh --config ../../kafka restart)",
        "opens 2181",
    ),
    ("sh ../zookeeper/bin/zkCli.sh ls /", "prints zookeeper"),
    ("bin/kafka-server-start.sh -daemon 1.properties", "registers 1"),
    ("sh bin/kafka-topics.sh $AT --create --topic t", "prints Created"),
    ("sh bin/kafka-preferred-replica-election.sh --zookeeper localhost", "prints t-0"),
    ("sh bin/kafka-share-groups.sh $AT --list --timeout 60000", "true"),
    ("bin/kafka-reassign-partitions.sh --bootstrap $BROKER --list", "prints 'No partition'"),
    ("! bin/kafka-acls.sh --bootstrap-controller $BROKER --list", "prints 'name a broker'"),
    ("sh bin/kafka-storage.sh info -c 1.properties", "prints broker.id=1"),
    ("! sh bin/kafka-metadata-quorum.sh $AT describe --status", "prints 'reports no quorum'"),
    ("! sh bin/kafka-metadata-shell.sh --snapshot none", "prints zookeeper-shell.sh"),
    ("sh bin/kafka-features.sh $AT describe", "prints share.version"),
    ("sh bin/kafka-groups.sh $AT --list", "prints PROTOCOL"),
    ("sh bin/kafka-clients.sh $AT", "prints adminclient"),
    ("sh bin/kafka-doctor.sh $AT --restart 9 || true", "prints 'broker 9 is not registered'"),
    ("sh bin/kafka-why.sh --config 1.properties --topic t", "prints metrics.http.port"),
    ("sh bin/kafka-backup.sh $AT --to topics", "[ -d topics ]"),
    ("sh bin/kafka-recover.sh $AT", "true"),
    ("sh bin/kafka-console-share-consumer.sh $AT --topic t --timeout-ms 1", "prints 'total of 0'"),
    ("sh bin/kafka-browse.sh $AT &", "await grep -q http:// output; kill $!"),
    ("sh ../zookeeper/bin/zkDoctor.sh --facts --config zoo.cfg", "prints standalone"),
    ("sh ../zookeeper/bin/zkWhy.sh --config zoo.cfg --znode /brokers/topics/t", "prints created"),
    ("ZOOCFGDIR=. sh ../zookeeper/bin/zkBackup.sh --to tree", "[ -d tree ]"),
    ("sh ../zookeeper/bin/zkCleanup.sh --config bin znodes -n 3", "true"),
    ("sleep infinity | bin/zookeeper-shell.sh localhost &", "await grep -q SyncConnected output"),
    ("! bin/zookeeper-server-stop.sh", "prints 'No zookeeper server to stop'; kill $!"),
    ("! SIGNAL=NONE bin/kafka-server-stop.sh", "prints 'does not name a signal'"),
    ("bin/kafka-server-start.sh -daemon $PWD/2.properties", "registers 2"),
    ("bin/kafka-server-start.sh -daemon 3.properties --override broker.id=7", "registers 7"),
    ("! bin/kafka-server-stop.sh config/server.properties", "prints 'name none'"),
    ("! bin/kafka-server-stop.sh --node-id=3", "prints 'name none'"),
    ("! bin/kafka-server-stop.sh --process-role=controller", "prints 'name none'"),
    (
        "bin/kafka-server-stop.sh 2.properties",
        "await is_ended 2.properties; registers 1; registers 7",
    ),
    ("bin/kafka-server-stop.sh --node-id=7", "await is_ended 3.properties; registers 1"),
    ("rm 1.properties libs/broker && cp /proc/$(pgrep -f 'Kafka 1.prop')/exe libs/broker", "true"),
    ("bin/kafka-server-stop.sh --process-role=broker", "unregisters 1"),
];

const SET_UP: &str = r#"
cd kafka
# The trace of a call must not count as its output.
exec 9>&2
BASH_XTRACEFD=9
export LOG_DIR=$PWD/logs
FOUR_LETTERS=org.apache.zookeeper.client.FourLetterWordMain SERVER=org.apache.zookeeper.server
printf '%s\n' "dataDir=$PWD/znodes" clientPort=2181 admin.enableServer=false preAllocSize=64 > zoo.cfg
BROKER=localhost:9091 AT=--bootstrap-server=localhost:9091 SNAPSHOT=znodes/version-2/snapshot.0
echo '{"version":1,"partitions":[{"topic":"t","partition":0,"offset":1}]}' > offsets.json
LOGIN="-Djava.security.auth.login.config=$PWD/jaas.conf -Dzookeeper.authProvider.1=$SERVER.auth.SASLAuthenticationProvider"
printf "%s { $SERVER.auth.DigestLoginModule required %s; };\n" Server 'user_a="b"' Client 'username="a" password="b"' > jaas.conf
for n in 1 2 3; do
  printf '%s\n' broker.id=$n listeners=PLAINTEXT://127.0.0.1:909$n zookeeper.connect=127.0.0.1:2181 "log.dirs=$PWD/records$n" \
    offsets.topic.{replication.factor,num.partitions}=1 group.initial.rebalance.delay.ms=0 > $n.properties
done
ask() { (exec 3<> /dev/tcp/127.0.0.1/$1 && echo srvr >&3 && cat <&3) 2> /dev/null; }
serves() { ask $1 | grep -q Mode:; }
is_closed() { ! (: <> /dev/tcp/127.0.0.1/$1) 2> /dev/null; }
has_znode() { "$OUR_CLI" -server 127.0.0.1:2181 stat /brokers/ids/$1 > /dev/null 2>&1; }
is_ended() { ! pgrep -f "kafka[.]Kafka .*$1" > /dev/null; }
opens() { await serves $1; }
has_no_zookeeper() { ! pgrep -f 'QuorumPeerMain|ZooKeeperServerMain' > /dev/null; }
closes() { await is_closed $1; await has_no_zookeeper; }
registers() { await has_znode $1; }
unregisters() { await is_ended $1.properties; }
prints() { grep -F "$1" output || { cat output >&2; false; }; }
"#;

fn run_forms(prefix: &Path, forms: &[(&str, &str)]) {
    let mut code = format!("OUR_CLI='{}'{SET_UP}", binary("zk-cli").display());
    for (row, (call, condition)) in forms.iter().enumerate() {
        // A process in the background keeps the file of its own row.
        code += &format!(
            "rm -f output\n{{ {call}\n}} > output 2>&1 || {{ cat output >&2; exit 1; }}\n"
        );
        code += &format!("{condition}\necho 'row {row} holds'\n");
    }
    code += "sleep infinity\n";

    let Some(shell) = isolated_shell(prefix, &code) else {
        return;
    };
    let mut shell = Process::spawn("the calls", shell, &prefix.join("calls.log"));
    for (row, (call, _)) in forms.iter().enumerate() {
        wait_until(call, || {
            shell.assert_running();
            shell.log().contains(&format!("row {row} holds"))
        });
    }
    shell.signal(Signal::SIGKILL);
}

#[test]
fn tables_call_every_installed_script() {
    let mut scripts = super::names(&repo_root().join("scripts"));
    scripts
        .retain(|name| ["zk", "kafka-", "zookeeper-"].iter().any(|start| name.starts_with(start)));
    scripts.retain(|name| !FORMS.iter().chain(OWN_FORMS).any(|(call, _)| call.contains(name)));

    // The other scripts include these two.
    assert_eq!(scripts, ["kafka-env.sh", "zkEnv.sh"]);
}

/// `TEST_APACHE_PREFIX` names a folder with Apache's `kafka` and `zookeeper`, and then the table runs on a copy of these.
/// Maven does not have Kafka's scripts.
#[test]
fn scripts_accept_the_forms_of_call_that_apaches_accept() {
    let Some(apache) = std::env::var_os("TEST_APACHE_PREFIX") else {
        return run_forms(Installed::new("").dir.path(), FORMS);
    };

    let copy = tempfile::tempdir().unwrap();
    let mut command = Command::new("cp");
    command.arg("-a").arg(Path::new(&apache).join(".")).arg(copy.path());
    run(command, b"").success();
    run_forms(copy.path(), FORMS);
}

#[test]
fn own_forms_work_and_stop_only_the_named_server() {
    run_forms(Installed::new("").dir.path(), OWN_FORMS);
}

#[test]
fn every_script_runs_under_sh() {
    let at = Installed::new("");
    for folder in ["zookeeper/bin", "kafka/bin"] {
        let is_command = |name: &String| name.ends_with(".sh") && !name.ends_with("nv.sh");
        for script in super::names(&at.path(folder)).into_iter().filter(is_command) {
            // A link in another folder is how `deploy.sh` puts the tools into the path.
            symlink(at.path(folder).join(&script), at.path(&script)).unwrap();
            let mut command = Command::new("sh");
            command.current_dir(at.dir.path()).args([&script, "--version"]);
            let finished = run(command, b"");
            assert!(finished.status.success(), "{script}: {finished:?}");
        }
    }
}

#[test]
fn installer_names_added_options_and_stops_for_a_restriction() {
    let at = Installed::new("");
    let append = |file: &str, line: &str| {
        let text = fs::read_to_string(at.path(file)).unwrap_or_default();
        fs::write(at.path(file), format!("{text}{line}\n")).unwrap();
    };
    let install = || {
        let mut command = Command::new(repo_root().join("scripts/install.sh"));
        command.arg("--prefix").arg(at.dir.path());
        command.arg("--binaries").args(binary("zk-server").parent());
        run(command, b"")
    };
    assert!(!install().success().contains(" has -"));

    let login = "SERVER_JVMFLAGS=\"-Dzookeeper.sessionRequireClientSASLAuth=true -Dzookeeper.ssl.keyStore.password=plum\"";
    append("zookeeper/bin/zkServer.sh", login);
    append("kafka/bin/kafka-server-start.sh", "KAFKA_OPTS=-javaagent:/exporter.jar=7071:rules.yml");
    append(
        "kafka/bin/kafka-server-start.sh",
        "# KAFKA_OPTS=-Djava.security.auth.login.config=/jaas",
    );
    let refused = install();
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(
        refused.stderr.contains("sessionRequireClientSASLAuth, which restricts"),
        "{refused:?}"
    );
    assert!(
        !refused.stderr.contains("plum") && !refused.stderr.contains("login.config"),
        "{refused:?}"
    );
    assert!(fs::read_to_string(at.path("zookeeper/bin/zkServer.sh")).unwrap().contains(login));

    append("zookeeper/conf/java.env", login);
    let printed = install().success();
    assert!(printed.contains("kafka-server-start.sh has -javaagent:/exporter.jar,"), "{printed}");
}

#[test]
fn installed_files_keep_their_data_next_to_the_installation() {
    let dir = tempfile::tempdir().unwrap();
    let prefix = dir.path().join("J\u{fc}rgen & Co");
    fs::create_dir(&prefix).unwrap();
    let mut install = Command::new(repo_root().join("scripts/install.sh"));
    install.arg("--prefix").arg(&prefix).arg("--binaries").args(binary("zk-server").parent());
    run(install, b"").success();

    for (file, key, folder) in [
        ("zookeeper/conf/zoo_sample.cfg", "dataDir", "zookeeper_data"),
        ("kafka/config/zookeeper.properties", "dataDir", "zookeeper_data"),
        ("kafka/config/server.properties", "log.dirs", "kafka_data"),
        ("kafka/config/broker.properties", "log.dirs", "kraft_data/broker"),
        ("kafka/config/kraft/controller.properties", "log.dirs", "kraft_data/controller"),
        ("kafka/config/kraft/reconfig-server.properties", "log.dirs", "kraft_data/combined"),
    ] {
        let text = fs::read(prefix.join(file)).unwrap();
        let settings = proto::java::properties::Properties::parse(file, &text).unwrap();
        assert_eq!(settings.value(key), prefix.join(folder).to_str(), "{file}");
    }
}

#[test]
fn installer_finds_options_in_each_spelling() {
    let dir = tempfile::tempdir().unwrap();
    let script = dir.path().join("kafka/bin/kafka-server-start.sh");
    fs::create_dir_all(script.parent().unwrap()).unwrap();
    let included = dir.path().join("login.env");
    fs::write(&included, "KAFKA_OPTS=-Djava.security.auth.login.config=/jaas\n").unwrap();

    for (line, named, code) in [
        ("run --override listeners=SSL://:9093", "--override=listeners", 1),
        ("run --override 'host.name=127.0.0.1'", "--override=host.name", 1),
        ("KAFKA_OPTS=-Djdk.tls.server.protocols=TLSv1.3", "-Djdk.tls.server.protocols", 1),
        (&format!("source \"{}\"", included.display()), "-Djava.security.auth.login.config", 1),
        ("run --override num.partitions=3", "--override=num.partitions", 0),
        ("export LOG_DIR=/var/log/kafka", "LOG_DIR", 0),
    ] {
        fs::write(&script, format!("{line}\n")).unwrap();
        let mut check = Command::new(repo_root().join("scripts/package/preinst"));
        check.env("INSTALL_PREFIX", dir.path());

        let finished = run(check, b"");
        assert_eq!(finished.status.code(), Some(code), "{line}: {finished:?}");
        let printed = finished.stdout + &finished.stderr;
        assert!(printed.contains(&format!(" has {named},")), "{line}: {printed}");
    }
}
