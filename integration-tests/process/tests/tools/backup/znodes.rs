//! `zkBackup.sh` on an ensemble under load: the past of a subtree, its restore, and servers that start from the backup.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use harness::java_or_skip;
use harness::proc::{install, run, wait_until};
use harness::zk::{Ensemble, Kind, Load, ZkClient, ZkConfig};
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::acl::{Acl, Id, perms};
use proto::zk::request::{CreateRequest, DeleteRequest, SetAclRequest, SetDataRequest};
use proto::zk::response::PathResponse;
use proto_runtime::format::local_time::LocalTime;
use serde_json::Value;

use super::{assert_lines, assert_private, assert_refused, copy, text, zk_backup};

const EPHEMERAL: i32 = 1;
pub(super) const SEQUENTIAL: i32 = 2;
pub(super) const OWNER: Acl<'static> = Acl::new(perms::ALL, Id::new("auth", ""));

pub(super) fn connect(addr: SocketAddr) -> ZkClient {
    let mut client = ZkClient::connect(addr, 60_000).unwrap();
    client.authenticate("digest", b"admin:secret");
    client
}

pub(super) fn create(
    client: &mut ZkClient,
    path: &str,
    data: &[u8],
    acl: Acl<'_>,
    flags: i32,
) -> String {
    let request = CreateRequest { path, data: Some(data), acl: vec![acl], flags };
    let reply = client.must(OpCode::Create, &request);
    PathResponse::from_bytes(&reply).unwrap().path.to_owned()
}

pub(super) fn set(client: &mut ZkClient, path: &str, data: &str) {
    let (data, version) = (Some(data.as_bytes()), -1);
    client.must(OpCode::SetData, &SetDataRequest { path, data, version });
}

pub(super) fn set_acl(client: &mut ZkClient, path: &str, acl: Vec<Acl<'_>>) {
    let version = -1;
    client.must(OpCode::SetAcl, &SetAclRequest { path, acl, version });
}

pub(super) fn delete(client: &mut ZkClient, path: &str) {
    client.must(OpCode::Delete, &DeleteRequest { path, version: -1 });
}

/// Returns path, data and ACL of the persistent znodes of a subtree.
pub(super) fn content(client: &mut ZkClient, root: &str) -> Vec<(String, Option<Vec<u8>>, String)> {
    client.synced(root).unwrap();
    let nodes = client.below(root).into_iter();
    let persistent = nodes.filter(|node| node.stat.ephemeral_owner == 0);
    persistent.map(|n| (n.path, n.data, n.acl)).collect()
}

/// Returns the present as a user types it, and waits until it has passed.
fn mark_time() -> String {
    let now = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let marked = now().as_millis();
    wait_until("the next millisecond", || now().as_millis() > marked);
    LocalTime::from_millis(marked as i64).to_string()
}

fn fill(client: &mut ZkClient) {
    for (path, data, acl) in [
        ("/top", &b"above"[..], Acl::OPEN),
        ("/top/app", b"one", Acl::OPEN),
        ("/top/app/binary", b"\xff\x00", Acl::OPEN),
        ("/top/app/größe", b"42", Acl::OPEN),
        ("/top/app/queue", b"", Acl::OPEN),
        ("/top/app/secret", b"s", OWNER),
        ("/top/app/secret/key", b"k", OWNER),
        ("/top/app/sealed", b"", Acl::OPEN),
        ("/top/app/sealed/child", b"c", Acl::OPEN),
        ("/top/application", b"no part of it", Acl::OPEN),
    ] {
        create(client, path, data, acl, 0);
    }
    let admin = Acl::new(perms::ADMIN, OWNER.id);
    set_acl(client, "/top/app/sealed", vec![Acl::READ, admin]);
    for number in 0..4 {
        let path = create(client, "/top/app/queue/n-", b"", Acl::OPEN, SEQUENTIAL);
        if number < 2 {
            delete(client, &path);
        }
    }
    create(client, "/top/app/owner", b"", Acl::OPEN, EPHEMERAL);
}

#[test]
fn deleted_subtree_and_lost_ensemble_are_restored() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, backup) = (dir.path(), dir.path().join("backup"));
    install(&dir.join("opt"));
    let mut ensemble = Ensemble::local(dir, 3, 0).line("snapCount=60");
    ensemble.start_all_led_by_highest(&[Kind::Ours; 3]);
    let member = ensemble.member_dir(1);
    let script = |args: &[&str]| {
        let mut command = Command::new(dir.join("opt/zookeeper/bin/zkBackup.sh"));
        command.arg("--config").arg(&member).args(args);
        run(command, b"")
    };
    let back_up = || script(&["--to", text(&backup)]).success();
    let load = Load::start(&ensemble.addrs(), 2, 60_000);
    back_up();

    let mut client = connect(ensemble.addr(1));
    fill(&mut client);
    let first = mark_time();
    set(&mut client, "/top/app", "two");
    let wanted = content(&mut client, "/top/app");
    let second = mark_time();
    set_acl(&mut client, "/top/app/sealed", vec![Acl::OPEN]);
    for node in client.below("/top").iter().rev() {
        delete(&mut client, &node.path);
    }
    for _ in 0..3 {
        load.wait_for(30);
        back_up();
    }

    for from in [&member.join("data"), &backup] {
        let at = |time: &str, view| zk_backup(from, &["--at", time, view, "/top/app/"]);
        assert_eq!(at(&first, "get").success(), "one\n");
        assert_eq!(at(&second, "get").success(), "two\n");
        let children = "[binary, größe, owner, queue, sealed, secret]\n";
        assert_eq!(at(&second, "ls").success(), children);
        assert_refused(at("now", "get"), "/top/app does not exist at 0x");
        assert_refused(at("1 hour ago", "get"), "do not reach back that far");
        assert_eq!(at(&second, "diff").success().matches("- /top").count(), 11);
        let exported = at(&first, "export").success();
        let binary: Value = serde_json::from_str(exported.lines().nth(1).unwrap()).unwrap();
        assert_eq!(binary["path"], "/top/app/binary");
        assert_eq!(binary["dataBase64"], "/wA=");
        assert_eq!(binary["acl"][0], "world:anyone:cdrwa");
    }
    let history = script(&["--at", &first, "history", "/top/app"]).success();
    let lines: Vec<&str> = history.lines().collect();
    assert!(lines[0].ends_with("set /top/app \"two\""), "{history}");
    assert!(lines[1].ends_with("setAcl /top/app/sealed"), "{history}");
    assert_eq!(lines.len(), 13, "{history}");
    let before = format!("before {}", lines[1].split(' ').nth(2).unwrap());

    let logins = dir.join("logins");
    fs::write(&logins, "\u{feff}digest admin:secret\r\n").unwrap();
    let restore = ["--restore", "/top/app", "--at", &before];
    let plan = script(&restore).success();
    let steps = ["create /top\n", "leave out 1 ephemeral", "Add --execute"];
    assert_lines(&plan, &steps);
    assert_eq!(client.synced("/top").unwrap(), None);
    let execute = [&restore[..], &["--execute"]].concat();
    assert_refused(script(&execute), "Insufficient permission : /top/app/secret/key");
    let execute = [&execute[..], &["--auth-file", text(&logins)]].concat();
    script(&execute).success();
    assert_eq!(content(&mut client, "/top/app"), wanted);
    assert_eq!(client.synced("/top/app/owner").unwrap(), None);
    assert_eq!(client.synced("/top/application").unwrap(), None);
    let next = create(&mut client, "/top/app/queue/n-", b"", Acl::OPEN, SEQUENTIAL);
    assert!(next.as_str() > "/top/app/queue/n-0000000003", "{next}");
    set(&mut client, "/top/app", "three");
    set_acl(&mut client, "/top/app/binary", vec![OWNER]);
    let steps = [
        "overwrite the data of /top/app\n",
        "overwrite the ACL of /top/app/binary\n",
        &format!("keep {next}"),
    ];
    assert_lines(&script(&execute).success(), &steps);
    delete(&mut client, &next);
    assert_eq!(content(&mut client, "/top/app"), wanted);
    assert_lines(&script(&execute).success(), &["Nothing to restore"]);
    client.close();

    // The backup continues in a new epoch, and after a run that was interrupted.
    ensemble.kill(3);
    ensemble.wait_serving();
    load.wait_for(30);
    fs::write(backup.join("version-2/writing.log.ffffffffff"), "ZKLG").unwrap();
    let reports = load.stop();
    let mut client = connect(ensemble.addr(1));
    // The answer to a write may leave before this member's own log has it.
    create(&mut client, "/last", b"", Acl::OPEN, 0);
    wait_until("the last write to be in the backup", || {
        back_up();
        zk_backup(&backup, &["get", "/last"]).status.success()
    });
    let pruned = script(&["--to", text(&backup), "--keep", "3"]).success();
    assert_lines(&pruned, &["Removed "]);
    assert_private(&backup);
    drop(ensemble);

    let check = |addr: SocketAddr, server: &str| {
        let mut client = connect(addr);
        for report in &reports {
            report.check(&mut client, server).unwrap();
        }
        assert_eq!(content(&mut client, "/top/app"), wanted, "{server}");
    };
    let mut ensemble = Ensemble::local(&dir.join("new"), 3, 0);
    for id in ensemble.ids() {
        let zoo_cfg = dir.join("restore.cfg");
        let data_dir = ensemble.member_dir(id).join("data");
        fs::write(&zoo_cfg, format!("dataDir={}", text(&data_dir))).unwrap();
        let args = ["--zoo-cfg", text(&zoo_cfg), "--restore-data-dir", "--execute"];
        zk_backup(&backup, &args).success();
    }
    ensemble.start_all(&[Kind::Ours; 3]);
    check(ensemble.addr(2), "a new ensemble");
    drop(ensemble);

    let config = ZkConfig::new(&dir.join("apache")).line("snapCount=10");
    copy(&backup, &config.data_dir());
    let server = config.start_java(java_or_skip!(), "3.9.5");
    check(server.addr(), "Apache's server");
    check_past_of_apaches_files(server.addr(), &config.data_dir(), &backup);
}

/// Apache's server writes fuzzy snapshots while the versions change.
fn check_past_of_apaches_files(addr: SocketAddr, data_dir: &Path, backup: &Path) {
    let mut client = connect(addr);
    let mut zxids = Vec::new();
    for version in 0..30 {
        set(&mut client, "/last", &version.to_string());
        zxids.push(format!("{:#x}", client.ticket().zxid()));
    }
    zk_backup(data_dir, &["--to", text(backup)]).success();
    for (version, zxid) in zxids.iter().enumerate() {
        let found = zk_backup(backup, &["--at", zxid, "get", "/last"]).success();
        assert_eq!(found, format!("{version}\n"));
    }
}
