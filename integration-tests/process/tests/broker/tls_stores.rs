//! Key stores, trust stores and names of certificates, as keytool, openssl and Java write them.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: reads and writes its files, starts keytool"
)]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use harness::certificates::{Authority, openssl};
use harness::java_or_skip;
use harness::peers::recorded;
use harness::proc::{Finished, Port, Process, binary, repo_root, run, wait_until};
use harness::zk::ZkConfig;
use proto::java::properties::Properties;
use proto_security::tls::{
    Acceptor, ClientAuth, HostRule, Password, Remote, Settings, StoreSettings, Summary, name,
    subject,
};
use serde_json::Value;

const PASSWORD: &str = "changeit";

fn keytool(dir: &Path, arguments: &str) {
    let mut keytool = Command::new("keytool");
    keytool.current_dir(dir).args(["-J-XX:TieredStopAtLevel=1", "-J-Xshare:auto"]);
    keytool.args(arguments.split(' '));
    run(keytool, b"").success();
}

fn store(path: &Path, password: &str) -> StoreSettings {
    StoreSettings::file(path, Password::Text(password.to_owned()))
}

/// A server that has its key and certificate there.
fn server(key_store: StoreSettings) -> Result<Acceptor, String> {
    let settings = Settings {
        key_store: Some(key_store),
        client_auth: ClientAuth::None,
        ..Settings::default()
    };
    Acceptor::new("test", settings, Duration::from_secs(5), None).map_err(|error| error.to_string())
}

#[track_caller]
fn serves(path: &Path, expected: &str) {
    let server = server(store(path, PASSWORD)).unwrap();
    let own = server.live().certificates();
    assert_eq!(own.len(), 1, "{}", path.display());
    assert_eq!(own[0].subject, expected, "{}", path.display());
    let refused = self::server(store(path, "another")).unwrap_err();
    assert!(refused.starts_with(&path.display().to_string()), "{refused}");
    assert!(refused.contains("another password"), "{refused}");
}

#[test]
fn stores_of_openssl_are_read() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(dir.path());
    ca.certify("server", "/CN=server", "DNS:localhost", 9);
    for options in [
        "",
        " -legacy",
        " -keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1",
        " -keypbe AES-128-CBC -certpbe AES-192-CBC -macalg sha512",
        " -keypbe PBE-SHA1-RC2-128 -certpbe PBE-SHA1-2DES -legacy",
    ] {
        serves(&ca.pkcs12("server", PASSWORD, options), "CN=server");
    }
    for (file, options) in [("pbes2", "-v2 aes-256-cbc"), ("old", "-v1 PBE-SHA1-3DES")] {
        let to_pem = format!(
            "pkcs8 -topk8 -in server.key -out {file}.key -passout pass:{PASSWORD} {options}"
        );
        openssl(dir.path(), &to_pem);
        let path = ca.path(&format!("{file}.pem"));
        let parts = [format!("{file}.key"), "server.crt".to_owned()];
        let parts = parts.map(|part| std::fs::read(ca.path(&part)).unwrap());
        std::fs::write(&path, parts.concat()).unwrap();
        serves(&path, "CN=server");
    }
    // The authority comes first in the file, and the key in its oldest form last.
    openssl(dir.path(), "ec -in server.key -out sec1.key");
    let parts =
        ["ca.pem", "server.crt", "sec1.key"].map(|part| std::fs::read(ca.path(part)).unwrap());
    let path = ca.path("mixed.pem");
    std::fs::write(&path, parts.concat()).unwrap();
    let server = server(StoreSettings::file(&path, Password::None)).unwrap();
    assert_eq!(server.live().certificates()[0].subject, "CN=server");
    // A store of certificates alone, which Java takes for an empty one.
    openssl(dir.path(), "pkcs12 -export -nokeys -in ca.pem -passout pass:changeit -out trust.p12");
    let trust = store(&ca.path("trust.p12"), PASSWORD).read().unwrap();
    assert!(trust.trusted.is_empty() && trust.unmarked.len() == 1);
}

/// Java writes private keys of curves without their public half.
#[test]
fn stores_of_keytool_are_read() {
    let _java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    for (name, kind, key) in [
        ("ec.jks", "JKS", "EC -groupname secp256r1"),
        ("ec.p12", "PKCS12", "EC -groupname secp256r1"),
        ("rsa.jks", "JKS", "RSA -keysize 2048"),
        ("named.jks", "PKCS12", "RSA -keysize 2048"),
    ] {
        keytool(
            dir.path(),
            &format!(
                "-genkeypair -alias own -keyalg {key} -keystore {name} -storetype {kind} -storepass {PASSWORD} \
                 -keypass {PASSWORD} -dname CN=own,O=lab -ext san=dns:localhost"
            ),
        );
        serves(&dir.path().join(name), "CN=own,O=lab");
    }
    keytool(
        dir.path(),
        "-exportcert -alias own -keystore ec.jks -storepass changeit -file own.crt",
    );
    for kind in ["JKS", "PKCS12"] {
        let import = "-importcert -noprompt -alias own -file own.crt";
        keytool(
            dir.path(),
            &format!("{import} -keystore trust.{kind} -storetype {kind} -storepass {PASSWORD}"),
        );
        let trust = store(&dir.path().join(format!("trust.{kind}")), PASSWORD).read().unwrap();
        assert_eq!(trust.trusted.len(), 1, "{kind}");
        assert_eq!(subject(&trust.trusted[0]).unwrap(), "CN=own,O=lab");
    }
}

/// Tags of recorded stores that Java refuses with the right password, and that are read here.
const BEYOND_JAVA: [&str; 6] = [
    "non-ascii",
    "-v1 PBE-SHA1-2DES",
    "-v1 PBE-SHA1-DES",
    "-v1 PBE-MD5-RC2-64",
    "-v2 aes-256-cbc",
    "-v2 des3 -v2prf hmacWithSHA512-224",
];

#[test]
fn stores_get_the_verdicts_of_java() {
    let recorded = repo_root().join("integration-tests/golden/key-stores/stores.jsonl");
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("store");
    let (mut different, mut served) = (Vec::new(), 0);
    for line in std::fs::read_to_string(recorded).unwrap().lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let texts = |field: &str| -> BTreeSet<String> {
            serde_json::from_value(case[field].clone()).unwrap()
        };
        let password = |field: &str| {
            let text = case[field].as_str();
            text.map_or(Password::None, |text| Password::Text(text.to_owned()))
        };
        let bytes = STANDARD.decode(case["store"].as_str().unwrap()).unwrap();
        std::fs::write(&path, bytes).unwrap();
        let as_trust_store = StoreSettings::file(&path, password("password"));
        let trusted = as_trust_store.read().unwrap_or_default().trusted;
        let trusted: BTreeSet<String> = trusted.iter().filter_map(subject).collect();
        let keys =
            server(StoreSettings { key_password: password("keyPassword"), ..as_trust_store });
        let keys = keys.map_or_else(|_| Vec::new(), |server| server.live().certificates());
        let keys: BTreeSet<String> = keys.into_iter().map(|own| own.subject).collect();
        served += usize::from(!keys.is_empty());

        let tags = texts("tags");
        let is_beyond_java = BEYOND_JAVA.iter().any(|tag| tags.contains(*tag));
        let is_wrong = tags.contains("wrong-password");
        // No password counts as the empty one.
        let is_unset = tags.contains("empty-password") && case["password"].is_null();
        // Java needs all keys to be readable, except in ZooKeeper, which has one password and no JCEKS.
        let has_locked_key = tags.contains("key:locked")
            && (!case["keyPassword"].is_null() || tags.contains("JCEKS"));
        let mut java_keys = texts("keys");
        java_keys.remove("CN=dsa");
        let may_read_more = (is_beyond_java || is_unset || has_locked_key) && !is_wrong;
        for (ours, javas) in [(keys, java_keys), (trusted, texts("trusted"))] {
            if ours != javas && !(may_read_more && javas.is_empty()) {
                different.push(format!("{tags:?}: ours {ours:?}, Java's {javas:?}"));
            }
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n"));
    assert!(served > 100, "{served}");
}

#[test]
fn store_past_the_limit_is_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(400 << 20).unwrap();
    let refused = store(file.path(), PASSWORD).read().unwrap_err().to_string();
    assert!(refused.contains("is too long"), "{refused}");
}

/// Makes `NAME.pem` with these extensions and options of `openssl ca`.
fn issue(ca: &Authority, name: &str, extensions: &str, options: &str) -> PathBuf {
    let config = format!(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nrand_serial=yes\nnew_certs_dir=.\ndefault_md=sha256\npolicy=any\n\
         x509_extensions=extensions\n[any]\ncommonName=supplied\n[extensions]\nsubjectAltName=DNS:localhost\n{extensions}\n"
    );
    std::fs::write(ca.path("config"), config).unwrap();
    std::fs::write(ca.path("index"), "").unwrap();
    let path = ca.certify(name, &format!("/CN={name}"), "", 1);
    let sign = "ca -batch -notext -config config -cert ca.pem -keyfile ca.key";
    let sign = format!("{sign} -in {name}.csr -out {name}.crt {options}");
    openssl(&ca.path(""), &sign);
    let parts = ["key", "crt"].map(|end| std::fs::read(ca.path(&format!("{name}.{end}"))).unwrap());
    std::fs::write(&path, parts.concat()).unwrap();
    path
}

#[test]
fn check_start_and_doctor_name_the_faults_of_an_own_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(&dir.path().join("tls"));
    let early = "-startdate 20900101000000Z -enddate 20910101000000Z";
    let ended = "-startdate 20000101000000Z -enddate 20010101000000Z";
    let for_servers = "extendedKeyUsage=serverAuth";
    let trust = ca.path("ca.pem").display().to_string();
    let ports = [(); 5].map(|()| Port::reserve());
    let [client, quorum, election, other, listener] = ports.each_ref().map(Port::number);
    let data = dir.path().display();
    std::fs::create_dir(dir.path().join("zk")).unwrap();
    std::fs::write(dir.path().join("zk/myid"), "1").unwrap();
    let (zoo, broker) = (dir.path().join("zoo.cfg"), dir.path().join("server.properties"));
    let program = |name: &str, arguments: &[&str], file: &Path| {
        let mut command = Command::new(binary(name));
        command.args(arguments).arg(file).env_remove("LOG_DIR");
        command
    };
    // A broker reads its stores once it has its stored settings.
    let zookeeper = ZkConfig::new(&dir.path().join("alone")).start_ours();
    let connect = zookeeper.connect_string();
    let all_faults = ["SHA-1", "clientAuth", "not valid yet", "2001-01-01"];
    for (name, extensions, options, faults) in [
        ("sound", "", "-days 90", &[][..]),
        ("weak", "", "-days 90 -md sha1", &["SHA-1"]),
        ("ended", "", ended, &["2001-01-01"]),
        ("early", for_servers, early, &["clientAuth", "not valid yet"]),
    ] {
        let key = issue(&ca, name, extensions, options).display().to_string();
        let lines = format!(
            "dataDir={data}/zk\nclientPort={client}\nadmin.enableServer=false\ninitLimit=5\nsyncLimit=5\nsslQuorum=true\n\
             server.1=localhost:{quorum}:{election}\nserver.2=localhost:{other}:1\n\
             ssl.quorum.keyStore.location={key}\nssl.quorum.trustStore.location={trust}\n"
        );
        std::fs::write(&zoo, lines).unwrap();
        let lines = format!(
            "broker.id=1\nlog.dirs={data}/logs\nzookeeper.connect={connect}\n\
             listeners=SSL://localhost:{listener}\nsecurity.inter.broker.protocol=SSL\nssl.client.auth=required\n\
             ssl.keystore.location={key}\nssl.truststore.location={trust}\n"
        );
        std::fs::write(&broker, lines).unwrap();
        for (service, file) in [("zk-server", &zoo), ("broker", &broker)] {
            let checked = run(program(service, &["--check"], file), b"").success();
            let warnings = checked.lines().filter(|line| line.starts_with("warning: "));
            let mut outputs = vec![warnings.collect::<String>()];
            if name == "early" {
                let doctor = program("kafka-tools", &["kafka-doctor", "--config"], file);
                outputs.push(run(doctor, b"").stdout);
                // The server starts, and works once the clocks are set.
                let log = dir.path().join(format!("{service}.log"));
                let server = Process::spawn(service, program(service, &[], file), &log);
                wait_until("the warning", || server.log().contains("no clock battery"));
            }
            for output in outputs {
                let found = all_faults.into_iter().filter(|part| output.contains(part));
                assert_eq!(Vec::from_iter(found), faults, "{service}, {name}: {output}");
            }
        }
    }
    // Replaces the file that the configuration names.
    ca.certify("early", "/CN=elsewhere", "DNS:elsewhere.invalid", 90);
    let checked = run(program("zk-server", &["--check"], &zoo), b"").success();
    let refusal =
        "the other servers refuse this one: its certificate CN=elsewhere is not for localhost";
    assert!(checked.contains(refusal), "{checked}");
}

fn secure_script(arguments: &[&str]) -> Finished {
    let mut command = Command::new(repo_root().join("scripts/secure.sh"));
    command.args(arguments);
    run(command, b"")
}

#[test]
fn secure_script_names_a_bad_host() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().to_str().unwrap();
    for (host, part) in [
        ("node1:9093", "node1:9093 has a port"),
        ("node2,192.0.2.311", "192.0.2.311 is not an address"),
        ("1::2::3", "is not an address"),
        ("..", "is not the name of a machine"),
        ("x$(y)", "is not the name of a machine"),
    ] {
        let Finished { status, stderr, .. } = secure_script(&[keys, host]);
        assert!(!status.success() && stderr.contains(part), "{stderr}");
    }
    assert_eq!(std::fs::read_dir(keys).unwrap().count(), 0);
}

#[test]
fn secure_script_dates_back_and_adds_names() {
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().to_str().unwrap();
    let name = "kafka1.rack2.dc3.zone4";
    let certify = |more: &str| {
        secure_script(&[keys, &format!("{name}{more}")]).success();
        let store = store(&dir.path().join(name).join("server.pem"), "");
        store.read().unwrap().trusted.remove(0)
    };
    certify(",192.0.2.10");
    let second = certify(",192.0.2.11,fd00::1");
    let summary = Summary::parse(&second).unwrap();
    for host in [name, "192.0.2.10", "192.0.2.11", "fd00::1"] {
        assert!(summary.matches_host(host), "{host}: {summary:?}");
    }
    assert!(certify(",fd00:0::1") == second);
    let printed = secure_script(&[keys, name]).success();
    assert!(printed.contains("keeps names of earlier runs"), "{printed}");
    let verify = "verify -attime 86400 -CAfile authority.pem";
    openssl(dir.path(), &format!("{verify} {name}/server.pem client/client.pem"));
}

#[tokio::test]
async fn dialled_name_must_be_in_the_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let file = Authority::new(dir.path()).certify("app", "/CN=app", "DNS:localhost", 9);
    let certificate = store(&file, "").read().unwrap().trusted.remove(0);
    // The resolver takes `127.1` for 127.0.0.1, and a certificate does not.
    for (host, is_accepted) in [("localhost", true), ("127.0.0.1", true), ("127.1", false)] {
        let remote = Remote {
            address: [127, 0, 0, 1].into(),
            dialled: Some(host),
            members: &[host.to_owned()],
        };
        let verdict = HostRule::apache(true).verify(&certificate, remote).await;
        assert_eq!(verdict.is_ok(), is_accepted, "{host}: {verdict:?}");
    }
}

#[test]
fn address_in_the_common_name_is_not_a_host() {
    let dir = tempfile::tempdir().unwrap();
    let file = Authority::new(dir.path()).certify("app", "/CN=192.0.2.1", "", 9);
    let certificate = store(&file, "").read().unwrap().trusted.remove(0);
    assert!(!Summary::parse(&certificate).unwrap().matches_host("192.0.2.1"));
}

#[test]
fn certificate_that_is_commented_out_is_skipped() {
    let dir = tempfile::tempdir().unwrap();
    let [retired, current] =
        ["retired", "current"].map(|name| Authority::new(&dir.path().join(name)).path("ca.pem"));
    let retired = std::fs::read_to_string(retired).unwrap();
    let mut text: String = retired.lines().map(|line| format!("# {line}\n")).collect();
    text.push_str(&std::fs::read_to_string(&current).unwrap());
    let file = dir.path().join("both.pem");
    std::fs::write(&file, text).unwrap();
    let trusted = |path| store(path, "").read().unwrap().trusted;
    assert!(trusted(&file) == trusted(&current));
}

#[test]
fn secure_script_keeps_paths_as_text() {
    let dir = tempfile::tempdir().unwrap();
    let odd = "a b'\"$(touch x)`touch x`\\n;\u{e4}";
    let [prefix, keys] =
        ["opt", "keys"].map(|name| format!("{}/{name}{odd}", dir.path().display()));
    let zoo = Path::new(&prefix).join("zookeeper/conf/zoo.cfg");
    std::fs::create_dir_all(zoo.parent().unwrap()).unwrap();
    std::fs::write(&zoo, "").unwrap();
    let printed = secure_script(&["--prefix", &prefix, &keys, "pi1"]).success();
    let shell = |arguments: &[&str]| {
        let mut command = Command::new("sh");
        command.current_dir(dir.path()).args(arguments);
        run(command, b"").success()
    };
    shell(&[&format!("{keys}/pi1/apply.sh")]);
    let last_word = printed.rsplit("-client-configuration ").next().unwrap();
    let client = shell(&["-c", &format!("printf %s {last_word}")]);
    for (file, key) in [
        (zoo.as_path(), "ssl.keyStore.location"),
        (Path::new(&client), "zookeeper.ssl.keyStore.location"),
    ] {
        let properties = Properties::parse("file", &std::fs::read(file).unwrap()).unwrap();
        let location = properties.value(key).unwrap();
        assert!(Path::new(location).is_file(), "{location}");
    }
    assert!(!dir.path().join("x").exists() && !Path::new(&keys).join("pi1/x").exists());
}

#[test]
fn stores_open_with_passwords_and_password_files() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(dir.path());
    ca.certify("server", "/CN=server", "DNS:localhost", 9);
    let path = ca.pkcs12("server", PASSWORD, "");
    let file = dir.path().join("password");
    for (text, is_right) in [
        ("changeit", true),
        ("changeit\n", true),
        ("changeit\r\n", true),
        ("changeit\n\n", false),
        ("", false),
    ] {
        std::fs::write(&file, text).unwrap();
        let opened = server(StoreSettings::file(&path, Password::File(file.clone())));
        assert_eq!(opened.is_ok(), is_right, "{text:?}");
    }
    let gone = server(StoreSettings::file(&path, Password::File("/no/such".into()))).unwrap_err();
    assert!(gone.starts_with("/no/such cannot be read"), "{gone}");
    assert!(!format!("{:?}", store(&path, PASSWORD)).contains(PASSWORD));
}

/// A damaged store gets a sentence, and never ends the process.
#[test]
fn broken_stores_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(dir.path());
    let pem = ca.certify("server", "/CN=server", "DNS:localhost", 9);
    // One round of the password: each try is quick.
    let p12 = ca.pkcs12("server", PASSWORD, " -iter 1 -nomac");
    let mut files: Vec<PathBuf> = vec![pem, p12];
    if harness::peers::java().is_ok() {
        keytool(
            dir.path(),
            "-genkeypair -alias own -keyalg EC -keystore own.jks -storetype JKS -storepass changeit -keypass \
             changeit -dname CN=own",
        );
        files.push(dir.path().join("own.jks"));
    }
    let broken = dir.path().join("broken");
    for file in files {
        let whole = std::fs::read(&file).unwrap();
        assert!(server(store(&file, PASSWORD)).is_ok(), "{}", file.display());
        for at in (0..whole.len()).step_by(7) {
            std::fs::write(&broken, &whole[..at]).unwrap();
            // What is cut off in front of the last certificate of a chain is a store too.
            let _ = store(&broken, PASSWORD).read();
            let mut flipped = whole.clone();
            flipped[at] ^= 0x81;
            std::fs::write(&broken, flipped).unwrap();
            let _ = store(&broken, PASSWORD).read();
        }
    }
    for (content, part) in [
        (&b""[..], "is neither JKS, PKCS12 nor PEM"),
        (b"\xce\xce\xce\xce\0\0\0\x02", "is damaged"),
        (b"\x30\x03\x02\x01\x01", "is no PKCS12 store"),
        (b"-----BEGIN CERTIFICATE-----\nAAAA\n", "is damaged"),
    ] {
        std::fs::write(&broken, content).unwrap();
        let refused = store(&broken, PASSWORD).read().unwrap_err().to_string();
        assert!(refused.contains(part), "{refused}");
    }
}

#[test]
fn keys_and_certificates_of_different_pairs_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(dir.path());
    ca.certify("a", "/CN=a", "DNS:a", 9);
    ca.certify("b", "/CN=b", "DNS:b", 9);
    let path = ca.path("pair.pem");
    let parts = ["a.key", "b.crt"].map(|part| std::fs::read(ca.path(part)).unwrap());
    std::fs::write(&path, parts.concat()).unwrap();
    let refused = server(StoreSettings::file(&path, Password::None)).unwrap_err();
    assert!(refused.contains("do not belong together"), "{refused}");
}

/// Access control lists compare this text, so it must be Java's to the letter.
#[test]
fn names_are_those_of_java() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(dir.path());
    let subjects = [
        "/C=DE/ST=Berlin/L=Berlin/O=Lab/OU=One/CN=zk",
        "/DC=org/DC=example/UID=7/street=Main/CN=a",
        "/CN=a,b=c\\+d;e<f>g\"h#i",
        "/CN=back\\\\slash",
        "/CN= blank /O=  two  ",
        "/CN=J\u{fc}rgen \u{141}",
        "/emailAddress=a@b.org/CN=mail",
        "/serialNumber=5/title=Dr/GN=Ada/SN=L/CN=rare",
        "/CN=a+UID=b/O=multi",
    ];
    let mut certificates = Vec::new();
    for (number, subject) in subjects.iter().enumerate() {
        let name = format!("subject{number}");
        let options = format!(
            "req\n-x509\n-newkey\nec\n-pkeyopt\nec_paramgen_curve:P-256\n-nodes\n-utf8\n-keyout\nkey\n-out\n{name}\n-subj\n{subject}"
        );
        let mut openssl = Command::new("openssl");
        openssl.current_dir(dir.path()).args(options.split('\n'));
        run(openssl, b"").success();
        certificates.push(ca.path(&name));
    }
    let texts = [
        "CN=a",
        "cn=a,o=b",
        "CN=a, O=b",
        "CN=a;O=b",
        "CN=a+UID=b",
        "a",
        "CN",
        "CN=",
        "=a",
        "",
        "X=a",
        "CN=a,",
        "1.2.3=a",
        "OID.1.2.3=a",
        "1.2.3=#0c0161",
        "CN=\"a,b\"",
        "CN=a\\,b",
        "CN=a\\",
        "CN=a\"b",
        "CN=a=b",
        "EMAILADDRESS=a@b.org",
        "CN=\\41",
        "CN=a#b",
        "CN=a<b",
        "ST=x,S=y,T=z",
        "anyone",
        " ",
        "X500=a",
        "TITLE=a",
        "EMAIL=a",
        "9.9.9=a",
        "1=a",
        "CN=#0c",
        "CN=#0",
        "CN=#",
        "CN==a",
        "CN=a\\ b",
        "CN=a\\4",
        "CN=a\\zb",
        " CN = a ",
        "C N=a",
        "CN=\"a\"b",
        "CN=\"\"",
        "CN=a,,O=b",
        "CN=a+",
    ];
    let questions = format!("{texts:?} {subjects:?}");
    let javas: Vec<String> = recorded("x500-names-zookeeper-3.9.5", &questions, |java| {
        let lines = dir.path().join("lines");
        std::fs::write(&lines, texts.join("\n") + "\n").unwrap();
        let source = repo_root().join("integration-tests/scenarios/Names.java");
        let mut program = java.program("zookeeper-3.9.5", &source);
        program.arg(&lines).args(&certificates);
        run(program, b"").success().lines().map(str::to_owned).collect()
    });
    let valid = texts.map(|text| name::is_valid(text).to_string());
    let ours = certificates.iter().map(|path| {
        let store = StoreSettings::file(path, Password::None).read().unwrap();
        Summary::parse(&store.trusted[0]).unwrap().subject
    });
    let ours: Vec<String> = valid.into_iter().chain(ours).collect();
    let what = texts.iter().chain(&subjects);
    let different: Vec<_> =
        what.zip(ours.iter().zip(&javas)).filter(|(_, (ours, javas))| ours != javas).collect();
    assert!(different.is_empty(), "{different:#?}");
    assert_eq!(ours.len(), javas.len());
}
