//! Logins to ZooKeeper with Kerberos: clients and servers, ours and Apache's.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: writes its files, starts programs"
)]

use std::assert_matches;
use std::path::Path;
use std::process::Command;

use harness::java_or_skip;
use harness::kdc::{Kdc, REALM};
use harness::proc::{Finished, binary, run, wait_until};
use harness::zk::Kind::{Java, Ours};
use harness::zk::{
    Ensemble, Load, RawConn, Received, ZkConfig, ZkServer, check, frame, plain_connect,
};
use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::request::ConnectRequest;
use proto::zk::response::ReplyHeader;
use proto::zk::{ErrorCode, OpCode};

const SERVER: &str = "zookeeper/localhost";

fn config(dir: &Path, kdc: &Kdc, module: &str) -> ZkConfig {
    let [(jaas, file), (krb5, path)] = kdc.properties("server", &format!("Server {{ {module} }};"));
    ZkConfig::new(dir)
        .line("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
        .property(jaas, &file)
        .property(krb5, &path)
}

fn client(kdc: &Kdc, name: &str, module: &str) -> String {
    kdc.options(name, &format!("Client {{ {module} }};"))
}

fn zkcli(server: &ZkServer, options: &str, command: &[&str]) -> Finished {
    let mut program = Command::new(binary("zk-cli"));
    program.env_remove("JVMFLAGS").env("CLIENT_JVMFLAGS", options);
    program.args(["-server", &server.connect_string()]).args(command);
    run(program, b"")
}

/// The `sasl` id that a server gives a client.
fn id_of(server: &ZkServer, options: &str) -> String {
    let ids = zkcli(server, options, &["whoami"]).success();
    let id = ids.lines().find_map(|line| line.strip_prefix("sasl: "));
    id.unwrap_or(&ids).to_owned()
}

#[test]
fn clients_log_in_with_kerberos() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let principals = [SERVER, "alice", "app/web1", "+requires_preauth old_bob"];
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &principals) else {
        return;
    };
    let alice = client(&kdc, "alice", &kdc.kinit("alice").1);
    let app = client(&kdc, "app", &kdc.module("app/web1"));
    let bob = client(&kdc, "bob", &kdc.module("old_bob"));
    let config = |name: &str| config(&dir.path().join(name), &kdc, &kdc.module(SERVER));

    let mapped = |name| {
        config(name)
            .line("security.auth_to_local=RULE:[1:$1@$0](old_.*@LAB.TEST)s/old_(.*)@.*/$1/ DEFAULT")
            .line("kerberos.removeRealmFromPrincipal=true")
    };
    let (ours, apaches) = (mapped("ours"), mapped("apache"));
    for server in [ours.start_ours(), apaches.start_java(java, "3.9.5")] {
        let ids = [&alice, &app, &bob].map(|options| id_of(&server, options));
        assert_eq!(ids, ["alice", "app/web1", "bob"]);
    }

    let strict = config("strict")
        .line("kerberos.removeHostFromPrincipal=true")
        .line("sessionRequireClientSASLAuth=true")
        .line("superUser=old_bob@LAB.TEST");
    let server = strict.start_ours();
    let options: Vec<&str> = app.split(' ').collect();
    let mut main = java.command("zookeeper-3.9.5", &options, "org.apache.zookeeper.ZooKeeperMain");
    main.args(["-server", &server.connect_string()]);
    main.args(["create", "/app", "data", "auth::cdrwa"]);
    run(main, b"").success();
    let acl = zkcli(&server, &bob, &["getAcl", "/app"]).success();
    assert!(acl.contains("'sasl,'app@LAB.TEST\n"), "{acl}");
    let refused = zkcli(&server, &alice, &["get", "/app"]).stderr;
    assert!(refused.contains("Insufficient permission"), "{refused}");
}

/// The error code with which a server answers a first token.
fn answer_to(server: &ZkServer, token: &[u8]) -> i32 {
    let mut conn = RawConn::open(server.addr()).unwrap();
    conn.send(&plain_connect(&ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout: 30_000,
        session_id: 0,
        password: Some(&[0; 16]),
        read_only: false,
    }));
    assert_matches!(conn.receive(), Received::Frame(_));
    conn.send(&frame(1, OpCode::Sasl.code(), &Some(token).to_vec()));
    let Received::Frame(reply) = conn.receive() else {
        panic!("no reply");
    };
    ReplyHeader::read(&mut Reader::new(&reply)).unwrap().err
}

#[test]
fn failed_kerberos_logins_name_their_cause() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mut kdc) =
        Kdc::start_or_skip(dir.path(), &[SERVER, "other/localhost", "alice", "-maxlife 2s brief"])
    else {
        return;
    };
    let config = config(dir.path(), &kdc, &kdc.module(SERVER));
    let server = config.start_ours();
    let alice = client(&kdc, "alice", &kdc.module("alice"));
    let fails = |options: &str, part: &str| {
        let refused = zkcli(&server, options, &["ls", "/"]);
        assert!(!refused.status.success());
        assert!(refused.stderr.contains(part), "{}", refused.stderr);
    };
    let logs = |part: &str| wait_until(part, || server.process.log().contains(part));
    fails(
        &format!("{alice} -Dzookeeper.sasl.client.username=missing"),
        "no ticket for missing/localhost@LAB.TEST",
    );
    fails(
        &format!("{alice} -Dzookeeper.server.principal=other/localhost"),
        "the server refuses the ticket for other/localhost@LAB.TEST",
    );
    logs("failed to SASL authenticate: its ticket is refused");
    let cache = "com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true;";
    let continues = |options: &str, part: &str| {
        let done = zkcli(&server, options, &["whoami"]);
        assert!(
            done.stderr.contains(part) && done.stderr.contains("without SASL"),
            "{}",
            done.stderr
        );
        assert!(!done.success().contains("sasl: "));
    };
    continues(&client(&kdc, "cache", cache), "run kinit");
    let brief = client(&kdc, "brief", &kdc.kinit("brief").1);
    wait_until("the ticket's end", || {
        zkcli(&server, &brief, &["whoami"]).stderr.contains("run kinit")
    });
    continues(&brief, "run kinit");
    for token in [&b""[..], b"\x60\x03abc", &vec![0x60; 1_000_000]] {
        assert_eq!(answer_to(&server, token), ErrorCode::AuthFailed.code());
    }
    logs("it sent no ticket");
    assert_eq!(id_of(&server, &alice), "alice@LAB.TEST");

    let check = |module: &str, more: &str, libraries: &Path| {
        let options = kdc.options("check", &format!("Server {{ {module} }};"));
        let mut check = Command::new(binary("zk-server"));
        check.env("SERVER_JVMFLAGS", format!("{options} {more}"));
        check.env("LD_LIBRARY_PATH", libraries);
        check.arg("--check").arg(config.write());
        let checked = run(check, b"");
        assert_eq!(checked.status.success(), checked.stderr.is_empty());
        checked.stderr
    };
    let (module, broken) = (kdc.module(SERVER), dir.path().join("broken"));
    std::fs::create_dir(&broken).unwrap();
    std::fs::write(broken.join("libgssapi_krb5.so.2"), "").unwrap();
    let digest = "org.apache.zookeeper.server.auth.DigestLoginModule required user_a=\"b\";";
    assert_eq!(check(digest, "", &broken), "");
    let no_key = module.replace(SERVER, "zookeeper/elsewhere");
    let no_config = format!("-Djava.security.krb5.conf={}/none", dir.path().display());
    for (why, part) in [
        (check(&module, "", &broken), "install the package libgssapi-krb5-2"),
        (check(&no_key, "", dir.path()), "gives no key of zookeeper/elsewhere"),
        (check(&module, &no_config, dir.path()), "/none (-Djava.security.krb5.conf"),
        (check(cache, "", dir.path()), "needs useKeyTab=true"),
    ] {
        assert!(why.contains(part) && why.lines().count() == 1, "{why}");
    }

    // A server needs no KDC, and neither does a client with a ticket for it.
    let cached = client(&kdc, "cached", &kdc.kinit("alice").1);
    assert_eq!(id_of(&server, &cached), "alice@LAB.TEST");
    kdc.stop();
    assert_eq!(id_of(&server, &cached), "alice@LAB.TEST");
    continues(&alice, "Cannot contact any KDC");
}

#[test]
fn tool_removes_a_refused_ticket_from_its_cache() {
    let dir = tempfile::tempdir().unwrap();
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &[SERVER, "alice"]) else {
        return;
    };
    let server = config(&dir.path().join("zk"), &kdc, &kdc.module(SERVER)).start_ours();
    let (cache, named) = kdc.kinit("alice");
    let bare = "com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true";

    for module in [named, format!("{bare};"), format!("{bare} principal=alice;")] {
        let options = client(&kdc, "alice", &module);
        let is_admitted = || {
            let mut program = Command::new(binary("zk-cli"));
            program.env_remove("JVMFLAGS").env("CLIENT_JVMFLAGS", &options);
            program.env("KRB5CCNAME", &cache).args(["-server", &server.connect_string(), "whoami"]);
            run(program, b"").stdout.contains("sasl: alice")
        };
        assert!(is_admitted(), "{module}");

        std::fs::rename(kdc.change_key(SERVER), kdc.keytab(SERVER)).unwrap();
        assert_eq!([is_admitted(), is_admitted()], [false, true], "{module}");
    }
}

/// Writes a keytab from passwords, as administrators of Active Directory do. Each key gets version 1.
fn write_keytab(kdc: &Kdc, keytab: &Path, entries: &[(&str, &str)]) {
    let add = |(principal, password): &(&str, &str)| {
        let salt = format!("{REALM}{}", principal.to_lowercase().replace('/', ""));
        format!("addent -password -p {principal} -k 1 -e aes256-cts -s {salt}\n{password}\n")
    };
    let script =
        format!("{}wkt {}\n", String::from_iter(entries.iter().map(add)), keytab.display());
    run(kdc.command("ktutil"), script.as_bytes()).success();
}

#[test]
fn server_accepts_its_own_keys_under_any_version_and_no_others() {
    const OTHER: &str = "other/localhost";
    const CAPITALS: &str = "zookeeper/LOCALHOST";

    let dir = tempfile::tempdir().unwrap();
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &[SERVER, OTHER, "alice"]) else {
        return;
    };
    kdc.administer(&format!("cpw -pw own {SERVER}\ncpw -pw foreign {OTHER}\n"));
    let alice = client(&kdc, "alice", &kdc.module("alice"));
    let at_other = format!("{alice} -Dzookeeper.server.principal={OTHER}");

    for (number, (setting, in_keytab, password, expected)) in [
        (SERVER, SERVER, "own", [false, true]),
        (SERVER, SERVER, "wrong", [false, false]),
        (SERVER, CAPITALS, "own", [false, true]),
        (CAPITALS, CAPITALS, "own", [false, true]),
        ("*", SERVER, "own", [true, true]),
    ]
    .into_iter()
    .enumerate()
    {
        let keytab = dir.path().join(format!("{number}.keytab"));
        write_keytab(&kdc, &keytab, &[(OTHER, "foreign"), (in_keytab, password)]);
        let module = format!(
            "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true keyTab=\"{}\" principal=\"{setting}\";",
            keytab.display()
        );
        let server = config(&dir.path().join(number.to_string()), &kdc, &module).start_ours();

        let is_admitted = |options: &String| {
            let done = zkcli(&server, options, &["whoami"]);
            let is_admitted = done.stdout.contains("sasl: alice");
            assert!(is_admitted || done.stderr.contains("refuses the ticket"), "{}", done.stderr);
            is_admitted
        };
        assert_eq!(
            [&at_other, &alice].map(is_admitted),
            expected,
            "{setting} {in_keytab} {password}"
        );
        if setting != "*" {
            let cause = format!("this server uses only the keys of {setting}");
            wait_until(&cause, || server.process.log().contains(&cause));
        }
    }
}

#[test]
fn servers_log_in_with_kerberos() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let (peer, brief, stranger) = ("zk/127.0.0.1", "brief/127.0.0.1", "zk/localhost");
    let principals = [peer, &format!("-maxlife 4s {brief}"), stranger];
    let Some(kdc) = Kdc::start_or_skip(dir.path(), &principals) else {
        return;
    };
    let sections =
        [("QuorumServer", peer), ("QuorumLearner", peer), ("Brief", brief), ("Named", stranger)];
    let sections =
        sections.map(|(name, principal)| format!("{name} {{ {} }};\n", kdc.module(principal)));
    let [(jaas, file), (krb5, path)] = kdc.properties("servers", &sections.concat());
    let mut ensemble = Ensemble::local(dir.path(), 3, 0)
        .java(java)
        .property(jaas, &file)
        .property(krb5, &path)
        .line("quorum.auth.enableSasl=true")
        .line("quorum.auth.learnerRequireSasl=true")
        .line("quorum.auth.serverRequireSasl=true")
        .line("quorum.auth.kerberos.servicePrincipal=zk/_HOST");
    ensemble.own_line(1, "quorum.auth.learner.saslLoginContext=Brief");
    ensemble.start_all_led_by_highest(&[Ours, Java("3.9.5"), Ours]);
    let load = Load::start(&ensemble.addrs(), 3, 20_000);
    load.wait_for(30);
    // The tickets of member 1 are older than this one, so its next login needs new ones.
    let (cache, _) = kdc.kinit(brief);
    wait_until("the ticket to expire", || {
        let mut klist = kdc.command("klist");
        klist.arg("-s").arg(&cache);
        !run(klist, b"").status.success()
    });
    ensemble.kill(3);
    load.wait_for(30);
    ensemble.start(3, Ours);
    ensemble.wait_serving();
    check(&mut ensemble, load);

    // Apache's leads: it has the highest id of those that run.
    for id in [1, 3] {
        ensemble.stop(id);
    }
    ensemble.start(1, Ours);
    assert_eq!(ensemble.wait_serving(), 2);

    // The lines have addresses, so a principal with a name only counts with canonical names.
    ensemble.stop(1);
    ensemble.kill(2);
    ensemble.own_line(3, "quorum.auth.learner.saslLoginContext=Named");
    ensemble.start(1, Ours);
    ensemble.start(3, Ours);
    ensemble.wait_log(1, "\"zk/localhost@LAB.TEST\": no server.N line has the host");
    for id in [1, 3] {
        ensemble.stop(id);
        ensemble.own_line(id, "kerberos.canonicalizeHostNames=true");
        ensemble.own_line(id, "quorum.auth.learner.saslLoginContext=Named");
        ensemble.own_line(id, "quorum.auth.server.saslLoginContext=Named");
        ensemble.start(id, Ours);
    }
    ensemble.wait_serving();
}
