//! `zkWhy.sh`: the tool `why` of `proto_status`, and its search in the transaction logs.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool")]

use std::path::Path;
use std::process::ExitCode;

use proto_status::history::Question;
use zk_service::threads::why::answer_from_files;

use super::status_tool;

pub fn main() -> ExitCode {
    status_tool::run("zkWhy.sh", proto_status::why::run)
}

/// `zk-server --why DATADIR DATALOGDIR NAME VALUE`: prints the answer about a session or a znode as JSON.
pub fn search_logs(arguments: &[String]) -> ExitCode {
    proto_runtime::process::console::exit_on_broken_pipe();
    let answer = match arguments {
        [data_dir, log_dir, name, value] => Question::parse(&[(name.clone(), value.clone())])
            .and_then(|asked| answer_from_files(Path::new(data_dir), Path::new(log_dir), &asked)),
        _ => Err("Usage: zk-server --why datadir datalogdir session|znode value".to_owned()),
    };
    match answer {
        Ok(answer) => {
            println!("{}", answer.to_json());
            ExitCode::SUCCESS
        }
        Err(message) => {
            eprintln!("{message}");
            ExitCode::FAILURE
        }
    }
}
