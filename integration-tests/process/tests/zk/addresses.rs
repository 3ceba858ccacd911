//! Where the servers of an ensemble are, in every form that a configuration may have: IPv6, names that change, several
//! addresses a server, all addresses of a machine. Our servers run together with Apache's.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: makes folders")]

use std::net::{IpAddr, Ipv6Addr, SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use harness::proc::{Process, binary, let_time_pass, run, skipped, wait_until};
use harness::zk::{Ensemble, Gone, Kind, ZkClient, ZkConfig, reconfig};
use harness::{java_or_skip, netns};
use proto::zk::ErrorCode;

const OURS: Kind = Kind::Ours;
const JAVA36: Kind = Kind::Java("3.6.2");
const JAVA39: Kind = Kind::Java("3.9.5");
const TIMEOUT: i32 = 60_000;

/// A write through each running member is read through each, once they have agreed on a leader that
/// stays: a network that was cut or came back may cost them one more election.
#[track_caller]
fn serves(ensemble: &Ensemble, round: &str) {
    wait_until("all members to serve", || writes_are_read(ensemble, round).is_ok());
}

fn writes_are_read(ensemble: &Ensemble, round: &str) -> Result<(), Gone> {
    let connect = |id| ZkClient::connect(ensemble.addr(id), TIMEOUT);
    let clients = ensemble.running().into_iter().map(connect);
    let mut clients = clients.collect::<Result<Vec<ZkClient>, Gone>>()?;
    for writer in 0..clients.len() {
        let path = format!("/{round}{writer}");
        let err = clients[writer].create(&path, 0)?;
        assert!(err == 0 || err == ErrorCode::NodeExists as i32, "{err}");
        for (id, client) in ensemble.running().into_iter().zip(&mut clients) {
            // Apache's leader answers a sync like a read, before it has applied all commits. A write waits for them.
            if ensemble.kind(id) != Some(OURS) {
                assert_eq!(client.create(&path, 0)?, ErrorCode::NodeExists as i32, "{path}");
            }

            let read = client.synced(&path)?;
            assert_eq!(read.as_deref(), Some(&b"x"[..]), "{path} on member {id}");
        }
    }
    Ok(())
}

/// Loopback of IPv6, and a server line of each form: with the role and an address for clients, with the
/// port for clients alone, without either, an observer's.
#[test]
fn servers_have_addresses_of_ipv6() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let host = IpAddr::from(Ipv6Addr::LOCALHOST);
    let mut ensemble = Ensemble::at(dir.path(), host, 3, 1)
        .java(java)
        .java_option("-Djava.net.preferIPv4Stack=false");
    for id in ensemble.ids() {
        for other in ensemble.ids() {
            let [client, quorum, election] = ensemble.ports(other);
            let rest = match other {
                1 => format!(":participant;[::1]:{client}"),
                2 => format!(";{client}"),
                3 => String::new(),
                _ => format!(":observer;[::1]:{client}"),
            };
            let line = format!("server.{other}=[::1]:{quorum}:{election}{rest}");
            ensemble.own_line(id, &line);
        }
        if id != 3 {
            ensemble.own_line(id, "clientPort");
            ensemble.own_line(id, "clientPortAddress");
        }
    }
    ensemble.start_all_led_by_highest(&[OURS, JAVA39, OURS, OURS]);
    ensemble.wait_mode(4, Some("observer"));
    serves(&ensemble, "first");
    ensemble.kill(3);
    ensemble.wait_serving();
    serves(&ensemble, "second");
    ensemble.kill(1);
    ensemble.start(3, JAVA39.or_ours());
    assert_eq!(ensemble.wait_serving(), 2);
    serves(&ensemble, "third");
}

/// Members are known by name, and a name may mean another machine at any time. At first the second member has a wrong
/// address for the third. Each dial fails after `connectToLearnerMasterLimit`, until the name is corrected. No member is
/// restarted.
#[test]
fn names_are_looked_up_at_every_dial() {
    let java = java_or_skip!();
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let in_vain = [
        // a leader of ours keeps dialling it
        (
            [JAVA39.or_ours(), OURS, OURS],
            "can't be reached in time: zk3:2888 (10.77.0.9): no answer in 2000 ms",
        ),
        // one of Java's does not
        (
            [OURS, OURS, JAVA36],
            "Cannot open channel to 3 at election address zk3:3888 (10.77.0.9): ",
        ),
    ];
    for (kinds, tried) in in_vain {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0)
            .unwrap()
            .java(java)
            .java_option("-Dsun.net.inetaddr.ttl=0")
            .java_option("-Dsun.net.inetaddr.negative.ttl=0")
            .line("connectToLearnerMasterLimit=8")
            .line("server.1=zk1:2888:3888")
            .line("server.2=zk2:2888:3888")
            .line("server.3=zk3:2888:3888");
        let right: String =
            ensemble.ids().map(|id| format!("{} zk{id}\n", ensemble.addr(id).ip())).collect();
        let wrong = right.replace("10.77.0.3 zk3", "10.77.0.9 zk3");
        assert_ne!(wrong, right);
        ensemble.names(1, &right);
        ensemble.names(2, &wrong);
        ensemble.names(3, &right);
        // The third dials them both, so there is a leader, whom the second cannot follow.
        ensemble.start(3, kinds[2]);
        ensemble.start(1, kinds[0]);
        assert_eq!(ensemble.wait_serving(), 3);
        ensemble.start(2, kinds[1]);
        wait_until("the second to log the address that has failed", || {
            ensemble.process(2).log().contains(tried)
        });
        ensemble.names(2, &right);
        assert_eq!(ensemble.wait_serving(), 3);
        serves(&ensemble, "names");
    }
}

/// The first network goes down, then the second one.
#[test]
fn a_server_is_reached_at_any_of_its_addresses() {
    let java = java_or_skip!();
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0)
        .unwrap()
        .java(java)
        // Java takes zoo.cfg's line alone for too little.
        .property("zookeeper.multiAddress.enabled", "true")
        .line("multiAddress.reachabilityCheckTimeoutMs=300")
        .line("clientPortAddress=0.0.0.0");
    let net = ensemble.net().unwrap();
    net.join_second().unwrap();
    let addresses: Vec<[IpAddr; 2]> = (1..=3).map(|id| [net.addr(id), net.second(id)]).collect();
    for id in ensemble.ids() {
        for (other, [first, second]) in (1..).zip(&addresses) {
            let line = format!("server.{other}={first}:2888:3888|{second}:2888:3888");
            ensemble.own_line(id, &line);
        }
    }
    // Without the check ours would wait for this whole timeout.
    for id in [1, 3] {
        ensemble.own_line(id, "cnxTimeout=3600000");
    }
    ensemble.start_all(&[OURS, JAVA39, OURS]);
    serves(&ensemble, "both");
    for (down, left, round) in [(0, 1, "second"), (1, 0, "first")] {
        for (id, addresses) in (1..).zip(&addresses) {
            let net = ensemble.net().unwrap();
            net.cut_network(id, down, true);
            net.cut_network(id, left, false);
            ensemble.moved(usize::from(id), addresses[left], [2181, 2888, 3888]);
        }
        wait_until("a session through the network that is left", || {
            let client = ZkClient::connect(ensemble.addr(1), TIMEOUT);
            client.is_ok_and(|mut client| client.create("/probe", 0).is_ok())
        });
        ensemble.wait_serving();
        serves(&ensemble, round);
    }
}

/// Members get a second address while they run; then the first network of one after the other goes down.
#[test]
fn an_address_that_a_reconfiguration_brings_is_used() {
    let java = java_or_skip!();
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0)
        .unwrap()
        .java(java)
        .property("zookeeper.multiAddress.enabled", "true")
        .property("zookeeper.skipACL", "yes")
        .line("multiAddress.reachabilityCheckTimeoutMs=300")
        .line("clientPortAddress=0.0.0.0")
        .line("reconfigEnabled=true")
        .line("standaloneEnabled=false");
    let net = ensemble.net().unwrap();
    net.join_second().unwrap();
    let addresses: Vec<[IpAddr; 2]> = (1..=3).map(|id| [net.addr(id), net.second(id)]).collect();
    ensemble.start_all(&[OURS, JAVA39.or_ours(), OURS]);

    for (id, [first, second]) in (1..).zip(&addresses) {
        let line =
            format!("server.{id}={first}:2888:3888|{second}:2888:3888:participant;0.0.0.0:2181");
        let all: Vec<usize> = ensemble.ids().collect();
        ensemble.reconfigure(&all, &reconfig(Some(&line), None));
        ensemble.wait_serving();
    }
    for (id, [first, second]) in (1..).zip(&addresses) {
        ensemble.net().unwrap().cut_network(id, 0, true);
        ensemble.moved(usize::from(id), *second, [2181, 2888, 3888]);
        wait_until("a session with it through the second network", || {
            let addr = SocketAddr::new(*second, 2181);
            let client = ZkClient::connect(addr, TIMEOUT);
            client.is_ok_and(|mut client| client.create(&format!("/cut{id}"), 0).is_ok())
        });
        ensemble.wait_serving();
        serves(&ensemble, &format!("without{id}"));
        ensemble.net().unwrap().cut_network(id, 0, false);
        ensemble.moved(usize::from(id), *first, [2181, 2888, 3888]);
        ensemble.wait_serving();
    }
}

/// The third one's own line says 0.0.0.0; the second one's name is an address of loopback on its own
/// host (as Debian writes it), and `quorumListenOnAllIPs` helps. Each has to lead, and so be reached.
#[test]
fn a_server_may_listen_on_all_addresses() {
    let java = java_or_skip!();
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble =
        Ensemble::on_hosts(dir.path(), 3, 0).unwrap().java(java).line("server.2=zk2:2888:3888");
    ensemble.own_line(3, "server.3=0.0.0.0:2888:3888");
    ensemble.own_line(2, "quorumListenOnAllIPs=true");
    for id in ensemble.ids() {
        let own = if id == 2 { "127.0.1.1" } else { "10.77.0.2" };
        ensemble.names(id, &format!("{own} zk2\n"));
    }
    ensemble.start_all_led_by_highest(&[JAVA36.or_ours(), OURS, OURS]);
    serves(&ensemble, "first");
    ensemble.wait_level();
    // The server does not take itself for a stranger when it checks what listens at its address.
    let log = ensemble.log(3);
    for wrong in ["Another server listens", "with our own ID"] {
        assert!(!log.contains(wrong), "{log}");
    }
    ensemble.kill(3);
    assert_eq!(ensemble.wait_serving(), 2);
    serves(&ensemble, "second");
}

/// The name service is gone when the leader dies. No member has moved.
#[test]
fn leader_is_replaced_while_names_have_no_address() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0)
        .unwrap()
        .line("server.1=zk1:2888:3888")
        .line("server.2=zk2:2888:3888")
        .line("server.3=zk3:2888:3888");
    let names: String =
        ensemble.ids().map(|id| format!("{} zk{id}\n", ensemble.addr(id).ip())).collect();
    for id in ensemble.ids() {
        ensemble.names(id, &names);
    }
    let leader = ensemble.start_all(&[OURS; 3]);
    for id in ensemble.ids() {
        ensemble.names(id, "127.0.0.1 localhost\n");
    }
    ensemble.kill(leader);
    ensemble.wait_serving();
    serves(&ensemble, "without");
    let says = |id| ensemble.log(id).contains("has no address at the moment");
    assert!(ensemble.running().into_iter().any(says));
}

/// Each member's own line says 0.0.0.0, as in many files for containers, and the first leader sends its own to all.
#[test]
fn own_wildcard_replaces_no_address_of_others() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0)
        .unwrap()
        .property("zookeeper.skipACL", "yes")
        .line("reconfigEnabled=true");
    for id in ensemble.ids() {
        ensemble.own_line(id, &format!("server.{id}=0.0.0.0:2888:3888"));
    }
    let first = ensemble.start_all(&[OURS; 3]);
    let other = first % 3 + 1;
    let change = reconfig(Some("server.9=10.77.0.9:2888:3888:observer;2181"), None);
    let all: Vec<usize> = ensemble.ids().collect();
    ensemble.reconfigure(&all, &change);
    // Every pair has to find a leader, from the files that the reconfiguration has written.
    for away in [other, first, 6 - first - other] {
        ensemble.kill(away);
        ensemble.wait_serving();
        serves(&ensemble, &format!("without{away}"));
        ensemble.start_again(away, OURS);
        ensemble.wait_serving();
    }
    for id in ensemble.ids() {
        let file = std::fs::read_to_string(ensemble.member_dir(id).join("zoo.cfg")).unwrap();
        let dynamic = file.lines().find_map(|line| line.strip_prefix("dynamicConfigFile="));
        let members = std::fs::read_to_string(dynamic.unwrap()).unwrap();
        let of_others = members.lines().filter(|line| !line.starts_with(&format!("server.{id}=")));
        for line in of_others {
            assert!(!line.contains("=0.0.0.0:"), "member {id}: {line}");
        }
    }
}

/// Answers of the first member's ports are dropped on its own host: it reaches the others, and they don't reach it.
#[test]
fn member_behind_its_own_firewall_follows() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0)
        .unwrap()
        .line("cnxTimeout=1000")
        .line("server.1=10.77.0.1:2889:3889");
    let host = ensemble.net().unwrap().host(1);
    let rule = |arguments: &str| {
        let mut command = Command::new("ip");
        command.args(["-n", &host, "rule"]);
        let status = command.args(arguments.split(' ')).status().unwrap();
        assert!(status.success(), "ip rule {arguments}");
    };
    rule("add pref 100 lookup local");
    rule("del pref 0");
    for port in [2889, 3889] {
        rule(&format!("add pref 50 ipproto tcp sport {port} blackhole"));
    }
    ensemble.start_all_led_by_highest(&[OURS; 3]);
    serves(&ensemble, "first");
    ensemble.wait_log(2, "The connection that server 1 has made is used");
    ensemble.kill(1);
    ensemble.start(1, OURS);
    ensemble.wait_serving();
    serves(&ensemble, "again");
}

/// In Kubernetes a pod's name may have an address only once its probe has been answered.
#[test]
fn clients_port_answers_while_the_own_name_has_no_address() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0).unwrap().line("server.1=zk1:2888:3888");
    ensemble.own_line(1, "electionPortBindRetry=0");
    let known = format!("{} zk1\n", ensemble.addr(1).ip());
    for id in ensemble.ids() {
        ensemble.names(id, if id == 1 { "127.0.0.1 localhost\n" } else { &known });
    }
    ensemble.start(1, OURS);
    wait_until("an answer to ruok", || ensemble.four_letter(1, "ruok") == "imok");
    ensemble.wait_log(1, "cannot bind the election port zk1:3888");
    ensemble.stop(1);
    ensemble.start(1, OURS);
    ensemble.names(1, &known);
    ensemble.start(2, OURS);
    ensemble.wait_serving();
    ensemble.wait_log(1, "my election bind port: zk1:3888");
}

#[test]
fn member_owns_nothing_until_its_late_name_is_its_own() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0).unwrap();
    for id in [1, 2] {
        ensemble.own_line(id, &format!("server.{id}=late:2888:3888"));
        ensemble.names(id, "127.0.0.1 localhost\n");
        ensemble.start(id, OURS);
        ensemble.wait_log(id, "The start waits up to 60 s");
        assert!(TcpStream::connect(ensemble.addr(id)).is_err());
        assert!(!ensemble.member_dir(id).join("data/version-2").exists());
        ensemble.names(id, &format!("{} late\n", ensemble.addr(1).ip()));
    }

    ensemble.wait_log(1, "my election bind port: late:3888");
    assert_eq!(ensemble.take(2).wait().code(), Some(14));
}

#[test]
fn start_waits_until_a_late_ipv6_address_can_be_bound() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let file = ZkConfig::new(dir.path()).line("clientPortAddress=[fd02::1]").write();
    let mut command = Command::new("unshare");
    command.arg("--net").arg(binary("zk-server")).arg(file);
    let server = Process::spawn("zk-server", command, &dir.path().join("out"));
    wait_until("the wait", || server.log().contains("The start waits up to 60 s"));

    let inside = |line: &str| {
        let mut command = Command::new("nsenter");
        command.args(["--net", "--target", &server.pid().to_string(), "sh", "-ec", line]);
        run(command, b"").success()
    };
    inside(
        "ip link add name v0 type veth peer name v1; for one in lo v0 v1; do ip link set $one up; done",
    );
    inside("ip address add fd02::1/64 dev v0");
    wait_until("the client port", || inside("ss -ltn").contains("[fd02::1]"));
}

#[test]
fn members_serve_without_their_second_network() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble =
        Ensemble::on_hosts(dir.path(), 3, 0).unwrap().line("multiAddress.enabled=true");
    for id in 1..=3 {
        ensemble =
            ensemble.line(&format!("server.{id}=10.99.0.{id}:2888:3888|10.77.0.{id}:2888:3888"));
    }
    ensemble.start_all(&[OURS; 3]);
    serves(&ensemble, "first");
    ensemble.wait_log(1, "until it can bind 10.99.0.1:3888");
}

#[test]
fn port_follows_its_name_only_when_its_address_is_gone() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::on_hosts(dir.path(), 3, 0).unwrap().line("server.1=zk1:2888:3888");
    let net = ensemble.net().unwrap();
    net.join_second().unwrap();
    let (host, cable, wlan) = (net.host(1), net.addr(1), net.second(1));
    let is_open = |address: IpAddr| TcpStream::connect((address, 3888)).is_ok();
    ensemble.names(1, &format!("{cable} zk1\n"));
    ensemble.start(1, OURS);
    wait_until("the port at the first address", || is_open(cable));

    // The server looks its name up every 5 s.
    ensemble.names(1, &format!("{wlan} zk1\n"));
    let_time_pass(Duration::from_secs(8));
    assert!(is_open(cable), "{}", ensemble.log(1));

    let removal = Command::new("ip").args(["-n", &host, "address", "flush", "eth0"]).status();
    assert!(removal.unwrap().success());
    wait_until("the port at the second address", || is_open(wlan));
}
