//! The container as a mapping sees it: files, volumes and names.

use std::collections::BTreeMap;
use std::path::Path;

use crate::mounts::{Mounts, Storage};
use crate::{Refusal, Result};

pub trait Host {
    fn read(&self, path: &str) -> Option<Vec<u8>>;
    fn exists(&self, path: &str) -> bool;
    /// Returns the names in a folder, in order.
    fn list(&self, folder: &str) -> Vec<String>;
    fn mounts(&self) -> &Mounts;
    /// Whether another process has a lock on the file.
    fn is_locked(&self, path: &str) -> bool;
    fn name(&self) -> String;
    /// Returns the IP address of [`Self::name`].
    fn address(&self) -> Option<String>;
    /// Returns the output of a shell command.
    fn run(&self, command: &str) -> Option<String>;

    /// Whether the path is on a volume that the user has mounted.
    fn is_on_volume(&self, path: &str) -> bool {
        self.mounts().covering(path) == Some(Storage::Volume)
    }

    /// Reads a file that a variable names.
    fn read_for(&self, variable: &str, path: &str) -> Result<Vec<u8>> {
        self.read(path).ok_or_else(|| {
            Refusal(format!(
                "{variable} needs the file {path}, which is missing, or which the container's user cannot read."
            ))
        })
    }

    /// Reads a password, without the end of its last line.
    fn read_secret(&self, variable: &str, path: &str) -> Result<String> {
        let text = proto::java::text::decode(&self.read_for(variable, path)?).to_string();
        Ok(text.trim_end_matches(['\r', '\n']).to_owned())
    }
}

/// A container that a unit test describes. Its name is `box`, and its only command is `echo`.
#[derive(Debug, Default)]
pub struct FakeHost {
    files: BTreeMap<String, Vec<u8>>,
    mounts: Mounts,
}

impl FakeHost {
    /// Content of a file that is locked.
    pub const LOCKED: &str = "locked";

    pub fn with_file(mut self, path: &str, text: &str) -> Self {
        self.files.insert(path.to_owned(), text.into());
        self
    }

    pub fn with_volume(mut self, path: &str) -> Self {
        self.mounts.add(path, Storage::Volume);
        self
    }

    pub fn with_anonymous_volume(mut self, path: &str) -> Self {
        self.mounts.add(path, Storage::Anonymous);
        self
    }
}

impl Host for FakeHost {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.files.get(path).cloned()
    }

    fn exists(&self, path: &str) -> bool {
        let mut files = self.files.keys();
        files.any(|file| Path::new(file).starts_with(path))
    }

    fn list(&self, folder: &str) -> Vec<String> {
        let prefix = format!("{folder}/");
        let below =
            self.files.keys().filter_map(|file| file.strip_prefix(&prefix)?.split('/').next());
        let mut names: Vec<String> = below.map(str::to_owned).collect();
        names.dedup();
        names
    }

    fn mounts(&self) -> &Mounts {
        &self.mounts
    }

    fn is_locked(&self, path: &str) -> bool {
        self.read(path).as_deref() == Some(Self::LOCKED.as_bytes())
    }

    fn name(&self) -> String {
        "box".to_owned()
    }

    fn address(&self) -> Option<String> {
        Some("192.0.2.7".to_owned())
    }

    fn run(&self, command: &str) -> Option<String> {
        Some(format!("{}\n", command.strip_prefix("echo ")?))
    }
}
