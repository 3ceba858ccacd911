//! The ZooKeeper server: `zk-server [-Dname=value ...] zoo.cfg`, or `zk-server PORT DATADIR [TICKTIME]
//! [MAXCLIENTCNXNS]` (Java: `QuorumPeerMain`, `ZooKeeperServerMain`). `zk-server --check zoo.cfg` prints what a start
//! would make of the file. Also what the scripts need: `--value KEY FILE` of a configuration, `--four-letter-word HOST
//! PORT WORD` of a client, `--secure-four-letter-word FILE WORD`, `--control ACTION`, `--version`.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "the program: reads its environment, talks to the console"
)]

mod arguments;
mod check;
mod lifetime;
mod open_ports;
mod orphans;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use proto_client::four_letter::{self, Limits};
use proto_runtime::logging::{self, LogConfig, Pattern, STARTUP};
use proto_runtime::process::java_options;
use proto_runtime::process::jps;
use proto_runtime::process::modes;
use proto_runtime::process::syncs;
use proto_runtime::process::thread_dump::ThreadDump;
use proto_runtime::process::threads;
use proto_security::kerberos;
use zk_service::config::{self, Config, ConfigError, JvmFlags};
use zk_service::loggers::{self, AUDIT};
use zk_service::net::deferred_flush;
use zk_service::net::environment;
use zk_service::net::secure;
use zk_service::start::{self, Origin, StartError};
use zk_tools::control::{self, MAIN_CLASS};

use arguments::{Action, USAGE};
use lifetime::{Lifetime, StopEvents};

/// Exit codes of Java's `ExitCode`.
const UNEXPECTED: u8 = 1;
const INVALID: u8 = 2;

/// The threads that a start needs.
const START_THREADS: usize = 9;

fn main() -> ExitCode {
    match own_name().as_str() {
        "zk-cli" => zk_tools::cli::run(&proto_runtime::process::console::arguments()),
        "zk-backup" => zk_tools::backup::run(&proto_runtime::process::console::arguments()),
        "zk-cleanup" => zk_tools::cleanup::main(),
        "zk-container" => zk_tools::container::main(),
        "zk-doctor" => zk_tools::doctor::main(),
        "zk-four-letter-word" => {
            zk_tools::cli::send_word(&proto_runtime::process::console::arguments())
        }
        "zk-why" => zk_tools::why::main(),
        "zk-snapshot" => zk_tools::snapshot::main(),
        "zk-txnlog" => zk_tools::txnlog::main(),
        _ => server_main(),
    }
}

/// Name that this program was started by. A tool's script, or a short program of its own, starts this one.
fn own_name() -> String {
    let path = std::env::args_os().next().unwrap_or_default();
    let name = Path::new(&path).file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

fn add_variables(flags: &mut JvmFlags, names: &[&str]) {
    for name in names {
        if let Some(options) = java_options::variable(name) {
            flags.add(name, &options);
        }
    }
}

fn server_main() -> ExitCode {
    proto_runtime::process::threads::abort_on_panic();

    let mut flags = JvmFlags::default();
    add_variables(&mut flags, &java_options::BEFORE_COMMAND_LINE);
    let mut arguments = Vec::new();
    let given = proto_runtime::process::console::arguments();
    for argument in given.clone() {
        if argument.starts_with("-D") || argument.starts_with("-X") {
            flags.add_one("the command line", &argument);
        } else {
            arguments.push(argument);
        }
    }

    // The scripts add these words only for the process list.
    if matches!(&arguments[..], [option, _class, ..] if option == "--as-java") {
        arguments.drain(..2);
    }

    // Apache's zkServer.sh puts them behind its own options, so that they count.
    add_variables(&mut flags, &["SERVER_JVMFLAGS", "JVMFLAGS"]);
    add_variables(&mut flags, &java_options::OF_KAFKA);
    add_variables(&mut flags, &[java_options::AFTER_COMMAND_LINE]);
    if let Some((path, _)) = flags.get(kerberos::CONFIG_PROPERTY) {
        kerberos::use_config(path);
    }
    if let Some((value, _)) = flags.get(proto_runtime::net::listen::IPV4_PROPERTY) {
        proto_runtime::net::listen::apply_ipv4_property(value);
    }

    if given.first().is_some_and(|first| first == proto_status::control::OPTION) {
        return control::run(&given[1..], flags);
    }

    let Some((action, values)) = arguments::parse(&arguments) else {
        let option = arguments.first().map_or("", String::as_str);
        print_error(&format_args!("unknown option {option}\n{USAGE}"));
        return ExitCode::from(INVALID);
    };

    match action {
        Action::Version => {
            proto_runtime::process::console::exit_on_broken_pipe();
            // Scripts read the output.
            print_error(&environment::own_version());
            println!("Apache ZooKeeper, version {}", environment::version_line());
            ExitCode::SUCCESS
        }
        Action::FourLetterWord => {
            proto_runtime::process::console::exit_on_broken_pipe();
            run_four_letter_word(&values)
        }
        Action::SecureFourLetterWord => {
            proto_runtime::process::console::exit_on_broken_pipe();
            run_secure_four_letter_word(&values, flags)
        }
        Action::Help => {
            proto_runtime::process::console::exit_on_broken_pipe();
            print!("{}", arguments::help());
            ExitCode::SUCCESS
        }
        Action::Check => check::run(&values, flags),
        Action::Why => zk_tools::why::search_logs(&values),
        Action::Scrub => zk_tools::scrub::run(&values),
        Action::Value => print_value(&values),
        Action::Serve => serve(&values, flags, Lifetime::UntilSignal),
        Action::Voter => serve_as_voter(&values, flags),
    }
}

fn serve_as_voter(mut arguments: &[String], flags: JvmFlags) -> ExitCode {
    if matches!(arguments, [_file, word] if word == syncs::OFF_ARGUMENT) {
        syncs::turn_off();
        arguments = &arguments[..1];
    }
    serve(arguments, flags, Lifetime::WithParent)
}

fn serve(arguments: &[String], flags: JvmFlags, lifetime: Lifetime) -> ExitCode {
    threads::wait_for_room(START_THREADS);
    let dump = ThreadDump::on_quit(environment::own_version());
    orphans::reap_if_first_process();
    let mut log_file = log_file(&flags);
    let loaded = match arguments {
        [file] => config::load(Path::new(file), flags),
        [_, _] | [_, _, _] | [_, _, _, _] => {
            config::load_arguments(arguments, flags).map(|config| (config, String::new()))
        }
        _ => {
            print_error(&USAGE);
            return ExitCode::from(INVALID);
        }
    };

    let file = if arguments.len() == 1 { arguments.first() } else { None };
    let logging = log_config(file.map(Path::new));
    let myid = loaded.as_ref().ok().and_then(|(config, _)| config.server_id);
    let pattern = Pattern::ZooKeeper {
        myid: myid.map_or_else(String::new, |id| id.to_string()),
        class: loggers::java_class,
    };

    match logging {
        Ok(levels) => {
            if let Err(error) = logging::init(&levels, log_file.as_deref(), pattern.clone()) {
                print_error(&format_args!("{error}. The server runs without a log file."));
                let _ = logging::init(&levels, None, pattern);
                log_file = None;
            }
        }
        Err(error) => {
            print_error(&error);
            return ExitCode::from(INVALID);
        }
    }

    let code = match loaded {
        Ok((config, text)) => {
            let file = file.map(PathBuf::from);
            let command = format!("{MAIN_CLASS} {}", arguments.join(" "));
            let _listed =
                (lifetime == Lifetime::UntilSignal).then(|| jps::register_process(&command));
            modes::close_to_others();
            run(config, Origin { file, text }, lifetime, log_file.as_deref(), &dump)
        }
        Err(error) => report_config_error(&error),
    };
    logging::flush(logging::FLUSH_LIMIT);
    code
}

/// Prints the value of a key, for scripts, which do not parse configurations themselves.
fn print_value(arguments: &[String]) -> ExitCode {
    let [key, file] = arguments else {
        print_error(&"Usage: zk-server --value key configfile");
        return ExitCode::from(INVALID);
    };

    match config::read_value(Path::new(file), key) {
        Ok(value) => {
            println!("{}", value.unwrap_or_default());
            ExitCode::SUCCESS
        }
        Err(error) => {
            print_error(&error);
            ExitCode::from(error.exit_code())
        }
    }
}

/// Prints to stderr; an error there is ignored.
fn print_error(what: &dyn std::fmt::Display) {
    let what = what.to_string();
    let _ = writeln!(std::io::stderr(), "{}", logging::without_hidden(&what));
}

fn report_config_error(error: &ConfigError) -> ExitCode {
    for warning in &error.warnings {
        tracing::warn!(target: STARTUP, "{warning}");
    }
    tracing::error!(target: STARTUP, "Invalid config, exiting abnormally: {error}");
    print_error(&"Invalid config, exiting abnormally");
    ExitCode::from(error.exit_code())
}

fn run(
    config: Config,
    origin: Origin,
    lifetime: Lifetime,
    log_file: Option<&Path>,
    dump: &ThreadDump,
) -> ExitCode {
    tracing::info!(
        target: STARTUP,
        "Starting server, version {}, {}, process {}",
        environment::full_version(),
        environment::own_version(),
        std::process::id()
    );
    if let Some(path) = log_file {
        tracing::info!(target: STARTUP, "Further lines are in {}", path.display());
    }

    if lifetime == Lifetime::UntilSignal {
        for (name, value) in environment::entries() {
            tracing::info!("Server environment:{name}={value}");
        }
    }

    for note in &config.notes {
        tracing::info!("{note}");
    }

    let of_file = config.warnings.iter().map(ToString::to_string);
    let of_folders = start::folder_warnings(&config).into_iter().map(|problem| problem.to_string());
    for warning in of_file.chain(of_folders) {
        match lifetime {
            Lifetime::UntilSignal => tracing::warn!(target: STARTUP, "{warning}"),
            // The broker has written this file, and warns about its own.
            Lifetime::WithParent => tracing::debug!("{warning}"),
        }
    }

    // Half of the processors, two threads at most: the core is one value behind one lock, and a thread more
    // would only be woken for what the first could do itself. Of two processors the log thread and clients
    // need the other.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder
        .worker_threads((cores / 2).clamp(1, 2))
        .thread_name("net")
        .on_thread_park(deferred_flush::flush_before_park)
        .enable_all();
    let runtime = match threads::build_runtime(&mut builder) {
        Ok(runtime) => runtime,
        Err(error) => {
            tracing::error!(target: STARTUP, "Unexpected exception, exiting abnormally: {error}");
            return ExitCode::from(UNEXPECTED);
        }
    };

    let served = runtime.block_on(serve_until_stopped(config, origin, lifetime, dump));
    runtime.shutdown_background();
    match served {
        Ok(()) => {
            tracing::info!(target: STARTUP, "Exiting normally");
            ExitCode::SUCCESS
        }
        Err(StartError { message, exit_code }) => {
            tracing::error!(target: STARTUP, "The server did not start: {message}");
            ExitCode::from(exit_code)
        }
    }
}

/// Start and end of the server in the audit log, where there is one (Java: `ZKAuditProvider`).
fn note_in_audit_log(is_enabled: bool, operation: &str, result: &str) {
    if is_enabled {
        let user = environment::user_name();
        tracing::info!(target: AUDIT, "user={user}\toperation={operation}\tresult={result}");
    }
}

async fn serve_until_stopped(
    config: Config,
    origin: Origin,
    lifetime: Lifetime,
    dump: &ThreadDump,
) -> Result<(), StartError> {
    let mut stop_events = StopEvents::listen(lifetime).map_err(|error| StartError {
        message: format!("cannot listen for signals: {error}."),
        exit_code: UNEXPECTED,
    })?;
    let is_audited = config.core.audit;
    let started = tokio::select! {
        biased;
        started = start::start(config, origin) => started,
        event = stop_events.wait() => {
            tracing::info!(target: STARTUP, "{event}: stopping, the server had not started yet");
            return Ok(());
        }
    };

    let running = started.inspect_err(|_| {
        note_in_audit_log(is_audited, "serverStart", "failure");
    })?;
    note_in_audit_log(is_audited, "serverStart", "success");
    dump.describe(running.describe());
    if let Some(port) = running.client_port() {
        tracing::info!(target: STARTUP, "Listening for clients on port {port}");
    }
    if let Some(port) = running.secure_client_port() {
        tracing::info!(target: STARTUP, "Listening for clients with TLS on port {port}");
    }

    lifetime.report_listening();

    let event = stop_events.wait().await;
    tracing::info!(target: STARTUP, "{event}: stopping");
    note_in_audit_log(is_audited, "serverStop", "invoked");
    running.stop();
    Ok(())
}

/// Where zkServer.sh wants the log: `zookeeper.log.dir` and `zookeeper.log.file`.
fn log_file(flags: &JvmFlags) -> Option<PathBuf> {
    let (dir, _) = flags.get("zookeeper.log.dir")?;
    let (file, _) = flags.get("zookeeper.log.file")?;
    Some(Path::new(dir).join(file))
}

/// Reads `logging.yaml` next to zoo.cfg, if there is one.
fn log_config(config: Option<&Path>) -> Result<LogConfig, String> {
    let folder = config.and_then(Path::parent);
    let Some(path) = folder.map(|folder| folder.join("logging.yaml")) else {
        return Ok(LogConfig::default());
    };
    LogConfig::read(&path).map_err(|error| format!("{error}."))
}

/// Sends a four-letter word and prints the answer (Java: `FourLetterWordMain`).
fn run_four_letter_word(arguments: &[String]) -> ExitCode {
    let [host, port, word] = arguments else {
        print_error(&"Usage: zk-server --four-letter-word host port word");
        return ExitCode::from(INVALID);
    };

    match send_word(host, port, word) {
        Ok(answer) => {
            print!("{answer}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            print_error(&format_args!("{host}:{port}: {error}"));
            ExitCode::from(UNEXPECTED)
        }
    }
}

/// Sends a four-letter word to the TLS port of the server that a configuration describes.
fn run_secure_four_letter_word(arguments: &[String], flags: JvmFlags) -> ExitCode {
    let [file, word] = arguments else {
        print_error(&"Usage: zk-server --secure-four-letter-word configfile word");
        return ExitCode::from(INVALID);
    };

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let answer = match (config::load(Path::new(file), flags), runtime) {
        (Ok((config, _)), Ok(runtime)) => runtime
            .block_on(secure::send_four_letter_word(&config, word))
            .map_err(|error| error.to_string()),
        (Err(error), _) => Err(error.to_string()),
        (_, Err(error)) => Err(error.to_string()),
    };

    match answer {
        Ok(answer) => {
            print!("{answer}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            print_error(&error);
            ExitCode::from(UNEXPECTED)
        }
    }
}

fn send_word(host: &str, port: &str, word: &str) -> std::io::Result<String> {
    let port: u16 = port.parse().map_err(std::io::Error::other)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let answer = runtime.block_on(four_letter::send(host, port, None, word, Limits::ANY_WORD));
    runtime.shutdown_background();
    answer.map_err(std::io::Error::other)
}
