//! Reads the files that a configuration is made of: zoo.cfg, the dynamic file, `myid`. The only
//! part of `config/` that opens a file.
#![allow(clippy::disallowed_methods, reason = "reads configuration files, once, at start")]

use std::io;
use std::path::Path;

use proto::java::jaas::path_of;
use proto::java::properties::Properties;
use proto::java::text::{decode, trim};
use proto::quorum::{ClientAddress, PortKind, find_client_address};
use proto_runtime::process::java_options;
use proto_security::secrets;
use proto_status::check::ProblemKind;

use super::dynamic::DynamicFiles;
use super::error::ConfigError;
use super::flags::JvmFlags;
use super::resolve::lint_warnings;
use super::sasl::JaasText;
use super::settings::{Config, Sources};
use super::voter::SECURITY_FILE;

/// The configuration of `zk-server FILE`, and the text of the file.
pub fn load(path: &Path, flags: JvmFlags) -> Result<(Config, String), ConfigError> {
    let mut variables = java_options::kafka_variables();
    variables.extend(["SERVER_JVMFLAGS", "JVMFLAGS"]);
    java_options::refuse_unreadable_files(&variables)
        .map_err(|why| ConfigError::invalid(format!("{why}.")).on_machine(ProblemKind::File))?;

    let text = read(path)?;
    let cfg = parse(path, &text)?;
    let values: Vec<String> = secrets::harmless_values(&cfg).map(str::to_owned).collect();
    secrets::hide_in_logs(secrets::harmless_values(&cfg));

    let hide = |message: &mut String| {
        *message = secrets::hide_embedded(message, values.iter().map(String::as_str));
    };
    let mut loaded = load_properties(path, cfg, flags);
    match &mut loaded {
        Ok(config) => {
            let warnings = config.warnings.iter_mut().map(|warning| &mut warning.message);
            let values = config.in_force.iter_mut().filter_map(|one| one.value.as_mut());
            warnings.chain(values).chain(&mut config.notes).for_each(hide);
        }
        Err(error) => {
            let others = error.warnings.iter_mut().chain(error.next.as_deref_mut());
            others.map(|one| &mut one.message).chain([&mut error.message]).for_each(hide);
        }
    }
    Ok((loaded?, String::from_utf8_lossy(&text).into_owned()))
}

fn load_properties(path: &Path, cfg: Properties, flags: JvmFlags) -> Result<Config, ConfigError> {
    let dynamic = match cfg.trimmed_value("dynamicConfigFile") {
        Some(name) => {
            let name = Path::new(name);
            let text = read(name).map_err(|error| dynamic_file_error(error, &cfg))?;
            Some(parse(name, &text)?)
        }
        None => None,
    };

    let next = match dynamic.is_some().then(|| DynamicFiles::next_path(path)) {
        Some(next) if next.exists() => Some(parse(&next, &read(&next)?)?),
        _ => None,
    };
    let voter_security = match cfg.trimmed_value(SECURITY_FILE).map(Path::new) {
        Some(name) => Some(parse(name, &read(name)?)?),
        None => None,
    };
    let myid = read_myid(&cfg)?;
    let no_data_dir = match cfg.trimmed_value("dataDir") {
        Some(dir) if myid.is_none() => folder_problem(Path::new(dir)),
        _ => None,
    };

    let folders = ["dataDir", "dataLogDir"].into_iter();
    let warnings = folders.filter_map(|key| old_folder_warning(&cfg, key));
    let warnings = warnings.map(|line| ProblemKind::Setting.on_machine(line)).collect();
    let sources = Sources {
        jaas: read_jaas(&cfg, &flags)?,
        cfg,
        flags,
        dynamic,
        next,
        voter_security,
        myid,
        no_data_dir,
        warnings,
    };
    Config::new(sources)
}

/// The configuration of `zk-server PORT DATADIR [TICKTIME] [MAXCLIENTCNXNS]`.
pub fn load_arguments(arguments: &[String], flags: JvmFlags) -> Result<Config, ConfigError> {
    let keys = ["clientPort", "dataDir", "tickTime", "maxClientCnxns"];
    let mut cfg = Properties::new("the command line");
    for (key, value) in keys.iter().zip(arguments) {
        cfg.set((*key).to_owned(), value.clone(), 0);
    }
    Config::new(Sources { jaas: read_jaas(&cfg, &flags)?, cfg, flags, ..Sources::default() })
}

/// Returns the value of a key as a start reads it, or the number in `myid`. The scripts ask for these.
pub fn read_value(path: &Path, key: &str) -> Result<Option<String>, ConfigError> {
    let cfg = parse(path, &read(path)?)?;
    match key {
        "myid" => Ok(read_myid(&cfg)?.map(|text| trim(&text).to_owned())),
        key => Ok(cfg.trimmed_value(key).map(str::to_owned)),
    }
}

/// Returns the address for clients as a start finds it. A dynamic file or a `myid` that cannot be read has no part in it.
pub fn read_client_address(path: &Path, kind: PortKind) -> Option<ClientAddress> {
    let read_properties = |path: &Path| parse(path, &read(path).ok()?).ok();
    let cfg = read_properties(path)?;
    let dynamic = cfg.trimmed_value("dynamicConfigFile").map(Path::new).and_then(read_properties);
    let myid = read_myid(&cfg).ok().flatten();
    let id = myid.and_then(|text| trim(&text).parse().ok());

    let lines = cfg.iter().chain(dynamic.iter().flat_map(Properties::iter));
    find_client_address(lines.map(|line| (line.key.as_str(), line.value.as_str())), id, kind)
}

/// The first release took characters off the end of a folder's name that Java leaves: half of an `à`, for instance.
fn old_folder_warning(cfg: &Properties, key: &str) -> Option<String> {
    let place = cfg.location_of(key)?;
    let text = cfg.trimmed_value(key)?;
    let former = text.trim();
    let has_data = former != text && Path::new(former).join("version-2").exists();
    has_data.then(|| {
        format!(
            "{place}: {key} is {text:?}, and an earlier version of this server kept its data in {former:?}: to go on \
             with that, stop this server and put {former}/version-2 in the place of the one that is there now."
        )
    })
}

/// With what explains that `dynamicConfigFile` names no file: an accent in its name, a comment behind it.
fn dynamic_file_error(mut error: ConfigError, cfg: &Properties) -> ConfigError {
    let place = cfg.location_of("dynamicConfigFile").map(|place| place.to_string());
    let place = place.unwrap_or_default();
    for warning in lint_warnings(cfg) {
        if warning.starts_with(&format!("{place}: ")) {
            error.message.push_str(" Look: ");
            error.message.push_str(&warning);
        }
    }
    error
}

fn read(path: &Path) -> Result<Vec<u8>, ConfigError> {
    std::fs::read(path).map_err(|error| {
        let what = match error.kind() {
            io::ErrorKind::NotFound => "file is missing".to_owned(),
            io::ErrorKind::PermissionDenied => {
                "this user may not read it: change its owner or mode".to_owned()
            }
            _ => error.to_string(),
        };
        ConfigError::invalid(format!("Error processing {}: {what}.", path.display()))
            .on_machine(ProblemKind::File)
    })
}

fn parse(path: &Path, text: &[u8]) -> Result<Properties, ConfigError> {
    Properties::parse(&path.display().to_string(), text)
        .map_err(|error| ConfigError::invalid(format!("{error}.")))
}

/// Reads the JAAS file, if one is named.
fn read_jaas(cfg: &Properties, flags: &JvmFlags) -> Result<Option<JaasText>, ConfigError> {
    const KEY: &str = "java.security.auth.login.config";

    let (path, source) = match (flags.get(KEY), cfg.trimmed_value(KEY)) {
        (Some((path, source)), _) => (path, source),
        (None, Some(path)) => (path, "zoo.cfg"),
        (None, None) => return Ok(None),
    };
    let path = path_of(path);
    if path.is_empty() {
        return Ok(None);
    }

    let bytes = match read(Path::new(path)) {
        Ok(bytes) => bytes,
        // Brokers get the same variable: the file may be theirs, on another machine.
        Err(_) if java_options::OF_KAFKA.contains(&source) => {
            return Ok(None);
        }
        Err(mut error) => {
            let named = format!(" {KEY} of {source} names it.");
            error.message.push_str(&named);
            return Err(error);
        }
    };
    Ok(Some(JaasText { file: path.to_owned(), text: decode(&bytes).into_owned() }))
}

/// The first line of `myid`; a standalone server needs none.
fn read_myid(cfg: &Properties) -> Result<Option<String>, ConfigError> {
    let Some(dir) = cfg.trimmed_value("dataDir") else {
        return Ok(None);
    };

    let path = Path::new(dir).join("myid");
    match std::fs::read(&path) {
        Ok(text) => {
            let text = decode(&text);
            Ok(Some(text.lines().next().unwrap_or_default().to_owned()))
        }
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            Err(ConfigError::data_dir(format!(
                "{}: this user may not read it: change its owner or mode.",
                path.display()
            ))
            .on_machine(ProblemKind::File))
        }
        Err(_) => Ok(None),
    }
}

fn folder_problem(path: &Path) -> Option<&'static str> {
    match std::fs::metadata(path) {
        Ok(found) if !found.is_dir() => Some("is not a folder"),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Some("does not exist"),
        Ok(_) | Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A zoo.cfg in a folder of its own; `@` is that folder.
    fn written(text: &str, encode: fn(&str) -> Vec<u8>) -> (tempfile::TempDir, std::path::PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("zoo.cfg");
        let text = text.replace('@', &dir.path().display().to_string());
        std::fs::write(&file, encode(&text)).unwrap();
        (dir, file)
    }

    fn plain(text: &str) -> Vec<u8> {
        text.as_bytes().to_vec()
    }

    fn wide(text: &str) -> Vec<u8> {
        let units = text.encode_utf16().flat_map(u16::to_le_bytes);
        [0xff, 0xfe].into_iter().chain(units).collect()
    }

    fn marked(text: &str) -> Vec<u8> {
        [b"\xef\xbb\xbf", text.as_bytes()].concat()
    }

    const TWO: &str = "server.1=a:1:2\nserver.2=b:1:2;2182\ninitLimit=5\nsyncLimit=2\n";

    #[test]
    fn files_are_read_in_any_encoding_also_for_the_scripts() {
        for encode in [plain, wide, marked] {
            let (dir, file) = written(&format!("dataDir @/data \n{TWO}"), encode);
            std::fs::create_dir(dir.path().join("data")).unwrap();
            std::fs::write(dir.path().join("data/myid"), encode("2 \r\n")).unwrap();
            let (config, _) = load(&file, JvmFlags::default()).unwrap();
            assert_eq!(config.server_id, Some(2));
            let data = dir.path().join("data").display().to_string();
            for (key, expected) in [
                ("dataDir", Some(data.as_str())),
                ("dataLogDir", None),
                ("server.2", Some("b:1:2;2182")),
                ("myid", Some("2")),
            ] {
                assert_eq!(read_value(&file, key).unwrap().as_deref(), expected, "{key}");
            }
        }
    }

    #[test]
    fn error_includes_related_warnings() {
        let (_dir, file) = written(
            &format!("4lw.commands.whitelist=\"*\"\ndataDir=@/data  # the data\n{TWO}"),
            plain,
        );
        let error = load(&file, JvmFlags::default()).unwrap_err();
        let end = "Look: as in Java, what follows the # is part of dataDir: a comment needs a line of its own.";
        assert!(error.message.contains("myid file is missing"), "{error}");
        assert!(error.message.ends_with(end), "{error}");
        assert!(
            error.warnings[0].message.ends_with(
                "line 1: as in Java, the quotes are part of 4lw.commands.whitelist: take them out."
            ),
            "{:?}",
            error.warnings
        );

        let (_dir, file) = written("\u{a0}dataDir=/data\nclientPort=1\n", plain);
        let error = load(&file, JvmFlags::default()).unwrap_err();
        let part = "line 1: this line has a no-break space (U+00A0)";
        assert!(error.message.contains(part) && error.message.ends_with("key dataDir."), "{error}");
    }

    #[test]
    fn dynamic_files_get_the_warnings_of_zoo_cfg() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("caf\u{e9}");
        std::fs::create_dir(&folder).unwrap();
        let check = |dynamic: &Path, text: &str| {
            std::fs::write(dynamic, text).unwrap();
            let cfg = format!(
                "initLimit=10\nsyncLimit=5\ndataDir={}\ndynamicConfigFile={}\n",
                dir.path().display(),
                dynamic.display()
            );
            std::fs::write(dir.path().join("zoo.cfg"), cfg).unwrap();
            std::fs::write(dir.path().join("myid"), "1").unwrap();
            match load(&dir.path().join("zoo.cfg"), JvmFlags::default()) {
                Ok((config, _)) => format!("{:?}", config.warnings),
                Err(error) => format!("{:?}\n{error}", error.warnings),
            }
        };
        let others = "server.2=b:1:2;3\nserver.3=c:1:2;3\n";
        let dynamic = dir.path().join("dynamic");
        for (line, part) in [
            ("server.1=a:1:2;3\nserver.1=d:1:2;3", "dynamic, line 1: server.1 is set again"),
            ("server.1=\u{a0}a:1:2;3", "server.1 has a no-break space (U+00A0)"),
            ("\u{a0}server.1=a:1:2;3", "this line has a no-break space (U+00A0) in its key"),
            ("server.1=a:1:2;3 # first", "a comment needs a line of its own"),
        ] {
            let said = check(&dynamic, &format!("{line}\n{others}"));
            assert!(said.contains(part), "{line}: {said}");
        }
        let said = check(&folder.join("dynamic"), others);
        assert!(said.contains("caf\\u00e9/dynamic for"), "{said}");
    }

    /// `à` has a no-break space for its second half where UTF-8 is taken for ISO-8859-1.
    #[test]
    fn data_in_a_folder_of_the_first_release_is_named() {
        let (dir, file) = written("dataDir=@/universit\u{e0}\nclientPort=1\n", plain);
        let warnings = || load(&file, JvmFlags::default()).unwrap().0;
        let config = warnings();
        assert_eq!(config.data_dir, dir.path().join("universit\u{c3}\u{a0}"));
        assert_eq!(config.warnings.len(), 1, "{:?}", config.warnings);
        assert!(config.warnings[0].message.contains("write "), "{:?}", config.warnings);
        std::fs::create_dir_all(dir.path().join("universit\u{c3}/version-2")).unwrap();
        let config = warnings();
        let part = "an earlier version of this server kept its data in";
        assert!(config.warnings[0].message.contains(part), "{:?}", config.warnings);
    }

    #[test]
    fn tools_find_the_client_address_that_a_start_binds() {
        for (keys, line) in [
            ("clientPort=5", "a:1:2"),
            ("clientPort=5\nclientPortAddress=", "a:1:2"),
            ("clientPort=5\nclientPortAddress=::1", "a:1:2"),
            ("clientPort=5", "a:1:2;10.0.0.1:5"),
            ("clientPort=5\nclientPortAddress=0.0.0.0", "a:1:2;10.0.0.1:5"),
            ("clientPort=5\nclientPortAddress=b", "a:1:2;5"),
            ("", "a:1:2;[::1]:5"),
            ("", "a:1:2;:5"),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join("zoo.cfg");
            let dynamic = dir.path().join("members");
            let members = format!("server.1={line}\nserver.2=c:1:2\nserver.3=d:1:2");
            std::fs::write(dir.path().join("myid"), "1\n").unwrap();
            std::fs::write(&dynamic, &members).unwrap();

            for members in [members, format!("dynamicConfigFile={}", dynamic.display())] {
                let data = dir.path().display();
                let text = format!("dataDir={data}\ninitLimit=5\nsyncLimit=5\n{keys}\n{members}");
                std::fs::write(&file, &text).unwrap();

                let bound = load(&file, JvmFlags::default()).unwrap().0.client.unwrap();
                let found = read_client_address(&file, PortKind::Plain).unwrap();
                assert_eq!((found.host, found.port), (bound.host, bound.port), "{text}");
            }
        }
    }
}
