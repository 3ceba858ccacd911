//! `zkBackup.sh --restore` on a running server: protected data, sequence numbers, times, and an interruption.

use std::fs;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use harness::proc::{Finished, Process, binary, run, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::acl::{Acl, Id, perms};
use proto::zk::txn::{CreateTxn, TxnHeader};
use zk_service::store::txnlog::push_record;

use super::znode_files::{log, write_snapshot};
use super::znodes::{OWNER, SEQUENTIAL, connect, content, create, delete, set, set_acl};
use super::{assert_lines, assert_refused, text, zk_backup};

/// A server, its client with a login, and the folder of its backup.
pub(super) struct Setup {
    pub(super) client: ZkClient,
    _server: ZkServer,
    pub(super) config: ZkConfig,
    backup: PathBuf,
    pub(super) dir: tempfile::TempDir,
}

impl Setup {
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let config = ZkConfig::new(&dir.path().join("zk"));
        let server = config.start_ours();
        fs::write(dir.path().join("logins"), "digest admin:secret").unwrap();
        Self {
            client: connect(config.addr()),
            _server: server,
            config,
            backup: dir.path().join("backup"),
            dir,
        }
    }

    pub(super) fn back_up(&self) {
        zk_backup(&self.config.data_dir(), &["--to", text(&self.backup)]).success();
    }

    pub(super) fn restore(&self, root: &str, options: &[&str]) -> Finished {
        let server = self.config.connect_string();
        let args = ["--server", &server, "--restore", root];
        zk_backup(&self.backup, &[&args[..], options].concat())
    }

    fn restore_with_login(&self, root: &str) -> Finished {
        let logins = self.dir.path().join("logins");
        self.restore(root, &["--execute", "--auth-file", text(&logins)])
    }

    fn create_sequential(&mut self) -> String {
        create(&mut self.client, "/q/n-", b"", Acl::OPEN, SEQUENTIAL)
    }
}

#[test]
fn znode_gets_its_acl_before_its_data() {
    let mut setup = Setup::new();
    // The owner may not write, so the restore needs an entry of its own.
    let sealed = Acl::new(perms::READ | perms::ADMIN, OWNER.id);
    create(&mut setup.client, "/key", b"secret", sealed, 0);
    let wanted = content(&mut setup.client, "/key");
    setup.back_up();

    delete(&mut setup.client, "/key");
    let fixed = Acl::new(perms::READ | perms::WRITE, Id::new("world", "anyone"));
    create(&mut setup.client, "/key", b"bait", fixed, 0);
    assert_refused(setup.restore_with_login("/key"), "Insufficient permission");
    assert_eq!(setup.client.synced("/key").unwrap().unwrap(), b"bait");

    delete(&mut setup.client, "/key");
    create(&mut setup.client, "/key", b"open", Acl::OPEN, 0);
    setup.restore_with_login("/key").success();
    assert_eq!(content(&mut setup.client, "/key"), wanted);
    let history = zk_backup(&setup.config.data_dir(), &["history", "/key"]).success();
    let changes: Vec<&str> = history.lines().map(|it| it.split(' ').nth(5).unwrap()).collect();
    assert!(changes.ends_with(&["create", "setAcl", "set", "setAcl"]), "{history}");
}

#[test]
fn plan_without_a_login_names_the_znodes_that_it_opens() {
    let mut setup = Setup::new();
    for path in ["/open", "/open/child", "/public", "/public/child"] {
        create(&mut setup.client, path, b"", Acl::OPEN, 0);
    }
    let readers = Acl::new(perms::READ, Id::new("world", "anyone"));
    set_acl(&mut setup.client, "/public", vec![readers, OWNER]);
    let wanted = content(&mut setup.client, "/public");
    setup.back_up();
    for path in ["/open/child", "/open", "/public/child", "/public"] {
        delete(&mut setup.client, path);
    }

    assert_eq!(setup.restore("/open", &[]).stderr, "");
    let plan = setup.restore("/public", &[]);
    assert!(
        plan.stderr.contains("every client change read-only znodes such as /public "),
        "{plan:?}"
    );

    // The advice holds for a user whom no ACL names.
    fs::write(setup.dir.path().join("logins"), "digest any:password").unwrap();
    let restored = setup.restore_with_login("/public");
    assert!(!restored.stderr.contains("Warning"), "{restored:?}");
    restored.success();
    assert_eq!(content(&mut setup.client, "/public"), wanted);
}

#[test]
fn restore_overwrites_no_change_that_is_newer_than_its_plan() {
    let mut setup = Setup::new();
    // The plan is longer than a pipe, so the restore waits until the test has read it.
    let paths = Vec::from_iter((0..100).map(|number| format!("/{number:02000}")));
    for path in &paths {
        create(&mut setup.client, path, b"old", Acl::OPEN, 0);
    }
    setup.back_up();
    paths.iter().for_each(|path| set(&mut setup.client, path, "planned"));
    let mut command = Command::new(binary("zk-server"));
    command.arg0("zk-backup").arg("--from").arg(&setup.backup);
    command.args(["--server", &setup.config.connect_string(), "--restore", "/", "--execute"]);
    let mut restore = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    // The heading comes before the comparison, and the plan after it.
    restore.stdout.as_mut().unwrap().read_exact(&mut [0; 4096]).unwrap();
    set(&mut setup.client, &paths[0], "newer");
    assert!(!restore.wait_with_output().unwrap().status.success());
    assert_eq!(setup.client.synced(&paths[0]).unwrap().unwrap(), b"newer");
}

#[test]
fn hidden_hash_of_another_password_gets_no_data() {
    let mut setup = Setup::new();
    let writer = Acl::new(perms::READ | perms::WRITE, OWNER.id);
    let acl = |hash| vec![writer.clone(), Acl::new(perms::ALL, Id::new("digest", hash))];
    create(&mut setup.client, "/key", b"secret", Acl::OPEN, 0);
    set_acl(&mut setup.client, "/key", acl("owner:right"));
    setup.back_up();
    set(&mut setup.client, "/key", "changed");
    setup.restore_with_login("/key").success();

    delete(&mut setup.client, "/key");
    create(&mut setup.client, "/key", b"bait", Acl::OPEN, 0);
    set_acl(&mut setup.client, "/key", acl("owner:other"));
    assert_refused(setup.restore_with_login("/key"), "Insufficient permission");
    assert_eq!(setup.client.synced("/key").unwrap().unwrap(), b"bait");

    // Only the password differs.
    set(&mut setup.client, "/key", "secret");
    assert_refused(setup.restore_with_login("/key"), "Insufficient permission");
}

#[test]
fn sequence_numbers_do_not_repeat_after_restore() {
    let mut setup = Setup::new();
    create(&mut setup.client, "/q", b"", Acl::OPEN, 0);
    let first = setup.create_sequential();
    let early = format!("{:#x}", setup.client.ticket().zxid());
    delete(&mut setup.client, &first);
    for _ in 1..7 {
        let path = setup.create_sequential();
        delete(&mut setup.client, &path);
    }
    setup.back_up();

    // The empty queue, a moment before most numbers were given out, and one child alone.
    for (root, at) in [("/q", "now"), ("/q", &early), (&first, &early)] {
        for node in setup.client.below("/q").iter().rev() {
            delete(&mut setup.client, &node.path);
        }
        let skipped = setup.restore(root, &["--at", at, "--skip-counters"]).success();
        assert!(!skipped.contains("counter"), "{skipped}");
        let options = ["--at", at, "--execute"];
        let plan = setup.restore(root, &options).success();
        assert_lines(&plan, &["of /q from 7 on", " writes, and ", "Stop the clients"]);
        assert_lines(&setup.restore(root, &options).success(), &["Nothing to restore"]);
        assert_eq!(setup.create_sequential(), "/q/n-0000000007");
    }
}

/// Writes a backup in which `/q` was created at `time_ms`, and has had `counter` children.
fn write_queue(dir: &Path, time_ms: i64, counter: i32) {
    fs::create_dir_all(dir).unwrap();
    write_snapshot(dir, 1);
    let mut bytes = log(&[], 1);
    for (zxid, path, parent_cversion) in [(2, "/q", 1), (3, "/q/last", counter)] {
        let header =
            TxnHeader { client_id: 1, cxid: 0, zxid, time: time_ms, op: OpCode::Create.code() };
        let body = CreateTxn {
            path,
            data: Some(b"data"),
            acl: vec![Acl::OPEN],
            ephemeral: false,
            parent_cversion,
        };
        push_record(&mut bytes, &[header.to_vec(), body.to_vec()].concat());
    }
    fs::write(dir.join("log.2"), bytes).unwrap();
}

#[test]
fn long_restore_shows_cost_progress_and_advice() {
    let mut setup = Setup::new();
    write_queue(&setup.backup, 0, 100_000_001);
    let plan = setup.restore("/q", &[]).success();
    assert_lines(&plan, &["takes 200000000 writes, and 9800 MB in the log"]);
    if Command::new("script").arg("--version").output().is_err() {
        return harness::proc::skipped("script is not installed");
    }

    let [program, pid_file] = ["zk-backup", "pid"].map(|name| setup.dir.path().join(name));
    std::os::unix::fs::symlink(binary("zk-server"), &program).unwrap();
    let line = format!(
        "echo $$ > {}; exec {} --from {} --server {} --restore /q --execute",
        text(&pid_file),
        text(&program),
        text(&setup.backup),
        setup.config.connect_string()
    );
    let mut command = Command::new("script");
    command.args(["-qefc", &line, "/dev/null"]).env("SHELL", "/bin/sh");
    let mut terminal = Process::spawn("script", command, &setup.dir.path().join("terminal"));
    wait_until("the progress line", || terminal.log().contains(" of 200000000 writes"));
    let pid = fs::read_to_string(pid_file).unwrap().trim().parse().unwrap();
    kill(Pid::from_raw(pid), Signal::SIGINT).unwrap();
    assert_eq!(terminal.wait().code(), Some(130));
    assert_lines(&terminal.log(), &["Interrupted.", "Run the command again to continue"]);

    let rest = setup.restore("/q", &[]).success();
    assert!(!rest.contains("create /q"), "{rest}");
    assert_lines(&rest, &["of /q from 100000001 on"]);
    assert_eq!(setup.client.below("/q").len(), 2);
}

#[test]
fn printed_time_that_occurs_twice_leads_back() {
    let dir = tempfile::tempdir().unwrap();
    // The second 02:30 of 2020-10-25 in Berlin.
    write_queue(dir.path(), 1_603_589_400_000, 1);
    let in_berlin = |args: &[&str]| {
        let mut command = Command::new(binary("zk-server"));
        command.arg0("zk-backup").env("TZ", "CET-1CEST,M3.5.0,M10.5.0/3");
        command.arg("--from").arg(dir.path()).args(args);
        run(command, b"")
    };
    let history = in_berlin(&["history", "/q"]).success();
    let time = history.split(" 0x").next().unwrap();
    assert_eq!(time, "2020-10-25 02:30:00.000+01:00");
    assert_eq!(in_berlin(&["--at", time, "get", "/q"]).success(), "data\n");
    assert_refused(in_berlin(&["--at", "2020-10-25 02:30", "get", "/q"]), "occurs twice");
}
