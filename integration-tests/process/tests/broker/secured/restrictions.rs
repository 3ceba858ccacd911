//! A setting that restricts access on Apache's servers is in force, or it ends the start with a sentence.

use std::net::{Ipv6Addr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::certificates::Authority;
use harness::proc::{Finished, Port, Process, binary, run, wait_until};
use harness::zk::ZkConfig;

use super::append;
use super::java_options::{check, files_with_tls};

/// Checks a file with more lines.
fn check_with(program: &str, file: &Path, lines: &str, options: &str) -> Finished {
    let changed = file.with_extension("changed");
    std::fs::copy(file, &changed).unwrap();
    append(&changed, lines);
    check(program, &changed, "KAFKA_OPTS", options)
}

/// An empty `part` expects a start.
#[track_caller]
fn assert_verdict(checked: &Finished, part: &str, case: &str) {
    let printed = format!("{}{}", checked.stdout, checked.stderr);
    assert_eq!(checked.status.success(), part.is_empty(), "{case}: {printed}");
    assert!(checked.stderr.contains(part), "{case}: {printed}");
}

#[test]
fn java_option_that_restricts_ends_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let listed = dir.path().join("options");
    std::fs::write(&listed, "# -Djava.security.manager\n-Xmx1g\n-Djdk.tls.namedGroups=x448\n")
        .unwrap();
    let listed = listed.display();
    let suite = "-Djdk.tls.server.cipherSuites=TLS_AES_256_GCM_SHA384";
    for (program, file) in files_with_tls(dir.path()) {
        // Apache's broker ignores the JDK's list too.
        let of_protocols = if program == "broker" { "" } else { "would accept TLSv1.2" };
        for (option, part) in [
            ("@/no/such/file", "a file with options cannot be read"),
            ("-Djava.security.manager", "security manager"),
            ("-Djava.security.manager=allow", ""),
            ("-Djdk.tls.server.protocols=TLSv1.3", of_protocols),
            ("-Djdk.tls.server.protocols=TLSv1.2 -Djdk.tls.client.protocols=TLSv1.2", ""),
            (suite, "would accept other suites"),
            ("-Djdk.tls.namedGroups=secp384r1", "KAFKA_OPTS: -Djdk.tls.namedGroups"),
            ("-Djdk.tls.server.SignatureSchemes=ed25519", "SignatureSchemes"),
            ("-Djdk.tls.maxCertificateChainLength=2", "ChainLength=2"),
            ("-Djdk.tls.maxCertificateChainLength=20", ""),
            ("-Djdk.tls.server.maxInboundCertificateChainLength=1", "ChainLength=1"),
            ("-Djdk.tls.maxHandshakeMessageSize=4096", "MessageSize"),
            ("-Djdk.tls.allowLegacyMasterSecret=false", "only TLSv1.3"),
            ("-Dsun.security.ssl.allowLegacyHelloMessages=false", "only TLSv1.3"),
            (
                "-Djdk.tls.ephemeralDHKeySize=2048 -Djdk.tls.rejectClientInitiatedRenegotiation=true",
                "",
            ),
            ("-Djava.security.properties=/no/such/file", ""),
            (&format!("@{listed}"), "namedGroups=x448"),
            (&format!("-XX:VMOptionsFile={listed}"), "namedGroups=x448"),
        ] {
            assert_verdict(&check_with(program, &file, "", option), part, option);
        }
        let missing = check(program, &file, "JDK_JAVA_OPTIONS", "@/no/such/file");
        assert_verdict(&missing, "a file with options cannot be read", program);
        let own = match program {
            "broker" => "ssl.enabled.protocols=TLSv1.3\nssl.cipher.suites=TLS_AES_256_GCM_SHA384",
            _ => "ssl.enabledProtocols=TLSv1.3\nssl.ciphersuites=TLS_AES_256_GCM_SHA384",
        };
        let options = format!("{suite} -Djdk.tls.server.protocols=TLSv1.3");
        assert_verdict(&check_with(program, &file, own, &options), "", own);
    }
}

#[test]
fn security_property_that_restricts_ends_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let properties = dir.path().join("java.security");
    let option = format!("-Djava.security.properties=={}", properties.display());
    let of_jdk = "jdk.tls.disabledAlgorithms=SSLv3, TLSv1, TLSv1.1, DTLSv1.0, RC4, DES, MD5withRSA, DH keySize < 1024, \\\n\
         EC keySize < 224, 3DES_EDE_CBC, anon, NULL, ECDH, TLS_RSA_*, include jdk.disabled.namedCurves\n\
         jdk.certpath.disabledAlgorithms=MD2, MD5, SHA1 jdkCA & usage TLSServer, RSA keySize < 2048, DSA keySize < 1024\n\
         jdk.disabled.namedCurves=secp112r1, sect113r1\nsecurity.provider.1=SUN\njdk.sasl.disabledMechanisms=\n\
         ssl.TrustManagerFactory.algorithm=PKIX\nnetworkaddress.cache.ttl=30";
    for (program, file) in files_with_tls(dir.path()) {
        for (lines, part) in [
            (of_jdk, ""),
            (
                "jdk.tls.disabledAlgorithms=SSLv3, TLSv1.2",
                "line 1 (-Djava.security.properties of KAFKA_OPTS)",
            ),
            ("jdk.tls.disabledAlgorithms=TLSv1.3", "would accept TLSv1.3"),
            ("jdk.tls.disabledAlgorithms=TLS_AES_128_GCM_SHA256", "would accept TLS_AES_128"),
            ("jdk.tls.disabledAlgorithms=TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", ""),
            ("jdk.tls.disabledAlgorithms=ECDHE_RSA", "the entry ECDHE_RSA"),
            ("jdk.tls.disabledAlgorithms=include more\nmore=secp256r1", "the entry secp256r1"),
            ("jdk.certpath.disabledAlgorithms=RSA keySize < 3072", "the entry RSA keySize < 3072"),
            ("jdk.certpath.disabledAlgorithms=RSA keySize <= 2048", "the entry RSA"),
            ("jdk.certpath.disabledAlgorithms=EC keySize < 384", "the entry EC"),
            ("jdk.certpath.disabledAlgorithms=SHA256withECDSA", "the entry SHA256"),
            ("security.provider.1=org.example.FipsProvider", "cannot be loaded"),
            ("ssl.TrustManagerFactory.algorithm=Own", "cannot be loaded"),
            ("login.config.url.1=file:/etc/jaas.conf", "JAAS file"),
        ] {
            std::fs::write(&properties, lines).unwrap();
            assert_verdict(&check_with(program, &file, "", &option), part, lines);
        }
        std::fs::write(&properties, "ocsp.enable=true").unwrap();
        let options = format!(
            "{option} -Dcom.sun.net.ssl.checkRevocation=true -Dcom.sun.security.enableCRLDP=true"
        );
        assert_verdict(&check_with(program, &file, "", &options), "OCSP", program);
    }
}

#[test]
fn key_that_restricts_ends_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let [(_, broker), (_, zookeeper)] = files_with_tls(dir.path());
    let properties = dir.path().join("java.security");
    std::fs::write(&properties, "jdk.sasl.disabledMechanisms=PLAIN").unwrap();
    let without_plain = format!("-Djava.security.properties={}", properties.display());
    let sasl = "listeners=PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9093\nsasl.enabled.mechanisms";
    let jaas = "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config";
    let authorizer =
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nauthorizer.zookeeper.ssl";
    let secure = "-Dzookeeper.client.secure=true";
    for (lines, options, part) in [
        ("ssl.provider=BCJSSE", "", "ssl.provider=BCJSSE"),
        ("ssl.provider=SunJSSE", "", ""),
        ("listener.name.ssl.ssl.provider=BCJSSE", "", "listener.name.ssl.ssl.provider"),
        ("security.providers=org.example.Creator", "", "security.providers"),
        ("listener.name.ssl.ssl.trustmanager.algorithm=Own", "", "trustmanager"),
        ("listener.name.ssl.ssl.engine.factory.class=org.example.Own", "", "engine.factory"),
        (&format!("{sasl}=OAUTHBEARER\n{jaas}=org.example.Module required;"), "", "a login module"),
        (&format!("{sasl}=PLAIN"), &without_plain, "would serve PLAIN"),
        (&format!("{sasl}=SCRAM-SHA-512"), &without_plain, ""),
        (&format!("{authorizer}.client.enable=true"), "", "authorizer.zookeeper.ssl.client.enable"),
        (
            &format!("{authorizer}.keystore.password=hush\nzookeeper.ssl.client.enable=true"),
            "",
            "password=[hidden]",
        ),
        (&format!("{authorizer}.keystore.password=hush"), "", ""),
        ("", secure, "zookeeper.ssl.truststore.location is missing"),
        ("zookeeper.ssl.client.enable=false", secure, "contradicts"),
        ("", &format!("{secure} -Dzookeeper.ssl.context.supplier.class=a.B"), "supplier"),
        ("", &format!("{secure} -Dzookeeper.ssl.ocsp=true"), "ocsp"),
    ] {
        assert_verdict(&check_with("broker", &broker, lines, options), part, lines);
    }
    for (lines, options, part) in [
        ("authProvider.1=org.example.StrictX509", "", "line 5: authProvider.1"),
        ("", "-Dzookeeper.authProvider.x509=org.example.StrictX509", "authProvider.x509"),
        ("authProvider.1=org.apache.zookeeper.server.auth.KeyAuthenticationProvider", "", ""),
    ] {
        assert_verdict(&check_with("zk-server", &zookeeper, lines, options), part, lines);
    }
}

#[test]
fn broker_and_tools_reach_zookeeper_with_the_tls_of_java_properties() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("tls"));
    let key = authority.certify("host", "/CN=host", "IP:127.0.0.1", 99);
    let store = authority.pkcs12("host", "hush-hush", "");
    let (trusted, password) = (authority.path("ca.pem"), authority.path("password"));
    std::fs::write(&password, "hush-hush\n").unwrap();
    let (port, trusted) = (Port::reserve(), trusted.display());
    let _zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line(&format!("secureClientPort={}", port.number()))
        .line("secureClientPortAddress=127.0.0.1")
        .line("ssl.protocol=TLSv1.3")
        .line(&format!("ssl.keyStore.location={}", key.display()))
        .line(&format!("ssl.trustStore.location={trusted}"))
        .start_ours();
    let options = format!(
        "-Dzookeeper.client.secure=true -Dzookeeper.ssl.keyStore.location={} -Dzookeeper.ssl.keyStore.passwordPath={} \
         -Dzookeeper.ssl.trustStore.location=",
        store.display(),
        password.display()
    );
    // The key of the file outranks its property.
    let lines = format!("zookeeper.set.acl=true\nzookeeper.ssl.truststore.location={trusted}");
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &port.addr().to_string(), &[&lines]);
    let broker = config.start_with(&[("KAFKA_OPTS", Path::new(&format!("{options}/no/such")))]);
    assert!(!broker.log().contains("hush-hush"));
    let mut tool = Command::new(binary("kafka-tools"));
    let line = format!("kafka-configs --zookeeper {} --describe --entity-type users", port.addr());
    tool.args(line.split(' ')).env("KAFKA_OPTS", format!("{options}{trusted}"));
    run(tool, b"").success();
}

#[test]
fn option_for_ipv4_closes_the_ports_for_ipv6() {
    if TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_err() {
        return harness::proc::skipped("this machine has no IPv6");
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let data = dir.path().display();
    for (program, value) in
        [("broker", true), ("broker", false), ("zk-server", true), ("zk-server", false)]
    {
        let port = Port::reserve();
        let (number, connect) = (port.number(), zookeeper.connect_string());
        let text = match program {
            "broker" => format!(
                "listeners=PLAINTEXT://:{number}\nadvertised.listeners=PLAINTEXT://127.0.0.1:{number}\n\
                 zookeeper.connect={connect}\nlog.dirs={data}/logs-{value}"
            ),
            _ => format!("clientPort={number}\ndataDir={data}/data\nadmin.enableServer=false"),
        };
        let file = dir.path().join("configuration");
        std::fs::write(&file, text).unwrap();
        let mut command = Command::new(binary(program));
        command.arg(file).env_remove("LOG_DIR");
        command.env("JAVA_TOOL_OPTIONS", format!("-Djava.net.preferIPv4Stack={value}"));
        let mut process = Process::spawn(program, command, &dir.path().join("log"));
        wait_until("the port", || {
            process.assert_running();
            TcpStream::connect(port.addr()).is_ok()
        });
        let is_closed = TcpStream::connect((Ipv6Addr::LOCALHOST, number)).is_err();
        assert_eq!(is_closed, value, "{program}");
    }
}

#[test]
fn lists_of_allowed_urls_and_forbidden_modules_count() {
    let dir = tempfile::tempdir().unwrap();
    let [(_, file), _] = files_with_tls(dir.path());
    let (own, package) = (
        "listener.name.sasl_plaintext.oauthbearer",
        "org.apache.kafka.common.security.oauthbearer",
    );
    let lines = format!(
        "listeners=PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9093\nsasl.enabled.mechanisms=OAUTHBEARER\n\
         {own}.sasl.jaas.config={package}.OAuthBearerLoginModule required;\n\
         {own}.sasl.server.callback.handler.class={package}.OAuthBearerValidatorCallbackHandler\n\
         sasl.oauthbearer.jwks.endpoint.url=http://localhost/keys"
    );
    let (urls, modules) = (
        "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls",
        "-Dorg.apache.kafka.disallowed.login.modules",
    );
    let allowed = "-Dorg.apache.kafka.allowed.login.modules";
    for (option, part) in [
        (format!("{urls}=file:/keys,http://localhost/keys"), ""),
        (format!("{urls}=http://localhost/"), "does not list this URL"),
        (format!("{urls}="), "does not list this URL"),
        (format!("{modules}=a.B"), ""),
        (format!("{allowed}=a.B"), "forbids"),
        (format!("{allowed}=a.B,{package}.OAuthBearerLoginModule"), ""),
        (format!("{modules}=a.B,{package}.OAuthBearerLoginModule"), "forbids"),
    ] {
        assert_verdict(&check_with("broker", &file, &lines, &option), part, &option);
    }
}

#[test]
fn oauth_listener_starts_only_with_the_checks_that_its_keys_ask_for() {
    const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";
    const HANDLER: &str = "sasl.server.callback.handler.class";
    const CLASS: &str = "sasl.oauthbearer.jwt.validator.class";
    const URL: &str = "sasl.oauthbearer.jwks.endpoint.url=http://localhost/keys";

    let dir = tempfile::tempdir().unwrap();
    let [(_, file), _] = files_with_tls(dir.path());
    let verdict = |lines: &str, part: &str| {
        let listeners = "listeners=PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9093";
        let all = format!("{listeners}\nsasl.enabled.mechanisms=OAUTHBEARER\n{lines}");
        assert_verdict(&check_with("broker", &file, &all, ""), part, lines);
    };

    let own = "listener.name.sasl_plaintext.oauthbearer.";
    let signed = format!("{URL}\n{own}{HANDLER}={PACKAGE}.OAuthBearerValidatorCallbackHandler");
    for prefix in ["", "listener.name.sasl_plaintext.", own] {
        verdict(&format!("{prefix}{URL}"), HANDLER);
        verdict(&format!("{prefix}{CLASS}={PACKAGE}.BrokerJwtValidator"), HANDLER);
        verdict(&format!("{signed}\n{prefix}{CLASS}=org.example.Own"), "cannot be loaded");
        verdict(&format!("{signed}\n{prefix}{CLASS}={PACKAGE}.ClientJwtValidator"), "no signature");
        verdict(&format!("{signed}\n{prefix}{CLASS}={PACKAGE}.BrokerJwtValidator"), "");
    }

    let unsecured = "internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";
    let jaas = format!("{own}sasl.jaas.config={PACKAGE}.OAuthBearerLoginModule required");
    let default = format!("{CLASS}={PACKAGE}.DefaultJwtValidator");
    let unverified = "sasl.oauthbearer.allow.unverified";
    for (lines, part) in [
        (default.clone(), ""),
        (format!("{URL}\n{own}{HANDLER}="), HANDLER),
        (format!("{URL}\n{own}{HANDLER}={PACKAGE}.{unsecured}"), ""),
        ("sasl.oauthbearer.expected.issuer=lab".to_owned(), HANDLER),
        (format!("{jaas} oauth.jwks.endpoint.uri=\"http://localhost/keys\";"), HANDLER),
        (format!("listener.name.SASL_PLAINTEXT.{URL}"), "small letters"),
        (format!("listener.name.sasl_ssl.oauthbearer.{URL}"), "no listener reads this key"),
        (format!("oauthbearer.{URL}"), "no listener reads this key"),
        (format!("{signed}\n{CLASS}=org.example.Own\n{own}{default}"), "cannot be loaded"),
        (format!("{signed}\n{unverified}.issuer=false"), "expected.issuer"),
        (format!("{signed}\n{unverified}.audience=false"), "expected.audience"),
        (format!("{signed}\n{unverified}.issuer=false\nsasl.oauthbearer.expected.issuer=lab"), ""),
    ] {
        verdict(&lines, part);
    }
}

#[test]
fn key_that_its_prefix_keeps_from_each_listener_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let [(_, file), _] = files_with_tls(dir.path());
    let cases = [
        ("SSL.ssl.client.auth", "has no effect: write the listener's name in small letters"),
        ("other.ssl.client.auth", "has no effect: no listener has that name"),
        ("ssl.plain.ssl.client.auth", "has no effect: it cannot be set for one mechanism"),
        ("ssl.authorizer.class.name", "has no effect: it cannot be set for one listener"),
        ("sasl_ssl.sasl.jaas.config", "has no effect: write the mechanism"),
        ("ssl.ssl.future.check", "is not a key of Kafka"),
        ("sasl_ssl.oauthbearer.sasl.oauthbearer.future.check", "is not a key of Kafka"),
    ];

    let lines = cases.map(|(key, _)| format!("listener.name.{key}=required\n")).concat();
    let printed = check_with("broker", &file, &lines, "").success();
    for (key, warning) in cases {
        assert!(printed.contains(&format!("listener.name.{key} {warning}")), "{key}: {printed}");
    }
}

#[test]
fn jaas_file_has_the_properties_that_java_sets_and_an_unknown_one_is_named() {
    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";

    let dir = tempfile::tempdir().unwrap();
    let jaas = dir.path().join("server.jaas");
    let option = format!("-Djava.security.auth.login.config={}", jaas.display());
    let sasl = "listeners=PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9093\nsasl.enabled.mechanisms=PLAIN";
    for (program, file) in files_with_tls(dir.path()) {
        for (value, part) in [
            ("${user.name}${user.dir}${user.home}${java.io.tmpdir}${file.separator}${os.name}", ""),
            ("plum${app.pin}", "${app.pin} is not set"),
            ("a${plum}", "a property that is not set"),
        ] {
            let section = |name| format!("{name} {{ {PLAIN} user_alice=\"{value}\"; }};\n");
            std::fs::write(&jaas, section("Server") + &section("KafkaServer")).unwrap();

            let lines = if program == "broker" { sasl } else { "" };
            let checked = check_with(program, &file, lines, &option);
            assert_verdict(&checked, part, value);
            assert!(!checked.stderr.contains("plum"), "{checked:?}");
        }
    }
}

#[test]
fn check_names_curly_quotes_and_a_blank_behind_a_backslash() {
    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let dir = tempfile::tempdir().unwrap();
    let jaas = dir.path().join("pasted.jaas");
    let section = |name| format!("{name} {{ {PLAIN} user_alice=\u{201c}plum\u{201d}; }};\n");
    std::fs::write(&jaas, section("Server") + &section("KafkaServer")).unwrap();
    let option = format!("-Djava.security.auth.login.config={}", jaas.display());
    let sasl = "listeners=PLAINTEXT://localhost:9092,SASL_PLAINTEXT://localhost:9093\nsasl.enabled.mechanisms=PLAIN";
    for (program, file) in files_with_tls(dir.path()) {
        let lines = if program == "broker" { sasl } else { "" };
        let printed = check_with(program, &file, lines, &option).success();
        assert!(printed.contains("curly quotes"), "{program}: {printed}");
        assert!(!printed.contains("plum"), "{program}: {printed}");
        if program == "broker" {
            let key = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
            let lines = format!("{sasl}\n{key}={PLAIN} \\ \n  user_alice=\"plum\";");
            assert_verdict(&check_with(program, &file, &lines, ""), "backslash", key);
        }
    }
}
