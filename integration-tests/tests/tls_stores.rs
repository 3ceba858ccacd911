//! Key stores, trust stores and names of certificates, as keytool, openssl and Java write them.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: reads and writes its files, starts keytool"
)]

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use integration_tests::certificates::{Authority, openssl};
use integration_tests::java_or_skip;
use integration_tests::proc::{repo_root, run};
use service_common::tls::{
    Acceptor, ClientAuth, Password, Settings, StoreSettings, Summary, name, subject,
};

const PASSWORD: &str = "changeit";

fn keytool(dir: &Path, arguments: &str) {
    let mut keytool = Command::new("keytool");
    keytool
        .current_dir(dir)
        .args(["-J-XX:TieredStopAtLevel=1", "-J-Xshare:auto"]);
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
    Acceptor::new("test", settings, Duration::from_secs(5), None)
}

#[track_caller]
fn serves(path: &Path, expected: &str) {
    let server = server(store(path, PASSWORD)).unwrap();
    let own = server.live().certificates();
    assert_eq!(own.len(), 1, "{}", path.display());
    assert_eq!(own[0].subject, expected, "{}", path.display());
    let refused = self::server(store(path, "another")).unwrap_err();
    assert!(
        refused.starts_with(&path.display().to_string()),
        "{refused}"
    );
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
    openssl(
        dir.path(),
        "pkcs12 -export -nokeys -in ca.pem -passout pass:changeit -out trust.p12",
    );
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
        let trust = store(&dir.path().join(format!("trust.{kind}")), PASSWORD)
            .read()
            .unwrap();
        assert_eq!(trust.trusted.len(), 1, "{kind}");
        assert_eq!(subject(&trust.trusted[0]).unwrap(), "CN=own,O=lab");
    }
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
    let gone = server(StoreSettings::file(
        &path,
        Password::File("/no/such".into()),
    ))
    .unwrap_err();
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
    if integration_tests::peers::java().is_ok() {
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
        (b"\xce\xce\xce\xce\0\0\0\x02", "JCEKS"),
        (b"\x30\x03\x02\x01\x01", "is no PKCS12 store"),
        (b"-----BEGIN CERTIFICATE-----\nAAAA\n", "is damaged"),
    ] {
        std::fs::write(&broken, content).unwrap();
        let refused = store(&broken, PASSWORD).read().unwrap_err();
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
    let java = java_or_skip!();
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
    let lines = dir.path().join("lines");
    std::fs::write(&lines, texts.join("\n") + "\n").unwrap();
    let source = repo_root().join("integration-tests/scenarios/Names.java");
    let mut program = java.program("zookeeper-3.9.5", &source);
    program.arg(&lines).args(&certificates);
    let output = run(program, b"").success();
    let javas: Vec<&str> = output.lines().collect();
    let valid = texts.map(|text| name::is_valid(text).to_string());
    let ours = certificates.iter().map(|path| {
        let store = StoreSettings::file(path, Password::None).read().unwrap();
        Summary::parse(&store.trusted[0]).unwrap().subject
    });
    let ours: Vec<String> = valid.into_iter().chain(ours).collect();
    let what = texts.iter().chain(&subjects);
    let different: Vec<_> = what
        .zip(ours.iter().zip(&javas))
        .filter(|(_, (ours, javas))| ours != *javas)
        .collect();
    assert!(different.is_empty(), "{different:#?}");
    assert_eq!(ours.len(), javas.len());
}
