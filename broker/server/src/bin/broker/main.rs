//! The broker's process: `broker FILE [--override KEY=VALUE]...`, `broker --temporary` for tests, and
//! `broker --check FILE`, which starts nothing.
//! The start and stop scripts call `broker --control`. Everything else is in the library.
#![allow(clippy::disallowed_methods, reason = "sets the process up")]

mod orphans;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use broker::node::temporary::TemporaryNode;
use broker::start::arguments::{USAGE, parse};
use broker::start::{self, Lifetime};
use broker_common::arguments::own_version;
use proto_runtime::logging::{self, Console, LogConfig, Pattern};
use proto_runtime::net::listen;
use proto_runtime::process::runner::Service;
use proto_runtime::process::thread_dump::ThreadDump;
use proto_runtime::process::{java_options, jps, modes, threads};
use proto_status::control;

/// The threads for signals, orphans and the log, which start before the configuration is read.
const FIRST_THREADS: usize = 3;

fn main() -> ExitCode {
    proto_runtime::process::threads::abort_on_panic();
    proto_security::kerberos::use_config_from_env(&java_options::kafka_variables());
    if let Some((value, _)) = java_options::kafka_property(listen::IPV4_PROPERTY) {
        listen::apply_ipv4_property(&value);
    }

    let given = proto_runtime::process::console::arguments();
    if given.first().is_some_and(|first| first == control::OPTION) {
        return match &given[1..] {
            [action, rest @ ..] if action == control::AWAIT_ADDRESSES => await_addresses(rest),
            arguments => control::run(Service::Kafka, arguments),
        };
    }

    let arguments = match parse(given) {
        Ok(arguments) => arguments,
        Err(code) => return ExitCode::from(u8::try_from(code).unwrap_or(1)),
    };
    let has_only_overrides = arguments.file.is_none() && !arguments.check && !arguments.json;
    if arguments.temporary && has_only_overrides {
        return run_temporary(&arguments.overrides);
    }

    let has_valid_flags = !arguments.temporary && (arguments.check || !arguments.json);
    let file = if has_valid_flags { arguments.file } else { None };
    let Some(file) = file.map(PathBuf::from) else {
        print_error(&format_args!("USAGE: {USAGE}"));
        return ExitCode::FAILURE;
    };

    let overrides = arguments.overrides;
    if arguments.check {
        return print_check(&file, &overrides, arguments.json);
    }

    proto_runtime::process::allocator::configure_trimming();
    threads::wait_for_room(FIRST_THREADS);
    let dump = ThreadDump::on_quit(own_version());
    orphans::reap_if_first_process();
    let _listed = jps::register_process(&format!("kafka.Kafka {}", file.display()));
    let console = match set_up_logging(&file) {
        Ok(console) => console,
        Err(e) => {
            print_error(&e);
            return ExitCode::FAILURE;
        }
    };

    let code = match run(&file, &overrides, &dump) {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            tracing::error!(target: logging::STARTUP, "{e}");
            // any other console has that line already
            if console == Console::Off {
                print_error(&e);
            }
            ExitCode::FAILURE
        }
    };
    logging::flush(logging::FLUSH_LIMIT);
    code
}

/// Fails if an address has not arrived. The broker itself reports a file that it cannot use.
fn await_addresses(given: &[String]) -> ExitCode {
    let Ok(arguments) = parse(given.to_vec()) else { return ExitCode::FAILURE };
    let file = PathBuf::from(arguments.file.unwrap_or_default());
    let Ok(config) = start::read_config(&file, &arguments.overrides) else {
        return ExitCode::SUCCESS;
    };
    ExitCode::from(u8::from(!listen::wait_in_script(&start::own_hosts(&config))))
}

/// Errors of standard output are ignored, as its reader may have ended.
fn print_check(file: &Path, overrides: &[String], is_json: bool) -> ExitCode {
    let (report, lines) = start::check(file, overrides);
    let code = ExitCode::from(u8::from(!report.errors.is_empty()));
    if is_json {
        let _ = writeln!(std::io::stdout(), "{}", report.into_json(file, start::is_known_key));
    } else if let Some(error) = report.errors.first() {
        print_error(error);
    } else {
        let _ = writeln!(std::io::stdout(), "{}", lines.join("\n"));
    }
    code
}

/// Writes to stderr; an error there is ignored.
fn print_error(what: &dyn std::fmt::Display) {
    let _ = writeln!(std::io::stderr(), "{what}");
}

fn run(file: &Path, overrides: &[String], dump: &ThreadDump) -> anyhow::Result<()> {
    let config = start::read_config(file, overrides)?;
    let _ = proto_runtime::process::limits::raise_open_files();
    modes::close_to_others();
    Ok(start::serve(config, Lifetime::UntilSignal, dump)?)
}

/// Standard output gets only the node's address, and standard error the warnings. No file is written outside its folder.
fn run_temporary(overrides: &[String]) -> ExitCode {
    proto_runtime::process::allocator::configure_trimming();
    threads::wait_for_room(FIRST_THREADS);
    let dump = ThreadDump::on_quit(own_version());
    let _ = logging::init_for_tool();
    let _ = proto_runtime::process::limits::raise_open_files();

    let served = TemporaryNode::create(overrides)
        .and_then(|(_node, config)| start::serve(config, Lifetime::Temporary, &dump));
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&error);
            ExitCode::FAILURE
        }
    }
}

/// Logs to `server.log` in LOG_DIR if that is set. The levels come from `logging.yaml` next to server.properties.
fn set_up_logging(file: &Path) -> anyhow::Result<Console> {
    let yaml = file.with_file_name("logging.yaml");
    let levels = LogConfig::read(&yaml).map_err(anyhow::Error::msg)?;
    let log = std::env::var_os("LOG_DIR").map(|dir| PathBuf::from(dir).join("server.log"));
    let pattern = Pattern::Kafka { logger: broker_service::loggers::logger_name };
    if let Err(error) = logging::init(&levels, log.as_deref(), pattern.clone()) {
        print_error(&format_args!("{error}. The broker runs without a log file."));
        logging::init(&levels, None, pattern)?;
    }
    Ok(levels.console)
}
