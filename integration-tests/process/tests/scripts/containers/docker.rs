//! A real Docker engine in namespaces of its own. It ends with this process, which holds its standard input.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use harness::proc::{repo_root, run};

/// The variables with which a client finds the engine.
const VARIABLES: [&str; 4] = ["PATH", "DOCKER_HOST", "DOCKER_CONFIG", "HOME"];

pub(crate) struct Docker {
    engine: Child,
    values: [String; 4],
}

impl Docker {
    pub(crate) fn start() -> Result<Self, String> {
        let mut command = Command::new(repo_root().join("integration-tests/packages/engine"));
        command.args(["sh", "-c", &format!("printenv {} && exec cat", VARIABLES.join(" "))]);
        // The runner kills this process's group, and the script must still remove its files.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let mut engine = command.spawn().map_err(|error| error.to_string())?;

        let lines = BufReader::new(engine.stdout.as_mut().unwrap()).lines();
        let values: Vec<String> = lines.take(VARIABLES.len()).map(Result::unwrap).collect();
        let values = values.try_into().map_err(|_| "no Docker engine starts here")?;
        Ok(Self { engine, values })
    }

    /// Returns a command that runs in the engine's network, and knows no other engine.
    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.engine.id())).args(words);
        command.env_clear().envs(VARIABLES.iter().zip(&self.values));
        command.current_dir(repo_root());
        command
    }

    /// Runs a line of the shell in the root of the repository, and returns its output.
    #[track_caller]
    pub(crate) fn shell(&self, line: &str) -> String {
        run(self.command(&["sh", "-c", line]), b"").success()
    }
}
