//! The result of a mapping: everything that the entry point does before the server starts.

use crate::{Host, Result, refuse};

#[derive(Default)]
pub struct Plan {
    /// Folders that the server writes to.
    pub data_folders: Vec<String>,
    /// Whether the server starts as long as one of these folders works.
    pub is_one_folder_enough: bool,
    /// Files that the server reads.
    pub read_files: Vec<String>,
    /// Name and content of each file in the folder of the configuration, in the order of writing.
    pub files: Vec<(&'static str, Vec<u8>)>,
    pub notes: Vec<String>,
}

impl Plan {
    pub fn add_data_folder(&mut self, host: &dyn Host, folder: &str) {
        if folder.starts_with('/') && !host.is_on_volume(folder) {
            self.notes.push(format!(
                "{folder} is not on a volume, so its data is removed with the container."
            ));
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

    /// Records the stores among these keys, the files that Java options name, and the keytabs in both.
    pub fn add_read_files<'a>(
        &mut self,
        host: &dyn Host,
        keys: impl Iterator<Item = (&'a str, &'a str)>,
        java_options: &'a str,
    ) {
        let options = java_options.split_whitespace();
        let options = options.filter_map(|word| word.trim_matches(['"', '\'']).split_once('='));
        for (key, value) in keys.chain(options) {
            if key.ends_with(".location") || key.ends_with("krb5.conf") {
                self.read_files.push(value.to_owned());
            } else if key.ends_with("sasl.jaas.config") {
                self.add_keytabs(value);
            } else if key.ends_with("auth.login.config") {
                self.read_files.push(value.to_owned());
                let text = host.read(value).unwrap_or_default();
                self.add_keytabs(&String::from_utf8_lossy(&text));
            }
        }
    }

    fn add_keytabs(&mut self, jaas: &str) {
        let paths = jaas.split("keyTab=\"").skip(1);
        let paths = paths.filter_map(|rest| rest.split('"').next());
        self.read_files.extend(paths.map(str::to_owned));
    }

    /// Adds `logging.yaml`. The level may be followed by log4j's appenders.
    pub fn set_log_level(&mut self, level: Option<&str>) -> Result<()> {
        let level = level.and_then(|level| level.split(',').next());
        let level = level
            .unwrap_or_default()
            .replace(['"', '\'', ' ', '\t'], "");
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

    #[test]
    fn level_of_log4j_becomes_logging_yaml() {
        let mut plan = Plan::default();
        plan.set_log_level(Some("\"FATAL, CONSOLE\"")).unwrap();
        assert_eq!(plan.text_of("logging.yaml").unwrap(), "level: error\n");
        assert!(plan.set_log_level(Some("info: x")).is_err());
    }

    #[test]
    fn stores_jaas_files_and_keytabs_are_recorded() {
        let host = FakeHost::default().with_file("/j", "A { M required keyTab=\"/k\"; };");
        let keys = [("ssl.keystore.location", "/s"), ("log.dirs", "/d")];
        let mut plan = Plan::default();
        let options = "-Xmx1G -Djava.security.auth.login.config=/j";
        plan.add_read_files(&host, keys.into_iter(), options);
        assert_eq!(plan.read_files, ["/s", "/j", "/k"]);
    }
}
