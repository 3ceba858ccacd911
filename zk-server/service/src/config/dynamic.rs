//! The files of a dynamic configuration, written when it changes (Java: `QuorumPeer.setQuorumVerifier`,
//! `setLastSeenQuorumVerifier`, `QuorumPeerConfig.writeDynamicConfig`, `editStaticConfig`).
//!
//! ```text
//! zoo.cfg                     names the file in use: dynamicConfigFile=...
//! zoo.cfg.dynamic.VERSION     the configuration in use
//! zoo.cfg.bak                 what the operator wrote, where zoo.cfg itself listed the servers
//! zoo.cfg.dynamic.next        one that was proposed and is not in use yet, with its version
//! ```
//! Every file is written under a temporary name and renamed, so it is complete if it exists.
#![allow(
    clippy::disallowed_methods,
    reason = "writes configuration files, when the ensemble changes"
)]

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use proto::java::properties::{escape_value, natural_lines, strip_bom_to_latin_1};
use proto_runtime::process::files::{self, Access};

use super::quorum::QuorumConfig;

/// Where the files of this server are.
#[derive(Debug, Clone)]
pub struct DynamicFiles {
    /// zoo.cfg
    config: PathBuf,
    me: i64,
}

impl DynamicFiles {
    pub fn new(config: PathBuf, me: i64) -> Self {
        Self { config, me }
    }

    /// `zoo.cfg.dynamic.next`
    pub fn next_path(config: &Path) -> PathBuf {
        with_suffix(config, ".dynamic.next")
    }

    /// Keeps zoo.cfg as the operator wrote it, before a reconfiguration moves the servers out of it.
    pub fn backup(&self) -> io::Result<()> {
        let text = std::fs::read(&self.config)?;
        // Premise: zoo.cfg still lists the servers, so it is the operator's own text. The caller checks that.
        self.replace(&with_suffix(&self.config, ".bak"), &text)
    }

    /// A configuration was proposed.
    pub fn write_proposed(&self, quorum: &QuorumConfig) -> io::Result<()> {
        self.replace(&Self::next_path(&self.config), config_lines(quorum, true).as_bytes())
    }

    /// A configuration is in use from here on.
    pub fn write_active(&self, quorum: &QuorumConfig) -> io::Result<()> {
        let dynamic = with_suffix(&self.config, &format!(".dynamic.{:x}", quorum.version));
        self.replace(&dynamic, config_lines(quorum, false).as_bytes())?;
        let own = quorum.server(self.me);
        let erase_client = own.is_some_and(|server| server.client.is_some());
        let text = std::fs::read(&self.config)?;
        let named = std::fs::canonicalize(&dynamic)?;

        // Premise: the lines that leave zoo.cfg are in the dynamic file, which is synced. All others stay.
        self.replace(&self.config, &rewrite_static_config(&text, &named, erase_client))?;
        match std::fs::remove_file(Self::next_path(&self.config)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Writes a file for the readers of zoo.cfg, and no others. That file may have passwords, and tools may need it.
    fn replace(&self, path: &Path, text: &[u8]) -> io::Result<()> {
        files::replace(path, &files::unfinished_path(path), text, Access::Like(&self.config))
    }
}

fn with_suffix(config: &Path, suffix: &str) -> PathBuf {
    let mut name: OsString = config.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// The lines as Java sorts them; the version only where the file's name does not hold it.
fn config_lines(quorum: &QuorumConfig, version: bool) -> String {
    let text = quorum.to_string();
    let mut lines: Vec<&str> =
        text.lines().filter(|line| version || !line.starts_with("version")).collect();
    lines.sort_unstable();
    lines.join("\n")
}

/// zoo.cfg without the lines that the dynamic file has, and with that file's name. Comments stay, unlike in
/// Java, and so do letters of any encoding.
fn rewrite_static_config(file: &[u8], dynamic: &Path, erase_client: bool) -> Vec<u8> {
    let text = strip_bom_to_latin_1(file);
    let mut out = Vec::with_capacity(text.len());
    let mut dropping = false;
    let mut continued = false;
    for line in natural_lines(&text) {
        let blanks = line.iter().take_while(|b| matches!(b, b' ' | b'\t' | b'\x0c'));
        let begin = &line[blanks.count()..];
        if !continued {
            dropping = is_dynamic_line(begin, erase_client);
        }
        let comment = !continued && matches!(begin, [b'#' | b'!', ..]);
        continued = !comment && line.iter().rev().take_while(|b| **b == b'\\').count() % 2 == 1;
        if !dropping {
            out.extend_from_slice(line);
            out.push(b'\n');
        }
    }

    let named = escape_value(&dynamic.display().to_string());
    out.extend(format!("dynamicConfigFile={named}\n").into_bytes());
    out
}

fn is_dynamic_line(line: &[u8], erase_client: bool) -> bool {
    let dynamic = ["server.", "group", "weight", "dynamicConfigFile", "peerType"];
    dynamic.iter().any(|key| line.starts_with(key.as_bytes()))
        || erase_client && line.starts_with(b"clientPort")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "server.1=a:1:2:participant;2181\nserver.2=b:1:2:participant;2181\n";

    fn quorum(version: &str) -> QuorumConfig {
        let text = format!("{ONE}version={version}");
        QuorumConfig::from_text("test", text.as_bytes(), false).unwrap()
    }

    #[test]
    fn files_follow_the_configuration() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().join("zoo.cfg");
        let text = "# ours\ntickTime=2000\nserver.1=a:1:2\nclientPort=2181\nserver.2=b:\\\n  1:2\ngroup.1=1:2\ndataDir=/d";
        std::fs::write(&config, text).unwrap();
        let files = DynamicFiles::new(config.clone(), 1);
        let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap();

        files.backup().unwrap();
        assert_eq!(read("zoo.cfg.bak"), text);
        files.write_proposed(&quorum("100000003")).unwrap();
        assert!(read("zoo.cfg.dynamic.next").ends_with("2181\nversion=100000003"));

        files.write_active(&quorum("100000003")).unwrap();
        assert!(!read("zoo.cfg.dynamic.100000003").contains("version"));
        assert!(!DynamicFiles::next_path(&config).exists());
        let named = dir.path().canonicalize().unwrap();
        let named = named.join("zoo.cfg.dynamic.100000003");
        assert_eq!(
            read("zoo.cfg"),
            format!("# ours\ntickTime=2000\ndataDir=/d\ndynamicConfigFile={}\n", named.display())
        );
    }

    #[test]
    fn files_have_the_mode_of_the_configuration() {
        use std::os::unix::fs::PermissionsExt;

        for mode in [0o600, 0o664] {
            let dir = tempfile::tempdir().unwrap();
            let config = dir.path().join("zoo.cfg");
            std::fs::write(&config, "ssl.keyStore.password=secret\n").unwrap();
            std::fs::set_permissions(&config, PermissionsExt::from_mode(mode)).unwrap();

            let files = DynamicFiles::new(config, 1);
            files.backup().unwrap();
            files.write_active(&quorum("1")).unwrap();
            for name in ["zoo.cfg", "zoo.cfg.bak", "zoo.cfg.dynamic.1"] {
                let found = dir.path().join(name).metadata().unwrap().permissions();
                assert_eq!(found.mode() & 0o777, mode, "{name}");
            }
        }
    }

    /// Each is read again at the next start.
    #[test]
    fn files_in_any_encoding_are_edited() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("jos\u{e9}");
        std::fs::create_dir(&folder).unwrap();
        let config = folder.join("zoo.cfg");
        let files = DynamicFiles::new(config.clone(), 1);
        let wide = "server.1=a:1:2\rdataDir=/d\u{e9}".encode_utf16();
        let wide = wide.flat_map(u16::to_le_bytes);
        for text in [
            b"server.1=a:1:2\r\ndataDir=/d\xe9\r\n".to_vec(),
            [0xff, 0xfe].into_iter().chain(wide).collect(),
        ] {
            std::fs::write(&config, &text).unwrap();
            files.backup().unwrap();
            assert_eq!(std::fs::read(folder.join("zoo.cfg.bak")).unwrap(), text);
            files.write_active(&quorum("1")).unwrap();
            let edited = std::fs::read(&config).unwrap();
            let edited = proto::java::properties::Properties::parse("zoo.cfg", &edited).unwrap();
            assert_eq!(edited.len(), 2, "{edited:?}");
            assert_eq!(edited.value("dataDir"), Some("/d\u{e9}"));
            let named = folder.canonicalize().unwrap().join("zoo.cfg.dynamic.1");
            assert_eq!(edited.value("dynamicConfigFile"), named.to_str());
        }
    }
}
