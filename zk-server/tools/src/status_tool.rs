//! Runs a tool of `proto_status` in this program: the doctor, or why.

use std::process::ExitCode;

use proto_runtime::process::console;
use proto_status::tool::Program;
use zk_service::net::environment::own_version;

/// Exit code of both tools if they have no result.
const NO_RESULT: u8 = 3;

fn print_version() -> i32 {
    out!("{}", own_version());
    0
}

pub(super) fn run(
    name: &'static str,
    tool: impl AsyncFnOnce(Program, Vec<String>) -> i32,
) -> ExitCode {
    console::exit_on_broken_pipe();
    if let Err(error) = proto_runtime::logging::init_for_tool() {
        err!("{error}");
    }

    let program = Program { name, print_version };
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            let code = runtime.block_on(tool(program, console::arguments()));
            ExitCode::from(console::exit_status(u8::try_from(code).unwrap_or(NO_RESULT)))
        }
        Err(error) => {
            err!("{name}: {error}");
            ExitCode::from(NO_RESULT)
        }
    }
}
