//! Scripts that remove or overwrite files, run where those files are the user's. `docs/design/deletions.md` lists them.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::Path;
use std::process::Command;

use harness::proc::{repo_root, run};

fn write_files(root: &Path, names: &[&str]) {
    for path in names.iter().map(|name| root.join(name)) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "mine").unwrap();
    }
}

#[track_caller]
fn assert_kept(root: &Path, names: &[&str]) {
    for name in names {
        assert_eq!(fs::read_to_string(root.join(name)).ok().as_deref(), Some("mine"), "{name}");
    }
}

#[test]
fn purge_removes_only_the_log_files_of_the_servers() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    let data = [
        "opt/kafka/logs/meta.properties",
        "opt/kafka/logs/orders-0/00000000000000000000.log",
        "opt/kafka/logs/notes.log",
        "opt/kafka/logs/old/server.log",
        "opt/zookeeper/logs/version-2/log.1",
    ];
    let logs = [
        "opt/kafka/logs/server.log.2",
        "opt/kafka/logs/kafkaServer.out",
        "opt/zookeeper/logs/zookeeper-zookeeper-server-pi1.log",
    ];
    write_files(root, &[&data[..], &logs].concat());
    // The script works on a machine below this folder.
    let mut script = fs::read_to_string(repo_root().join("scripts/package/postrm")).unwrap();
    for top in ["opt", "etc", "run", "usr"] {
        script = script.replace(&format!(" /{top}/"), &format!(" {}/{top}/", root.display()));
    }
    script.insert_str(0, "alias dpkg-divert=:\n");
    let mut purge = Command::new("sh");
    purge.args(["-c", &script, "postrm", "purge"]);
    assert!(run(purge, b"").success().contains("opt/kafka/logs stays"));
    assert_kept(root, &data);
    assert!(logs.iter().all(|name| !root.join(name).exists()));
}

#[test]
fn quickstart_refuses_a_folder_with_another_configuration() {
    let dir = tempfile::tempdir().unwrap();
    write_files(dir.path(), &["server.properties"]);
    let mut start = Command::new(repo_root().join("scripts/quickstart.sh"));
    start.env("QUICKSTART_DIR", dir.path());
    let refused = run(start, b"");
    assert!(refused.stderr.contains("is not a file of the quick start"), "{refused:?}");
    assert_kept(dir.path(), &["server.properties"]);
}

#[test]
fn keys_of_an_earlier_authority_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    let secure = |folder: &str| {
        let mut secure = Command::new(repo_root().join("scripts/secure.sh"));
        secure.arg("--prefix").arg(root).arg(root.join(folder)).arg("localhost");
        run(secure, b"")
    };
    let files =
        ["old/authority.key", "kafka/config/server.properties", "kafka/config/tls/server.pem"];
    write_files(root, &files);
    let refused = secure("old");
    assert!(refused.stderr.contains("but no authority.pem"), "{refused:?}");
    secure("new").success();
    let mut apply = Command::new("sh");
    apply.arg(root.join("new/localhost/apply.sh"));
    run(apply, b"").success();
    assert_kept(root, &["old/authority.key", "kafka/config/tls/server.pem.former"]);
}

#[test]
fn installation_keeps_the_units_and_the_configuration_of_the_user() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    write_files(root, &["units/kafka.service", "kafka/config/server.properties"]);
    // Scripts stand in for the programs, which take long to copy.
    let programs = ["zk-server", "zk-cli", "zk-txnlog", "zk-snapshot", "zk-cleanup"];
    fs::create_dir(root.join("programs")).unwrap();
    for name in programs.into_iter().chain(["broker", "kafka-tools"]) {
        fs::copy(repo_root().join("scripts/zkCli.sh"), root.join("programs").join(name)).unwrap();
    }
    for _ in 0..2 {
        let mut install = Command::new(repo_root().join("scripts/install.sh"));
        install.arg("--prefix").arg(root).arg("--systemd").arg(root.join("units"));
        install.arg("--binaries").arg(root.join("programs"));
        run(install, b"").success();
    }
    assert_kept(root, &["units/kafka.service.before-install", "kafka/config/server.properties"]);
}

#[test]
fn deployment_keeps_the_id_of_a_server_with_znodes() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    write_files(root, &["data/myid", "data/version-2/log.1"]);
    fs::write(root.join("myid"), "2\n").unwrap();
    let script = r#". "$0/servers.sh"; . "$0/install.sh"; given=$PWD
        server=([zookeeper.folders]=data [zookeeper.id]=mine [zookeeper.data]=data/version-2/log.1)
        write_myid"#;
    let mut configure = Command::new("bash");
    configure.args(["-euc", script]).arg(repo_root().join("scripts/deploy/machine"));
    configure.current_dir(root);
    let refused = run(configure, b"");
    assert!(refused.stderr.contains("has the data of server mine"), "{refused:?}");
    assert_kept(root, &["data/myid"]);
}

#[test]
fn deployment_keeps_the_keys_that_it_replaces() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    write_files(root, &["tls/server.pem"]);
    fs::create_dir(root.join("kafka.tls")).unwrap();
    fs::write(root.join("kafka.tls/server.pem"), "new").unwrap();
    let script = r#". "$0/servers.sh"; . "$0/files.sh"; . "$0/install.sh"; given=$PWD; tls[kafka]=$PWD/tls
        server=([zookeeper.user]=$(id -un) [kafka.user]=$(id -un)); tls[zookeeper]=$PWD/other; cp -r kafka.tls zookeeper.tls
        install_keys All"#;
    let mut install = Command::new("bash");
    install.args(["-euc", script]).arg(repo_root().join("scripts/deploy/machine"));
    install.current_dir(root);
    run(install, b"").success();
    assert_eq!(fs::read_to_string(root.join("tls/server.pem")).unwrap(), "new");
    assert_kept(root, &["tls/server.pem.before-deploy"]);
}

#[test]
fn removed_machine_loses_only_the_keys_that_can_be_made_again() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    let own = ["tls/server.pem.before-deploy", "tls/own.pem"];
    write_files(root, &own);
    let script = r#""$0/../../secure.sh" keys pi1 > /dev/null; mkdir tls.clone.1
        for file in tls/server.pem{,.before-deploy.~1~} tls.clone.1/server.pem; do cp keys/pi1/server.pem $file; done
        . "$0/servers.sh"; . "$0/files.sh"; . "$0/install.sh"; tls=([zookeeper]=$PWD/none [kafka]=$PWD/tls)
        find_servers() { :; }
        server=([zookeeper.pid]= [kafka.pid]=7); (delete_keys) || test -e tls/server.pem
        server[kafka.pid]=; delete_keys; grep -rl PRIVATE tls* || true"#;
    let mut delete = Command::new("bash");
    delete.args(["-euo", "pipefail", "-c", script]).arg(repo_root().join("scripts/deploy/machine"));
    delete.current_dir(root);
    assert_eq!(run(delete, b"").success(), "3\n");
    assert_kept(root, &own);
}

#[test]
fn brokers_keep_the_authority_of_their_clients() {
    let dir = tempfile::tempdir().unwrap();
    write_files(dir.path(), &["kafka/config/server.properties", "zookeeper/conf/zoo.cfg"]);
    let script = r#"printf '\nlog.dirs=%s\n' "$PWD/data" >> kafka/config/server.properties
        "$0" --prefix "$PWD" keys pi1; "$0" --users keys importer; "$0" --prefix "$PWD" keys pi2
        for pi in pi1 pi2; do
          sh keys/$pi/apply.sh
          cat keys/{,users/}authority.pem | cmp - kafka/config/tls/authority.pem
          cmp keys/authority.pem zookeeper/conf/tls/authority.pem
        done"#;
    let mut secure = Command::new("bash");
    secure.args(["-euc", script]).arg(repo_root().join("scripts/secure.sh"));
    secure.current_dir(dir.path());
    run(secure, b"").success();
}
