//! The real container: reads it for a mapping, and carries out a plan.
#![allow(clippy::disallowed_methods, reason = "a driver: sets the process up")]

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::net::ToSocketAddrs;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::unistd::{self, AccessFlags, Gid, Uid};
use proto_runtime::net::names;

use crate::user::{ENTER, Owned, READ, User, WRITE};
use crate::{Host, Plan, Refusal, Result, Variables, refuse};

#[derive(Debug)]
pub struct Container {
    mount_points: Vec<String>,
}

impl Container {
    pub fn inspect() -> Self {
        let table = fs::read("/proc/self/mountinfo").unwrap_or_default();
        let table = String::from_utf8_lossy(&table);
        let points = table.lines().filter_map(|line| line.split(' ').nth(4));
        let mount_points = points.map(|point| point.replace("\\040", " ")).collect();
        Self { mount_points }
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

    fn mount_points(&self) -> &[String] {
        &self.mount_points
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

/// Creates the data folders, gives up root, and removes the configuration of a former start.
///
/// `data_name` is the name of an entry that a folder has once a server has used it.
pub fn prepare_folders(plan: &mut Plan, config_dir: &str, data_name: &str) -> Result<()> {
    // A link is removed without its target.
    let _ = fs::remove_dir_all(config_dir);
    for folder in &plan.data_folders {
        let _ = fs::create_dir_all(folder);
    }
    if Uid::effective().is_root() {
        if let Err(reason) = give_up_root(plan, data_name) {
            let note = format!("The server runs as root, because {reason}.");
            plan.notes.push(note);
        }
    }
    let folders = plan.data_folders.iter();
    let checked: Vec<_> = folders.map(|it| check_writable(it, data_name)).collect();
    if plan.is_one_folder_enough && checked.iter().any(Result::is_ok) {
        return Ok(());
    }
    checked.into_iter().collect()
}

fn check_writable(folder: &str, data_name: &str) -> Result<()> {
    let data = Path::new(folder).join(data_name);
    // The owner of this entry also owns the other data.
    let written = if data.exists() {
        &data
    } else {
        Path::new(folder)
    };
    if unistd::access(written, AccessFlags::W_OK).is_ok() {
        return Ok(());
    }
    let own = Uid::effective().as_raw();
    let advice = match stat(written) {
        Some(Owned { uid, gid, .. }) if uid != 0 && uid != own => {
            format!("start the container as its owner (--user {uid}:{gid})")
        }
        _ => "mount a volume there that this user can write to".to_owned(),
    };
    refuse(format!(
        "The user {own} cannot write to {folder}: {advice}."
    ))
}

fn stat(path: impl AsRef<Path>) -> Option<Owned> {
    let found = fs::metadata(path).ok()?;
    Some(Owned {
        uid: found.uid(),
        gid: found.gid(),
        mode: found.mode(),
    })
}

/// The error is the reason to stay root.
fn give_up_root(plan: &Plan, data_name: &str) -> std::result::Result<(), String> {
    let folders = &plan.data_folders;
    let data = (folders.iter()).find_map(|folder| stat(Path::new(folder).join(data_name)));
    let user = User::choose(data, &folders.iter().filter_map(stat).collect::<Vec<_>>());
    if user.uid == 0 {
        return Err("its data belongs to root".to_owned());
    }
    let groups = unistd::getgroups().unwrap_or_default();
    let groups: Vec<u32> = groups.into_iter().map(Gid::as_raw).collect();
    let has =
        |path: &Path, access| stat(path).is_none_or(|it| user.has_access(&groups, it, access));
    let can_reach = |path: &Path| path.ancestors().skip(1).all(|above| has(above, ENTER));
    let read = plan.read_files.iter().map(Path::new);
    let unreadable = read.filter(|file| !has(file, READ) || !can_reach(file));
    let unreachable = folders.iter().map(Path::new).filter(|it| !can_reach(it));
    if let Some(path) = unreadable.chain(unreachable).next() {
        return Err(format!(
            "the user {} cannot read {}",
            user.uid,
            path.display()
        ));
    }
    let cannot = |error: io::Error| {
        format!(
            "the container cannot change to the user {}: {error}",
            user.uid
        )
    };
    // The first change of an id shows whether the container has the capability, before a folder changes its owner.
    unistd::setgid(Gid::from_raw(user.gid)).map_err(|error| cannot(error.into()))?;
    for folder in folders.iter().map(Path::new) {
        if !has(folder, READ | WRITE | ENTER) {
            chown(folder, Some(user.uid), Some(user.gid)).map_err(cannot)?;
        }
    }
    unistd::setuid(Uid::from_raw(user.uid)).map_err(|error| cannot(error.into()))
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
    let write = || {
        let new = format!("{path}.new");
        let mut file = File::create(&new)?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&new, path)
    };
    write().map_err(|error| write_failure(path, &error))
}

pub fn write_files(plan: &Plan, config_dir: &str) -> Result<()> {
    let mut files = plan.files.iter();
    files.try_for_each(|(name, content)| write_file(&format!("{config_dir}/{name}"), content))
}

fn write_failure(path: &str, error: &io::Error) -> Refusal {
    let advice = match path.starts_with("/dev/shm/") {
        true => " Mount a tmpfs at /dev/shm.",
        false => "",
    };
    Refusal(format!("{path} cannot be written: {error}.{advice}"))
}
