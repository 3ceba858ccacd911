//! The habits of init scripts: they find servers in the process list, and call tools by their classes.

use std::path::Path;
use std::process::Command;

use harness::proc::{run, skipped};

use super::installed::Installed;

/// Runs shell code in an installation. It has its own processes and ports, so a search by name finds no server of another test.
fn run_isolated(code: &str) {
    let at = Installed::new("");
    if let Some(shell) = isolated_shell(at.dir.path(), &format!("ZK={}\n{code}", at.port.addr())) {
        run(shell, b"").success();
    }
}

/// Returns the command that runs `code` in its own namespaces, or notes the test as skipped.
pub(super) fn isolated_shell(prefix: &Path, code: &str) -> Option<Command> {
    let unshare = |words: &[&str]| {
        let mut command = Command::new("unshare");
        command.args(["--pid", "--net", "--fork", "--mount-proc", "--kill-child"]).args(words);
        command
    };
    if !run(unshare(&["true"]), b"").status.success() {
        skipped("this user cannot create namespaces");
        return None;
    }
    let mut shell = unshare(&["bash", "-eux", "isolated.sh"]);
    shell.current_dir(prefix);
    // `Installed` ends the process of the usual file, whose number would be another process's outside the namespace.
    shell.env("ZOOPIDFILE", prefix.join("isolated.pid"));
    let code = format!(
        "ip link set lo up\nawait() {{ until \"$@\"; do sleep 0.05; done; }}\n{{ {code} }} < /dev/null"
    );
    std::fs::write(prefix.join("isolated.sh"), code).unwrap();
    Some(shell)
}

#[test]
fn servers_are_found_by_their_java_classes() {
    run_isolated(
        r#"
        class=org.apache.zookeeper.server.quorum.QuorumPeerMain
        pids() { ps axww | grep " $1 " | grep java | grep -v grep | awk '{print $1}'; }
        is_gone() { [ -z "$(pids "$1")" ]; }
        for start in kafka/bin/{zookeeper-server-start.sh,"kafka-run-class.sh $class"} "zookeeper/bin/zkServer.sh start"{-foreground,}; do
          is_gone $class || kill "$(pids $class)"
          await is_gone $class
          $start zookeeper/conf/zoo.cfg &
          await zookeeper/bin/zkServer.sh status
          [ -n "$(pids $class)" ]
        done
        printf '%s\n' broker.id=1 listeners=PLAINTEXT://127.0.0.1:9092 "zookeeper.connect=$ZK" "log.dirs=$PWD/records" > file
        lists() { [ "$(kafka/bin/zookeeper-shell.sh "$ZK" ls /brokers/ids | tail -n 1)" = "$1" ]; }
        for start in kafka-server-start.sh 'kafka-run-class.sh -name kafkaServer -loggc kafka.Kafka'; do
          kafka/bin/$start file --override broker.id=2 &
          await lists '[2]'
          [ "$(pids kafka.Kafka)" = $! ]
          kafka/bin/kafka-server-stop.sh
          await is_gone kafka.Kafka
          await lists '[]'
        done
        "#,
    );
}

#[test]
fn stop_scripts_end_apaches_servers_of_their_installation_only() {
    run_isolated(
        r#"
        cp "$BASH" java
        mkfifo never
        mkdir -p other/libs
        java() { ./java -c 'read -r <> never; :' java "$@" & await grep -qx java /proc/$!/comm; }
        ends_with() { status=0; wait "$2" || status=$?; [ $status = "$1" ]; }
        java -cp "/a.jar:$PWD/kafka/bin/../libs/kafka.jar" kafka.Kafka file; brokers=$!
        java -classpath ':kafka/libs/*' kafka.Kafka file; brokers+=" $!"
        CLASSPATH=kafka/libs/kafka.jar java kafka.Kafka file; brokers+=" $!"
        java -cp 'kafka/libs/*' org.apache.zookeeper.server.quorum.QuorumPeerMain file; zookeeper=$!
        java -cp 'other/libs/*' kafka.Kafka "$PWD/kafka/config/server.properties"; others=$!
        java -cp 'kafka/libs/*' kafka.tools.MirrorMaker; others+=" $!"
        kafka/bin/kafka-server-stop.sh
        for pid in $brokers; do ends_with 143 $pid; done
        kafka/bin/zookeeper-server-stop.sh
        ends_with 143 $zookeeper
        [ "$(kafka/bin/kafka-server-stop.sh)" = 'No kafka server to stop' ]
        for pid in $others; do kill -KILL $pid; ends_with 137 $pid; done
        "#,
    );
}

#[test]
fn zookeepers_class_answers_without_prompts_and_reads_java_options() {
    let at = Installed::new("");
    at.start();
    let list = |option: &str| {
        let mut command = Command::new(at.path("kafka/bin/kafka-run-class.sh"));
        command.args([option, "org.apache.zookeeper.ZooKeeperMain", "-server"]);
        command.arg(at.port.addr().to_string());
        run(command, b"ls /\n")
    };
    assert_eq!(list("-Xmx1g").success().lines().last(), Some("[zookeeper]"));
    let refused = list("-Djute.maxbuffer=many");
    assert!(refused.stderr.contains("jute.maxbuffer=many"), "{refused:?}");
}
