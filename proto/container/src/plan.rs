//! The result of a mapping: everything that the entry point does before the server starts.

use crate::mounts::Storage;
use crate::{Host, Result, refuse};

#[derive(Default)]
pub struct Plan {
    /// Folders that the server writes to.
    pub data_folders: Vec<String>,
    /// Whether the server starts as long as one of these folders works.
    pub is_one_folder_enough: bool,
    /// Name and content of each file in the folder of the configuration, in the order of writing.
    pub files: Vec<(&'static str, Vec<u8>)>,
    pub notes: Vec<String>,
}

impl Plan {
    pub fn add_data_folder(&mut self, host: &dyn Host, folder: &str) {
        let mounts = host.mounts();
        let risk = match mounts.covering(folder) {
            _ if !folder.starts_with('/') => None,
            Some(Storage::Volume) => None,
            Some(Storage::Anonymous) => Some(
                "is on an anonymous volume: after `compose down` or `docker rm`, a new container starts without its data",
            ),
            Some(Storage::Memory) | None => {
                Some("is not on a volume: its data is removed with the container")
            }
        };
        if let Some(risk) = risk {
            let hidden = mounts.nearest_volume(folder);
            let hidden =
                hidden.map(|volume| format!(" Your volume at {volume} does not hold this folder."));
            self.notes.push(format!("{folder} {risk}.{}", hidden.unwrap_or_default()));
        }
        self.data_folders.push(folder.to_owned());
    }

    pub fn add_file(&mut self, name: &'static str, content: impl Into<Vec<u8>>) {
        self.files.retain(|(known, _)| *known != name);
        self.files.push((name, content.into()));
    }

    /// Returns the text of a file of [`Self::files`].
    pub fn text_of(&self, name: &str) -> Option<String> {
        let (_, content) = self.files.iter().find(|(known, _)| *known == name)?;
        Some(String::from_utf8_lossy(content).into_owned())
    }

    /// Adds `logging.yaml`. The level may be followed by log4j's appenders.
    pub fn set_log_level(&mut self, level: Option<&str>) -> Result<()> {
        let level = level.and_then(|level| level.split(',').next());
        let level = level.unwrap_or_default().replace(['"', '\'', ' ', '\t'], "");
        let level = level.to_ascii_lowercase();
        let level = match level.as_str() {
            "" => return Ok(()),
            "fatal" | "off" => "error",
            "all" => "trace",
            word if word.bytes().all(|byte| byte.is_ascii_lowercase()) => word,
            _ => return refuse("The log level must be one word, such as INFO."),
        };
        self.add_file("logging.yaml", format!("level: {level}\n"));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::FakeHost;

    fn notes_for_data(host: &FakeHost) -> String {
        let mut plan = Plan::default();
        plan.add_data_folder(host, "/var/lib/kafka/data");
        plan.notes.concat()
    }

    #[test]
    fn volume_that_an_anonymous_one_hides_is_named() {
        let host = FakeHost::default().with_volume("/var/lib/kafka");
        assert_eq!(notes_for_data(&host), "");

        let notes = notes_for_data(&host.with_anonymous_volume("/var/lib/kafka/data"));
        assert!(notes.contains("data is on an anonymous volume: "), "{notes}");
        assert!(
            notes.ends_with(" Your volume at /var/lib/kafka does not hold this folder."),
            "{notes}"
        );

        let host = FakeHost::default().with_volume("/var/lib/kafka/secrets");
        let notes = notes_for_data(&host.with_anonymous_volume("/var/lib/kafka/data"));
        assert!(notes.ends_with("starts without its data."), "{notes}");
    }

    #[test]
    fn level_of_log4j_becomes_logging_yaml() {
        let mut plan = Plan::default();
        plan.set_log_level(Some("\"FATAL, CONSOLE\"")).unwrap();
        assert_eq!(plan.text_of("logging.yaml").unwrap(), "level: error\n");
        assert!(plan.set_log_level(Some("info: x")).is_err());
    }
}
