//! `zkDoctor.sh` where Kafka is not installed: the doctor of `proto_status`, with its checks of machines and of ZooKeeper.

use std::process::ExitCode;

use proto_runtime::process::java_options::kafka_variables;

use super::status_tool;

pub fn main() -> ExitCode {
    proto_security::kerberos::use_config_from_env(&kafka_variables());
    status_tool::run("zkDoctor.sh", async |program, args| {
        proto_status::doctor::run(program, None, &args).await
    })
}
