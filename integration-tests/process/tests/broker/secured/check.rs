//! Output of `--check` for secured listeners and ports.

use std::path::Path;
use std::process::Command;

use broker_common::security::PrincipalRules;
use harness::certificates::Authority;
use harness::proc::{Finished, binary, run};

#[test]
fn check_names_certificates_users_and_open_listeners() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(dir.path());
    ca.certify("server", "/CN=server", "DNS:pi1", 5);
    let text = format!(
        "broker.id=1\nzookeeper.connect=localhost:2181\nlog.dirs={}\n\
         listeners=PLAINTEXT://:9092,SSL://:9093,SASL_SSL://:9094\n\
         advertised.listeners=PLAINTEXT://pi1:9092,SSL://pi1:9093,SASL_SSL://pi2:9094\n\
         ssl.keystore.location={}\nssl.keystore.password=geheim \nsasl.enabled.mechanisms=PLAIN\n\
         listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
         user_alice=\"geheim\";\n",
        dir.path().join("logs").display(),
        ca.pkcs12("server", "geheim", "").display()
    );
    let file = dir.path().join("server.properties");
    std::fs::write(&file, text).unwrap();
    let mut check = Command::new(binary("broker"));
    check.arg("--check").arg(&file);
    let printed = run(check, b"").success();
    for part in [
        "certificate of listener SSL: CN=server, for pi1, issued by CN=ca, last day ",
        "warning: listener SSL: the certificate CN=server ends in ",
        "warning: listener SASL_SSL: clients connect to pi2 (advertised.listeners)",
        "users of listener SASL_SSL: PLAIN (alice)",
        "listener PLAINTEXT accepts any client",
        "listener SSL accepts any client",
    ] {
        assert!(printed.contains(part), "{part}\n{printed}");
    }
    for part in ["geheim", "connect to pi1", "SASL_SSL accepts any client"] {
        assert!(!printed.contains(part), "{part}\n{printed}");
    }
}

#[test]
fn check_names_users_and_open_ports_of_zookeeper() {
    let dir = tempfile::tempdir().unwrap();
    let (jaas, file) = (dir.path().join("jaas"), dir.path().join("zoo.cfg"));
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let users = format!(
        "Server {{ {module} user_alice=\"geheim\"; }};\nQuorumServer {{ {module} user_zk=\"geheim\"; }};\n\
         QuorumLearner {{ {module} username=\"zk\" password=\"geheim\"; }};\n"
    );
    std::fs::write(&jaas, users).unwrap();
    std::fs::write(dir.path().join("myid"), "1").unwrap();
    let check = |lines: &str| {
        let members = (1..=3).map(|id| format!("server.{id}=127.0.0.{id}:2888:3888\n"));
        let text = format!(
            "dataDir={}\nclientPort=2181\ntickTime=2000\ninitLimit=5\nsyncLimit=2\n{}{lines}\
             authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n",
            dir.path().display(),
            members.collect::<String>()
        );
        std::fs::write(&file, text).unwrap();
        let mut check = Command::new(binary("zk-server"));
        check.arg(format!("-Djava.security.auth.login.config={}", jaas.display()));
        check.arg("--check").arg(&file);
        run(check, b"").success()
    };
    let open = check("");
    let closed = check(
        "sessionRequireClientSASLAuth=true\nquorum.auth.enableSasl=true\n\
         quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n",
    );
    for part in ["port 2181 accepts any client", "accept any server"] {
        assert!(open.contains(part) && !closed.contains(part), "{open}{closed}");
    }
    assert!(closed.contains("users: alice") && !closed.contains("geheim"));
}

#[test]
fn mapping_rule_uses_named_groups_and_refuses_unknown_ones() {
    let rule = |replacement: &str| {
        PrincipalRules::parse(&format!("RULE:^CN=(?<name>[^,]+).*$/{replacement}/"))
    };
    let user = rule("${name}.$1\\$").unwrap().apply("CN=alice,O=lab");
    assert_eq!(user.as_deref(), Some("alice.alice$"));
    for wrong in ["${other}", "$name", "${name"] {
        assert!(rule(wrong).unwrap_err().to_string().contains("names no group"));
    }
}

/// Runs `--check` for a broker with a listener SSL and these lines.
fn check_broker(dir: &Path, lines: &str) -> Finished {
    let key_store = Authority::new(dir).certify("server", "/CN=server", "DNS:localhost", 99);
    let text = format!(
        "broker.id=1\nzookeeper.connect=localhost:2181\nlog.dirs={}\n\
         listeners=PLAINTEXT://localhost:9092,SSL://localhost:9093\nssl.keystore.location={}\n{lines}\n",
        dir.join("logs").display(),
        key_store.display()
    );
    let file = dir.join("server.properties");
    std::fs::write(&file, text).unwrap();
    let mut check = Command::new(binary("broker"));
    check.arg("--check").arg(&file);
    run(check, b"")
}

/// A store whose password is `right`, and the certificate of its authority.
fn stores(dir: &Path) -> (String, String) {
    let authority = Authority::new(dir);
    authority.certify("own", "/CN=own", "DNS:localhost", 99);
    let paths = [authority.pkcs12("own", "right", ""), authority.path("ca.pem")];
    paths.map(|path| path.display().to_string()).into()
}

/// Asserts that `--check` names the last line of a configuration, which has a key that cannot be used.
fn assert_last_line_is_named(program: &str, file: &Path, lines: &str) {
    std::fs::write(file, lines).unwrap();
    let (key, _) = lines.lines().last().unwrap().split_once('=').unwrap();
    let place = format!("line {}: {key}: ", lines.lines().count());
    let mut check = Command::new(binary(program));
    check.arg("--check").arg(file);
    let done = run(check, b"");
    let printed = done.stdout + &done.stderr;
    assert!(printed.contains(&place), "{lines}\n{printed}");
}

#[test]
fn fault_in_a_store_of_the_broker_names_the_line_of_its_key() {
    let dir = tempfile::tempdir().unwrap();
    let (store, authority) = stores(dir.path());
    let start = format!(
        "zookeeper.connect=localhost:2181\nlisteners=PLAINTEXT://localhost:9092,SSL://localhost:9093\n\
         ssl.keystore.location={store}\nssl.truststore.location={authority}"
    );
    for lines in [
        "ssl.keystore.password=wrong",
        "ssl.keystore.password=right\nlistener.name.ssl.ssl.keystore.password=wrong",
        "ssl.keystore.password=right\nssl.key.password=wrong",
        "ssl.keystore.password=right\nssl.crl.location=/no/such.crl",
        "ssl.keystore.password=right\nlistener.name.ssl.ssl.truststore.location=/no/such.pem",
    ] {
        let file = dir.path().join("server.properties");
        assert_last_line_is_named("broker", &file, &format!("{start}\n{lines}"));
    }
}

#[test]
fn fault_in_a_store_of_zookeeper_names_the_line_of_its_key() {
    let dir = tempfile::tempdir().unwrap();
    let (store, authority) = stores(dir.path());
    std::fs::write(dir.path().join("myid"), "1").unwrap();
    let members = "sslQuorum=true\nserver.1=127.0.0.1:2888:3888\nserver.2=127.0.0.2:2888:3888";
    for (port, prefix) in [
        ("secureClientPort=2281", "ssl"),
        (members, "ssl.quorum"),
        ("admin.enableServer=true\nadmin.forceHttps=true", "ssl.quorum"),
    ] {
        let start = format!(
            "dataDir={}\nclientPort=2181\ntickTime=2000\ninitLimit=5\nsyncLimit=2\n{port}\n\
             {prefix}.keyStore.location={store}\n{prefix}.trustStore.location={authority}",
            dir.path().display()
        );
        for lines in [
            format!("{prefix}.keyStore.password=wrong"),
            format!("{prefix}.keyStore.password=right\n{prefix}.crl.location=/no/such.crl"),
        ] {
            let file = dir.path().join("zoo.cfg");
            assert_last_line_is_named("zk-server", &file, &format!("{start}\n{lines}"));
        }
    }
}

#[test]
fn foreign_classes_of_a_listener_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let former =
        "principal.builder.class=org.apache.kafka.common.security.auth.DefaultPrincipalBuilder";
    check_broker(dir.path(), former).success();
    for lines in [
        "listener.name.plaintext.principal.builder.class=com.example.Builder",
        "listener.name.ssl.ssl.engine.factory.class=com.example.Engine",
        "ssl.trustmanager.algorithm=Spiffe",
        &format!("{former}\nssl.principal.mapping.rules=RULE:.*/x/"),
    ] {
        let refused = check_broker(dir.path(), lines);
        let first = lines.lines().next().unwrap();
        assert!(!refused.status.success() && refused.stderr.contains(first), "{lines}");
    }
}

#[test]
fn oauth_without_an_issuer_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let lines = "listeners=PLAINTEXT://localhost:9092,SASL_SSL://localhost:9093\nsasl.enabled.mechanisms=OAUTHBEARER\n\
        sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler\n\
        sasl.oauthbearer.jwks.endpoint.url=http://127.0.0.1:1/keys";
    let warning = "accepts tokens of every issuer";
    assert!(check_broker(dir.path(), lines).success().contains(warning));
    let lines = format!("{lines}\nlistener.name.sasl_ssl.sasl.oauthbearer.expected.issuer=lab");
    assert!(!check_broker(dir.path(), &lines).success().contains(warning));
}

#[test]
fn users_of_a_second_login_module_count() {
    let dir = tempfile::tempdir().unwrap();
    let (jaas, file) = (dir.path().join("jaas"), dir.path().join("zoo.cfg"));
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let users = format!("Server {{ {module} user_alice=\"a\"; {module} user_bob=\"b\"; }};");
    std::fs::write(&jaas, users).unwrap();
    let text = format!(
        "dataDir={}\nclientPort=2181\nauthProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n",
        dir.path().display()
    );
    std::fs::write(&file, text).unwrap();
    let mut check = Command::new(binary("zk-server"));
    let option = format!("-Djava.security.auth.login.config={}", jaas.display());
    check.arg(option).arg("--check").arg(&file);
    let printed = run(check, b"").success();
    assert!(printed.contains("alice, bob"), "{printed}");
}

#[test]
fn types_of_zookeepers_stores_get_no_warning() {
    let dir = tempfile::tempdir().unwrap();
    let lines = "zookeeper.ssl.keystore.type=PEM\nzookeeper.ssl.truststore.type=PEM";
    let printed = check_broker(dir.path(), lines).success();
    assert!(!printed.contains("has no effect"), "{printed}");
}

/// A read of a pipe never ends, so the refusal shows that the limits come first.
#[test]
fn key_store_is_judged_before_it_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let (image, pipe) = (dir.path().join("disk.img"), dir.path().join("pipe"));
    let sparse = std::fs::File::create(&image).unwrap();
    sparse.set_len(400 << 20).unwrap();
    let mut mkfifo = Command::new("mkfifo");
    mkfifo.arg(&pipe);
    run(mkfifo, b"").success();
    for (path, reason) in [(image, "is too long"), (pipe, "is no file")] {
        let line = format!("ssl.keystore.location={}", path.display());
        let refused = check_broker(dir.path(), &line);
        assert!(refused.stderr.contains(reason), "{}", refused.stderr);
    }
}
