//! Our zkCli against Java's: the same script gives the same output, on every server.
//!
//! Both read `scenarios/zkcli-100.txt` from a pipe, each from a new server that they have for
//! themselves; times, session ids and the program's own version are masked. Events are printed
//! by a thread of their own in Java, so they are compared among themselves.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::process::Command;

use harness::broker::BrokerConfig;
use harness::java_or_skip;
use harness::peers::{Java, recorded, with_apache};
use harness::proc::{Dark, Finished, binary, repo_root, run};
use harness::zk::{ZkConfig, ZkServer};

const PEER: &str = "zookeeper-3.10.0";

/// Starts Apache's server of that version, or ours.
fn start(apaches: Option<(Java, &str)>) -> (tempfile::TempDir, ZkServer) {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path())
        .property("zookeeper.extendedTypesEnabled", "true")
        .property("zookeeper.enforceQuota", "true");
    let server = match apaches {
        None => config.start_ours(),
        Some((java, version)) => config.start_java(java, version),
    };
    (dir, server)
}

fn java_cli(java: Java, args: &[&str], stdin: &str) -> Finished {
    let options = ["-Dpeer.log=OFF", "-Dorg.jline.terminal.dumb=true"];
    let mut command = java.command(PEER, &options, "org.apache.zookeeper.ZooKeeperMain");
    command.args(args);
    run(command, stdin.as_bytes())
}

fn our_cli(args: &[&str], stdin: &str) -> Finished {
    let mut command = Command::new(binary("zk-cli"));
    command.args(args).env_remove("CLIENT_JVMFLAGS").env_remove("JVMFLAGS");
    run(command, stdin.as_bytes())
}

const CLOSED: &str = "WatchedEvent state:Closed ";

/// Output of a program, without the parts that may differ.
#[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
struct Printed {
    lines: Vec<String>,
    events: Vec<String>,
    /// Whether the program printed the end of its session. Java's prints that on a thread for which it does
    /// not wait when it ends.
    closed: bool,
    errors: Vec<String>,
    code: Option<i32>,
}

fn mask(line: &str, connect: &str) -> String {
    let line = line.replace(connect, "HOST").replace("(CONNECTING)", "(CONNECTED)");
    let value = line.split_once("] ").map_or(line.as_str(), |(_, value)| value);
    for (start, masked) in
        [("ctime = ", "TIME"), ("mtime = ", "TIME"), ("ZooKeeper CLI version: ", "VERSION")]
    {
        if value.starts_with(start) && !value.contains("1970") {
            return line.replace(value, &format!("{start}{masked}"));
        }
    }
    match value.strip_prefix("ephemeralOwner = 0x") {
        // Marks of containers and TTLs begin with 80 and ff.
        Some(id) if id.len() > 12 && !id.starts_with("ff") && !id.starts_with("80") => {
            line.replace(id, "SESSION")
        }
        _ => line,
    }
}

fn printed(finished: &Finished, connect: &str) -> Printed {
    let mut printed = Printed { code: finished.status.code(), ..Printed::default() };
    let mut text = finished.stdout.replace("\nWATCHER::\n", "");
    // An event is an empty line and what happened, wherever the output had come to.
    while let Some(at) = text.find("\nWatchedEvent ") {
        let end = text[at + 1..].find('\n').map_or(text.len(), |end| at + 1 + end + 1);
        printed.events.push(text[at..end].trim().to_owned());
        text.replace_range(at..end, "");
    }
    let last = printed.events.last();
    printed.closed = last.is_some_and(|last| last.starts_with(CLOSED));
    if printed.closed {
        printed.events.pop();
    }
    // Until 3.10 it stood at the end of the input, too.
    let text = text.replace("JLine support is disabled", "");
    // Commands that print nothing leave their prompts on one line.
    let text = text.replace("[zk: ", "\n[zk: ").replace(") ", ")\n");
    printed.lines = text.lines().map(|line| mask(line, connect)).collect();
    // whoami lists a set.
    let mut rest = printed.lines.as_mut_slice();
    while let Some(at) = rest.iter().position(|line| line.ends_with("Auth scheme: User")) {
        rest = &mut rest[at + 1..];
        let users = rest.iter().take_while(|line| !line.is_empty()).count();
        rest[..users].sort();
    }
    let jline = |line: &&str| !line.contains("org.jline") && !line.contains("dumb terminal");
    printed.errors = finished.stderr.lines().filter(jline).map(str::to_owned).collect();
    printed
}

/// Shows the first differences with what stands around them.
fn assert_same(what: &str, ours: &[String], javas: &[String]) {
    let first = ours.iter().zip(javas).position(|(a, b)| a != b);
    let first = first.or((ours.len() != javas.len()).then(|| ours.len().min(javas.len())));
    if let Some(at) = first {
        let from = at.saturating_sub(3);
        let show = |lines: &[String]| {
            let end = lines.len().min(at + 6);
            lines[from.min(end)..end].join("\n")
        };
        panic!(
            "{what}, line {at}\n---- Java ----\n{}\n---- ours ----\n{}",
            show(javas),
            show(ours)
        );
    }
}

fn compare(ours: &Printed, javas: &Printed, what: &str) {
    assert_same(&format!("{what}: stdout"), &ours.lines, &javas.lines);
    assert_same(&format!("{what}: stderr"), &ours.errors, &javas.errors);
    assert_same(&format!("{what}: events"), &ours.events, &javas.events);
    assert_eq!(ours.code, javas.code, "{what}: exit code");
}

/// One difference is intended. The script has commands that fail, but Java's status is that of the last command alone.
fn compare_script(ours: Printed, javas: &Printed) {
    assert_eq!((ours.code, javas.code), (Some(1), Some(0)));
    compare(&Printed { code: javas.code, ..ours }, javas, "our zkCli");
}

fn script(version: &str) -> String {
    let file = repo_root().join("integration-tests/scenarios/zkcli-100.txt");
    let text = std::fs::read_to_string(file).unwrap();
    // 3.6 closes a connection that sends an unknown operation.
    let known = |line: &&str| version != "3.6.2" || *line != "whoami";
    text.lines().filter(known).map(|line| format!("{line}\n")).collect()
}

/// Output of Java's zkCli on a new server.
fn by_java(java: Java, version: Option<&str>, script: &str) -> Printed {
    let (_dir, server) = start(version.map(|version| (java, version)));
    let connect = server.connect_string();
    printed(&java_cli(java, &["-server", &connect], script), &connect)
}

/// Output of our zkCli on a new server.
fn by_ours(apaches: Option<(Java, &str)>, script: &str) -> Printed {
    let (_dir, server) = start(apaches);
    let connect = server.connect_string();
    printed(&our_cli(&["-server", &connect], script), &connect)
}

/// Java's zkCli on Java's server, ours on another one of that kind.
fn same_script(version: &str) {
    let java = java_or_skip!();
    let script = script(version);
    let javas = by_java(java, Some(version), &script);
    compare_script(by_ours(Some((java, version)), &script), &javas);
}

#[test]
#[ignore = "a further server for script_prints_the_same_on_our_server"]
fn script_prints_the_same_on_java_3_10() {
    same_script("3.10.0");
}

#[test]
#[ignore = "a further server for script_prints_the_same_on_our_server"]
fn script_prints_the_same_on_java_3_6() {
    same_script("3.6.2");
}

/// Both programs print on our server what Java's prints on Java's.
#[test]
fn script_prints_the_same_on_our_server() {
    let script = script("3.10.0");
    assert!(script.lines().count() >= 100);
    let javas =
        recorded("script-zkcli-3.10.0", &script, |java| by_java(java, Some("3.10.0"), &script));
    compare_script(by_ours(None, &script), &javas);
    let crossed = by_java(java_or_skip!(), None, &script);
    compare(&crossed, &javas, "Java's zkCli on our server");
}

#[test]
fn odd_input_prints_the_same() {
    let file = repo_root().join("integration-tests/scenarios/zkcli-odd.txt");
    let script = std::fs::read_to_string(file).unwrap();
    let javas =
        recorded("odd-input-zkcli-3.10.0", &script, |java| by_java(java, Some("3.10.0"), &script));
    // An intended difference: ours refuses the word that Java's drops.
    let ours = by_ours(None, &script.replace("set /a two words", "set /a two"));
    compare(&ours, &javas, "our zkCli");
    assert!(ours.closed, "the end of its session");
}

#[test]
fn single_commands_print_and_exit_the_same() {
    with_apache("single-commands-zkcli-3.10.0", |apache| {
        let (_dir, server) = start(apache.live().map(|&java| (java, "3.10.0")));
        let connect = server.connect_string();
        let chroot = format!("{connect}/chroot");
        for args in [
            &["-server", &connect, "create", "/chroot", "two words"][..],
            &["-server", &connect, "get", "/chroot"],
            &["-server", &connect, "-waitforconnection", "ls", "-R", "/"],
            &["-server", &chroot, "get", "/"],
            &["-server", &connect, "ls", "/nonode"],
            &["-server", &connect, "history"],
            &["-server", &connect, "nosuch"],
            &["-server", &connect, "-r", "-timeout", "5000", "stat"],
        ] {
            let question = args.join(" ").replace(&connect, "HOST");
            let javas =
                apache.answer(&question, |&java| printed(&java_cli(java, args, ""), &connect));
            if args.contains(&"create") {
                our_cli(&["-server", &connect, "delete", "/chroot"], "");
            }
            let mut ours = printed(&our_cli(args, ""), &connect);
            // Java prints them on another thread, which a quick command does not wait for. Some ask no server, and end
            // before or after the session stands.
            if javas.events.is_empty() || args.contains(&"history") || args.contains(&"nosuch") {
                ours.events.clone_from(&javas.events);
            }
            compare(&ours, &javas, &args.join(" "));
        }
    });
}

#[test]
fn a_server_that_is_not_there_fails_the_command() {
    let port = harness::proc::Port::reserve();
    let connect = port.addr().to_string();
    let failed = our_cli(&["-server", &connect, "ls", "/"], "");
    assert_eq!(failed.status.code(), Some(1));
    let refused = "Connection refused (os error 111)";
    assert_eq!(
        failed.stderr,
        format!("KeeperErrorCode = ConnectionLoss for /\n{connect}: {refused}\n")
    );
    let args = ["-server", &connect, "-waitforconnection", "-timeout", "300", "ls", "/"];
    let failed = our_cli(&args, "");
    assert_eq!(failed.status.code(), Some(1));
    assert!(failed.stderr.contains("ConnectionLoss"), "{}", failed.stderr);
}

/// A machine that is gone, and one whose server is: the command goes to the third.
#[test]
fn the_next_server_is_tried() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(dir.path()).start_ours();
    let (dark, dead) = (Dark::new(), harness::proc::Port::reserve());
    let servers = format!("{},{},{}", dark.addr(), dead.addr(), server.connect_string());
    // The order differs each time. A wait for the dark machine's third of this timeout would outlast the test.
    for _ in 0..6 {
        let listed =
            our_cli(&["-server", &servers, "-timeout", "1800000", "ls", "/"], "").success();
        assert!(listed.ends_with("[zookeeper]\n"), "{listed}");
    }
    let dark = dark.addr().to_string();
    let failed = our_cli(&["-server", &dark, "-timeout", "4000", "ls", "/"], "");
    assert_eq!(failed.status.code(), Some(1));
    let why = format!("{dark} has not answered yet");
    assert!(
        failed.stderr.starts_with(&why) || failed.stderr.contains("no answer in time"),
        "{}",
        failed.stderr
    );
}

/// 9092 is soon written for 2181.
#[test]
fn a_port_of_kafka_is_reported_as_no_zookeeper() {
    let dir = tempfile::tempdir().unwrap();
    let zk = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = BrokerConfig::new(dir.path(), 0, &zk.addr().to_string(), &[]);
    let _running = broker.start();
    let server = broker.bootstrap();
    let failed = our_cli(&["-server", &server, "-timeout", "1000", "ls", "/"], "");
    assert_eq!(failed.status.code(), Some(1));
    let why = "no answer in time before there was a session: it is no ZooKeeper, or has no quorum, or has TLS on \
               this port";
    assert_eq!(failed.stderr, format!("KeeperErrorCode = ConnectionLoss for /\n{server}: {why}\n"));
}

/// Command names of 3.4 and 3.5 that later versions lack.
#[test]
fn old_names_of_commands_do_what_they_did() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(dir.path()).start_ours();
    let connect = server.connect_string();
    let run_command = |arguments: &[&str]| {
        let args = [&["-server", &connect], arguments].concat();
        let finished = our_cli(&args, "");
        assert_eq!(finished.status.code(), Some(0), "{finished:?}");
        (finished.stdout, finished.stderr)
    };
    run_command(&["create", "/a", "x"]);
    run_command(&["create", "/a/b", "x"]);
    let (out, err) = run_command(&["ls2", "/a"]);
    assert!(out.contains("\n[b]\ncZxid = 0x2\n") && out.contains("\nnumChildren = 1\n"), "{out}");
    let expected = "'ls2' has been deprecated. Please use 'ls [-s] path' instead.\n";
    assert_eq!(err, expected);
    let (_, err) = run_command(&["rmr", "/a"]);
    let expected = "The command 'rmr' has been deprecated. Please use 'deleteall' instead.\n";
    assert_eq!(err, expected);
    let (out, _) = run_command(&["ls", "/"]);
    assert!(out.ends_with("[zookeeper]\n"), "{out}");
}

/// Kafka ships no JLine: scripts pipe commands into its shell and take the lines that are answers.
#[test]
fn piped_commands_of_kafkas_shell_get_no_prompts() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(dir.path()).start_ours();
    let connect = server.connect_string();
    let commands = "create /a x\nls /\nget /a\nset /a \\y\nget /a\ndelete /a";
    let ours = our_cli(&["-noprompt", "-server", &connect], commands);
    let lines = |finished: &Finished| -> Vec<String> {
        let lines = printed(finished, &connect).lines.into_iter();
        lines.filter(|line| !line.is_empty()).collect()
    };
    assert!(lines(&ours).contains(&"[a, zookeeper]".to_owned()), "{ours:?}");
    let javas = recorded("pipe-zookeeper-shell-3.9.2", commands, |java| {
        let class = "org.apache.zookeeper.ZooKeeperMain";
        let mut command = java.command("kafka-3.9.2", &["-Dpeer.log=OFF"], class);
        command.args(["-server", &connect]);
        let finished = run(command, commands.as_bytes());
        (lines(&finished), finished.status.code())
    });
    assert_eq!((lines(&ours), ours.status.code()), javas);
}

/// A path may have such characters, and a command has none.
#[test]
fn pasted_characters_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(dir.path()).start_ours();
    let connect = server.connect_string();
    let commands =
        "ls\u{a0}/\ncreate /a\u{200b} \u{201c}x\u{201d}\nget /a\u{200b}\nls \u{2013}R /\n";
    let finished = our_cli(&["-noprompt", "-server", &connect], commands);
    for part in [
        "a no-break space (U+00A0) as its character 3",
        "a character that cannot be seen (U+200B) as its character 3",
        "a long dash (U+2013)",
    ] {
        assert!(finished.stderr.contains(part), "{part}: {finished:?}");
    }
    let data = "\n\u{201c}x\u{201d}\n";
    assert!(finished.stdout.contains(data), "{}", finished.stdout);
}

#[test]
fn path_with_a_pasted_blank_is_created_only_in_quotes() {
    let (_dir, server) = start(None);
    let commands = "create /a\u{a0}x\ncreate -e /b\u{202f}x\ncreate '/c\u{a0}x'\nls /\n";
    let finished = our_cli(&["-noprompt", "-server", &server.connect_string()], commands);
    assert_eq!(finished.stderr.matches("nothing was created").count(), 2);
    assert!(finished.stdout.contains("[c\u{a0}x, zookeeper]"), "{finished:?}");
}

#[test]
fn argument_with_an_unusual_blank_is_a_path() {
    let (_dir, server) = start(None);
    let finished =
        our_cli(&["-server", &server.connect_string(), "create", "/a\u{3000}b", "x"], "");
    assert!(finished.stderr.contains("Created /a\u{3000}b"), "{finished:?}");
}

#[test]
fn version_as_the_last_word_is_compared() {
    let (_dir, server) = start(None);
    let commands = "create /a old\ncreate /b\ndelete /a 5\nset /a new 5\nsetAcl /a world:anyone:r 5\ndelete /a /b\n\
                    delete /b 0\nget /a\nls /\n";
    let finished = our_cli(&["-noprompt", "-server", &server.connect_string()], commands);
    let refusals = finished.stderr.matches("version No is not valid : /a");
    assert_eq!(refusals.count(), 3, "{finished:?}");
    assert!(finished.stderr.contains("delete takes one path"), "{finished:?}");
    assert!(finished.stdout.contains("old\n[a, zookeeper]"), "{finished:?}");
}
