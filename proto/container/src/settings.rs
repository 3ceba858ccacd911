//! The keys of a configuration file that an entry point writes.

use std::collections::BTreeMap;

use proto::java::properties::escape_value;

#[derive(Debug, Clone, Default)]
pub struct Settings(BTreeMap<String, String>);

impl Settings {
    /// Returns a value that is not empty.
    pub fn get(&self, key: &str) -> Option<&str> {
        let value = self.0.get(key).map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    pub fn set(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.0.insert(key.into(), value.into());
    }

    /// Sets a key that has no value yet. An empty value stays.
    pub fn set_default(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.0.entry(key.into()).or_insert_with(|| value.into());
    }

    pub fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.0.retain(|key, _| is_kept(key));
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    /// Returns the text of a properties file, from which Java reads the same keys and values.
    pub fn to_text(&self) -> String {
        let line = |(key, value)| {
            let mut key = escape_value(key);
            for mark in [' ', ':', '=', '#', '!'] {
                key = key.replace(mark, &format!("\\{mark}"));
            }
            let value = escape_value(value);
            let escape = if value.starts_with(' ') { "\\" } else { "" };
            format!("{key}={escape}{value}\n")
        };
        self.iter().map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    #[test]
    fn keys_and_values_stay_text() {
        let text = " \"a\" \\n \\\\ $HOME é 🔑\r\nskipACL=yes #:!\t\\";
        let mut settings = Settings::default();
        settings.set(text, text);
        let file = Properties::parse("file", settings.to_text().as_bytes()).unwrap();
        let entries: Vec<_> = file.iter().map(|one| (&*one.key, &*one.value)).collect();
        assert_eq!(entries, [(text, text)]);
    }
}
