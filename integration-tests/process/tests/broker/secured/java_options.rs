//! Security settings in the variables with Java options.

use std::path::{Path, PathBuf};
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::certificates::Authority;
use harness::proc::{Finished, Port, binary, run};
use harness::zk::ZkConfig;
use proto_runtime::process::java_options::kafka_variables;

use super::append;
use super::stored::logs_in;

/// Files of a broker and of a ZooKeeper server with TLS, each with its program.
pub(super) fn files_with_tls(dir: &Path) -> [(&'static str, PathBuf); 2] {
    let key_store = Authority::new(dir).certify("server", "/CN=server", "DNS:localhost", 99);
    let (key_store, data) = (key_store.display(), dir.display());
    let broker = format!(
        "broker.id=1\nzookeeper.connect=localhost:2181\nlog.dirs={data}/logs\n\
         listeners=PLAINTEXT://localhost:9092,SSL://localhost:9093\nssl.keystore.location={key_store}\n"
    );
    let zookeeper = format!(
        "dataDir={data}\nsecureClientPort=2281\nssl.keyStore.location={key_store}\nssl.clientAuth=none\n"
    );
    [("broker", broker), ("zk-server", zookeeper)].map(|(program, text)| {
        let file = dir.join(format!("{program}.properties"));
        std::fs::write(&file, text).unwrap();
        (program, file)
    })
}

pub(super) fn check(program: &str, file: &Path, variable: &str, options: &str) -> Finished {
    let mut command = Command::new(binary(program));
    command.arg("--check").arg(file).env(variable, options);
    run(command, b"")
}

#[test]
fn revocation_check_without_lists_is_refused_in_any_variable() {
    let dir = tempfile::tempdir().unwrap();
    let option = "-Dcom.sun.net.ssl.checkRevocation";
    for (program, file) in files_with_tls(dir.path()) {
        let mut variables = kafka_variables();
        if program == "zk-server" {
            variables.extend(["SERVER_JVMFLAGS", "JVMFLAGS"]);
        }
        for variable in variables {
            let refused = check(program, &file, variable, &format!("-Xmx1g {option}=TRUE"));
            assert!(!refused.status.success(), "{program} {variable}");
            let sentence = format!("{variable}: {option}=true: revoked");
            assert!(refused.stderr.contains(&sentence), "{}", refused.stderr);
        }
        let off = format!("{option}=true {option}=false");
        check(program, &file, "KAFKA_OPTS", &off).success();
    }
}

#[test]
fn jaas_file_in_any_variable_is_read() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &[]);
    let (port, file) = (Port::reserve(), dir.path().join("b/server.properties"));
    let (plain, sasl) = (config.addr(), port.addr());
    let lines = format!(
        "listeners=PLAINTEXT://{plain},SASL_PLAINTEXT://{sasl}\nsasl.enabled.mechanisms=PLAIN"
    );
    append(&file, &lines);
    let jaas = dir.path().join("jaas.conf");
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    let section = format!("KafkaServer {{ {module} user_alice=\"a\"; }};");
    // with an umlaut in the encoding of Windows
    std::fs::write(&jaas, [b"// Zug\xe4nge\r\n", section.as_bytes()].concat()).unwrap();
    let options = format!("-Xmx1g -Djava.security.auth.login.config={}", jaas.display());
    for variable in kafka_variables() {
        let printed = check("broker", &file, variable, &options).success();
        assert!(printed.contains("PLAIN (alice)"), "{variable}: {printed}");
    }
    let _process = config.start_with(&[("KAFKA_HEAP_OPTS", Path::new(&options))]);
    assert!(logs_in(sasl, "a"));
}

#[test]
fn passwords_in_options_are_not_printed() {
    let dir = tempfile::tempdir().unwrap();
    let options = "-Djavax.net.ssl.trustStorePassword=geheim -Dpin=\"very geheim\" -javaagent:a.jar=key=geheim";
    for (program, file) in files_with_tls(dir.path()) {
        for variable in kafka_variables() {
            let printed = check(program, &file, variable, options).success();
            assert!(!printed.contains("geheim"), "{printed}");
            if variable == "KAFKA_OPTS" {
                assert!(printed.contains("-javaagent:a.jar"), "{printed}");
            }
        }
    }
}
