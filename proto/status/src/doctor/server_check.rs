//! Runs a server's `--check` on a configuration file, and adds its results to the facts of that file.
#![allow(clippy::disallowed_methods, reason = "starts the server's check")]

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use proto_runtime::process::java_options::kafka_variables;
use proto_security::secrets::shown_value;

use super::facts::{ConfigFile, Kind};
use crate::tool::process::ServerProcess;

/// Parts of the warnings about misspelt keys.
const TYPO_MARKS: [&str; 2] = ["has no effect: did you mean ", "has no effect: write "];

/// Parts, in lower case, of the messages that depend on a machine's other files or on its Java options.
const MACHINE_MARKS: [&str; 14] = [
    "myid",
    "os error",
    "tmpfs",
    "own machine",
    "dynamic",
    "provider",
    "${",
    "jaas",
    "sasl",
    "keytab",
    "ssl",
    "certificate",
    "store",
    "connect to themselves",
];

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

/// Checks a file of this machine. `server` is the process that runs with it.
pub(super) fn check_local(file: &mut ConfigFile, server: Option<&ServerProcess>) {
    /// Reads two files as zkServer.sh does, and runs the rest of its arguments.
    const WITH_ENV_FILES: &str = r#"for file in "$1" "$2"; do [ ! -r "$file" ] || . "$file" &> /dev/null; done
        export SERVER_JVMFLAGS JVMFLAGS; exec "${@:3}""#;
    let Some(program) = server_program(file.kind) else {
        return;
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
    run(check, &path.display().to_string(), file);
}

/// Gives a check the arguments, the variables and the working directory of a running server.
fn imitate(check: &mut Command, server: &ServerProcess) {
    let (mut variables, options) = (server.environment(), option_variables());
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
    let (mut check, path) = (Command::new(program), file.path.clone());
    for name in option_variables() {
        check.env_remove(name);
    }
    run(check, &path, file);
    let is_of_file = |text: &str| {
        let text = text.replace(&path, "").to_lowercase();
        !MACHINE_MARKS.iter().any(|mark| text.contains(mark))
    };
    file.refusal = file.refusal.take().filter(|text| is_of_file(text));
    file.warnings.retain(|(_, text)| is_of_file(text));
}

/// `path` is the name under which the check reads the file.
fn run(mut check: Command, path: &str, file: &mut ConfigFile) {
    let Ok(checked) = check.arg("--check").arg(path).output() else {
        return;
    };
    let error = String::from_utf8_lossy(&checked.stderr).trim().to_owned();
    file.refusal = Some(error).filter(|error| !checked.status.success() && !error.is_empty());
    add_output(file, path, &String::from_utf8_lossy(&checked.stdout));
}

/// Takes the warnings, and the values that providers have given. The check has hidden the secrets in both.
fn add_output(file: &mut ConfigFile, path: &str, output: &str) {
    let warnings = output.lines().filter_map(|line| line.strip_prefix("warning: "));
    let is_typo = |(_, text): &(_, String)| TYPO_MARKS.iter().any(|mark| text.contains(mark));
    (file.typos, file.warnings) = warnings.map(|text| split_place(path, text)).partition(is_typo);
    for (key, value, _) in file.entries.iter_mut().filter(|(_, value, _)| value.contains("${")) {
        let mut lines = output.lines();
        let effective = lines.find_map(|line| line.strip_prefix(key.as_str())?.strip_prefix('='));
        if let Some((effective, _)) = effective.and_then(|text| text.rsplit_once(" (")) {
            *value = shown_value(key, effective);
        }
    }
}

/// Returns the line that a message begins with, and the rest of it.
fn split_place(path: &str, text: &str) -> (Option<u32>, String) {
    let place = text.strip_prefix(path).and_then(|rest| rest.split_once(": "));
    let split = place.and_then(|(line, sentence)| match line {
        "" => Some((None, sentence)),
        _ => Some((Some(line.strip_prefix(", line ")?.parse().ok()?), sentence)),
    });
    let (line, sentence) = split.unwrap_or((None, text));
    (line, sentence.to_owned())
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    #[test]
    fn output_gives_typos_warnings_and_the_values_of_providers() {
        let properties = Properties::parse("f", b"broker.id=${env:ID}").unwrap();
        let mut file = ConfigFile::new(Kind::Broker, "f", &properties);
        let output = "warning: f, line 2: a has no effect: did you mean b?\nwarning: f: c\nwarning: f, line 3: d: e\n\
                      warning: KAFKA_OPTS: g\nbroker.id=7 (f, line 1)\n";
        add_output(&mut file, "f", output);
        assert_eq!(file.typos, [(Some(2), "a has no effect: did you mean b?".to_owned())]);
        let warnings = [(None, "c"), (Some(3), "d: e"), (None, "KAFKA_OPTS: g")];
        assert_eq!(file.warnings, warnings.map(|(line, text)| (line, text.to_owned())));
        assert_eq!(file.number("broker.id"), Some(7));
    }
}
