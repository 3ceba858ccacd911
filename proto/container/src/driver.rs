//! The real container: reads it for a mapping, and carries out a plan.
#![allow(clippy::disallowed_methods, reason = "a driver: sets the process up")]

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::net::ToSocketAddrs;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::unistd::{self, AccessFlags, Uid};
use proto_runtime::net::names;
use proto_runtime::process::files::{self, Access};
use proto_runtime::process::modes;

use crate::mounts::Mounts;
use crate::{Host, Plan, Refusal, Result, Variables, claim, refuse};

#[derive(Debug)]
pub struct Container {
    mounts: Mounts,
}

impl Container {
    pub fn inspect() -> Self {
        Self { mounts: Mounts::read() }
    }
}

impl Host for Container {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        fs::read(path).ok()
    }

    fn exists(&self, path: &str) -> bool {
        Path::new(path).exists()
    }

    fn list(&self, folder: &str) -> Vec<String> {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    }

    fn mounts(&self) -> &Mounts {
        &self.mounts
    }

    fn is_locked(&self, path: &str) -> bool {
        let mut whole = libc::flock {
            l_type: libc::F_WRLCK as _,
            l_whence: libc::SEEK_SET as _,
            l_start: 0,
            l_len: 0,
            l_pid: 0,
        };
        File::open(path).is_ok_and(|file| fcntl(&file, FcntlArg::F_GETLK(&mut whole)).is_ok())
            && i32::from(whole.l_type) != libc::F_UNLCK
    }

    fn name(&self) -> String {
        names::host_name()
    }

    fn address(&self) -> Option<String> {
        let found = names::ipv4_first((self.name().as_str(), 0).to_socket_addrs().ok()?);
        Some(found.first()?.ip().to_string())
    }

    fn run(&self, command: &str) -> Option<String> {
        let mut shell = Command::new("bash");
        shell.args(["-c", command]).stderr(Stdio::inherit());
        String::from_utf8(shell.output().ok()?.stdout).ok()
    }
}

pub fn read_variables() -> Variables {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    Variables::new(std::env::vars_os().map(|(name, value)| (text(name), text(value))))
}

/// Prints one line to standard error.
pub fn print_note(note: &str) {
    let _ = writeln!(io::stderr(), "{}", note.replace(char::is_control, "?"));
}

/// Replaces this process. Returns only after a failure.
pub fn exec(command: &mut Command) -> Refusal {
    let error = command.exec();
    let program = command.get_program().to_string_lossy();
    Refusal(format!("{program} cannot be run: {error}."))
}

/// Creates or claims the data folders, and removes the configuration of a former start.
///
/// `data_name` is the name of an entry that a folder has once a server has used it.
pub fn prepare_folders(plan: &mut Plan, config_dir: &str, data_name: &str) -> Result<()> {
    // The configuration has passwords, and may be written to a folder of the host.
    modes::close_to_others();
    remove_former_config(Path::new(config_dir), &plan.data_folders, data_name);
    for folder in &plan.data_folders {
        let _ = fs::create_dir_all(folder);
    }

    // Also without work to do: this call uses up the program's turn. A failure shows in the check below.
    let mut claim = Command::new(claim::PROGRAM);
    claim.args(plan.data_folders.iter().map(|it| resolve_links(it)));
    if let Ok(claimed) = claim.output() {
        let notes = String::from_utf8_lossy(&claimed.stdout);
        plan.notes.extend(notes.lines().map(str::to_owned));
    }

    let checked: Vec<_> =
        plan.data_folders.iter().map(|it| check_writable(it, data_name)).collect();
    if plan.is_one_folder_enough && checked.iter().any(Result::is_ok) {
        return Ok(());
    }
    checked.into_iter().collect()
}

fn remove_former_config(config_dir: &Path, data_folders: &[String], data_name: &str) {
    // Premise: the folder has only files that a former start wrote. Users also keep data in /dev/shm, and may share it with
    // the host. A link is removed without its target.
    let is_inside = |folder: &String| resolve_links(folder).starts_with(config_dir);
    let has_data = config_dir.join(data_name).exists() || data_folders.iter().any(is_inside);
    if config_dir.is_symlink() || !has_data {
        let _ = fs::remove_dir_all(config_dir);
    }
}

fn check_writable(folder: &str, data_name: &str) -> Result<()> {
    let data = Path::new(folder).join(data_name);
    // The owner of this entry also owns the other data.
    let written = if data.exists() { &data } else { Path::new(folder) };
    if unistd::access(written, AccessFlags::W_OK).is_ok() {
        return Ok(());
    }

    let own = Uid::effective().as_raw();
    // A missing folder is created by the owner of the folder above it.
    let found = written.ancestors().find_map(|it| fs::metadata(it).ok());
    let advice = match found.map(|found| (found.uid(), found.gid())) {
        Some((uid, gid)) if uid != 0 && uid != own => {
            format!("start the container as its owner (--user {uid}:{gid})")
        }
        _ => format!("mount a volume there, and give it to that user (chown -R {own})"),
    };
    refuse(format!("The user {own} cannot write to {folder}: {advice}."))
}

/// Returns the path without links, as far as it exists.
fn resolve_links(folder: &str) -> PathBuf {
    let path = std::path::absolute(folder).unwrap_or_default();
    let resolve =
        |above: &Path| Some(above.canonicalize().ok()?.join(path.strip_prefix(above).ok()?));
    let resolved = path.ancestors().find_map(resolve).unwrap_or_default();
    resolved.components().collect()
}

/// Creates a folder that only this user can read.
pub fn create_private_folder(path: &str) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.map_err(|error| write_failure(path, &error))
}

pub fn create_link(target: &str, path: &str) -> Result<()> {
    std::os::unix::fs::symlink(target, path).map_err(|error| write_failure(path, &error))
}

/// Replaces a file as a whole: the former one may be the only file that names the members of an ensemble.
pub fn write_file(path: &str, content: &[u8]) -> Result<()> {
    let unfinished = format!("{path}.new");
    files::replace(Path::new(path), Path::new(&unfinished), content, Access::Default)
        .map_err(|error| write_failure(path, &error))
}

pub fn write_files(plan: &Plan, config_dir: &str) -> Result<()> {
    let mut files = plan.files.iter();
    files.try_for_each(|(name, content)| write_file(&format!("{config_dir}/{name}"), content))
}

fn write_failure(path: &str, error: &io::Error) -> Refusal {
    let advice = if path.starts_with("/dev/shm/") { " Mount a tmpfs at /dev/shm." } else { "" };
    Refusal(format!("{path} cannot be written: {error}.{advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_of_the_configuration_stays_if_it_has_data() {
        let dir = tempfile::tempdir().unwrap();
        let config = dir.path().canonicalize().unwrap().join("kafka");
        let data = config.join("data");
        fs::create_dir_all(&data).unwrap();
        remove_former_config(&config, &[data.display().to_string()], "meta.properties");
        remove_former_config(&config, &[], "data");
        assert!(data.exists());
        remove_former_config(&config, &["/var/lib/kafka".to_owned()], "meta.properties");
        assert!(!config.exists());
    }
}
