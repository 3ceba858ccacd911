//! TLS between the servers of an ensemble, ours and Apache's, and the move of a running one to it.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: writes its files, starts programs"
)]

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use harness::certificates::Authority;
use harness::peers::first_or_all;
use harness::proc::{Port, repo_root, run, skipped, wait_until};
use harness::zk::Kind::{Java, Ours};
use harness::zk::{Ensemble, Kind, Load, check};
use harness::{java_or_skip, netns};
use proto_security::tls::{Connector, Password, Settings, StoreSettings};
use tokio::io::AsyncReadExt;

const JAVA: Kind = Java("3.9.5");
const SESSION_MS: i32 = 20_000;

/// Three servers with a certificate, which use TLS when a line asks for it.
fn ensemble(dir: &Path) -> (Ensemble, Authority) {
    let ca = Authority::new(&dir.join("tls"));
    let key = ca.certify("server", "/CN=server", "DNS:localhost,IP:127.0.0.1", 9);
    let ensemble = Ensemble::local(dir, 3, 0)
        .line(&format!("ssl.quorum.keyStore.location={}", key.display()))
        .line(&format!("ssl.quorum.trustStore.location={}", ca.path("ca.pem").display()));
    (ensemble, ca)
}

#[test]
fn servers_connect_with_tls() {
    let java = java_or_skip!();
    for kinds in first_or_all([[Ours, JAVA, Ours], [Ours, Ours, JAVA]]) {
        let dir = tempfile::tempdir().unwrap();
        let (ensemble, _ca) = ensemble(dir.path());
        let mut ensemble = ensemble.java(java).line("sslQuorum=true");
        ensemble.start_all_led_by_highest(&kinds);
        let load = Load::start(&ensemble.addrs(), 3, SESSION_MS);
        load.wait_for(30);
        // It comes back to a leader that has more than it.
        ensemble.kill(1);
        load.wait_for(30);
        ensemble.start(1, kinds[0]);
        ensemble.wait_serving();
        load.wait_for(30);
        check(&mut ensemble, load);
        // A server without TLS is closed, on both ports.
        for port in &ensemble.ports(1)[2..] {
            let addr = SocketAddr::from(([127, 0, 0, 1], *port));
            TcpStream::connect(addr).unwrap().write_all(&[0; 8]).unwrap();
        }
        ensemble.wait_log(1, "it speaks without TLS: set sslQuorum=true on that server");
    }
}

#[test]
fn members_with_a_certificate_for_each_direction_elect_a_leader() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    // Neither of two members has a quorum without the other, and each opens one of their connections.
    let mut ensemble = Ensemble::local(dir.path(), 2, 0).java(java).line("sslQuorum=true");
    for (purpose, key_store, trust_store) in [
        ("serverAuth", "keyStore", "trustStore"),
        ("clientAuth", "client.keyStore", "server.trustStore"),
    ] {
        let ca = Authority::new(&dir.path().join(purpose));
        let extensions = format!("DNS:localhost,IP:127.0.0.1\nextendedKeyUsage={purpose}");
        let key = ca.certify("member", "/CN=member", &extensions, 99);
        ensemble = ensemble
            .line(&format!("ssl.quorum.{key_store}.location={}", key.display()))
            .line(&format!("ssl.quorum.{trust_store}.location={}", ca.path("ca.pem").display()));
    }
    ensemble.start_all(&[Ours, Java("3.10.0")]);
    assert!(!ensemble.log(1).contains("Peers that check it refuse it"), "{}", ensemble.log(1));

    // The authority of the servers does not count for a member that connects.
    let other = Authority::new(&dir.path().join("other"));
    let stranger = other.certify("stranger", "/CN=stranger", "IP:127.0.0.1", 9);
    let servers = dir.path().join("serverAuth/ca.pem");
    let both = [&servers, &other.path("ca.pem")].map(|file| std::fs::read(file).unwrap());
    ensemble.stop(1);
    std::fs::write(&servers, both.concat()).unwrap();
    ensemble.start(1, Ours);
    ensemble.wait_serving();
    let election = SocketAddr::from(([127, 0, 0, 1], ensemble.ports(1)[2]));
    wait_for_refusal(election, &stranger, &servers);
    ensemble.wait_log(1, "CN=stranger");
}

#[test]
fn a_running_ensemble_moves_to_tls() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let (ensemble, _ca) = ensemble(dir.path());
    let mut ensemble = ensemble.java(java);
    let kinds = [Ours, JAVA.or_ours(), Ours];
    ensemble.start_all(&kinds);
    let load = Load::start(&ensemble.addrs(), 3, SESSION_MS);
    for line in ["portUnification=true", "sslQuorum=true", "portUnification=false"] {
        for id in ensemble.ids() {
            ensemble.own_line(id, line);
            ensemble.stop(id);
            ensemble.start(id, kinds[id - 1]);
            ensemble.wait_serving();
        }
        load.wait_for(10);
    }
    check(&mut ensemble, load);
}

#[test]
fn options_of_tls_between_servers_follow_their_keys() {
    let dir = tempfile::tempdir().unwrap();
    let (ensemble, ca) = ensemble(dir.path());
    let mut ensemble = ensemble.line("sslQuorum=true");
    let store = ca.pkcs12("server", "secret", "").display().to_string();
    let password = ca.path("password");
    std::fs::write(&password, "secret\n").unwrap();
    let password = password.display().to_string();
    let lines = |id: usize, ensemble: &mut Ensemble, lines: &[&str]| {
        for line in lines {
            ensemble.own_line(id, line);
        }
    };
    let location = format!("ssl.quorum.keyStore.location={store}");
    let path = format!("ssl.quorum.keyStore.passwordPath={password}");
    lines(
        1,
        &mut ensemble,
        &[&location, "ssl.quorum.keyStore.password=secret", "ssl.quorum.clientAuth=want"],
    );
    let trusted = ca.path("trusted.p12").display().to_string();
    let export = format!("pkcs12 -export -nokeys -in ca.pem -out {trusted} -passout pass:secret");
    harness::certificates::openssl(&dir.path().join("tls"), &export);
    let trust = format!("ssl.quorum.trustStore.location={trusted}");
    let trust_path = format!("ssl.quorum.trustStore.passwordPath={password}");
    lines(
        2,
        &mut ensemble,
        &[
            &location,
            &path,
            &trust,
            &trust_path,
            "ssl.quorum.enabledProtocols=TLSv1.2",
            "ssl.quorum.ciphersuites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
        ],
    );
    lines(
        3,
        &mut ensemble,
        &[
            &trust,
            "ssl.quorum.trustStore.password=secret",
            "ssl.quorum.handshakeDetectionTimeoutMillis=300",
        ],
    );
    ensemble.start_all(&[Ours; 3]);
    let election = SocketAddr::from(([127, 0, 0, 1], ensemble.ports(3)[2]));
    let mut silent = TcpStream::connect(election).unwrap();
    silent.write_all(&[0x16, 3, 1]).unwrap();
    ensemble.wait_log(3, "it sent nothing for 300ms during its handshake");
    // A certificate of another authority.
    let stranger = Authority::new(&dir.path().join("stranger"));
    let key = stranger.certify("server", "/CN=stranger", "DNS:localhost", 9);
    ensemble.stop(1);
    ensemble.own_line(1, &format!("ssl.quorum.keyStore.location={}", key.display()));
    ensemble.start(1, Ours);
    ensemble.wait_log(3, "its certificate CN=stranger was signed by");
    assert!(!ensemble.log(1).contains("secret"));
}

fn key_store_line(path: &Path) -> String {
    format!("ssl.quorum.keyStore.location={}", path.display())
}

/// Completes a handshake with this certificate, and waits until the server closes the connection.
fn wait_for_refusal(address: SocketAddr, key: &Path, authority: &Path) {
    let settings = Settings {
        key_store: Some(StoreSettings::file(key, Password::None)),
        trust_store: Some(StoreSettings::file(authority, Password::None)),
        checks_names: false,
        ..Settings::default()
    };
    let connector = Connector::new("test", settings).unwrap();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().unwrap().block_on(async {
        let stream = tokio::net::TcpStream::connect(address).await.unwrap();
        let mut stream = connector.connect("localhost", stream).await.unwrap();
        assert_eq!(stream.read(&mut [0]).await.unwrap_or(0), 0);
    });
}

#[test]
fn observer_needs_a_certificate_for_its_host() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(&dir.path().join("tls"));
    let member = ca.certify("member", "/CN=member", "IP:127.0.0.1", 9);
    // The common name does not count next to alternative names.
    let stranger = ca.certify("stranger", "/CN=localhost", "IP:192.0.2.1", 9);
    let by_name = ca.certify("named", "/CN=named", "DNS:localhost", 9);
    let authority = ca.path("ca.pem");
    let master = Port::reserve();
    let mut ensemble = Ensemble::local(dir.path(), 2, 1)
        .line("sslQuorum=true")
        .line("fips-mode=true")
        .line(&key_store_line(&member))
        .line(&format!("ssl.quorum.trustStore.location={}", authority.display()));
    let restart = |ensemble: &mut Ensemble, line: &str, observer: &Path| {
        for id in ensemble.running() {
            ensemble.stop(id);
        }
        ensemble.own_line(3, &key_store_line(observer));
        for id in [1, 2, 3] {
            ensemble.own_line(id, line);
            ensemble.start(id, Ours);
        }
    };
    let has_logged = |ensemble: &Ensemble, id: usize, place: &str, why: &str| {
        let log = ensemble.log(id);
        let mut lines = log.lines();
        lines.any(|line| line.contains(place) && line.contains(why))
    };
    let master_line = format!("observerMasterPort={}", master.number());
    restart(&mut ensemble, &master_line, &stranger);
    let refusal = "its certificate CN=localhost is not for 127.0.0.1";
    wait_until("a leader, and a refusal on the election port", || {
        ensemble.leader().is_some() && has_logged(&ensemble, 1, "election port", refusal)
    });
    let leader = ensemble.leader().unwrap();
    let follower = 3 - leader;
    ensemble.wait_mode(follower, Some("follower"));
    assert_eq!(ensemble.mode(3), None);
    // An observer that knows its leader needs no election port. The log has one line a minute for a reason.
    for (id, port) in [(leader, ensemble.ports(leader)[1]), (follower, master.number())] {
        let name = format!("app{id}");
        let key = ca.certify(&name, &format!("/CN={name}"), "DNS:app.invalid", 9);
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        wait_until("the port", || TcpStream::connect(address).is_ok());
        wait_for_refusal(address, &key, &authority);
        ensemble.wait_log(id, &format!("CN={name} is not for 127.0.0.1"));
    }

    restart(&mut ensemble, "fips-mode=false", &by_name);
    ensemble.wait_mode(3, Some("observer"));
    let no_lookups = "ssl.quorum.allowReverseDnsLookup=false";
    restart(&mut ensemble, no_lookups, &by_name);
    ensemble.wait_log(1, "(allowReverseDnsLookup is false)");
    assert_eq!(ensemble.mode(3), None);
    let only_dialled = "ssl.quorum.clientHostnameVerification=false";
    restart(&mut ensemble, only_dialled, &stranger);
    ensemble.wait_mode(3, Some("observer"));

    // The observer verifies the servers that it dials.
    for id in [1, 2] {
        ensemble.own_line(id, &key_store_line(&stranger));
    }
    restart(&mut ensemble, only_dialled, &member);
    ensemble.wait_log(3, &format!("the server is not trusted: {refusal}"));
    assert_eq!(ensemble.leader(), None);
    let off = "ssl.quorum.hostnameVerification=false";
    restart(&mut ensemble, off, &stranger);
    ensemble.wait_mode(3, Some("observer"));
}

#[test]
fn numbers_and_names_stand_for_each_other_as_in_java() {
    let java = java_or_skip!();
    for (host, names, kinds) in [
        ("127.0.0.1", "DNS:localhost", [Ours, JAVA.or_ours()]),
        ("localhost", "IP:127.0.0.1", [JAVA.or_ours(), Ours]),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let ca = Authority::new(&dir.path().join("tls"));
        let key = ca.certify("server", "/CN=server", names, 9);
        let trust = ca.path("ca.pem").display().to_string();
        // Neither of two servers has a quorum without the other.
        let mut ensemble = Ensemble::local(dir.path(), 2, 0)
            .java(java)
            .property("zookeeper.fips-mode", "false")
            .line("sslQuorum=true")
            .line(&key_store_line(&key))
            .line(&format!("ssl.quorum.trustStore.location={trust}"));
        for id in [1, 2] {
            let [_, quorum, election] = ensemble.ports(id);
            ensemble = ensemble.line(&format!("server.{id}={host}:{quorum}:{election}"));
        }
        ensemble.start_all(&kinds);
    }
}

/// Two voters and an observer, each on a host of its own, without a name server.
fn ensemble_on_hosts(dir: &Path) -> Ensemble {
    let ensemble = Ensemble::on_hosts(dir, 2, 1).unwrap();
    ensemble.line("sslQuorum=true").line("quorumListenOnAllIPs=true")
}

/// Calls the members `piN` in their lines `server.N`, or by their addresses. A machine's own name is 127.0.1.1, as on
/// Debian. The reverse lookup of the others gives names that no certificate has.
fn set_names(ensemble: &mut Ensemble, network: &str, is_by_name: bool) {
    for id in [1, 2, 3] {
        let mut hosts = format!("127.0.0.1 localhost\n127.0.1.1 pi{id}\n");
        for other in [1, 2, 3] {
            if other != id {
                hosts += &format!("{network}.{other} dhcp{other} pi{other}\n");
            }
            let host = match is_by_name {
                true => format!("pi{other}"),
                false => format!("{network}.{other}"),
            };
            let role = if other == 3 { ":observer" } else { "" };
            ensemble.own_line(id, &format!("server.{other}={host}:2888:3888{role}"));
        }
        ensemble.names(id, &hosts);
    }
}

fn restart_all(ensemble: &mut Ensemble) {
    for id in ensemble.running() {
        ensemble.stop(id);
    }
    ensemble.start_all(&[Ours; 3]);
}

#[test]
fn members_need_no_reverse_lookup() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(&dir.path().join("tls"));
    let trust = ca.path("ca.pem").display().to_string();
    let trust = format!("ssl.quorum.trustStore.location={trust}");
    let mut ensemble = ensemble_on_hosts(dir.path()).line(&trust);
    for id in [1, 2, 3] {
        let name = format!("pi{id}");
        let key = ca.certify(&name, &format!("/CN={name}"), &format!("DNS:{name}"), 9);
        ensemble.own_line(id, &key_store_line(&key));
    }
    for is_by_name in [true, false] {
        set_names(&mut ensemble, "10.77.0", is_by_name);
        restart_all(&mut ensemble);
    }
    // A member's certificate does not count on another member's host.
    ensemble.stop(3);
    ensemble.own_line(3, &key_store_line(&ca.path("pi2.pem")));
    ensemble.start(3, Ours);
    ensemble.wait_log(1, "CN=pi2 is not for 10.77.0.3");
    assert_eq!(ensemble.mode(3), None);
}

#[test]
fn files_of_the_released_script_form_their_ensemble() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let keys = dir.path().join("keys");
    let run_script = |path: &str| {
        let mut command = Command::new("bash");
        command.arg(repo_root().join(path)).arg(&keys);
        command.args(["pi1", "pi2", "pi3", "app"]);
        run(command, b"").success();
    };
    run_script("integration-tests/golden/released/secure-334f8a38.sh");
    let mut ensemble = ensemble_on_hosts(dir.path());
    for id in [1, 2, 3] {
        let own = keys.join(format!("pi{id}"));
        let lines = std::fs::read_to_string(own.join("zoo.cfg.tls")).unwrap();
        let lines = lines.replace("/opt/zookeeper/conf/tls", own.to_str().unwrap());
        for line in lines.lines().filter(|line| line.starts_with("ssl")) {
            ensemble.own_line(id, line);
        }
        // The released version verified no host.
        ensemble.own_line(id, "ssl.quorum.hostnameVerification=false");
    }
    set_names(&mut ensemble, "10.77.0", true);
    ensemble.start_all(&[Ours; 3]);
    for id in [1, 2, 3] {
        ensemble.stop(id);
        ensemble.own_line(id, "ssl.quorum.hostnameVerification");
        ensemble.start(id, Ours);
        ensemble.wait_serving();
    }

    // The lines have addresses, and no name can be looked up.
    set_names(&mut ensemble, "10.77.0", false);
    for id in [1, 2, 3] {
        ensemble.names(id, "127.0.0.1 localhost\n");
    }
    restart_all(&mut ensemble);

    // The second machine connects from an address that its name does not have at the first.
    ensemble.net().unwrap().join_second().unwrap();
    set_names(&mut ensemble, "10.77.0", true);
    ensemble.names(1, "127.0.1.1 pi1\n10.78.0.2 pi2\n10.77.0.3 pi3\n");
    restart_all(&mut ensemble);
    ensemble.stop(1);
    ensemble.own_line(1, "ssl.quorum.clientHostnameVerification=true");
    ensemble.start(1, Ours);
    ensemble.wait_log(1, "CN=pi2 is not for 10.77.0.2");

    // A machine outside the ensemble is refused, and so is a client on a member's machine.
    let election = SocketAddr::new(ensemble.addr(2).ip(), 3888);
    let authority = keys.join("authority.pem");
    wait_for_refusal(election, &keys.join("app/server.pem"), &authority);
    ensemble.wait_log(2, "CN=app is not for 10.77.0.254");
    ensemble.own_line(3, &key_store_line(&keys.join("client/client.pem")));
    for names in ["but for client:", "but for client.invalid:"] {
        ensemble.stop(3);
        ensemble.start(3, Ours);
        ensemble.wait_log(2, names);
        assert_eq!(ensemble.mode(3), None);
        run_script("scripts/secure.sh");
    }
}
