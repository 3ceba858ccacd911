//! Runs a server's `--check` on a configuration file, and adds its results to the facts of that file.
#![allow(clippy::disallowed_methods, reason = "starts the server's check")]

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use proto_runtime::process::java_options::kafka_variables;

use super::facts::{ConfigFile, Kind};
use crate::check::{Problem, ProblemKind, Report, Scope};
use crate::tool::process::ServerProcess;

/// Returns the names of the variables with Java options.
pub(super) fn option_variables() -> Vec<&'static str> {
    let mut names = kafka_variables();
    names.extend(["SERVER_JVMFLAGS", "JVMFLAGS"]);
    names
}

fn server_program(kind: Kind) -> Option<PathBuf> {
    let name = match kind {
        Kind::Broker => "broker",
        Kind::ZooKeeper => "zk-server",
        Kind::MyId => return None,
    };
    let program = std::env::current_exe().ok()?.with_file_name(name);
    program.exists().then_some(program)
}

/// Whether the doctor may run what this user has written.
fn is_trusted(user: u32) -> bool {
    user == 0 || user == rustix::process::geteuid().as_raw()
}

/// Checks a file of this machine. `server` is the process that runs with it. Returns the problems that may be
/// those of an unprivileged doctor alone, and adds the others to the file.
pub(super) fn check_local(
    file: &mut ConfigFile,
    server: Option<&ServerProcess>,
    is_unprivileged: bool,
) -> Vec<String> {
    /// Reads two files as zkServer.sh does, and runs the rest of its arguments.
    const WITH_ENV_FILES: &str = r#"for file in "$1" "$2"; do [ ! -r "$file" ] || . "$file" &> /dev/null; done
        export SERVER_JVMFLAGS JVMFLAGS; exec "${@:3}""#;

    let Some(program) = server_program(file.kind) else {
        return Vec::new();
    };

    let path = server.map_or_else(|| PathBuf::from(&file.path), |server| server.line.file.clone());
    let mut check = Command::new(&program);
    if file.kind == Kind::ZooKeeper {
        // A running server has their variables in its environment. Its own path may be a link in any user's folder.
        let is_read = |script: &PathBuf| {
            server.is_none() || script.metadata().is_ok_and(|found| is_trusted(found.uid()))
        };
        let scripts = ["zookeeper-env.sh", "java.env"].map(|name| {
            std::path::absolute(Path::new(&file.path).with_file_name(name)).unwrap_or_default()
        });
        check = Command::new("bash");
        check.args(["-c", WITH_ENV_FILES, "bash"]);
        check.args(scripts.map(|script| Some(script).filter(is_read).unwrap_or_default()));
        check.arg(program);
    }

    if let Some(server) = server {
        imitate(&mut check, server);
    }

    let path = path.display().to_string();
    let mut report = run(check, &path);
    let is_doubtful = |problem: &Problem| {
        let needs_rights = problem.kind == ProblemKind::Security || report.errors.contains(problem);
        is_unprivileged && problem.scope == Scope::Machine && needs_rights
    };

    let all = report.errors.iter().chain(&report.warnings);
    let doubtful: Vec<String> =
        all.filter(|one| is_doubtful(one)).map(ToString::to_string).collect();
    for problems in [&mut report.errors, &mut report.warnings] {
        problems.retain(|problem| !doubtful.contains(&problem.message));
    }

    add_report(file, &path, &report);
    doubtful
}

/// Gives a check the arguments, the variables and the working directory of a running server.
fn imitate(check: &mut Command, server: &ServerProcess) {
    let mut variables = server.environment();
    let options = option_variables();
    if !variables.is_empty() {
        for name in &options {
            check.env_remove(name);
        }
    }

    // Providers read any variable. One such as LD_PRELOAD would run another user's code.
    variables.retain(|(name, _)| {
        options.contains(&name.as_str()) || is_trusted(server.user) && name != "PATH"
    });
    check.envs(variables);
    if let Some(folder) = server.folder.as_ref().filter(|folder| folder.join(".").exists()) {
        check.current_dir(folder);
    }
    if server.line.kind == Kind::ZooKeeper {
        check.args(&server.line.properties);
    }
    check.args(server.line.overrides.iter().map(|text| format!("--override={text}")));
}

/// Checks the file of another machine, as far as the file alone decides.
pub(super) fn check_copy(file: &mut ConfigFile) {
    let Some(program) = server_program(file.kind) else {
        return;
    };

    let mut check = Command::new(program);
    let path = file.path.clone();
    for name in option_variables() {
        check.env_remove(name);
    }

    let mut report = run(check, &path);
    for problems in [&mut report.errors, &mut report.warnings] {
        problems.retain(|problem| problem.scope == Scope::File);
    }
    add_report(file, &path, &report);
}

/// A check that gives no report has not accepted the file.
fn run(mut check: Command, path: &str) -> Report {
    let why = match check.args(["--check", "--json", path]).output() {
        Ok(output) => match Report::parse(&output.stdout) {
            Some(report) => return report,
            None => output.status.to_string(),
        },
        Err(error) => error.to_string(),
    };
    let error = format!("the server's check of {path} has no result: {why}");
    Report { errors: vec![error.into()], ..Report::default() }
}

/// Takes the problems, and the values that providers have given. `path` is the name under which the check has read the file.
fn add_report(file: &mut ConfigFile, path: &str, report: &Report) {
    file.refusal = report.errors.first().map(ToString::to_string);
    for problem in &report.warnings {
        let warning = (problem.line, problem.split_place(path).1.to_owned());
        if problem.kind == ProblemKind::Typo {
            file.typos.push(warning);
        } else {
            file.warnings.push(warning);
            file.warning_kinds.push(problem.kind);
        }
    }

    for (key, value, _) in file.entries.iter_mut().filter(|(_, value, _)| value.contains("${")) {
        if let Some(effective) = report.value(key) {
            effective.clone_into(value);
        }
    }
}
