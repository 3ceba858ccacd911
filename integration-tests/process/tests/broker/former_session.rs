//! A start in another boot closes the former session only with a proof that its run has ended.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use harness::board::{on_board, reboot};
use harness::broker::BrokerConfig;
use harness::netns;
use harness::peers::broker_count;
use harness::proc::{Process, behind, binary, skipped, wait_until};
use harness::zk::ZkConfig;

const FILE: &str = ".zookeeper-session";
const CLOSES: &str = "Closing session 0x";

fn zookeeper(dir: &Path) -> ZkConfig {
    ZkConfig::new(&dir.join("zk")).line("maxSessionTimeout=600000")
}

/// Returns a broker whose session outlasts the test.
fn broker(dir: &Path, zookeeper: &ZkConfig) -> BrokerConfig {
    BrokerConfig::new(dir, 1, &zookeeper.connect_string(), &["zookeeper.session.timeout.ms=600000"])
}

/// Starts a broker on a board. With `has_own_boot`, it runs in a container that mounts another boot id.
fn spawn(config: &BrokerConfig, serial: u32, has_own_boot: bool) -> Process {
    let file = |name| config.log_dir().with_file_name(name);
    let mut command = Command::new(binary("broker"));
    command.arg(file("server.properties"));
    if has_own_boot {
        fs::write(file("boot"), config.bootstrap()).unwrap();
        let script = "mount --bind \"$0\" /proc/sys/kernel/random/boot_id && exec \"$@\"";
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).arg(file("boot"));
        command = behind(shell, &command);
    }

    let mut command = on_board(serial, &command);
    command.env_remove("LOG_DIR");
    fs::write(file("out"), "").unwrap();
    Process::spawn("broker", command, &file("out"))
}

fn wait_serving(config: &BrokerConfig) {
    wait_until("the broker to serve", || broker_count(config.addr()) == Some(1));
}

/// Copies the notes as the image of a card does, in which the session's file still has the inode that it names.
fn clone_card(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for name in [FILE, ".boot-id", "meta.properties"] {
        fs::copy(from.join(name), to.join(name)).unwrap();
    }
    let inode = |dir: &Path| format!(" {} ", dir.join(FILE).metadata().unwrap().ino());
    let text = fs::read_to_string(to.join(FILE)).unwrap();
    fs::write(to.join(FILE), text.replace(&inode(from), &inode(to))).unwrap();
    reboot(to).unwrap();
}

#[test]
fn cloned_card_never_displaces_its_running_original() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }

    for (serials, own_boots) in [
        ([1, 2], [false; 2]),
        ([0, 0], [false; 2]),
        ([1, 1], [false, true]),
        ([1, 1], [true, false]),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = zookeeper(dir.path());
        let _server = zookeeper.start_ours();
        let [original, clone] =
            ["original", "clone"].map(|name| broker(&dir.path().join(name), &zookeeper));
        let _running = spawn(&original, serials[0], own_boots[0]);
        wait_serving(&original);
        clone_card(&original.log_dir(), &clone.log_dir());

        // The clone's end must not count as the end of the original's run.
        for _ in 0..2 {
            let mut process = spawn(&clone, serials[1], own_boots[1]);
            assert!(!process.wait().success());
            let log = process.log();
            assert!(log.contains("id is taken") && !log.contains(CLOSES), "{log}");
        }
    }
}

#[test]
fn raspberry_pi_closes_its_session_after_a_power_cut() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }

    let dir = tempfile::tempdir().unwrap();
    let zookeeper = zookeeper(dir.path());
    let _server = zookeeper.start_ours();
    let config = broker(dir.path(), &zookeeper);
    let mut process = spawn(&config, 1, false);
    wait_serving(&config);
    process.kill();
    reboot(&config.log_dir()).unwrap();

    let process = spawn(&config, 1, false);
    wait_serving(&config);
    wait_until("the line about the former session", || process.log().contains(CLOSES));
}

#[test]
fn any_machine_closes_its_session_after_a_stop_without_zookeeper() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = zookeeper(dir.path());
    let server = zookeeper.start_ours();
    let config = broker(dir.path(), &zookeeper);
    let mut process = config.start();
    drop(server);
    process.stop();
    reboot(&config.log_dir()).unwrap();

    let _server = zookeeper.start_ours();
    let process = config.start();
    wait_until("the line about the former session", || process.log().contains(CLOSES));
}
