//! Makes `jps` list a daemon by the main class that it stands for. A JVM keeps counters in `/tmp/hsperfdata_USER/PID`, and
//! `jps` reads one of them: the command line, which begins with the class. Nothing else is in ours.
#![allow(clippy::disallowed_methods, reason = "writes that file")]

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};
use nix::libc;
use nix::unistd::{SysconfVar, Uid, User, sysconf};

use super::proc::ProcessDir;

/// A JVM's own are longer.
const MAX_ENTRY_BYTES: u64 = 16 << 10;

/// Private and sticky. systemd removes files from `/tmp` that have not changed for ten days, unless they are sticky.
const ENTRY_MODE: u32 = 0o1600;

/// The entry, until it is dropped.
#[derive(Debug)]
pub struct Listed {
    path: PathBuf,
    /// JVMs delete a file whose process is unknown to them, as in another container, unless it is locked.
    _lock: Flock<File>,
}

/// Lists this process with a command line that begins with the main class. A process that cannot be listed still serves.
pub fn register_process(command: &str) -> Option<Listed> {
    let user = User::from_uid(Uid::effective()).ok().flatten()?;
    let folder = Path::new("/tmp").join(format!("hsperfdata_{}", user.name));
    register_in(&folder, std::process::id(), command).ok()
}

fn register_in(folder: &Path, pid: u32, command: &str) -> io::Result<Listed> {
    ensure_own_folder(folder)?;
    remove_stale(folder);
    let path = folder.join(pid.to_string());
    // Of an earlier process with this number.
    let _ = fs::remove_file(&path);
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(ENTRY_MODE);

    let file = options.custom_flags(libc::O_NOFOLLOW).open(&path)?;
    let mut lock = Flock::lock(file, FlockArg::LockExclusiveNonblock)
        .map_err(|(_, error)| io::Error::from(error))?;
    let mut data = encode_perf_data(command);

    // `jps` maps whole pages, and takes nothing else
    let page = sysconf(SysconfVar::PAGE_SIZE).ok().flatten();
    let page = page.and_then(|page| usize::try_from(page).ok());
    data.resize(data.len().next_multiple_of(page.unwrap_or(4096)), 0);
    lock.write_all(&data)?;
    Ok(Listed { path, _lock: lock })
}

/// Makes the folder if need be. In `/tmp` it may belong to another user, who could redirect this process to other files.
fn ensure_own_folder(folder: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o755).create(folder) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    let found = fs::symlink_metadata(folder)?;
    let is_ours =
        found.is_dir() && found.uid() == Uid::effective().as_raw() && found.mode() & 0o022 == 0;
    if is_ours { Ok(()) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}

/// Files of daemons that were killed. JVMs see to their own.
fn remove_stale(folder: &Path) {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    for path in entries.map(|entry| entry.path()) {
        let is_short = fs::symlink_metadata(&path)
            .is_ok_and(|found| found.is_file() && found.len() <= MAX_ENTRY_BYTES);
        let name = path.file_name().and_then(|name| name.to_str());
        let pid = name.and_then(|name| name.parse::<u32>().ok());
        let runs = |pid| ProcessDir::of(pid).path().exists();
        if !is_short || pid.is_none_or(runs) {
            continue;
        }
        let Ok(file) = File::open(&path) else {
            continue;
        };

        if Flock::lock(file, FlockArg::LockExclusiveNonblock).is_ok() {
            let _ = fs::remove_file(&path);
        }
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// HotSpot's `PerfDataPrologue` with one `PerfDataEntry`, as `jdk.internal.jvmstat` reads them.
fn encode_perf_data(command: &str) -> Vec<u8> {
    const PROLOGUE: i32 = 32;
    const ENTRY: i32 = 20;
    const NAME: &[u8] = b"sun.rt.javaCommand\0";

    /// entries begin at multiples of it
    const ALIGNMENT: usize = 8;

    let padded = |length: usize| length.next_multiple_of(ALIGNMENT);
    let text: Vec<u8> = command.bytes().take(4096).chain([0]).collect();
    let name_length = padded(ENTRY as usize + NAME.len()) - ENTRY as usize;
    let data_offset = ENTRY + name_length as i32;
    let length = padded(data_offset as usize + text.len());
    let mut out = vec![0xca, 0xfe, 0xc0, 0xc0];

    // big endian, version 2.0, accessible
    out.extend([0, 2, 0, 1]);
    let end = PROLOGUE + length as i32;
    out.extend(end.to_be_bytes());

    // no overflow; modified at the beginning
    out.extend([0; 4 + 8]);
    out.extend(PROLOGUE.to_be_bytes());
    out.extend(1i32.to_be_bytes());
    out.extend((length as i32).to_be_bytes());
    out.extend(ENTRY.to_be_bytes());
    out.extend((text.len() as i32).to_be_bytes());

    // bytes, supported, a text, constant
    out.extend([b'B', 1, 5, 1]);
    out.extend(data_offset.to_be_bytes());
    out.extend(NAME);
    out.resize((PROLOGUE + data_offset) as usize, 0);
    out.extend(text);
    out.resize(end as usize, 0);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_lies_where_the_entry_says() {
        let bytes = encode_perf_data("kafka.Kafka server.properties");
        let int = |at: usize| {
            let four = bytes[at..at + 4].try_into().unwrap();
            i32::from_be_bytes(four) as usize
        };
        let entry = int(24);
        assert_eq!((int(8), int(28), entry + int(entry)), (bytes.len(), 1, bytes.len()));
        let text = |at: usize| {
            let rest = &bytes[entry + int(entry + at)..];
            let end = rest.iter().position(|&byte| byte == 0).unwrap();
            std::str::from_utf8(&rest[..end]).unwrap()
        };
        assert_eq!(text(4), "sun.rt.javaCommand");
        assert_eq!(text(16), "kafka.Kafka server.properties");
        assert_eq!((int(entry) % 8, bytes.len() % 8), (0, 0));
    }

    #[test]
    fn an_entry_goes_with_its_process() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("hsperfdata_me");
        let names = || {
            let entries = fs::read_dir(&folder).unwrap();
            let name = |entry: io::Result<fs::DirEntry>| entry.unwrap().file_name();
            let mut names: Vec<_> = entries.map(name).collect();
            names.sort();
            names
        };
        // no processes have these numbers, and a JVM's file is not ours
        ensure_own_folder(&folder).unwrap();
        fs::write(folder.join("4294967295"), "short").unwrap();
        fs::write(folder.join("4294967294"), vec![0; 32 << 10]).unwrap();
        let listed = register_in(&folder, 4_294_967_293, "Main").unwrap();
        assert_eq!(names(), ["4294967293", "4294967294"]);
        let entry = fs::metadata(&listed.path).unwrap();
        assert_eq!(entry.len() % 4096, 0);
        assert_ne!(entry.mode() & libc::S_ISVTX, 0, "systemd would remove it");
        drop(listed);
        assert_eq!(names(), ["4294967294"]);
        // other users may write there
        fs::set_permissions(&folder, std::os::unix::fs::PermissionsExt::from_mode(0o777)).unwrap();
        assert!(register_in(&folder, 1, "Main").is_err());
    }
}
