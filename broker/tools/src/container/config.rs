//! The configuration of a start: the keys of variables over those of the user's own file.

use proto::java::properties::{Properties, strip_bom_to_latin_1};
use proto_container::{Host, Refusal, Result, Settings, Variables};

use super::BITNAMI_CONFIG_DIR;

pub(super) struct Config {
    pub(super) settings: Settings,
    pub(super) mounted: Option<Mounted>,
}

pub(super) struct Mounted {
    pub(super) folder: String,
    text: Vec<u8>,
    keys: Properties,
}

pub(super) fn bitnami_mounted_dir(variables: &Variables) -> &str {
    let named = variables.get("KAFKA_MOUNTED_CONF_DIR");
    named.unwrap_or("/bitnami/kafka/config")
}

/// Returns the folders in which Bitnami's image looks for files. An earlier one wins.
pub(super) fn bitnami_dirs(variables: &Variables) -> [&str; 3] {
    [
        bitnami_mounted_dir(variables),
        BITNAMI_CONFIG_DIR,
        "/opt/bitnami/kafka/conf",
    ]
}

impl Config {
    pub(super) fn new(settings: Settings, variables: &Variables, host: &dyn Host) -> Result<Self> {
        let file = |folder: &str| format!("{folder}/server.properties");
        let own = ["/mnt/shared/config"]
            .into_iter()
            .chain(bitnami_dirs(variables));
        // The image has a sample in these two. A named volume gets a copy of it, so only a mounted file counts.
        let replaced = ["/opt/kafka/config", "/kafka/config"].into_iter();
        let replaced = replaced.filter(|folder| host.mounts().is_point(file(folder)));
        let mounted = match own
            .chain(replaced)
            .find(|folder| host.exists(&file(folder)))
        {
            Some(folder) => {
                let path = file(folder);
                let text = strip_bom_to_latin_1(&host.read_for("The broker", &path)?).into_owned();
                let keys = Properties::parse(&path, &text).map_err(|it| Refusal(it.to_string()))?;
                let folder = folder.to_owned();
                Some(Mounted { folder, text, keys })
            }
            None => None,
        };
        Ok(Self { settings, mounted })
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        let of_file = || self.mounted.as_ref()?.keys.trimmed_value(key);
        self.settings.get(key).or_else(of_file)
    }

    pub(super) fn set_default(&mut self, key: &str, value: &str) {
        if self.get(key).is_none() {
            self.settings.set(key, value);
        }
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut text = Vec::new();
        if let Some(file) = &self.mounted {
            text.extend(&file.text);
            // The last line of the file may end with a backslash.
            text.extend(b"\n\n");
        }
        text.extend(self.settings.to_text().bytes());
        text
    }
}

/// Reads the lines `KEY=VALUE (PLACE)` of `broker --check`.
pub(super) fn read_check_output(output: &str) -> Settings {
    let mut settings = Settings::default();
    for line in output.lines().filter(|line| line.ends_with(')')) {
        let pair = line
            .rsplit_once(" (")
            .and_then(|(pair, _)| pair.split_once('='));
        if let Some((key, value)) = pair {
            settings.set(key, value);
        }
    }
    settings
}
