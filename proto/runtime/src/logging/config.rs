//! `logging.yaml`: levels, console, rotation. Errors name file, line and key.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use proto::java::text::decode;
use serde::{Deserialize, Deserializer};
use tracing::Level;

/// Console output of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Console {
    /// everything when there is no log file, else what `Startup` shows
    #[default]
    Auto,
    /// everything
    All,
    /// warnings, errors, and the lines about starting and stopping
    Startup,
    Off,
}

#[derive(Debug, Clone)]
pub struct LogConfig {
    level: Level,
    /// by the beginning of the target, longest first
    targets: Vec<(String, Level)>,
    pub console: Console,
    /// size at which a file is rotated
    pub max_bytes: u64,
    /// rotated files that are kept
    pub max_files: u32,
}

/// Error in the configuration, with its line where there is one.
#[derive(Debug, thiserror::Error)]
#[error("{}{why}", .line.map(|line| format!("line {line}: ")).unwrap_or_default())]
pub struct ConfigError {
    line: Option<usize>,
    why: String,
}

/// Values are read by hand, so that the error about one can name its line.
#[derive(Debug, Default, Deserialize)]
#[serde(default, expecting = "a key, a colon, a blank and a value: level: debug")]
struct File {
    levels: BTreeMap<String, Scalar>,
    #[serde(flatten)]
    others: BTreeMap<String, Scalar>,
}

/// A value as it stands there, whatever YAML takes it for.
#[derive(Debug)]
struct Scalar(String);

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = Scalar;
            fn expecting(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
                f.write_str("one value")
            }
            fn visit_str<E>(self, text: &str) -> Result<Scalar, E> {
                Ok(Scalar(text.to_owned()))
            }
            fn visit_u64<E>(self, number: u64) -> Result<Scalar, E> {
                Ok(Scalar(number.to_string()))
            }
            fn visit_i64<E>(self, number: i64) -> Result<Scalar, E> {
                Ok(Scalar(number.to_string()))
            }
            fn visit_f64<E>(self, number: f64) -> Result<Scalar, E> {
                Ok(Scalar(number.to_string()))
            }
            fn visit_bool<E>(self, value: bool) -> Result<Scalar, E> {
                Ok(Scalar(value.to_string()))
            }
        }
        from.deserialize_any(Visitor)
    }
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            level: Level::INFO,
            targets: Vec::new(),
            console: Console::Auto,
            max_bytes: 256 << 20,
            max_files: 20,
        }
    }
}

/// Maps `driver`, the name of this crate in files of released versions, to its current name.
fn current_target(target: String) -> String {
    match target.strip_prefix("driver") {
        Some(module) if module.is_empty() || module.starts_with("::") => {
            format!("service_common{module}")
        }
        _ => target,
    }
}

impl LogConfig {
    /// The settings in `file`; the defaults where there is no such file.
    pub fn read(file: &Path) -> Result<Self, String> {
        match std::fs::read(file) {
            Ok(bytes) => {
                decode_text(&bytes).and_then(|text| Self::from_yaml(&text)).map_err(|error| {
                    match error.line {
                        Some(_) => format!("{}, {error}", file.display()),
                        None => format!("{}: {error}", file.display()),
                    }
                })
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(format!(
                "{} cannot be read: {error}: make it readable, or remove it for the defaults",
                file.display()
            )),
        }
    }

    pub fn from_yaml(text: &str) -> Result<Self, ConfigError> {
        let mut config = Self::default();
        if text.lines().all(|line| line.trim().is_empty() || line.trim_start().starts_with('#')) {
            return Ok(config);
        }

        let file: File = serde_yaml::from_str(text).map_err(|error| parse_error(&error))?;
        for (target, Scalar(name)) in file.levels {
            let level = parse_level(&name)
                .map_err(|why| invalid_value_error(text, &["levels", &target], &name, why));
            config.targets.push((current_target(target), level?));
        }

        config.targets.sort_by_key(|(target, _)| std::cmp::Reverse(target.len()));
        for (key, Scalar(value)) in &file.others {
            config.set(key, value).map_err(|why| invalid_value_error(text, &[key], value, why))?;
        }
        Ok(config)
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        match key {
            "level" => self.level = parse_level(value)?,
            "console" => {
                self.console = match value {
                    "auto" => Console::Auto,
                    "all" => Console::All,
                    "startup" => Console::Startup,
                    // YAML takes `off` for false
                    "off" | "false" => Console::Off,
                    _ => return Err("write auto, all, startup or off"),
                }
            }
            "max_size" => {
                let why = "is not a size: write a number with KB, MB or GB";
                self.max_bytes = parse_size(value).ok_or(why)?;
            }
            "max_files" => {
                self.max_files = value.parse().map_err(|_| "is not a number of files")?;
            }
            _ => return Err("no such key: level, levels, console, max_size and max_files are"),
        }
        Ok(())
    }

    /// The level of all targets without one of their own.
    pub fn set_level(&mut self, level: Level) {
        self.level = level;
    }

    /// The level of all targets without one of their own.
    pub fn level(&self) -> Level {
        self.level
    }

    /// The level that a target has of its own, for itself and all below it.
    pub fn own_level(&self, target: &str) -> Option<Level> {
        let mut own = self.targets.iter();
        own.find(|(name, _)| name == target).map(|(_, level)| *level)
    }

    /// Gives a target a level of its own, or takes it away.
    pub fn set_own_level(&mut self, target: &str, level: Option<Level>) {
        self.targets.retain(|(name, _)| name != target);
        if let Some(level) = level {
            self.targets.push((target.to_owned(), level));
        }
        self.targets.sort_by_key(|(target, _)| std::cmp::Reverse(target.len()));
    }

    /// The level in force for a target.
    pub fn effective_level(&self, target: &str) -> Level {
        let own = self.targets.iter().find(|(prefix, _)| {
            target
                .strip_prefix(prefix.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
        });
        own.map_or(self.level, |(_, level)| *level)
    }

    pub(super) fn most_verbose(&self) -> Level {
        let own = self.targets.iter().map(|(_, level)| *level);
        own.fold(self.level, |most, level| most.max(level))
    }
}

/// Decodes the file. Refuses text that is neither UTF-8 nor marked as another encoding.
fn decode_text(bytes: &[u8]) -> Result<Cow<'_, str>, ConfigError> {
    let text = decode(bytes);
    let mut lines = text.lines();
    match lines.position(|line| line.contains(char::REPLACEMENT_CHARACTER)) {
        Some(at) => Err(ConfigError { line: Some(at + 1), why: "not UTF-8".to_owned() }),
        None => Ok(text),
    }
}

fn parse_level(name: &str) -> Result<Level, &'static str> {
    name.parse().map_err(|_| "is not a level: write error, warn, info, debug or trace")
}

/// One value is wrong: where it stands is where its keys stand, one after the other.
fn invalid_value_error(yaml: &str, keys: &[&str], value: &str, why: &str) -> ConfigError {
    let mut lines = yaml.lines().enumerate();
    let is = |text: &str, key: &str| {
        let text = text.trim_start().trim_start_matches(['"', '\'']);
        let rest = text.strip_prefix(key);
        rest.is_some_and(|rest| rest.trim_start_matches(['"', '\'', ' ']).starts_with(':'))
    };

    let mut line = None;
    for key in keys {
        line = lines.find(|(_, text)| is(text, key)).map(|(at, _)| at + 1);
    }

    let key = keys.join(".");
    ConfigError { line, why: format!("{key}: {value} {why}") }
}

/// The parser's message, with the line in front of it.
fn parse_error(error: &serde_yaml::Error) -> ConfigError {
    let example = "expected an indented line for each target, such as zk_server::net: debug";
    let why = error.to_string().replace("expected a map", example);
    let line = error.location().map(|location| location.line());
    ConfigError { line, why }
}

/// `256MB`, `10 KB`, `1GB`, or bytes.
fn parse_size(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_uppercase();
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match &text[digits.len()..] {
        "" | "B" => 1,
        "KB" | "K" => 1 << 10,
        "MB" | "M" => 1 << 20,
        "GB" | "G" => 1 << 30,
        _ => return None,
    };
    let number: u64 = digits.trim().parse().ok()?;
    number.checked_mul(unit).filter(|&bytes| bytes > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_sizes_and_console_are_read() {
        let config = LogConfig::from_yaml(
            "level: warn\nlevels:\n  zk_server: info\n  zk_server::net: debug\nconsole: all\nmax_size: 10 MB\nmax_files: 3\n",
        )
        .unwrap();
        assert_eq!(config.effective_level("other"), Level::WARN);
        assert_eq!(config.effective_level("zk_server::core"), Level::INFO);
        assert_eq!(config.effective_level("zk_server::net::listener"), Level::DEBUG);
        assert_eq!(config.effective_level("zk_serverless"), Level::WARN);
        assert_eq!(config.most_verbose(), Level::DEBUG);
        assert_eq!((config.max_bytes, config.max_files), (10 << 20, 3));
        assert_eq!(config.console, Console::All);
        assert!(LogConfig::from_yaml("# nothing\n").is_ok());
    }

    #[test]
    fn released_name_of_this_crate_sets_its_levels() {
        let config = LogConfig::from_yaml("levels:\n  driver::zk_client: warn\n").unwrap();
        assert_eq!(config.effective_level("service_common::zk_client"), Level::WARN);
        assert_eq!(config.effective_level("service_common::http"), Level::INFO);
    }

    #[test]
    fn errors_name_line_and_key() {
        for (text, part) in [
            ("level: loud", "line 1: level: loud is not a level"),
            ("# x\nlevels:\n  net: 7\n", "line 3: levels.net: 7 is not a"),
            ("level: info\nmax_size: big", "line 2: max_size: big is not"),
            ("level: info\ncolour: red", "line 2: colour: red no such key"),
            ("level: info\nmax_files: many", "line 2: max_files: many is not"),
            ("level: info\nconsole: red", "line 2: console: red write auto"),
            ("level: info\nlevels: [\n", "line "),
            ("level: info\nlevels: 3\n", "line "),
            ("level: [1]\n", "line "),
        ] {
            let error = LogConfig::from_yaml(text).unwrap_err().to_string();
            assert!(error.contains(part), "{text}: {error}");
        }
    }

    #[test]
    fn files_that_cannot_be_read_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("logging.yaml");
        assert!(LogConfig::read(&file).is_ok());
        std::fs::write(&file, b"level: info\n\xff: 1\n").unwrap();
        let why = LogConfig::read(&file).unwrap_err();
        assert!(why.ends_with("logging.yaml, line 2: not UTF-8"), "{why}");
        std::fs::remove_file(&file).unwrap();
        std::fs::create_dir(&file).unwrap();
        let why = LogConfig::read(&file).unwrap_err();
        assert!(why.contains("logging.yaml cannot be read: "), "{why}");
    }

    #[test]
    fn line_in_another_syntax_gets_an_example() {
        for (text, example) in [
            ("level=debug", "level: debug"),
            ("level:debug", "level: debug"),
            ("levels: debug", "zk_server::net: debug"),
        ] {
            let error = LogConfig::from_yaml(text).unwrap_err().to_string();
            assert!(error.contains(example), "{error}");
        }
    }
}
