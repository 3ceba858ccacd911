//! A ZooKeeper server that runs standalone although it is listed as a member, because it was not restarted after its file changed.

use std::path::Path;

use proto::escape::{name_or, shell_word};
use proto_runtime::process::runner::Runner;

use super::{Finding, Level, Rule};
use crate::cluster::{Server, State};

/// The means to reach a standalone server.
#[derive(Clone, Copy)]
pub struct Cure<'a> {
    pub runner: &'a Runner,
    pub host: &'a str,
    /// the server's `zoo.cfg`, if the server is on the machine of the finding
    pub config: Option<&'a str>,
}

/// Returns whether `server` runs standalone while other servers among `all` accept writes to another tree.
pub fn is_split(server: &Server, all: &[Server]) -> bool {
    // Without ids, two addresses may be those of one server.
    let has_other_tree = |other: &Server| {
        other.state.proves_quorum() || other.state == State::Standalone && other.id != server.id
    };
    server.state == State::Standalone && !server.is_of_node && all.iter().any(has_other_tree)
}

/// Returns the finding about a standalone member. `name` is the subject of its sentence.
///
/// Only the owner knows which tree matters. So the command only saves the znodes.
pub fn standalone_finding(name: &str, is_split: bool, cure: Cure<'_>) -> Finding {
    let (level, problem) = if is_split {
        (
            Level::Error,
            "apart from the other members: two trees of znodes accept writes. Stop its clients, and save its znodes with this \
             finding's command. To keep its tree, which has your topics if your brokers use it, stop the other members, rename \
             their folders version-2, restart this server, and start the others one at a time. To drop its tree, stop it, rename \
             its folder version-2, and start it",
        )
    } else {
        (
            Level::Warning,
            "although zoo.cfg lists it as a member. Save its znodes with this finding's command, and restart it before the others \
             start. If they have run before, it refuses their leader, unless you first rename their folders version-2",
        )
    };
    Rule::Standalone.finding(level, format!("{name} runs standalone, {problem}."), cure.format())
}

impl Cure<'_> {
    /// Returns the command that saves the znodes. A new folder keeps an earlier copy intact.
    fn format(&self) -> String {
        let host = name_or(self.host, "HOST");
        let backup = self.format_script("zkBackup.sh");
        let sudo = match self.runner {
            Runner::Container => {
                return format!(
                    "in the container of {host}: {backup} --to NEW_FOLDER. Then copy that folder out of the container"
                );
            }
            Runner::Systemd(_) => "sudo ",
            Runner::Script => "",
        };

        let place = match self.config {
            Some(_) => String::new(),
            None => format!("on {host}, whose zoo.cfg needs the same server.N lines: "),
        };
        format!("{place}saved=$(mktemp -d ~/znodes-XXXXXX) && {sudo}{backup} --to \"$saved\"")
    }

    /// Returns the call of one of ZooKeeper's scripts for the server's file.
    fn format_script(&self, script: &str) -> String {
        let Some(path) = self.config.map(Path::new) else {
            return script.to_owned();
        };

        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        let folder = folder.unwrap_or(Path::new(".")).to_string_lossy();
        let call = format!("{script} --config {}", shell_word(&folder));
        match path.file_name().unwrap_or_default().to_string_lossy().as_ref() {
            "zoo.cfg" => call,
            name => format!("env ZOOCFG={} {call}", shell_word(name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cure_saves_the_znodes_under_each_runner() {
        let format = |runner, config| Cure { runner: &runner, host: "pi1", config }.format();
        let in_unit = format(Runner::Systemd("zk".to_owned()), None);
        assert!(
            in_unit.starts_with("on pi1, ")
                && in_unit.ends_with("sudo zkBackup.sh --to \"$saved\"")
        );
        assert!(
            format(Runner::Container, None).starts_with("in the container of pi1: zkBackup.sh")
        );

        let named = format(Runner::Script, Some("/a b/zookeeper.properties"));
        let backup = "env ZOOCFG=zookeeper.properties zkBackup.sh --config '/a b' --to";
        assert!(named.contains(backup), "{named}");
    }
}
