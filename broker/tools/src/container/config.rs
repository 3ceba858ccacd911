//! The configuration of a start: the keys of variables over those of the user's own file.

use proto::java::properties::{Properties, strip_bom_to_latin_1};
use proto_container::{Host, Refusal, Result, Settings, Variables};
use proto_status::tool::sample;

use super::BITNAMI_CONFIG_DIR;
use super::aliases::Family;

const SAMPLE: &str = "/opt/container/server.properties";

pub(super) struct Config {
    pub(super) settings: Settings,
    pub(super) mounted: Option<Mounted>,
    /// The path of an edited sample that a node does not read.
    pub(super) ignored: Option<String>,
}

pub(super) struct Mounted {
    pub(super) folder: String,
    text: Vec<u8>,
    keys: Properties,
}

impl Mounted {
    fn read(folder: &str, host: &dyn Host) -> Result<Self> {
        let text = host.read_for("The broker", &format!("{folder}/server.properties"))?;
        Self::parse(folder, strip_bom_to_latin_1(&text).into_owned())
    }

    fn parse(folder: &str, text: Vec<u8>) -> Result<Self> {
        let keys = Properties::parse(&format!("{folder}/server.properties"), &text);
        let keys = keys.map_err(|error| Refusal(error.to_string()))?;
        let folder = folder.to_owned();
        Ok(Self { folder, text, keys })
    }

    /// wurstmeister's and Debezium's images write their variables into the file, and these keys also without a variable.
    /// This applies only to a file in `/opt/kafka/config` or `/kafka/config`, and only if a variable sets ZooKeeper's address.
    fn remove_overwritten_keys(&mut self, family: Family, host: &dyn Host) -> Result<()> {
        let mut kept = Settings::default();
        for entry in self.keys.iter() {
            kept.set(&entry.key, &entry.value);
        }

        let mut folders = kept.get("log.dirs").unwrap_or_default().split(',');
        let has_data = folders.any(|folder| super::folders::has_data(host, folder.trim()));
        kept.retain(|key| match key {
            "broker.id" => false,
            "log.dirs" => has_data,
            "listeners" | "advertised.listeners" => family != Family::Debezium,
            _ => true,
        });
        *self = Self::parse(&self.folder, kept.to_text().into_bytes())?;
        Ok(())
    }
}

/// Whether the file exists, and has other keys or values than the sample.
fn is_edited(host: &dyn Host, path: &str) -> bool {
    let entries = |path: &str| {
        let keys = Properties::parse(path, &host.read(path)?).ok()?;
        Some(keys.iter().map(|one| (one.key.clone(), one.value.clone())).collect::<Vec<_>>())
    };
    host.exists(path) && entries(path) != entries(SAMPLE)
}

pub(super) fn bitnami_mounted_dir(variables: &Variables) -> &str {
    let named = variables.get("KAFKA_MOUNTED_CONF_DIR");
    named.unwrap_or("/bitnami/kafka/config")
}

/// Returns the folders in which Bitnami's image looks for files. An earlier one wins.
pub(super) fn bitnami_dirs(variables: &Variables) -> [&str; 3] {
    [bitnami_mounted_dir(variables), BITNAMI_CONFIG_DIR, "/opt/bitnami/kafka/conf"]
}

impl Config {
    pub(super) fn new(
        settings: Settings,
        variables: &Variables,
        family: Family,
        host: &dyn Host,
    ) -> Result<Self> {
        let file = |folder: &str| format!("{folder}/server.properties");
        let mut own = ["/mnt/shared/config"].into_iter().chain(bitnami_dirs(variables));
        let own = own.find(|folder| host.exists(&file(folder)));

        // The image has a sample in the first one, and a new named volume gets a copy of it.
        let mut edited = ["/opt/kafka/config", "/kafka/config"].into_iter();
        let mut edited = edited.find(|folder| is_edited(host, &file(folder)));

        // Lessons edit the sample in a running node. Its address of ZooKeeper must not stop the next start.
        let is_sample_of_node = |path: &str| {
            let is_node = settings.get("process.roles").is_some()
                || settings.get("zookeeper.connect").is_none() && !host.is_on_volume(path);
            is_node && host.read(path).is_some_and(|text| sample::is_sample(&text))
        };
        let ignored = edited.take_if(|folder| is_sample_of_node(&file(folder))).map(file);

        let mut mounted = own.or(edited).map(|folder| Mounted::read(folder, host)).transpose()?;
        if let (None, Some(file), Some(_)) = (own, &mut mounted, settings.get("zookeeper.connect"))
        {
            file.remove_overwritten_keys(family, host)?;
        }
        Ok(Self { settings, mounted, ignored })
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
