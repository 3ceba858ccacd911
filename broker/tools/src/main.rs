//! Kafka's command line tools in one program: `kafka-tools NAME ARGUMENTS`.
#![allow(clippy::print_stderr, reason = "a command line program")]

use std::process::ExitCode;

use proto_runtime::process::console;

fn main() -> ExitCode {
    proto_security::kerberos::use_config_from_env(
        &proto_runtime::process::java_options::kafka_variables(),
    );
    console::exit_on_broken_pipe();
    let mut args = console::arguments().into_iter();
    let Some(tool) = args.next() else {
        eprintln!("{}", kafka_tools::help());
        return ExitCode::FAILURE;
    };
    let code = kafka_tools::run(&tool, args.collect());
    ExitCode::from(console::exit_status(u8::try_from(code).unwrap_or(1)))
}
