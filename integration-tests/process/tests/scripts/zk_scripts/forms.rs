//! The forms in which guides and init scripts call the installed scripts. Each row is a call and the condition that follows.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use harness::proc::{binary, repo_root, run};

use super::installed::Installed;
use super::process_list::run_isolated_in;

/// Forms that Apache's scripts accept. The calls run in their order, in Kafka's folder.
const FORMS: &[(&str, &str)] = &[
    ("sh bin/zookeeper-server-start.sh -daemon zoo.cfg", "opens 2181"),
    ("bin/kafka-run-class.sh $FOUR_LETTERS localhost 2181 srvr", "prints Mode:"),
    ("sh bin/kafka-server-start.sh -daemon 1.properties", "registers 1"),
    (
        "sh bin/kafka-topics.sh --bootstrap-server localhost:9091 --create --topic t",
        "prints Created",
    ),
    ("(cd bin && bash zookeeper-shell.sh localhost ls /brokers/topics)", "prints '[t]'"),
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
    ("../zookeeper/bin/zkServer.sh --config . stop", "closes 2181"),
];

/// Forms that fail with Apache's scripts, or that stop more or fewer brokers there.
const OWN_FORMS: &[(&str, &str)] = &[
    ("sh ../zookeeper/bin/zkServer.sh start ./zoo.cfg", "opens 2181"),
    (
        "(cd ../zookeeper/bin && ZOOCFG=zoo.cfg bash zkServer.sh --config ../../kafka restart)",
        "opens 2181",
    ),
    ("sh ../zookeeper/bin/zkCli.sh ls /", "prints zookeeper"),
    ("bin/kafka-server-start.sh -daemon 1.properties", "registers 1"),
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
    ("bin/kafka-server-stop.sh --process-role=broker", "unregisters 1"),
];

const SET_UP: &str = r#"
cd kafka
export LOG_DIR=$PWD/logs
FOUR_LETTERS=org.apache.zookeeper.client.FourLetterWordMain SERVER=org.apache.zookeeper.server
printf '%s\n' "dataDir=$PWD/znodes" clientPort=2181 admin.enableServer=false preAllocSize=64 > zoo.cfg
for n in 1 2 3; do
  printf '%s\n' broker.id=$n listeners=PLAINTEXT://127.0.0.1:909$n zookeeper.connect=127.0.0.1:2181 "log.dirs=$PWD/records$n" > $n.properties
done
ask() { (exec 3<> /dev/tcp/127.0.0.1/$1 && echo srvr >&3 && cat <&3) 2> /dev/null; }
serves() { ask $1 | grep -q Mode:; }
is_closed() { ! (: <> /dev/tcp/127.0.0.1/$1) 2> /dev/null; }
has_znode() { "$OUR_CLI" -server 127.0.0.1:2181 stat /brokers/ids/$1 > /dev/null 2>&1; }
is_ended() { ! pgrep -f "kafka[.]Kafka .*$1" > /dev/null; }
opens() { await serves $1; }
closes() { await is_closed $1; }
registers() { await has_znode $1; }
unregisters() { await is_ended $1.properties; }
prints() { grep -F "$1" output || { cat output >&2; false; }; }
"#;

fn run_forms(prefix: &Path, forms: &[(&str, &str)]) {
    let mut code = format!("OUR_CLI='{}'{SET_UP}", binary("zk-cli").display());
    for (call, condition) in forms {
        code +=
            &format!("{{ {call}\n}} > output 2>&1 || {{ cat output >&2; exit 1; }}\n{condition}\n");
    }
    run_isolated_in(prefix, &code);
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
fn stop_script_ends_only_the_broker_that_is_named() {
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
