//! Arguments and settings of `zkCli.sh` (Java: `ZooKeeperMain.MyCommandOptions`, `ZKClientConfig`).

use std::path::Path;

use proto::java::config_lint::Stray;
use proto::java::properties::Properties;
use proto::java::text::trim;
use proto_client::zk_client::LoginProperties;

use super::tls::TlsProperties;

/// The program's arguments: its own options, then one command, if any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Arguments {
    pub(super) server: String,
    pub(super) timeout: String,
    pub(super) read_only: bool,
    pub(super) wait: bool,
    /// piped commands are read as by Java's program without JLine: no prompts, and a line as it stands
    pub(super) has_no_prompt: bool,
    pub(super) client_configuration: Option<String>,
    pub(super) command: Vec<String>,
}

/// Characters that begin an option, with those that web pages and word processors put in the place
/// of a hyphen.
pub(crate) const HYPHENS: [char; 3] = ['-', '\u{2013}', '\u{2014}'];

impl Arguments {
    /// Java passes over options that it does not know, and so runs the command on another server.
    pub(crate) fn parse(args: &[String]) -> Result<Self, String> {
        let mut parsed = Self {
            server: "localhost:2181".to_owned(),
            timeout: "30000".to_owned(),
            read_only: false,
            wait: false,
            has_no_prompt: false,
            client_configuration: None,
            command: Vec::new(),
        };

        let mut rest = args.iter();
        while let Some(word) = rest.next() {
            if !word.starts_with(HYPHENS) {
                parsed.command = std::iter::once(word).chain(rest).cloned().collect();
                break;
            }

            let option = word.trim_start_matches(HYPHENS);
            let (option, joined) = match option.split_once('=') {
                Some((option, value)) => (option, Some(value.to_owned())),
                None => (option, None),
            };
            let has_value = joined.is_some();

            let mut value = || {
                let value = joined.clone().or_else(|| rest.next().cloned());
                if value.is_none() {
                    err!("Error: no argument found for option {word}");
                }
                value
            };

            match option {
                "server" => parsed.server = value().unwrap_or(parsed.server),
                "timeout" => parsed.timeout = value().unwrap_or(parsed.timeout),
                "client-configuration" | "zk-tls-config-file" => {
                    parsed.client_configuration = value();
                }
                "r" if !has_value => parsed.read_only = true,
                "waitforconnection" if !has_value => parsed.wait = true,
                "noprompt" if !has_value => parsed.has_no_prompt = true,
                _ => return Err(unknown_option_message(word)),
            }
        }

        for (option, value) in [("server", &parsed.server), ("timeout", &parsed.timeout)] {
            if let Some(stray) = Stray::find(value) {
                let at = stray.position;
                return Err(format!(
                    "-{option} {value} has {stray} as its character {at}: type it again"
                ));
            }
        }
        Ok(parsed)
    }
}

fn unknown_option_message(option: &str) -> String {
    let of_java = option.starts_with("-D") || option.starts_with("-X");
    let more = if of_java { "; options for a JVM belong into CLIENT_JVMFLAGS" } else { "" };
    format!(
        "{option} is not an option of zkCli.sh: there are -server host:port, -timeout ms, -r, -waitforconnection, -noprompt \
         and -client-configuration file{more}"
    )
}

/// Settings that Java takes from `-D` flags and from `-client-configuration`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) max_buffer: Option<usize>,
    pub(super) tls: TlsProperties,
    pub(super) login: LoginProperties,
}

impl Settings {
    pub(super) fn load(file: Option<&str>) -> Result<Self, String> {
        let mut settings = Self::default();
        for variable in ["CLIENT_JVMFLAGS", "JVMFLAGS"] {
            let flags = proto_runtime::process::console::env_var(variable).unwrap_or_default();
            // docker --env-file leaves quotes around a value
            let flags = flags.split_ascii_whitespace();
            let definitions = flags
                .map(|flag| flag.trim_matches(['"', '\'']))
                .filter_map(|f| f.strip_prefix("-D"));
            for (key, value) in definitions.filter_map(|d| d.split_once('=')) {
                settings.set_property(key, value, variable)?;
            }
        }

        if let Some(file) = file {
            let bytes = std::fs::read(Path::new(file))
                .map_err(|error| format!("client configuration {file}: {error}"))?;
            let properties = Properties::parse(file, &bytes).map_err(|error| error.to_string())?;
            for property in properties.iter() {
                let place = format!("{file}, line {}", property.line);
                settings.set_property(trim(&property.key), &property.value, &place)?;
            }
        }
        Ok(settings)
    }

    fn set_property(&mut self, key: &str, value: &str, place: &str) -> Result<(), String> {
        let value = trim(value);
        match key {
            "jute.maxbuffer" => {
                let bytes = value.parse().map_err(|_| {
                    format!("{place}: jute.maxbuffer={value} is not a number of bytes")
                })?;
                self.max_buffer = Some(bytes);
                Ok(())
            }
            _ => {
                self.login.set_property(key, value);
                self.tls.set_property(key, value, place)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(line: &str) -> Arguments {
        parsed(line).unwrap()
    }

    fn parsed(line: &str) -> Result<Arguments, String> {
        let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
        Arguments::parse(&words)
    }

    #[test]
    fn options_are_taken_as_people_write_them_or_refused() {
        for line in [
            "-server=a:1 -timeout=5000 ls /",
            "--server a:1 --timeout 5000 ls /",
            "\u{2013}server a:1 \u{2014}timeout 5000 ls /",
        ] {
            let parsed = arguments(line);
            assert_eq!((parsed.server.as_str(), parsed.timeout.as_str()), ("a:1", "5000"));
            assert_eq!(parsed.command, ["ls", "/"], "{line}");
        }
        for line in ["-servr a:1 ls /", "-r=1 ls /", "-", "-Djute.maxbuffer=1"] {
            let why = parsed(line).unwrap_err();
            let option = line.split(' ').next().unwrap();
            assert!(why.starts_with(&format!("{option} is not an option of")), "{why}");
        }
    }

    #[test]
    fn arguments_end_where_the_command_begins() {
        let parsed = arguments("-server a:1/x -timeout 5000 -r ls -R /");
        assert_eq!((parsed.server.as_str(), parsed.timeout.as_str()), ("a:1/x", "5000"));
        assert!(parsed.read_only && !parsed.wait);
        assert_eq!(parsed.command, ["ls", "-R", "/"]);
        let parsed = arguments("-waitforconnection -client-configuration f -server");
        assert_eq!(parsed.server, "localhost:2181");
        assert_eq!(parsed.client_configuration.as_deref(), Some("f"));
        assert!(parsed.wait && parsed.command.is_empty());
    }

    #[test]
    fn settings_come_from_the_configuration_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("client.cfg");
        let name = file.to_str().unwrap();
        let collect = |text: &str| {
            std::fs::write(&file, text).unwrap();
            Settings::load(Some(name))
        };
        let settings = collect("jute.maxbuffer = 4096\nzookeeper.client.secure=false\n").unwrap();
        assert_eq!(settings.max_buffer, Some(4096));
        let secure =
            collect("zookeeper.client.secure=true\nzookeeper.ssl.trustStore.location=/no/store\n")
                .unwrap();
        let refused = secure.tls.connector().unwrap_err();
        assert!(refused.contains("/no/store"), "{refused}");
        let refused = collect("# TLS\nzookeeper.ssl.ocsp=true\n").unwrap_err();
        assert!(refused.starts_with(&format!("{name}, line 2: zookeeper.ssl.ocsp=true")));
        let refused = collect("jute.maxbuffer=many\n").unwrap_err();
        assert!(refused.contains("line 1: jute.maxbuffer=many is not a number"), "{refused}");
        assert!(Settings::load(Some("/no/such/file")).is_err());
    }

    #[test]
    fn pasted_character_in_an_address_is_named() {
        let why = parsed("-server a:1\u{200b} ls /").unwrap_err();
        assert!(why.contains("(U+200B) as its character 4"), "{why}");
    }
}
