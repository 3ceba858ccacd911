//! Operators' scripts other than `zkServer.sh start`, from an installation of its own: the other
//! commands of zkServer.sh, zkServer-initialize.sh, zkCleanup.sh, the toolkits, systemd's units,
//! logging.yaml.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: drives real processes")]

mod forms;
mod installed;
mod process_list;
mod share;
mod systemd;
mod without_kafka;

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::Command;

use harness::java_or_skip;
use harness::load::process::resident_kib;
use harness::proc::{Port, Process, binary, repo_root, run, skipped, wait_until};
use harness::zk::{ZkClient, current_snapshot_name, four_letter};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::{CreateRequest, PathWatchRequest};

use installed::{Installed, names};

#[test]
fn zkserver_sh_knows_all_its_commands() {
    let at = Installed::new("");
    let (code, output) = at.output("zkServer.sh version");
    assert_eq!(code, Some(0));
    // Number, day, time and zone, as Apache's: scripts take the number for a word of its own.
    let words: Vec<&str> = output.split_whitespace().collect();
    assert_eq!(words[..4], ["Apache", "ZooKeeper,", "version", "3.9.5"]);
    assert_eq!((words.len(), words[6]), (7, "UTC"), "{output}");
    let mut print = at.command("zkServer.sh print-cmd");
    print.env("SERVER_JVMFLAGS", "-Xmx1g -Djute.maxbuffer=777");
    let print = run(print, b"");
    assert_eq!(print.status.code(), Some(0));
    let output = print.stdout;
    assert!(output.contains(" \"-Xmx1g\" \"-Djute.maxbuffer=777\" "), "{output}");
    let logs = at.path("zookeeper/bin/../logs");
    for part in
        [at.path("zookeeper/bin/../lib/zk-server"), at.path("zookeeper/bin/../conf/zoo.cfg"), logs]
    {
        assert!(output.contains(&part.display().to_string()), "{output}");
    }
    // Java's script prints its usage, and that is no failure.
    let no_such = at.run("zkServer.sh");
    assert_eq!(no_such.status.code(), Some(0));
    for part in ["{start|start-foreground|stop|version|restart|status|print-cmd}", "--check "] {
        assert!(no_such.stderr.contains(part), "{}", no_such.stderr);
    }
    for line in ["--no-such start", "start --no-such"] {
        let refused = at.run(&format!("zkServer.sh {line}"));
        assert!(refused.stderr.contains("--no-such"), "{refused:?}");
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    }

    at.start();
    let first = at.pid();
    let restarted = at.run("zkServer.sh restart").success();
    assert_eq!(restarted, "Stopping zookeeper ... STOPPED\nStarting zookeeper ... STARTED\n");
    assert_ne!(at.pid(), first);
    wait_until("the second server to serve", || at.srvr().contains("Mode: standalone"));
    at.run("zkServer.sh stop").success();
}

/// Scripts read the configuration through the server: what it reads in `dataDir` is where they
/// look.
#[test]
fn scripts_read_zoo_cfg_as_the_server_does() {
    let at = Installed::new("");
    let cfg = at.path("zookeeper/conf/zoo.cfg");
    let data = at.path("data").display().to_string();
    let text = format!("dataDir {data}\nclientPort : {}\n", at.port.number());
    let wide = text.encode_utf16().flat_map(u16::to_le_bytes);
    for file in [
        text.clone().into_bytes(),
        [b"\xef\xbb\xbf", text.as_bytes()].concat(),
        [0xff, 0xfe].into_iter().chain(wide).collect(),
    ] {
        fs::write(&cfg, file).unwrap();
        let (_, output) = at.output("zkServer.sh stop");
        let expected = format!("(could not find file {data}/zookeeper_server.pid)\n");
        assert!(output.ends_with(&expected), "{output}");
        let (code, output) = at.output("zkServer.sh --check");
        assert_eq!(code, Some(0), "{output}");
        let expected = format!("\ndataDir={data} ({}, line 1)\n", cfg.display());
        assert!(
            output.contains(&expected.replace("zookeeper/conf", "zookeeper/bin/../conf")),
            "{output}"
        );
        assert!(!at.path("data").exists());
    }
    fs::write(&cfg, "clientPort=2181\n").unwrap();
    let refused = at.run("zkServer.sh --check");
    assert_eq!(refused.status.code(), Some(2));
    assert!(refused.stderr.contains("dataDir is not set"), "{refused:?}");
}

#[test]
fn starts_show_their_wait_for_a_misspelt_host_and_fail_after_a_minute() {
    // The C library asks no name server for a name with an empty label.
    let at = Installed::new("clientPortAddress=no..name");
    let of_broker = "zookeeper.connect=127.0.0.1:1\nlisteners=PLAINTEXT://no..name:9092";
    let of_node = "process.roles=controller\nnode.id=1\nlisteners=CONTROLLER://no..name:9093\n\
                   controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@no..name:9093";
    for (name, lines) in [("broker", of_broker), ("node", of_node)] {
        fs::write(at.path(name), format!("log.dirs=data\n{lines}")).unwrap();
    }

    let lines = [
        "zkServer.sh start",
        "zkServer.sh start-foreground",
        "../../kafka/bin/zookeeper-server-start.sh -daemon zookeeper/conf/zoo.cfg",
        "../../kafka/bin/kafka-server-start.sh -daemon broker",
        "../../kafka/bin/kafka-server-start.sh broker",
        "../../kafka/bin/kafka-server-start.sh node",
    ];
    let mut starts = Vec::new();
    for (index, line) in lines.into_iter().enumerate() {
        let mut command = at.command(line);
        command.current_dir(at.dir.path());
        let start = Process::spawn(line, command, &at.path(&format!("{index}.out")));
        wait_until(line, || start.log().contains("The start waits up to 60 s"));
        starts.push(start);
    }

    for mut start in starts {
        assert_eq!(start.wait().code(), Some(1));
        assert!(start.log().contains("after 60 s, no..name is not an address"), "{}", start.log());
    }
    assert!(!at.path("data").exists(), "a start has made a lock or a pid file");
}

#[test]
fn stop_scripts_end_a_start_that_waits_for_its_address() {
    let at = Installed::new("clientPortAddress=no..name");
    let of_broker =
        "log.dirs=data\nzookeeper.connect=127.0.0.1:1\nlisteners=PLAINTEXT://no..name:9092";
    fs::write(at.path("broker"), of_broker).unwrap();

    let of_kafka = |line: &str| format!("../../kafka/bin/{line}");
    let pairs = [
        ["zkServer.sh start", "zkServer.sh stop"].map(str::to_owned),
        ["zookeeper-server-start.sh -daemon zookeeper/conf/zoo.cfg", "zookeeper-server-stop.sh"]
            .map(of_kafka),
        ["kafka-server-start.sh -daemon broker", "kafka-server-stop.sh"].map(of_kafka),
        ["kafka-server-start.sh broker", "kafka-server-stop.sh"].map(of_kafka),
    ];
    for (index, [line, stop]) in pairs.iter().enumerate() {
        let mut command = at.command(line);
        command.current_dir(at.dir.path());
        let mut start = Process::spawn(line, command, &at.path(&format!("{index}.out")));
        wait_until(line, || start.log().contains("The start waits up to 60 s"));

        let output = at.run(stop).success();
        assert!(!output.contains("to stop"), "{line}: {output}");
        start.wait();
        assert!(!start.log().contains("after 60 s"), "{line}: {}", start.log());
        assert!(at.run(stop).stdout.contains("to stop"), "{line} has left a server");
    }
}

/// A terminal or a script in ISO-8859-1.
#[test]
fn an_argument_that_is_not_utf_8_is_refused_with_a_sentence() {
    use std::os::unix::ffi::OsStrExt;
    let word = std::ffi::OsStr::from_bytes(b"caf\xe9");
    for name in
        ["zk-server", "zk-cli", "zk-txnlog", "zk-snapshot", "zk-cleanup", "broker", "kafka-tools"]
    {
        let mut command = Command::new(binary(name));
        command.arg(word);
        let finished = run(command, b"");
        assert_eq!(finished.status.code(), Some(1), "{name}: {finished:?}");
        let expected = "the argument \"caf\\xE9\" is not UTF-8: ";
        assert!(finished.stderr.starts_with(expected), "{name}: {finished:?}");
    }
}

#[test]
fn zkserver_sh_heeds_its_environment() {
    let at = Installed::new("");
    let mut start = at.command("zkServer.sh start zoo.cfg");
    let flags = "-Dzookeeper.4lw.commands.whitelist=ruok,conf -Xmx1g -Djute.maxbuffer=777 \
                 -Dzookeeper.log.file=named-by-flag.log";
    start
        .env("ZOO_LOG_DIR", at.path("my/logs"))
        .env("ZOO_LOG_FILE", "mine.log")
        .env("ZOOPIDFILE", at.path("elsewhere.pid"))
        .env("SERVER_JVMFLAGS", flags)
        .env("JMXPORT", "9999")
        .env("ZOO_LOG4J_PROP", "WARN,ROLLINGFILE")
        .env("KAFKA_OPTS", "-Djute.maxbuffer=7777")
        .env("JVMFLAGS", "-Dzookeeper.maxCnxns=5 -XX:+UseG1GC");
    let started = run(start, b"");
    for name in ["JMXPORT", "ZOO_LOG4J_PROP"] {
        let warning = format!("{name} has no effect");
        assert!(started.stderr.contains(&warning), "{}", started.stderr);
    }
    started.success();
    assert!(at.path("elsewhere.pid").exists() && !at.path("data/zookeeper_server.pid").exists());
    wait_until("the server to serve", || four_letter(at.port.addr(), "ruok") == "imok");
    let log = fs::read_to_string(at.path("my/logs/named-by-flag.log")).unwrap();
    for note in ["-Xmx1g", "-XX:+UseG1GC"] {
        assert!(log.contains(note), "{note} is not noted in\n{log}");
    }
    let mut frame = 778_i32.to_be_bytes().to_vec();
    frame.resize(782, 0);
    let answer = harness::proc::exchange(at.port.addr(), &frame);
    assert_eq!(answer, b"", "a frame over jute.maxbuffer ends the connection");
    let mut stop = at.command("zkServer.sh stop");
    stop.env("ZOOPIDFILE", at.path("elsewhere.pid"));
    assert_eq!(run(stop, b"").success(), "Stopping zookeeper ... STOPPED\n");

    let mut missing = at.command("zkServer.sh start");
    missing.env("ZOO_DATADIR_AUTOCREATE_DISABLE", "1");
    fs::remove_dir_all(at.path("data")).unwrap();
    let missing = run(missing, b"");
    assert_eq!(missing.status.code(), Some(1));
    let data = at.path("data");
    let expected = format!(
        "ZooKeeper data directory is missing at {} fix the path or run initialize\n",
        data.display()
    );
    assert_eq!(missing.stdout, expected);
}

/// Class, line and message of `... [thread:Class@line] - message`.
fn taken_apart(line: &str) -> Option<(&str, u32, &str)> {
    let (_myid, line) = line.split_once("] - ")?;
    let (before, message) = line.split_once("] - ")?;
    let (_, place) = before.rsplit_once(" [")?;
    let (_thread, place) = place.split_once(':')?;
    let (class, number) = place.split_once('@')?;
    Some((class, number.parse().ok()?, message))
}

/// Users who watch a container see only the console. Test suites wait for these lines, and agents take each
/// apart.
#[test]
fn in_the_foreground_the_console_has_the_log() {
    let reserved = Port::reserve();
    let admin = reserved.number();
    let at = Installed::new(&format!("admin.enableServer=true\nadmin.serverPort={admin}"));
    let mut command = at.command("zkServer.sh start-foreground");
    // No user can create this folder, not even root.
    command.env("ZOO_LOG_DIR", "/proc/none/logs");
    let mut server = Process::spawn("zkServer.sh", command, &at.path("console"));
    for line in [
        format!("binding to port /127.0.0.1:{}", at.port.number()),
        format!("Started AdminServer on address 0.0.0.0, port {admin} "),
        "PrepRequestProcessor (sid:0) started".to_owned(),
    ] {
        wait_until(&line, || server.log().contains(&line));
    }
    assert_eq!(server.stop().code(), Some(0));
    let log = server.log();
    let lines: Vec<_> = log.lines().filter_map(taken_apart).collect();
    assert!(lines.len() > 20, "{log}");
    let binding = lines.iter().find(|(.., message)| message.starts_with("binding"));
    assert_eq!(binding.unwrap().0, "NIOServerCnxnFactory");
}

#[test]
fn zkserver_sh_names_what_it_cannot_write_or_read() {
    let at = Installed::new("");
    let conf = at.path("zookeeper/conf");
    let cfg = conf.join("zoo.cfg");
    // No user can create a folder in a file, not even root.
    let mut start = at.command("zkServer.sh start");
    start.env("ZOOPIDFILE", cfg.join("its.pid"));
    let finished = run(start, b"");
    assert_eq!(finished.status.code(), Some(1));
    let end = "Starting zookeeper ... FAILED TO WRITE PID\n";
    assert!(finished.stdout.ends_with(end), "{}", finished.stdout);
    let lines: Vec<&str> = finished.stderr.lines().skip(1).collect();
    let [line] = lines[..] else {
        panic!("one sentence after the file's name: {}", finished.stderr);
    };
    let file = cfg.display();
    let why = format!("{file} is no folder: set ZOOPIDFILE to another file");
    assert_eq!(line, format!("cannot write {file}/its.pid: {why}"));

    fs::rename(&cfg, at.path("kept.cfg")).unwrap();
    let sample = conf.join("zoo_sample.cfg");
    let check = |what: &str| {
        let error = at.run("zkServer.sh start").stderr;
        assert!(error.contains(" cannot be read; "), "{error}");
        assert_eq!(error.contains("zoo_sample.cfg"), what == "copy", "{error}");
    };
    if sample.exists() {
        check("copy");
        fs::remove_file(&sample).unwrap();
    }
    check("name");
}

/// `kill` of another user's process fails: Apache's script prints STOPPED all the same.
#[test]
fn another_users_server_is_not_reported_as_stopped() {
    if fs::metadata("/proc/self").unwrap().uid() != 0 {
        return skipped("only root can take another user's part");
    }
    let at = Installed::new("");
    fs::set_permissions(at.dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
    at.start();
    let as_nobody = |script: &str, argument: &str| {
        let mut command = Command::new("setpriv");
        command.args(["--reuid=65534", "--regid=65534", "--clear-groups"]);
        command.arg(at.path(script)).arg(argument).current_dir("/");
        command.env("LOG_DIR", "/tmp");
        run(command, b"")
    };
    let pid = at.pid();
    let finished = as_nobody("zookeeper/bin/zkServer.sh", "stop");
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    assert_eq!(finished.stdout, "Stopping zookeeper ... FAILED TO STOP\n");
    let owner = format!("process {pid} belongs to root: stop it as that user, or with sudo\n");
    assert!(finished.stderr.ends_with(&owner), "{finished:?}");
    let finished = as_nobody("zookeeper/bin/zkServer.sh", "start");
    let running = format!("already running as process {pid}.\n");
    assert!(finished.stdout.ends_with(&running), "{finished:?}");
    assert_eq!(at.pid(), pid);
    at.run("zkServer.sh stop").success();

    let mut server = Command::new(at.path("kafka/libs/zk-server"));
    server.arg(at.path("zookeeper/conf/zoo.cfg"));
    let mut server = Process::spawn("a server", server, &at.path("server.log"));
    wait_until("it to serve", || at.srvr().contains("Mode: "));
    let finished = as_nobody("kafka/bin/zookeeper-server-stop.sh", "");
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    assert!(finished.stderr.contains(" belongs to root: "), "{finished:?}");
    server.stop();
    let finished = as_nobody("kafka/bin/zookeeper-server-stop.sh", "");
    assert_eq!(finished.stdout, "No zookeeper server to stop\n");
}

#[test]
fn zkserver_sh_start_foreground_stays_and_ends_with_its_server() {
    let at = Installed::new("");
    let command = at.command("zkServer.sh start-foreground");
    let mut server = Process::spawn("zkServer.sh", command, &at.path("out"));
    wait_until("the server to serve", || {
        server.assert_running();
        at.srvr().contains("Mode: standalone")
    });
    // systemd's unit counts on it: the script has become the server.
    let name = fs::read_to_string(format!("/proc/{}/comm", server.pid())).unwrap();
    assert_eq!(name, "zk-server\n");
    assert_eq!(server.stop().code(), Some(0));
}

/// Memory of many large replies is returned to the system: left alone, the C library keeps it.
#[test]
fn memory_is_given_back() {
    let at = Installed::new("maxClientCnxns=0");
    at.start();
    let connect = || ZkClient::connect(at.port.addr(), 20_000).unwrap();
    // Replies share the data of a znode, but each has its own list of children.
    let path = format!("/{}", "n".repeat(900_000));
    let child = CreateRequest { path: &path, data: None, acl: vec![Acl::OPEN], flags: 0 };
    connect().must(OpCode::Create, &child);
    let read = PathWatchRequest { path: "/", watch: false };
    // The library learns from what is freed.
    connect().must(OpCode::GetChildren, &read);
    let megabytes = || resident_kib(at.pid() as u32).unwrap() / 1024;
    let mut silent = Vec::new();
    wait_until("replies to wait for clients that do not read", || {
        let mut client = connect();
        for _ in 0..10 {
            client.send(OpCode::GetChildren, &read.to_vec());
        }
        silent.push(client);
        megabytes() > 100
    });
    drop(silent);
    wait_until("their memory to be given back", || megabytes() < 50);
}

#[test]
fn zkserver_sh_stop_says_what_is_true() {
    let at = Installed::new("");
    at.start();
    let pid = at.pid();
    // it dies, and leaves its file
    kill(Pid::from_raw(pid), Signal::SIGKILL).unwrap();
    wait_until("its end", || at.srvr().is_empty());
    let file = at.path("data/zookeeper_server.pid");
    let none = format!("no zookeeper to stop (process {pid} of {} has ended)\n", file.display());
    let (code, output) = at.output("zkServer.sh stop");
    assert_eq!((code, output), (Some(0), format!("Stopping zookeeper ... {none}")));
    assert!(!file.exists());
}

/// After a reboot, say.
#[test]
fn the_number_in_an_old_pid_file_may_be_another_servers() {
    let (at, other) = (Installed::new(""), Installed::new(""));
    other.start();
    let file = at.path("data/zookeeper_server.pid");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, other.pid().to_string()).unwrap();
    let (code, output) = at.output("zkServer.sh stop");
    assert_eq!(code, Some(0));
    assert!(output.contains("no zookeeper to stop"), "{output}");
    assert!(other.srvr().contains("Mode: "));
    fs::write(&file, other.pid().to_string()).unwrap();
    at.start();
    assert_ne!(at.pid(), other.pid());
    at.run("zkServer.sh stop").success();
    assert!(at.srvr().is_empty() && other.srvr().contains("Mode: "));
    other.run("zkServer.sh stop").success();
}

#[test]
fn zkserver_initialize_makes_what_a_first_start_needs() {
    let at = Installed::new("db.autocreate=false");
    let (code, output) = at.output("zkServer-initialize.sh --myid=3");
    assert_eq!((code, output.as_str()), (Some(0), "Using myid of 3\n"));
    assert_eq!(fs::read_to_string(at.path("data/myid")).unwrap(), "3\n");
    let folders = ["data/version-2", "logs-of-transactions/version-2"];
    assert!(folders.iter().all(|folder| at.path(folder).is_dir()));
    let (code, output) = at.output("zkServer-initialize.sh");
    assert_eq!(code, Some(1));
    let exists = format!(
        "ZooKeeper data directory already exists at {} (or use --force to force re-initialization)\n",
        at.path("data").display()
    );
    assert_eq!(output, exists);
    // The marker lets the server begin with an empty tree, once.
    at.start();
    at.fill(3);
    assert!(!at.path("data/initialize").exists());
    assert!(at.files("data").contains(&"snapshot.0".to_owned()));
    let (code, output) = at.output("zkServer-initialize.sh --force");
    assert!(code == Some(1) && output.contains("A running server uses"), "{output}");
    assert!(at.files("data").contains(&"snapshot.0".to_owned()));
    at.run("zkServer.sh stop").success();
    let (code, output) = at.output("zkServer-initialize.sh --force");
    assert_eq!(code, Some(0));
    assert!(output.starts_with("Force enabled, data/txnlog directories will be re-initialized\n"));
    assert!(output.contains("No myid provided"), "{output}");
    assert_eq!((at.files("data"), at.files("logs-of-transactions")), (vec![], vec![]));
    assert!(!at.path("data/myid").exists());
    // Without the marker there is nothing that a server alone could serve.
    fs::remove_file(at.path("data/initialize")).unwrap();
    let refused = at.run("zkServer.sh start");
    assert_eq!(refused.status.code(), Some(1));
    for part in ["db.autocreate=false", "data/initialize"] {
        assert!(refused.stderr.contains(part), "{}", refused.stderr);
    }
    for wrong in ["--what", "-h", "--myid"] {
        let (code, output) = at.output(&format!("zkServer-initialize.sh {wrong}"));
        assert_eq!(code, Some(1));
        assert!(output.contains("--configfile="), "{output}");
    }
}

/// Snapshots and logs, one snapshot at a time.
fn many_files(at: &Installed) {
    at.start();
    wait_until("eight snapshots", || {
        at.fill(10);
        at.files("data").len() >= 8
    });
}

#[test]
fn zkcleanup_removes_what_javas_does() {
    let java = java_or_skip!();
    let at = Installed::new("snapCount=10");
    many_files(&at);
    // A copy for Java: of a server that stands still.
    at.run("zkServer.sh stop").success();
    for folder in ["data", "logs-of-transactions"] {
        let to = at.path("java").join(folder).join("version-2");
        fs::create_dir_all(&to).unwrap();
        for name in at.files(folder) {
            fs::copy(at.path(folder).join("version-2").join(&name), to.join(&name)).unwrap();
        }
    }
    at.start();
    let snapshot = current_snapshot_name(at.port.addr());
    wait_until("the snapshot of the start", || at.files("data").contains(&snapshot));
    let of_java = |folder: &str| at.path("java").join(folder).display().to_string();
    let arguments = [of_java("logs-of-transactions"), of_java("data"), "-n".into(), "4".into()];
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let purge = "org.apache.zookeeper.server.PurgeTxnLog";
    let javas = java.tool("zookeeper-3.9.5", purge, &arguments, "").success();
    // The server runs meanwhile; its start may have written one more snapshot.
    let before = at.files("data").len() - names(&at.path("java/data/version-2")).len();
    let output = at.run("zkCleanup.sh -n 4").success();
    let removed = |text: &str| {
        let lines = text.lines().filter(|line| line.starts_with("Removing file: "));
        let mut names: Vec<String> =
            lines.map(|line| line.rsplit('/').next().unwrap().to_owned()).collect();
        names.sort();
        names
    };
    assert!(before > 0 && !removed(&output).is_empty(), "{output}");
    for name in removed(&javas) {
        assert!(removed(&output).contains(&name), "Java removes {name}\n{output}");
    }
    assert_eq!(at.files("data").len(), 4, "{:?}", at.files("data"));
    let kept = names(&at.path("java/logs-of-transactions/version-2"));
    assert!(at.files("logs-of-transactions").len() <= kept.len() + 1);
    at.fill(1);
    let nodes = at.srvr();
    at.run("zkServer.sh stop").success();
    at.start();
    let count = |text: &str| {
        let line = text.lines().find(|line| line.starts_with("Node count"));
        line.map(str::to_owned)
    };
    assert_eq!(count(&at.srvr()), count(&nodes));
    for wrong in ["zkCleanup.sh", "zkCleanup.sh -n 2", "zkCleanup.sh -n x"] {
        let (code, output) = at.output(wrong);
        assert_eq!(code, Some(1));
        assert!(output.starts_with("Usage:\nPurgeTxnLog "), "{output}");
    }
}

#[test]
fn the_toolkits_scripts_print_files() {
    let at = Installed::new("");
    at.start();
    at.fill(2);
    at.run("zkServer.sh stop").success();
    let log = at.path("logs-of-transactions/version-2/log.1");
    let output = at.run(&format!("zkTxnLogToolkit.sh -d {}", log.display())).success();
    assert!(
        output
            .starts_with("ZooKeeper Transactional Log File with dbid 0 txnlog format version 2\n")
    );
    assert!(output.contains("create /n-0000000001,"), "{output}");
    let snapshot = at.path("data/version-2/snapshot.0");
    let output = at.run(&format!("zkSnapShotToolkit.sh {}", snapshot.display())).success();
    assert!(output.contains("/zookeeper/quota\n  cZxid = 0x"), "{output}");
    assert_eq!(at.run("zkTxnLogToolkit.sh /no/such/file").status.code(), Some(1));
}

#[test]
fn out_file_has_the_whole_log_for_agents() {
    let at = Installed::new("");
    at.start();
    let logs = at.path("zookeeper/logs");
    let out = names(&logs).into_iter().find(|name| name.ends_with(".out"));
    let out = logs.join(out.unwrap());
    at.srvr();
    wait_until("the line of a request", || {
        let log = fs::read_to_string(&out).unwrap();
        let mut lines = log.lines().filter_map(taken_apart);
        lines.any(|(.., message)| message.starts_with("Processing srvr"))
    });
    at.run("zkServer.sh stop").success();
}

#[test]
fn logs_follow_logging_yaml() {
    let at = Installed::new("");
    let yaml = at.path("zookeeper/conf/logging.yaml");
    let text = "level: warn\nlevels:\n  zk_server::net: debug\n  startup: info\nconsole: off\nmax_size: 2KB\nmax_files: 2\n";
    fs::write(&yaml, text).unwrap();
    let logs = || names(&at.path("zookeeper/logs"));
    at.start();
    let ends = |end: &str| logs().iter().any(|name| name.ends_with(end));
    wait_until("the log to be rotated twice", || {
        at.srvr();
        ends(".log.2")
    });
    for _ in 0..100 {
        at.srvr();
    }
    at.run("zkServer.sh stop").success();
    assert!(ends(".out") && ends(".log") && ends(".log.1") && !ends(".log.3"), "{:?}", logs());
    for name in logs() {
        assert!(name.starts_with("zookeeper-") && name.contains("-server-"), "{name}");
        let text = fs::read_to_string(at.path("zookeeper/logs").join(&name)).unwrap();
        assert!(text.len() <= 2048, "{name} has {} bytes", text.len());
        assert!(name.ends_with(".out") == text.is_empty(), "{name}: {text}");
        assert!(!text.contains("Server environment:"), "level: warn\n{text}");
    }
    fs::write(&yaml, "level: loud\n").unwrap();
    let refused = at.run("zkServer.sh start");
    assert_eq!(refused.status.code(), Some(1));
    let why = format!(
        "{}, line 1: level: loud is not a level",
        at.path("zookeeper/conf/logging.yaml").display()
    );
    assert!(refused.stderr.replace("bin/../", "").contains(&why), "{}", refused.stderr);
}

/// Also where no zoo.cfg is yet. None does anything else.
#[test]
fn every_script_says_how_it_is_used() {
    let at = Installed::new("");
    fs::remove_file(at.path("zookeeper/conf/zoo.cfg")).unwrap();
    for folder in ["zookeeper/bin", "kafka/bin"] {
        // Those that others read, zkEnv.sh and kafka-env.sh, are never run.
        let run_by_users = |name: &String| name.ends_with(".sh") && !name.ends_with("nv.sh");
        for script in names(&at.path(folder)).into_iter().filter(run_by_users) {
            let mut help = Command::new(at.path(folder).join(&script));
            help.arg("--help");
            let finished = run(help, b"");
            let text = format!("{}{}", finished.stdout, finished.stderr).to_lowercase();
            let told = ["usage", "options:", "-server host:port"];
            assert!(told.iter().any(|told| text.contains(told)), "{script}: {text}");
        }
    }
}

/// Over an installation of Apache's: its scripts are kept once, with the tools that we have none for, and
/// its configuration counts.
#[test]
fn an_installation_of_apaches_is_kept() {
    let at = Installed::new("");
    let over = at.path("over");
    for (file, text) in [
        ("zookeeper/bin/zkServer.sh", "ZOOMAIN=org.apache.zookeeper.server.quorum.QuorumPeerMain"),
        ("zookeeper/conf/zoo_sample.cfg", "clientPort=1"),
        ("kafka/bin/kafka-run-class.sh", "#!/bin/sh\n# CLASSPATH\necho \"theirs: $*\""),
        ("kafka/bin/kafka-topics.sh", "theirs"),
        ("kafka/config/server.properties", "broker.id=7"),
    ] {
        let path = over.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let install = || {
        let mut install = Command::new(repo_root().join("scripts/install.sh"));
        install.arg("--prefix").arg(&over);
        install.arg("--binaries").arg(binary("zk-server").parent().unwrap());
        run(install, b"").success()
    };
    let kept = format!("kept in {}/kafka/bin.apache.", over.display());
    let advice = "copy conf/zoo_sample.cfg";
    let first = install();
    assert!(first.contains(&kept) && first.contains(advice), "{first}");

    fs::write(over.join("zookeeper/conf/zoo.cfg"), "clientPort=2").unwrap();
    let second = install();
    assert!(!second.contains(&kept), "the second time they are ours");
    assert!(!second.contains(advice), "that would overwrite zoo.cfg");

    let text = |file: &str| fs::read_to_string(over.join(file)).unwrap();
    assert_eq!(text("kafka/bin.apache/kafka-topics.sh"), "theirs");
    let class = |class: &str| {
        let mut command = Command::new(over.join("kafka/bin/kafka-run-class.sh"));
        run(
            {
                command.args(["-name", "x", class, "--version"]);
                command
            },
            b"",
        )
        .stdout
    };
    assert_eq!(class("kafka.tools.GetOffsetShell"), "3.9.2\n");
    assert_eq!(class("kafka.tools.JmxTool"), "theirs: -name x kafka.tools.JmxTool --version\n");
    assert!(text("kafka/bin/kafka-topics.sh").contains("kafka-env.sh"));
    assert!(text("zookeeper/bin.apache/zkServer.sh").contains("QuorumPeerMain"));
    assert!(!text("zookeeper/bin/zkServer.sh").contains("QuorumPeerMain"));
    assert_eq!(text("zookeeper/conf/zoo_sample.cfg"), "clientPort=1");
    assert_eq!(text("kafka/config/server.properties"), "broker.id=7");
}
