//! Handshakes with each kind of key and each group, between our two sides and with OpenSSL.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use proto_security::tls::{
    Acceptor, Connector, Password, Refusal, Settings, Source, StoreSettings, WeakAlgorithms,
};
use tokio::net::{TcpListener, TcpStream};

use crate::encode::{Draft, pem};
use crate::pool::{Hash, key};

fn key_store(chain: &[&Draft]) -> String {
    let certificates = chain.iter().map(|one| pem("CERTIFICATE", &one.sign()));
    pem("PRIVATE KEY", &chain[0].key.pkcs8) + &String::from_iter(certificates)
}

/// The settings of a side that shows `chain` and trusts `root`.
pub(crate) fn settings(chain: &[&Draft], root: &Draft) -> Settings {
    let store = |pem| StoreSettings {
        source: Source::Text { key: "store".to_owned(), pem },
        password: Password::None,
        key_password: Password::None,
    };
    Settings {
        key_store: Some(store(key_store(chain))),
        trust_store: Some(store(pem("CERTIFICATE", &root.sign()))),
        ..Settings::default()
    }
}

pub(crate) fn acceptor(settings: Settings) -> Acceptor {
    Acceptor::new("server", settings, Duration::from_secs(20), None).unwrap()
}

pub(crate) async fn accept(listener: &TcpListener, server: &Acceptor) -> Result<String, String> {
    let (stream, _) = listener.accept().await.unwrap();
    match server.accept(&stream).await {
        Ok(accepted) => Ok(accepted.subject.unwrap()),
        Err(Refusal::Failed(why)) => Err(why.to_string()),
        Err(other) => panic!("{other:?}"),
    }
}

/// The client's subject as the server sees it, or the reason of the side that refuses.
pub(crate) async fn shake_hands(server: &Acceptor, client: Settings) -> Result<String, String> {
    shake_hands_with("localhost", server, client).await
}

/// Like [`shake_hands`], for a client that calls the server `host`.
pub(crate) async fn shake_hands_with(
    host: &str,
    server: &Acceptor,
    client: Settings,
) -> Result<String, String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await;
    let client = Connector::new("client", client).map_err(|error| error.to_string())?;
    let connect = client.connect(host, stream.unwrap());
    match tokio::join!(accept(&listener, server), connect) {
        (_, Err(error)) if error.to_string().contains("not trusted") => Err(error.to_string()),
        (Ok(_), Err(error)) => Err(error.to_string()),
        (accepted, _) => accepted,
    }
}

/// Connects with `openssl s_client`, and returns its trace of the messages.
async fn openssl_client(server: &Acceptor, dir: &Path, options: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let line = format!("s_client -connect {address} -cert own.pem -msg -ign_eof {options}");
    let mut command = Command::new("openssl");
    command.args(line.split(' ')).current_dir(dir);
    command.stdin(Stdio::null()).stderr(Stdio::null());
    let client = command.stdout(Stdio::piped()).spawn().unwrap();
    let output = tokio::task::spawn_blocking(|| client.wait_with_output().unwrap());
    let accepted = tokio::time::timeout(Duration::from_mins(1), accept(&listener, server)).await;
    assert_eq!(accepted.unwrap().as_deref(), Ok("CN=localhost,O=Example"), "{options}");
    String::from_utf8_lossy(&output.await.unwrap().stdout).into_owned()
}

#[tokio::test]
#[ignore = "needs openssl; scripts/test.sh runs it"]
async fn each_kind_of_key_serves_as_server_and_as_client() {
    let dir = tempfile::tempdir().unwrap();
    let root = Draft::root("root", key("p256", 0));
    // Some builds of OpenSSL do not offer Ed448 by default.
    let schemes = "-sigalgs ECDSA+SHA256:ECDSA+SHA384:ECDSA+SHA512:RSA-PSS+SHA256:ed25519:ed448:rsa_pss_pss_sha256";
    for kind in ["p256", "p384", "p521", "rsa2048", "ed25519", "ed448", "pss"] {
        let own = root.leaf("localhost", key(kind, 0));
        std::fs::write(dir.path().join("own.pem"), key_store(&[&own])).unwrap();
        let server = acceptor(settings(&[&own], &root));
        for (version, tls13) in [("-tls1_3", true), ("-tls1_2", false)] {
            // rustls has no cipher suites of TLS 1.2 for these two.
            if tls13 || !["ed448", "pss"].contains(&kind) {
                let client = Settings { tls13, ..settings(&[&own], &root) };
                assert_eq!(shake_hands(&server, client).await.err(), None, "{kind} {version}");
                openssl_client(&server, dir.path(), &format!("{version} {schemes}")).await;
            }
        }
    }
}

#[tokio::test]
#[ignore = "needs openssl; scripts/test.sh runs it"]
async fn each_group_is_served_without_a_second_hello() {
    let dir = tempfile::tempdir().unwrap();
    let root = Draft::root("root", key("p256", 0));
    let own = root.leaf("localhost", key("rsa2048", 0));
    std::fs::write(dir.path().join("own.pem"), key_store(&[&own])).unwrap();
    let server = acceptor(settings(&[&own], &root));
    for (groups, bits) in [
        ("P-384", 384),
        // Java 17
        ("X25519:P-256:P-384:P-521:X448", 253),
        ("P-521", 521),
        // Java 8
        ("P-256:P-384:P-521", 256),
    ] {
        for version in ["-tls1_3", "-tls1_2"] {
            let options = format!("{version} -groups {groups}");
            let trace = openssl_client(&server, dir.path(), &options).await;
            assert_eq!(trace.matches("ClientHello").count(), 1, "{options}");
            let chosen = trace.lines().find(|line| line.contains("Temp Key"));
            assert!(chosen.unwrap().ends_with(&format!("{bits} bits")), "{options}: {chosen:?}");
        }
    }
    // A second hello costs the server less than the large group.
    let trace = openssl_client(&server, dir.path(), "-groups P-384:P-256").await;
    let chosen = trace.lines().find(|line| line.contains("Temp Key"));
    assert!(chosen.unwrap().ends_with("256 bits"), "{chosen:?}");
}

#[tokio::test]
async fn weak_certificates_need_the_key_for_a_migration() {
    let root = Draft::root("root", key("rsa2048", 0));
    let own = root.leaf("localhost", key("p256", 0));
    let lenient = |chain: &Draft| Settings {
        weak: WeakAlgorithms { are_allowed: true, ..WeakAlgorithms::default() },
        ..settings(&[chain], &root)
    };
    let short = root.leaf("localhost", key("rsa1024", 0));
    let of_sha1 = Draft { hash: Hash::Sha1, ..own.clone() };
    for old in [&short, &of_sha1] {
        for tls13 in [true, false] {
            let client = || Settings { tls13, ..lenient(old) };
            let strict = acceptor(settings(&[&own], &root));
            let refusal = shake_hands(&strict, client()).await.unwrap_err();
            assert!(refusal.contains("set ssl.allow.weak.certificates=true"), "{refusal}");
            assert_eq!(shake_hands(&acceptor(lenient(old)), client()).await.err(), None);
        }
    }
    let refusal = Connector::new("client", settings(&[&short], &root)).unwrap_err().to_string();
    assert!(refusal.contains("RSA key of 1024 bits"), "{refusal}");
}
