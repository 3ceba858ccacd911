//! `kafka-why`: the tool `why` of `proto_status`, under Kafka's name.

use broker_common::arguments::print_version;
use proto_status::tool::Program;

pub(super) async fn run(args: Vec<String>) -> i32 {
    let program = Program { name: "kafka-why.sh", print_version };
    proto_status::why::run(program, args).await
}
