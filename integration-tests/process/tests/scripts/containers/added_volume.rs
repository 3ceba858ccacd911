//! Data on an anonymous volume, next to a volume of the owner.

use harness::proc::{run, wait_until};

use super::engine::Engine;

/// Writes with the command `write`, adds a volume, and follows the refusal's advice. `read` must then print `kept`, also
/// without the anonymous volumes.
fn follow_the_advice(image: &str, volume: &str, write: &str, read: &str) {
    let Some(engine) = Engine::new() else { return };
    let docker = engine.docker;
    let try_shell = |line: &str| run(docker.command(&["sh", "-c", line]), b"");
    let start = "docker run --pull=never --network=hosts --hostname box";
    let await_output = |name: &str, line: &str, text: &str| {
        wait_until(line, || {
            let done = try_shell(&format!("docker exec {name} sh -c '{line}'"));
            done.status.success() && done.stdout.contains(text)
        });
    };

    docker.shell(&format!("{start} --detach --name first {image}"));
    await_output("first", &format!("/opt/container/health && {write}"), "");
    await_output("first", read, "kept");
    docker.shell("docker stop first");

    // Compose passes the anonymous volumes on in the same way.
    let refused =
        try_shell(&format!("{start} --name second --volumes-from first -v {volume} {image}"));
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    let (_, advice) = refused.stderr.trim().split_once("has printed Copied, set ").unwrap();
    let (settings, command) = advice.split_once(": ").unwrap();
    let command = command.replace("CONTAINER", "second").replace("IMAGE", image);
    assert_eq!(docker.shell(&command), "Copied\n");
    assert!(!try_shell(&command).status.success(), "the command has overwritten data");

    let variables = format!("--env {}", settings.replace(" and ", " --env "));
    for (name, options) in [("third", "--volumes-from first"), ("fourth", "")] {
        docker.shell(&format!(
            "{start} --detach --name {name} {options} -v {volume} {variables} {image}"
        ));
        await_output(name, read, "kept");
        docker.shell(&format!("docker stop {name}"));
    }
}

#[test]
fn advice_brings_the_records_to_the_added_volume() {
    let topic = "--bootstrap-server localhost:9092 --topic t";
    follow_the_advice(
        "localhost/broker",
        "added-records:/bitnami/kafka",
        &format!("echo kept | kafka-console-producer.sh {topic} --message-send-max-retries 100"),
        &format!("kafka-console-consumer.sh {topic} --partition 0 --offset 0 --max-messages 1"),
    );
}

#[test]
fn advice_brings_the_transaction_logs_to_the_added_volume() {
    let volume = "added-znodes:/bitnami/zookeeper";
    follow_the_advice("localhost/zk-server", volume, "zkCli.sh create /kept", "zkCli.sh ls /");
}

#[test]
fn first_start_moves_logs_of_the_former_image_to_the_volume_of_the_snapshots() {
    let Some(engine) = Engine::new() else { return };
    let docker = engine.docker;
    let try_shell = |line: &str| run(docker.command(&["sh", "-c", line]), b"");
    let image = "localhost/zk-server";
    let start = "docker run --pull=never --network=hosts -v only-snapshots:/data";
    let ask = |name: &str, line: &str| {
        let health = format!("docker exec {name} /opt/container/health");
        wait_until("a healthy server", || try_shell(&health).status.success());
        docker.shell(&format!("docker exec {name} zkCli.sh {line}"))
    };

    // The official image always logs to /datalog.
    docker.shell(&format!("{start} --detach --name former -e ZOO_DATA_LOG_DIR=/datalog {image}"));
    ask("former", "create /before");
    docker.shell("docker stop former");

    // Apache's server writes none of these files.
    let own_files = "/data/.why-history /data/version-2/pairing /datalog/version-2/pairing";
    docker
        .shell(&format!("{start} --rm --volumes-from former --entrypoint rm {image} {own_files}"));
    docker.shell(&format!("{start} --detach --name swapped --volumes-from former {image}"));
    ask("swapped", "create /between");
    docker.shell("docker stop swapped");

    let log = docker.shell("docker logs swapped 2>&1");
    assert!(log.contains("set ZOO_DATA_LOG_DIR=/data."), "{log}");
    docker.shell("docker start swapped");
    ask("swapped", "create /after");
    docker.shell("docker stop swapped");

    docker.shell(&format!("{start} --detach --name after-down {image}"));
    let listed = ask("after-down", "ls /");
    assert!(listed.contains("[after, before, between, zookeeper]"), "{listed}");
}
