//! A removed password, ACL or token ends on the broker, whatever happens to its notification.

use std::net::SocketAddr;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, metadata};
use harness::proc::{Port, Process, binary, run, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::sasl::scram::{Mechanism, ScramClient};

use super::delegation::{create, is_valid, user};
use super::{PLAIN, SCRAM, authenticate, handshake, tool};

/// An ACL of ZooKeeper that allows everything except reading.
const UNREADABLE: &str = "world:anyone:cdwa";
const OPEN: &str = "world:anyone:cdrwa";

struct Right {
    znode: String,
    /// The path of its notifications, without their number.
    sequence: &'static str,
    notification: String,
    is_in_force: Box<dyn Fn() -> bool>,
}

impl Right {
    #[track_caller]
    fn await_state(&self, is_in_force: bool) {
        let what = format!("{} to be in force: {is_in_force}", self.znode);
        wait_until(&what, || (self.is_in_force)() == is_in_force);
    }
}

struct Lab {
    broker: Process,
    config: BrokerConfig,
    zookeeper: ZkServer,
    for_logins: Port,
}

impl Lab {
    fn zkcli(&self, words: &[&str]) -> String {
        let mut command = Command::new(binary("zk-cli"));
        command.args(["-server", &self.zookeeper.connect_string()]).args(words);
        let done = run(command, b"");
        assert!(done.status.success(), "{done:?}");
        done.stdout + &done.stderr
    }

    /// Returns the path of the new notification.
    fn notify(&self, right: &Right, acl: &str) -> String {
        // The id of a token may begin with a hyphen.
        let output = self.zkcli(&["create", "-s", "--", right.sequence, &right.notification, acl]);
        output.lines().find_map(|line| line.strip_prefix("Created ")).unwrap().to_owned()
    }

    /// Grants one right of each kind.
    fn grant(&self, name: &'static str) -> [Right; 3] {
        let admin = format!("--bootstrap-server {}", self.config.addr());
        tool(
            "kafka-configs",
            &format!("{admin} --alter --user {name} --add-config SCRAM-SHA-256=[password=p]"),
        )
        .success();
        tool("kafka-acls", &format!("{admin} --add --allow-principal User:alice --topic {name}"))
            .success();

        let addr = self.for_logins.addr();
        let token = create(user(addr, "alice"), None, ("User", "alice"));
        let may_describe = move || {
            let answer = user(addr, "alice").call(7, &metadata(name, false)).unwrap();
            answer.topics[0].error_code != ErrorCode::TOPIC_AUTHORIZATION_FAILED
        };
        let rights = [
            Right {
                znode: format!("/config/users/{name}"),
                sequence: "/config/changes/config_change_",
                notification: format!(r#"{{"version":2,"entity_path":"users/{name}"}}"#),
                is_in_force: Box::new(move || log_in(addr, name).is_some()),
            },
            Right {
                znode: format!("/kafka-acl/Topic/{name}"),
                sequence: "/kafka-acl-changes/acl_changes_",
                notification: format!("Topic:{name}"),
                is_in_force: Box::new(may_describe),
            },
            Right {
                znode: format!("/delegation_token/tokens/{}", token.token_id),
                sequence: "/delegation_token/token_changes/token_change_",
                notification: token.token_id.to_string(),
                is_in_force: Box::new(move || is_valid(addr, &token)),
            },
        ];
        rights.iter().for_each(|right| right.await_state(true));
        rights
    }

    /// Removes new rights while the broker stands still. `announce` follows each removal.
    fn assert_removal_counts(&self, name: &'static str, announce: impl Fn(&Right)) {
        let rights = self.grant(name);
        self.broker.signal(Signal::SIGSTOP);
        for right in &rights {
            self.zkcli(&["delete", &right.znode]);
            announce(right);
        }
        self.broker.signal(Signal::SIGCONT);
        rights.iter().for_each(|right| right.await_state(false));
    }
}

fn log_in(addr: SocketAddr, name: &str) -> Option<()> {
    let mut client = RawKafka::connect(addr).unwrap();
    client.call(1, &handshake("SCRAM-SHA-256")).unwrap();
    let (exchange, first) = ScramClient::new(Mechanism::Sha256, name, "p", false, "nonce");
    let (proof, last) = exchange.prove(&authenticate(&mut client, first).ok()?.auth_bytes).ok()?;
    proof.check(&authenticate(&mut client, last).ok()?.auth_bytes).ok().map(drop)
}

#[test]
fn removed_rights_end_after_a_gap_an_unreadable_znode_and_a_new_session() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let for_logins = Port::reserve();
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &[]);
    let file = dir.path().join("b/server.properties");
    let text = format!(
        "{}listeners=PLAINTEXT://{},SASL_PLAINTEXT://{}\nsasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\n\
         listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} user_alice=\"alice\";\n\
         listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config={SCRAM};\ndelegation.token.secret.key=k\n\
         authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=User:ANONYMOUS",
        std::fs::read_to_string(&file).unwrap(),
        config.addr(),
        for_logins.addr()
    );
    std::fs::write(&file, text).unwrap();
    let mut lab = Lab { broker: config.start(), config, zookeeper, for_logins };

    // These znodes stay unreadable during all later changes.
    let hidden = lab.grant("hidden");
    for right in &hidden {
        lab.zkcli(&["setAcl", &right.znode, UNREADABLE]);
        lab.notify(right, OPEN);
        right.await_state(false);
    }
    let report = tool("kafka-doctor", &format!("--config {}", file.display()));
    assert!(hidden.iter().all(|right| report.stdout.contains(&right.znode)), "{report:?}");

    lab.assert_removal_counts("ordinary", |right| drop(lab.notify(right, OPEN)));
    lab.assert_removal_counts("gap", |right| {
        drop(lab.zkcli(&["delete", &lab.notify(right, OPEN)]))
    });
    lab.assert_removal_counts("unreadable", |right| drop(lab.notify(right, UNREADABLE)));

    // ZooKeeper drops a watch that fires while its folder is unreadable.
    let unwatched = lab.grant("unwatched");
    for right in &unwatched {
        let (folder, _) = right.sequence.rsplit_once('/').unwrap();
        lab.zkcli(&["setAcl", folder, UNREADABLE]);
        lab.zkcli(&["delete", &right.znode]);
        lab.notify(right, OPEN);
        lab.zkcli(&["setAcl", folder, OPEN]);
    }
    unwatched.iter().for_each(|right| right.await_state(false));

    assert!(!lab.broker.log().contains("resigned"));
    lab.assert_removal_counts("session", |_| {
        let mut client = ZkClient::connect(lab.zookeeper.addr(), 30_000).unwrap();
        wait_until("the end of the session", || client.synced("/brokers/ids/1").unwrap().is_none());
    });

    for right in &hidden {
        right.await_state(false);
        lab.zkcli(&["setAcl", &right.znode, OPEN]);
    }
    hidden.iter().for_each(|right| right.await_state(true));

    // Only unreadable ACLs stop a start.
    lab.broker.stop();
    for right in &hidden {
        lab.zkcli(&["setAcl", &right.znode, UNREADABLE]);
    }
    assert_eq!(lab.config.spawn().wait().code(), Some(1));
    lab.zkcli(&["setAcl", &hidden[1].znode, OPEN]);
    lab.broker = lab.config.start();
    assert_eq!(hidden.map(|right| (right.is_in_force)()), [false, true, false]);
}
