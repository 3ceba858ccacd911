//! The settings for revoked and for weak certificates, on running servers.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::certificates::{Authority, openssl};
use harness::proc::{Port, binary, run, wait_until};
use harness::zk::{Ensemble, Kind, ZkConfig};
use proto_security::tls::{Connector, Password, Settings, StoreSettings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{append, runtime};

const JAVA_OPTIONS: &str =
    "-Dcom.sun.net.ssl.checkRevocation=true -Dcom.sun.security.enableCRLDP=true";
const API_VERSIONS: &[u8] = b"\0\0\0\x0a\0\x12\0\0ping\xff\xff";

/// An authority with the certificates `good`, `revoked` and `weak`, which name its list `ca.crl`.
struct Lab {
    dir: tempfile::TempDir,
}

impl Lab {
    fn new() -> Self {
        let lab = Self { dir: tempfile::tempdir().unwrap() };
        let (dir, list) = (lab.dir.path(), lab.path("ca.crl"));
        let authority = Authority::new(dir);
        let names = format!("DNS:localhost,IP:127.0.0.1\ncrlDistributionPoints=URI:file://{list}");
        for name in ["good", "revoked"] {
            authority.certify(name, &format!("/CN={name}"), &names, 99);
        }
        let write = |name, text: &str| std::fs::write(dir.join(name), text).unwrap();
        write("index", "");
        write("ca.cnf", "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\n");
        let ca = "ca -config ca.cnf -cert ca.pem -keyfile ca.key";
        openssl(dir, &format!("{ca} -revoke revoked.crt"));
        openssl(dir, &format!("{ca} -gencrl -crldays 9 -out ca.crl"));
        let sign = "x509 -req -in good.csr -CA ca.pem -CAkey ca.key -extfile good.ext";
        openssl(dir, &format!("{sign} -sha1 -out weak.crt"));
        let read = |name| std::fs::read_to_string(dir.join(name)).unwrap();
        write("weak.pem", &(read("good.key") + &read("weak.crt")));
        lab
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    /// The clients to which a port answers `request`.
    fn admitted(&self, port: SocketAddr, request: &[u8]) -> Vec<&'static str> {
        let store = |name: &str| Some(StoreSettings::file(self.path(name), Password::None));
        let ask = async |name: &str| {
            let settings = Settings {
                key_store: store(&format!("{name}.pem")),
                trust_store: store("ca.pem"),
                checks_names: false,
                ..Settings::default()
            };
            let connector = Connector::new("test", settings).unwrap();
            let stream = TcpStream::connect(port).await.unwrap();
            let mut stream = connector.connect("localhost", stream).await?;
            stream.write_all(request).await?;
            stream.read_u8().await
        };
        let names = ["good", "revoked", "weak"].into_iter();
        names.filter(|name| runtime().block_on(ask(name)).is_ok()).collect()
    }

    /// A ZooKeeper server that shows the certificate `own` on `port`.
    fn zookeeper(&self, own: &str, port: &Port, line: &str) -> ZkConfig {
        ZkConfig::new(&self.dir.path().join(format!("zk{}", port.number())))
            .line(&format!("secureClientPort={}", port.number()))
            .line(&format!("ssl.keyStore.location={}.pem", self.path(own)))
            .line(&format!("ssl.trustStore.location={}", self.path("ca.pem")))
            .line(line)
    }

    fn admitted_by_zookeeper(&self, line: &str) -> Vec<&'static str> {
        let port = Port::reserve();
        let _server = self.zookeeper("good", &port, line).start_ours();
        self.admitted(port.addr(), b"srvr")
    }

    fn admitted_by_broker(&self, line: &str, options: &str) -> Vec<&'static str> {
        let port = Port::reserve();
        let dir = self.dir.path().join(format!("broker{}", port.number()));
        let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
        let config = BrokerConfig::new(&dir, 1, &zookeeper.connect_string(), &[]);
        let lines = [
            format!("listeners=PLAINTEXT://{},SSL://{}", config.addr(), port.addr()),
            format!("ssl.keystore.location={}", self.path("good.pem")),
            format!("ssl.truststore.location={}", self.path("ca.pem")),
            format!("ssl.client.auth=required\n{line}"),
        ];
        append(&dir.join("server.properties"), &lines.join("\n"));
        let _broker = config.start_with(&[("KAFKA_OPTS", Path::new(options))]);
        self.admitted(port.addr(), API_VERSIONS)
    }
}

#[test]
fn revoked_certificates_of_clients_are_refused() {
    let lab = Lab::new();
    let file = format!("ssl.crl.location={}", lab.path("ca.crl"));
    assert_eq!(lab.admitted_by_zookeeper(&file), ["good"]);
    assert_eq!(lab.admitted_by_zookeeper("ssl.crl=true"), ["good"]);
    assert_eq!(lab.admitted_by_broker(&file, ""), ["good"]);
    assert_eq!(lab.admitted_by_broker("", JAVA_OPTIONS), ["good"]);
}

#[test]
fn check_and_doctor_name_a_list_that_is_out_of_date() {
    let lab = Lab::new();
    let dates = "-crl_lastupdate 20000101000000Z -crl_nextupdate 20010101000000Z";
    let ca = "ca -config ca.cnf -cert ca.pem -keyfile ca.key";
    openssl(lab.dir.path(), &format!("{ca} -gencrl {dates} -out ca.crl"));
    let line = format!("ssl.crl.location={}", lab.path("ca.crl"));
    let port = Port::reserve();
    let zookeeper = lab.zookeeper("good", &port, &line).write();
    let broker = lab.dir.path().join("server.properties");
    let lines = format!(
        "zookeeper.connect={0}\nlog.dirs={1}\nlisteners=SSL://{0}\nsecurity.inter.broker.protocol=SSL\n\
         ssl.keystore.location={2}\nssl.truststore.location={3}\n{line}\n",
        port.addr(),
        lab.path("logs"),
        lab.path("good.pem"),
        lab.path("ca.pem")
    );
    std::fs::write(&broker, lines).unwrap();
    for (service, file) in [("zk-server", zookeeper), ("broker", broker)] {
        for (program, arguments) in
            [(service, &["--check"][..]), ("kafka-tools", &["kafka-doctor", "--config"])]
        {
            let mut command = Command::new(binary(program));
            command.args(arguments).arg(&file).env_remove("LOG_DIR");
            let printed = run(command, b"").stdout;
            assert!(
                printed.contains("is out of date since 2001-01-01"),
                "{program}, {service}: {printed}"
            );
        }
    }
}

#[test]
fn revoked_certificates_of_servers_are_refused() {
    let lab = Lab::new();
    let store = |name| format!("ssl.quorum.keyStore.location={}", lab.path(name));
    let mut ensemble = Ensemble::local(&lab.dir.path().join("ensemble"), 3, 0)
        .line("sslQuorum=true")
        .line(&store("good.pem"))
        .line(&format!("ssl.quorum.trustStore.location={}", lab.path("ca.pem")));
    ensemble.own_line(1, "ssl.quorum.crl=true");
    ensemble.own_line(2, &format!("ssl.quorum.crl.location={}", lab.path("ca.crl")));
    ensemble.own_line(3, &store("revoked.pem"));
    (1..=2).for_each(|id| ensemble.start(id, Kind::Ours));
    ensemble.wait_serving();
    ensemble.start(3, Kind::Ours);
    for id in 1..=2 {
        ensemble.wait_log(id, "CN=revoked was revoked");
    }
}

#[test]
fn one_key_admits_weak_certificates() {
    let (lab, all) = (Lab::new(), ["good", "revoked", "weak"]);
    assert_eq!(lab.admitted_by_zookeeper("ssl.allowWeakCertificates=true"), all);
    assert_eq!(lab.admitted_by_broker("ssl.allow.weak.certificates=true", ""), all);
}

#[test]
fn revoked_zookeeper_is_refused_by_its_clients() {
    let (lab, port) = (Lab::new(), Port::reserve());
    let config = lab.zookeeper("revoked", &port, "ssl.clientAuth=none");
    let _server = config.start_ours();
    let file = format!("zookeeper.ssl.crl.location={}", lab.path("ca.crl"));
    let trusted = format!("zookeeper.ssl.truststore.location={}", lab.path("ca.pem"));
    for (id, line) in [(1, "zookeeper.ssl.crl.enable=true"), (2, &file)] {
        let lines = ["zookeeper.ssl.client.enable=true", &trusted, line];
        let dir = lab.dir.path().join(format!("broker{id}"));
        let broker = BrokerConfig::new(&dir, id, &port.addr().to_string(), &lines).spawn();
        wait_until("the refusal", || broker.log().contains("CN=revoked was revoked"));
    }
}
