//! The AdminServer and the metrics over HTTPS, with curl as the client. Apache's AdminServer gets the same lines and
//! requests.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::net::TcpStream;
use std::process::Command;

use harness::certificates::Authority;
use harness::peers::{Java, recorded};
use harness::proc::{Port, Process, binary, run, wait_until};
use harness::zk::{ZkClient, ZkConfig};
use proto::zk::OpCode;
use proto::zk::acl::{Acl, Id, perms};
use proto::zk::request::{CreateRequest, SetAclRequest};

/// An authority with the certificates `server`, `admin` and `other`, and one that it does not trust.
struct Lab {
    dir: tempfile::TempDir,
    ca: Authority,
    port: Port,
}

impl Lab {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let ca = Authority::new(&dir.path().join("tls"));
        ca.certify("server", "/CN=server", "DNS:zk.test,DNS:localhost", 99);
        ca.pkcs12("server", "changeit", "");
        ca.certify("admin", "/CN=admin", "DNS:admin", 99);
        ca.certify("other", "/CN=other", "DNS:other", 99);
        let foreign = Authority::new(&dir.path().join("foreign"));
        std::fs::copy(
            foreign.certify("admin", "/CN=admin", "DNS:admin", 99),
            ca.path("foreign.pem"),
        )
        .unwrap();
        Self { dir, ca, port: Port::reserve() }
    }

    /// A configuration with `lines`, and with the stores under keys that begin with `prefix`.
    fn config(&self, name: &str, prefix: &str, lines: &[&str]) -> ZkConfig {
        let stores = [
            format!("{prefix}keyStore.location={}", self.ca.path("server.p12").display()),
            format!("{prefix}keyStore.password=changeit"),
            format!("{prefix}trustStore.location={}", self.ca.path("ca.pem").display()),
        ];
        let lines = stores.iter().map(String::as_str).chain(lines.iter().copied());
        lines.fold(ZkConfig::new(&self.dir.path().join(name)), ZkConfig::line)
    }

    /// Returns the head and the body of the answer, or an empty string without an answer. `zk.test` is 127.0.0.1.
    fn curl(&self, scheme: &str, path: &str, options: &[&str]) -> String {
        let port = self.port.number();
        let mut curl = Command::new("curl");
        curl.current_dir(self.ca.path(""))
            .args(["-q", "-si", "--noproxy", "*", "--cacert", "ca.pem", "--resolve"])
            .arg(format!("zk.test:{port}:127.0.0.1"))
            .args(options)
            .arg(format!("{scheme}://zk.test:{port}{path}"));
        run(curl, b"").stdout
    }

    /// Returns the status of the answer, or 0 without an answer.
    fn status(&self, scheme: &str, path: &str, options: &[&str]) -> u16 {
        let answer = self.curl(scheme, path, options);
        answer.split(' ').nth(1).map_or(0, |status| status.parse().unwrap())
    }

    fn wait_port(&self) {
        wait_until("the HTTP port", || TcpStream::connect(self.port.addr()).is_ok());
    }

    fn admin_config(&self, name: &str, lines: &[&str]) -> ZkConfig {
        let config = self.config(name, "ssl.quorum.", lines).line("admin.enableServer=true");
        let port = format!("admin.serverPort={}", self.port.number());
        config.line("admin.serverAddress=127.0.0.1").line(&port)
    }
}

const ADMIN: [&str; 2] = ["--cert", "admin.pem"];
const RUOK: &str = "/commands/ruok";

#[test]
fn admin_server_with_tls_answers_as_java() {
    let lab = Lab::new();
    let trusted = format!("ssl.trustStore.location={}", lab.ca.path("ca.pem").display());
    let lines = [
        "admin.portUnification=true",
        "admin.needClientAuth=true",
        "admin.snapshot.enabled=true",
        "admin.rateLimiterIntervalInMS=0",
        "authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider",
        &trusted,
    ];
    let answers = |java: Option<Java>| {
        let config = lab.admin_config(&java.is_some().to_string(), &lines);
        let server = match java {
            Some(java) => config.start_java(java, "3.9.5"),
            None => config.start_ours(),
        };
        lab.wait_port();
        let acl = vec![Acl::new(perms::ALL, Id::new("x509", "CN=admin"))];
        let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
        client.must(OpCode::SetAcl, &SetAclRequest { path: "/", acl, version: -1 });
        let snapshot = |certificate| {
            let options = ["--cert", certificate, "-H", "Authorization: x509"];
            lab.status("https", "/commands/snapshot?streaming=false", &options)
        };
        let head = lab.curl("https", RUOK, &ADMIN).to_lowercase();
        let strict = head.lines().find(|line| line.starts_with("strict-transport-security"));
        let statuses = [
            lab.status("http", RUOK, &[]),
            lab.status("https", RUOK, &ADMIN),
            lab.status("https", RUOK, &[]),
            lab.status("https", RUOK, &["--cert", "foreign.pem"]),
            snapshot("admin.pem"),
            snapshot("other.pem"),
            lab.status("http", "/commands/snapshot", &["-H", "Authorization: x509"]),
        ];
        (statuses, strict.map(str::to_owned))
    };
    let questions = lines[..lines.len() - 1].join("\n");
    let theirs = recorded("https-zookeeper-3.9.5", &questions, |java| answers(Some(java)));
    let ours = answers(None);
    assert_eq!(theirs, ours);
    assert_eq!(ours.0, [200, 200, 0, 0, 200, 403, 401]);
}

#[test]
fn snapshot_needs_a_certificate_if_the_only_client_port_does() {
    let (lab, secure) = (Lab::new(), Port::reserve());
    let mut text = format!(
        "dataDir={}\nsecureClientPort={}\nsecureClientPortAddress=127.0.0.1\nadmin.serverPort={}\n\
         admin.serverAddress=127.0.0.1\nadmin.portUnification=true\nadmin.needClientAuth=true\nadmin.status=all\n",
        lab.dir.path().join("data").display(),
        secure.number(),
        lab.port.number()
    );
    for prefix in ["ssl", "ssl.quorum"] {
        for (store, file) in [("keyStore", "server.pem"), ("trustStore", "ca.pem")] {
            text += &format!("{prefix}.{store}.location={}\n", lab.ca.path(file).display());
        }
    }
    let file = lab.dir.path().join("zoo.cfg");
    std::fs::write(&file, text).unwrap();
    let mut command = Command::new(binary("zk-server"));
    command.arg(file);
    let _server = Process::spawn("zk-server", command, &lab.dir.path().join("log"));
    let path = "/commands/snapshot?streaming=false";
    wait_until("a server that asks for a user", || lab.status("http", path, &[]) == 401);
    assert_eq!(lab.status("http", path, &["-H", "Authorization: digest any:word"]), 403);
    assert_eq!(
        lab.status("https", path, &["--cert", "admin.pem", "-H", "Authorization: x509"]),
        200
    );
}

#[test]
fn admin_server_serves_https() {
    let lab = Lab::new();
    let config = lab.admin_config("zk", &["admin.forceHttps=true", "admin.portUnification=true"]);
    let server = config.start_ours();
    assert_eq!(lab.status("https", RUOK, &[]), 200);
    assert_eq!(lab.status("http", RUOK, &[]), 0);
    let file = lab.curl("https", "/commands/initial_configuration", &[]);
    assert!(file.contains("keyStore.password=(hidden)") && !file.contains("changeit"), "{file}");
    assert_eq!(lab.status("https", "/", &[]), 403);
    assert_eq!(lab.status("https", "/", &["-H", "Host: localhost"]), 200);

    // A snapshot of 8 MB leaves and returns through TLS.
    let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
    let data: Vec<u8> = (0..1_000_000u32).map(|at| (at % 251) as u8).collect();
    for number in 0..8 {
        let (path, acl) = (&format!("/{number}"), vec![Acl::OPEN]);
        client.must(OpCode::Create, &CreateRequest { path, data: Some(&data), acl, flags: 0 });
    }
    let login = "Authorization: digest root:secret";
    lab.curl(
        "https",
        "/commands/snapshot?streaming=true",
        &["-H", login, "-H", "Host: localhost", "--no-include", "-o", "snapshot"],
    );
    client.create("/later", 0).unwrap();
    let restore =
        ["-H", login, "-H", "Host: localhost", "-H", "Expect:", "--data-binary", "@snapshot"];
    assert_eq!(lab.status("https", "/commands/restore", &restore), 200);
    let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
    assert_eq!(client.synced("/later").unwrap(), None);
    assert!(client.synced("/7").unwrap() == Some(data));
    drop(server);

    let config = config.line("admin.forceHttps").line("admin.needClientAuth=true");
    let server = config.start_ours();
    assert_eq!(lab.status("http", RUOK, &[]), 200);
    assert_eq!(lab.status("https", RUOK, &[]), 0);
    assert_eq!(lab.status("https", RUOK, &ADMIN), 200);
    assert!(server.four_letter("mntr").contains("zk_insecure_admin_count\t1\n"));
    drop(server);

    // A store that cannot be read closes the port: it neither stops the server nor leaves plain text.
    let config = config.line("ssl.quorum.keyStore.password=mistaken");
    let _server = config.start_ours();
    assert_eq!(lab.status("http", RUOK, &[]), 0);
    let mut check = Command::new(binary("zk-server"));
    check.arg("--check").arg(config.write());
    let report = run(check, b"").success();
    assert!(report.contains("The server runs without that port."), "{report}");
    let log = std::fs::read_to_string(lab.dir.path().join("zk/server.log")).unwrap();
    for part in ["it sent an HTTP request to a port for TLS", "The server runs without AdminServer"]
    {
        assert!(log.contains(part), "{part}: {log}");
    }
    assert!(!(log + &report).contains("mistaken"));
}

#[test]
fn metrics_are_served_over_https() {
    let lab = Lab::new();
    let port = lab.port.number();
    let lines = [
        "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        "metricsProvider.httpHost=127.0.0.1",
        &format!("metricsProvider.httpsPort={port}"),
    ];
    let config = lab.config("zk", "metricsProvider.ssl.", &lines);
    let server = config.start_ours();
    lab.wait_port();
    assert!(lab.curl("https", "/metrics", &ADMIN).contains("\nznode_count "));
    assert_eq!(lab.status("https", "/metrics", &[]), 0);
    assert_eq!(lab.status("http", "/metrics", &[]), 0);
    let log = std::fs::read_to_string(lab.dir.path().join("zk/server.log")).unwrap();
    assert!(!log.contains("7000"), "the plain port is off: {log}");
    drop(server);

    let config = config
        .line(&format!("metricsProvider.httpPort={port}"))
        .line("metricsProvider.ssl.need.client.auth=false")
        .line("metricsProvider.ssl.enabledProtocols=TLSv1.2")
        .line("metricsProvider.ssl.ciphersuites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256");
    let server = config.start_ours();
    lab.wait_port();
    let foreign = ["--cert", "foreign.pem"];
    assert_eq!(lab.status("http", "/metrics", &[]), 200);
    assert_eq!(lab.status("https", "/metrics", &[]), 200);
    assert_eq!(lab.status("https", "/metrics", &foreign), 0);
    assert_eq!(lab.status("https", "/metrics", &["--tlsv1.3"]), 0);
    assert_eq!(lab.status("https", "/metrics", &["--ciphers", "ECDHE-ECDSA-AES256-GCM-SHA384"]), 0);
    drop(server);

    let _server = config.line("metricsProvider.ssl.want.client.auth=false").start_ours();
    lab.wait_port();
    assert_eq!(lab.status("https", "/metrics", &foreign), 200);
}
