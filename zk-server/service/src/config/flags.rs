//! Options meant for a JVM (`SERVER_JVMFLAGS`, `JVMFLAGS`, the command line): `-Dname=value` counts
//! as in Java, everything else has no meaning without a JVM and is only collected for one note.

use proto_status::exporter::Agent;

const QUOTES: [char; 2] = ['"', '\''];

/// JVM options that a server without a JVM applies.
#[derive(Debug, Clone, Default)]
pub struct JvmFlags {
    properties: Vec<(String, String, String)>,
    exporters: Vec<String>,
    ignored: Vec<String>,
}

impl JvmFlags {
    /// Adds options as a shell would split them; `source` names them in messages.
    pub fn add(&mut self, source: &str, options: &str) {
        for option in options.split_ascii_whitespace() {
            self.add_one(source, option);
        }
    }

    /// Adds one option, without quotes that `docker --env-file` and some init systems leave around all or each. The last
    /// definition of a property counts.
    pub fn add_one(&mut self, source: &str, option: &str) {
        let option = option.trim_matches(QUOTES);
        if option.is_empty() {
            return;
        }

        let Some(definition) = option.strip_prefix("-D") else {
            match Agent::parse(option) {
                Some(_) => self.exporters.push(option.to_owned()),
                None => self.ignored.push(option.to_owned()),
            }
            return;
        };

        let (name, value) = definition.split_once('=').unwrap_or((definition, ""));
        let value = value.trim_matches(QUOTES);
        self.properties.retain(|(known, ..)| known != name);
        self.properties.push((name.to_owned(), value.to_owned(), source.to_owned()));
    }

    /// Value and source of a system property.
    pub fn get(&self, name: &str) -> Option<(&str, &str)> {
        let found = self.properties.iter().find(|(known, ..)| known == name);
        found.map(|(_, value, source)| (value.as_str(), source.as_str()))
    }

    /// Names, values and sources.
    pub fn properties(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        self.properties
            .iter()
            .map(|(name, value, source)| (name.as_str(), value.as_str(), source.as_str()))
    }

    pub fn exporters(&self) -> Vec<Agent> {
        Agent::find_all(self.exporters.iter().map(String::as_str))
    }

    /// Options without meaning here: heap sizes, collectors, other agents.
    pub fn ignored(&self) -> &[String] {
        &self.ignored
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_count_and_the_rest_is_collected() {
        let mut flags = JvmFlags::default();
        flags.add("SERVER_JVMFLAGS", "-Xmx1000m -Djute.maxbuffer=1 -XX:+UseG1GC");
        flags.add("JVMFLAGS", " -Djute.maxbuffer=2 -Dflag -Da=b=c ");
        assert_eq!(flags.get("jute.maxbuffer"), Some(("2", "JVMFLAGS")));
        assert_eq!(flags.get("flag"), Some(("", "JVMFLAGS")));
        assert_eq!(flags.get("a"), Some(("b=c", "JVMFLAGS")));
        assert_eq!(flags.ignored(), ["-Xmx1000m", "-XX:+UseG1GC"]);
    }

    #[test]
    fn quotes_around_options_are_dropped() {
        for options in ["'-Da=1' '-Db=2'", "\"-Da=1 -Db=2\"", "-Da=\"1\" -Db='2'"] {
            let mut flags = JvmFlags::default();
            flags.add("JVMFLAGS", options);
            let read: Vec<_> = flags.properties().map(|(name, value, _)| (name, value)).collect();
            assert_eq!(read, [("a", "1"), ("b", "2")], "{options}");
            assert!(flags.ignored().is_empty());
        }
    }
}
