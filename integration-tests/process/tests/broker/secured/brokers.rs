//! Three brokers with SASL_SSL, SCRAM and ACLs under load: on the way there, and next to Apache's.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use harness::broker::{Cluster, Load, RawKafka, metadata};
use harness::certificates::Authority;
use harness::java_or_skip;
use harness::proc::{Finished, Port, binary, run, wait_until};
use harness::rng::{Rng, seed};
use harness::zk::Kind;
use proto::kafka::ErrorCode;
use proto_security::tls::Connector;
use tokio::runtime::Runtime;
use tokio::sync::watch;

use crate::secured::tunnel::{self, Route, password};
use crate::secured::{append, connector, runtime, tool};

const TOPIC: &str = "kept";
/// Each broker leads one partition.
const REPLICAS: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
const BETWEEN_BROKERS: &str =
    "security.inter.broker.protocol=SASL_SSL\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-256";
const AUTHORIZER: &str =
    "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=User:broker";

/// The listeners of a broker, and the tunnel by which test clients reach one of them.
struct Ports {
    plain: Port,
    secure: Port,
    tunnel: watch::Sender<Route>,
}

/// Brokers that are not started yet, with the listener PLAINTEXT. The addresses of `cluster` are those of tunnels.
struct Secured {
    cluster: Cluster,
    dir: PathBuf,
    zookeeper: String,
    ports: BTreeMap<i32, Ports>,
    ca: Authority,
    tls: Arc<Connector>,
    runtime: Runtime,
}

impl Secured {
    fn new(dir: &Path, cluster: Cluster) -> Self {
        let ca = Authority::new(&dir.join("tls"));
        // 2.7.0 checks the name that the address has
        ca.certify("server", "/CN=server", "DNS:localhost,IP:127.0.0.1", 99);
        ca.pkcs12("server", "secret", "");
        let runtime = runtime();
        let ports = cluster.addrs().into_iter().map(|(id, from)| {
            let (plain, secure) = (Port::reserve(), Port::reserve());
            let (to, login) = (plain.addr(), None);
            let tunnel = tunnel::open(&runtime, from, Route { to, login });
            (id, Ports { plain, secure, tunnel })
        });
        let ports = ports.collect();
        let text = std::fs::read_to_string(dir.join("broker1/server.properties")).unwrap();
        let mut lines = text.lines();
        let zookeeper = lines.find_map(|line| line.strip_prefix("zookeeper.connect="));
        let secured = Self {
            cluster,
            dir: dir.to_owned(),
            zookeeper: zookeeper.unwrap().to_owned(),
            ports,
            tls: connector(&ca.path("ca.pem")),
            ca,
            runtime,
        };
        secured.set(|ports| format!("listeners=PLAINTEXT://{}", ports.plain.addr()));
        secured
    }

    /// Adds lines to the file of each broker.
    fn set(&self, lines: impl Fn(&Ports) -> String) {
        for (id, ports) in &self.ports {
            let file = self.dir.join(format!("broker{id}/server.properties"));
            append(&file, &lines(ports));
        }
    }

    /// Sets the keys of the listener SASL_SSL, and creates its users.
    fn add_keys_and_users(&self) {
        let lines = format!(
            "ssl.keystore.type=PKCS12\nssl.keystore.location={}\nssl.keystore.password=secret\nssl.key.password=secret\n\
             ssl.truststore.type=PEM\nssl.truststore.location={}\nsasl.enabled.mechanisms=SCRAM-SHA-256\n\
             listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule \
             required username=\"broker\" password=\"{}\";",
            self.ca.path("server.p12").display(),
            self.ca.path("ca.pem").display(),
            password("broker")
        );
        self.set(|_| lines.clone());
        for user in ["broker", "app", "stranger"] {
            tool(&format!(
                "kafka-configs --zookeeper {} --alter --entity-type users --entity-name {user} --add-config \
                 SCRAM-SHA-256=[iterations=4096,password={}]",
                self.zookeeper,
                password(user)
            ));
        }
    }

    /// Gives the user app the rights of the load, and of the test's own requests.
    fn add_acls(&self) {
        for rights in [
            "--operation Read --operation Write --topic kept",
            "--operation Read --group *",
            "--operation Describe --topic *",
            "--operation Create --operation Alter --operation IdempotentWrite --cluster",
        ] {
            tool(&format!(
                "kafka-acls --authorizer-properties zookeeper.connect={} --add --allow-principal User:app {rights}",
                self.zookeeper
            ));
        }
    }

    fn route(&self, ports: &Ports, user: &'static str) -> Route {
        Route { to: ports.secure.addr(), login: Some((self.tls.clone(), user)) }
    }

    fn move_clients(&self) {
        for ports in self.ports.values() {
            ports.tunnel.send_replace(self.route(ports, "app"));
        }
    }

    /// Restarts one broker after another. Each partition takes records while each broker is away.
    fn restart_all(&mut self, load: &Load) {
        for id in self.cluster.ids() {
            self.cluster.stop(id);
            load.wait_for(2);
            self.cluster.start(id, Kind::Ours);
            self.cluster.wait_in_sync();
        }
    }

    /// Each broker lets a user without ACLs log in, and refuses it the topic.
    fn assert_stranger_is_refused(&self) {
        for ports in self.ports.values() {
            let from = Port::reserve();
            let _open = tunnel::open(&self.runtime, from.addr(), self.route(ports, "stranger"));
            let mut client = RawKafka::connect(from.addr()).unwrap();
            let answer = client.call(7, &metadata(TOPIC, false)).unwrap();
            let code = answer.topics[0].error_code;
            assert_eq!(code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }
    }

    fn zkcli(&self, command: &str) -> Finished {
        let mut program = Command::new(binary("zk-cli"));
        program.args(["-server", &self.zookeeper, command, "/controller"]);
        run(program, b"")
    }

    /// Starts an election while the other brokers stand still.
    fn make_controller(&mut self, id: i32) {
        if self.cluster.wait_in_sync() == id {
            return;
        }
        let mut others = self.cluster.ids();
        others.retain(|other| *other != id);
        for other in &others {
            self.cluster.pause(*other, true);
        }
        self.zkcli("delete").success();
        let elected = format!("\"brokerid\":{id}");
        wait_until("an election", || self.zkcli("get").stdout.contains(&elected));
        for other in &others {
            self.cluster.pause(*other, false);
        }
        wait_until(&format!("all to know broker {id} as the controller"), || {
            self.cluster.wait_in_sync() == id
        });
    }

    fn finish(mut self, load: Load) {
        self.assert_stranger_is_refused();
        load.finish();
        for partition in 0..3 {
            self.cluster.check_files(TOPIC, partition);
        }
    }
}

/// The steps are those of "Incorporating Security Features in a Running Cluster" in Apache's documentation, with a round
/// for the authorizer.
#[test]
fn running_cluster_moves_to_sasl_ssl_and_acls() {
    let dir = tempfile::tempdir().unwrap();
    let mut secured = Secured::new(dir.path(), Cluster::local(dir.path(), &[]));
    secured.cluster.start_all([Kind::Ours; 3]);
    secured.cluster.create(TOPIC, &REPLICAS);
    let load = Load::start(&secured.cluster.addrs(), TOPIC, 3);

    secured.add_keys_and_users();
    secured.set(|ports| {
        let (plain, secure) = (ports.plain.addr(), ports.secure.addr());
        format!("listeners=PLAINTEXT://{plain},SASL_SSL://{secure}")
    });
    secured.restart_all(&load);

    secured.move_clients();
    secured.set(|_| BETWEEN_BROKERS.to_owned());
    secured.restart_all(&load);

    secured.add_acls();
    secured.set(|_| AUTHORIZER.to_owned());
    secured.restart_all(&load);

    secured.set(|ports| format!("listeners=SASL_SSL://{}", ports.secure.addr()));
    secured.restart_all(&load);
    for ports in secured.ports.values() {
        assert!(TcpStream::connect(ports.plain.addr()).is_err());
    }
    secured.finish(load);
}

/// The seed chooses the broker that is killed. It is the controller then.
#[test]
#[ignore = "a further version of sasl::brokers_of_both_kinds_log_in_at_each_other"]
fn brokers_of_three_kinds_lead_and_control_each_other() {
    let java = java_or_skip!();
    let seed = seed();
    println!("TEST_SEED={seed}");
    let kinds = [Kind::Java("2.7.0"), Kind::Java("3.9.2"), Kind::Ours];
    let dir = tempfile::tempdir().unwrap();
    let lines = ["inter.broker.protocol.version=2.7", BETWEEN_BROKERS, AUTHORIZER];
    let mut secured = Secured::new(dir.path(), Cluster::local(dir.path(), &lines).java(java));
    secured.add_keys_and_users();
    secured.add_acls();
    secured.set(|ports| format!("listeners=SASL_SSL://{}", ports.secure.addr()));
    secured.move_clients();
    secured.cluster.start_all(kinds);
    secured.cluster.create(TOPIC, &REPLICAS);
    let load = Load::start(&secured.cluster.addrs(), TOPIC, 3);

    let mut ids = secured.cluster.ids();
    ids.rotate_left(Rng::new(seed).below(3));
    for id in &ids {
        secured.make_controller(*id);
        // all brokers take the requests of this controller
        secured.cluster.create(&format!("of-{id}"), &REPLICAS);
        secured.cluster.elect_preferred();
        load.wait_for(5);
    }
    let killed = ids[2];
    let kind = kinds[killed as usize - 1];
    println!("broker {killed} ({kind}) is killed");
    secured.cluster.kill(killed);
    load.wait_for(5);
    secured.cluster.start(killed, kind);
    secured.cluster.wait_in_sync();
    secured.cluster.elect_preferred();
    load.wait_for(5);
    secured.finish(load);
}
