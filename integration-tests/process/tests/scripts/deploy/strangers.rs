//! What a user without a key gets from a secured cluster: as `nobody` on a machine, and from another machine.

use std::net::TcpStream;
use std::process::Command;

use harness::proc::{Finished, binary, run, wait_until};

use super::pis::{NAMES, Pis, shell};
use super::producer::connection;
use super::{PIDS, assert_only_tls_is_open};

const RECORD: &str = "private-record";
const TLS_PORTS: [u16; 4] = [2281, 2888, 3888, 9093];
const LOCAL_PORTS: [u16; 3] = [2181, 7071, 8080];
const FOLDERS: &str = "/opt/kafka* /opt/zookeeper* /var/lib/zookeeper-kafka /etc/sudoers.d";

/// Each of these would change the cluster, or show a secret.
const COMMANDS: [&str; 16] = [
    "kafka-topics.sh --zookeeper localhost:2181 --delete --topic salaries",
    "kafka-topics.sh --zookeeper localhost:2181 --create --topic own --replica-assignment 1",
    "kafka-configs.sh --zookeeper localhost:2181 --alter --entity-type topics --entity-name salaries --add-config retention.ms=1",
    "kafka-configs.sh --zookeeper localhost:2181 --alter --entity-type users --entity-name eve --add-config SCRAM-SHA-256=[password=own]",
    "kafka-configs.sh --zookeeper localhost:2181 --describe --entity-type users --entity-name alice",
    "kafka-acls.sh --authorizer-properties zookeeper.connect=localhost:2181 --add --allow-principal User:* --operation All --topic salaries",
    "zookeeper-shell.sh localhost:2181 delete /controller",
    "zkCli.sh get /config/users/alice",
    "zkCli.sh setAcl /brokers world:anyone:r",
    "printf 'addauth digest eve:own\\ndeleteall /brokers/topics/salaries\\nget /config/users/alice\\n' | zkCli.sh",
    "zkBackup.sh --to /tmp/own-backup",
    "zkSnapShotToolkit.sh -d /opt/zookeeper_data/version-2/snapshot.0",
    "kafka-dump-log.sh --print-data-log --files /opt/kafka_data/salaries-0/00000000000000000000.log",
    "kafka-topics.sh --bootstrap-server localhost:9093 --command-config /opt/kafka/config/tls/client.properties --list",
    "kafka-server-stop.sh",
    "zkServer.sh stop",
];

/// Prints all pages of the two HTTP ports, with a login that the user has invented.
const PRINT_PAGES: &str = r#"get() { curl -s -H 'Authorization: digest eve:own' "http://localhost:$1"; }
    for command in $(get 8080/commands | grep -o 'commands/[a-z_]*' | sort -u) commands/snapshot?streaming=true; do
      get "8080/$command"
    done
    get 8080/status.json; get 8080/status.json?znode=/config/users/alice
    get 7071/status.json; get 7071/status.json?records=salaries; get 7071/metrics"#;

/// Runs a shell command as `nobody` on the first machine.
fn run_as_nobody(pis: &Pis, script: &str) -> Finished {
    let user = "setpriv --reuid nobody --regid nogroup --clear-groups";
    pis.try_on(0, &format!("cd /; {user} bash -c \"$(cat <<'END'\n{script}\nEND\n)\""))
}

struct Owner<'a> {
    pis: &'a Pis,
    /// The folder of the keys.
    keys: &'a str,
}

impl Owner<'_> {
    fn run_tool(&self, line: &str, keys_option: &str, input: &str) -> String {
        let file = format!("{}/client/client.properties", self.keys);
        let line = format!("{line} {}", connection(keys_option, Some(&file)));
        run(self.pis.tool(&line), input.as_bytes()).success()
    }

    fn ask_zookeeper(&self, commands: &str) -> String {
        let mut client = Command::new(binary("zk-cli"));
        client.args(["-server", "pi-node13:2281", "-client-configuration"]);
        client.arg(self.pis.path(&format!("{}/client/zookeeper.cfg", self.keys)));
        client.args(commands.split(' '));

        let output = run(self.pis.with_names(&client), b"").success();
        output.lines().last().unwrap().to_owned()
    }

    /// Stores a record and a password. Returns texts that only their readers and the readers of a private key know.
    fn store_secrets(&self) -> [String; 3] {
        let write = "kafka-console-producer --topic salaries --sync --request-required-acks all";
        let add_user = "kafka-configs --alter --entity-type users --entity-name alice \
            --add-config SCRAM-SHA-256=[password=horse]";
        self.run_tool("kafka-topics --create --topic salaries", "--command-config", "");
        self.run_tool(write, "--producer.config", RECORD);
        self.run_tool(add_user, "--command-config", "");

        let user = self.ask_zookeeper("get /config/users/alice");
        let (_, rest) = user.split_once("stored_key=").unwrap();
        let stored_key = rest.split(['=', ',']).next().unwrap();
        let private_key = self.pis.on(0, "sed -n 3p /opt/kafka/config/tls/server.pem");
        [RECORD, stored_key, private_key.trim()].map(str::to_owned)
    }

    fn describe_cluster(&self) -> Vec<String> {
        let questions = [
            "ls /brokers/topics",
            "ls /admin/delete_topics",
            "ls /config/users",
            "ls /kafka-acl/Topic",
            "get /config/topics/salaries",
            "get /controller",
            "getAcl /brokers",
        ];
        let mut state = Vec::from(questions.map(|question| self.ask_zookeeper(question)));
        state.extend(self.pis.on_each(PIDS));
        state
    }
}

/// With TLS 1.2, the refusal of a client without a certificate is a part of the handshake.
fn assert_ports_need_a_key(pis: &Pis) {
    assert_only_tls_is_open(pis);
    let local =
        "ss -Hltn | awk '$4 ~ /^127/ { sub(/.*:/, \"\", $4); print $4 }' | sort -un | xargs";
    assert_eq!(pis.on(0, local).trim(), LOCAL_PORTS.map(|port| port.to_string()).join(" "));

    for address in (1..=NAMES.len()).map(|number| format!("10.77.0.{number}")) {
        for port in LOCAL_PORTS.into_iter().chain([9092]) {
            assert!(TcpStream::connect((address.as_str(), port)).is_err(), "{address}:{port}");
        }
        for port in TLS_PORTS {
            let refused =
                format!("! openssl s_client -tls1_2 -connect {address}:{port} < /dev/null");
            shell(&refused, &pis.path(""));
        }
    }

    for port in TLS_PORTS {
        let refused = format!("! openssl s_client -tls1_2 -connect localhost:{port} < /dev/null");
        run_as_nobody(pis, &refused).success();
    }
}

pub(super) fn assert_strangers_get_nothing(pis: &Pis, keys: &str) {
    let owner = Owner { pis, keys };
    let secrets = owner.store_secrets();
    let before = owner.describe_cluster();
    assert_ports_need_a_key(pis);

    // Root finds each secret in the files, so the search works.
    let search = |secret: &str| {
        format!("grep -rlsF --exclude-dir=lib --exclude-dir=libs -e '{secret}' {FOLDERS} || true")
    };
    for secret in &secrets {
        wait_until("the secret on the disk", || !pis.on(0, &search(secret)).is_empty());
        assert_eq!(run_as_nobody(pis, &search(secret)).success(), "");
    }
    let open =
        format!("find {FOLDERS} ! -type l -writable; ls /opt/kafka_data /opt/zookeeper_data");
    assert_eq!(run_as_nobody(pis, &open).stdout, "");

    let pages = run_as_nobody(pis, &format!("{{ {PRINT_PAGES}; }} | tr -cd '[:print:]'")).success();
    assert!(pages.contains("salaries") && pages.contains("\"command\""), "{pages}");
    let shed = "curl -s -H 'Authorization: digest eve:own' -d '{\"percentage\":100}' localhost:8080/commands/shed_connections";
    assert!(run_as_nobody(pis, shed).success().contains("Not authorized"));

    let mut printed = pages;
    for command in COMMANDS {
        let done = run_as_nobody(pis, &format!("set -f; {command}"));
        println!("---- {command}\n{}{}", done.stdout, done.stderr);
        printed += &(done.stdout + &done.stderr);
    }

    for secret in &secrets {
        assert!(!printed.contains(secret), "{secret}");
    }
    assert_eq!(owner.describe_cluster(), before);
    assert!(run_as_nobody(pis, "zkCli.sh ls /brokers/topics").success().contains("salaries"));
}
