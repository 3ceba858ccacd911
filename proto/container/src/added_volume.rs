//! Notices a volume that the owner has added while the data lie in an anonymous one.
//!
//! Compose passes an anonymous volume on to the next container, but not after `down`. So a server that went on with those data
//! would leave the new volume unused, and lose everything later. Only the owner knows which folder is meant.

use proto::escape::shell_word;

use crate::mounts::{Mounts, Storage};
use crate::{Host, Refusal};

/// The container as it is after `compose down`: its anonymous volumes are empty.
pub struct AfterDown<'a>(pub &'a dyn Host);

impl AfterDown<'_> {
    /// Whether the data at this path are gone by then.
    pub fn loses(&self, path: &str) -> bool {
        self.mounts().covering(path) == Some(Storage::Anonymous)
    }
}

impl Host for AfterDown<'_> {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        if self.loses(path) { None } else { self.0.read(path) }
    }

    fn exists(&self, path: &str) -> bool {
        !self.loses(path) && self.0.exists(path)
    }

    fn list(&self, folder: &str) -> Vec<String> {
        if self.loses(folder) { Vec::new() } else { self.0.list(folder) }
    }

    fn mounts(&self) -> &Mounts {
        self.0.mounts()
    }

    fn is_locked(&self, path: &str) -> bool {
        self.0.is_locked(path)
    }

    fn name(&self) -> String {
        self.0.name()
    }

    fn address(&self) -> Option<String> {
        self.0.address()
    }

    fn run(&self, command: &str) -> Option<String> {
        self.0.run(command)
    }
}

/// A folder whose data would be in another place after `compose down`.
pub struct Relocation<'a> {
    /// The variable that chooses the folder.
    pub variable: &'static str,
    pub from: &'a str,
    pub to: &'a str,
}

/// Returns the sentences that end the start. A folder has data if it has the entry `marker`.
pub fn describe(
    host: &dyn Host,
    marker: &str,
    data: &Relocation<'_>,
    logs: Option<&Relocation<'_>>,
) -> Refusal {
    let Relocation { variable, from, to } = data;
    let problem = format!(
        "The data in {from} are on an anonymous volume, which `compose down` leaves behind, and your volume at {to} would stay \
         unused."
    );

    let all = Vec::from_iter(std::iter::once(data).chain(logs));
    let copied = Vec::from_iter(all.iter().filter(|one| one.from != one.to));
    if let Some(used) = copied.iter().find(|one| host.exists(&format!("{}/{marker}", one.to))) {
        return Refusal(format!(
            "{problem} {} has data too: name the right folder in {}.",
            used.to, used.variable
        ));
    }

    // The command may be run again much later, so it checks the folders itself.
    let checks = copied.iter().map(|one| format!("test ! -e {}/{marker}", shell_word(one.to)));
    let copies = copied.iter().map(|one| {
        format!("mkdir -p {to} && cp -aT {} {to}", shell_word(one.from), to = shell_word(one.to))
    });
    let mut steps = Vec::from_iter(checks.chain(copies));
    steps.dedup();
    let script = format!("{} && sync && echo Copied", steps.join(" && "));

    let settings = Vec::from_iter(all.iter().map(|one| format!("{}={}", one.variable, one.to)));
    Refusal(format!(
        "{problem} To leave the data there, set {variable}={from}. To use your volume, stop this container and run the following \
         command with its name and its image. When that has printed Copied, set {}: docker run --rm --user 0 --volumes-from \
         CONTAINER --entrypoint sh IMAGE -c {}",
        settings.join(" and "),
        shell_word(&script)
    ))
}
