//! The reader of `/proc`. The crate procfs-core parses the files, and this module adapts it in three ways:
//!
//! - The crate refuses a file with bytes that are no UTF-8, which any name may have. So those bytes are replaced first.
//! - It refuses a whole table for one odd line. So it gets the lines one by one.
//! - It requires lines that sandboxes such as gVisor do not write. So it gets substitutes for those.
//!
//! A file of a process cannot be read if that process has ended, or if `hidepid` or its owner hides it from this user.
#![allow(clippy::disallowed_methods, reason = "reads /proc")]

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::unistd::{SysconfVar, sysconf};
use procfs_core::net::{TcpNetEntries, UnixNetEntries};
use procfs_core::process::{Io, LimitValue, Limits};
use procfs_core::{
    ExplicitSystemInfo, FromBufRead, FromBufReadSI, FromRead, KernelStats, Meminfo, ProcessCGroups,
    Uptime, VmStat,
};

pub use procfs_core::ProcessCGroup;
pub use procfs_core::net::{TcpNetEntry, TcpState};
pub use procfs_core::process::{MountInfo, Stat, Status};

/// The folder at which the system mounts these files.
pub const ROOT: &str = "/proc";
/// The kernel gives each boot an id; containers have that of their host.
pub const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// Lines of `status` for which a missing value does no harm. The file's own lines follow, and replace them.
const STATUS_SUBSTITUTES: &str = "Tgid:0\nTracerPid:0\nFDSize:0\nGroups:\nSigQ:0/0\nSigPnd:0\nShdPnd:0\nSigBlk:0\n\
    SigIgn:0\nSigCgt:0\nCapInh:0\nCapPrm:0\nCapEff:0\n";
/// Lines of `meminfo` that the crate requires, and that no caller reads.
const MEMINFO_SUBSTITUTES: &str = "MemFree: 0\nBuffers: 0\nCached: 0\nSwapCached: 0\nActive: 0\nInactive: 0\n\
    SwapTotal: 0\nSwapFree: 0\nDirty: 0\nWriteback: 0\nMapped: 0\nSlab: 0\nCommitted_AS: 0\nVmallocTotal: 0\n\
    VmallocUsed: 0\nVmallocChunk: 0\n";

/// The folder of a process or of a thread. Each method reads it again.
#[derive(Debug, Clone)]
pub struct ProcessDir(PathBuf);

impl ProcessDir {
    pub fn of(pid: u32) -> Self {
        Self::below(Path::new(ROOT), pid)
    }

    /// Returns the folder of this process. It has another number if `/proc` is that of another namespace.
    pub fn own() -> Self {
        Self(Path::new(ROOT).join("self"))
    }

    /// Returns the folder of a process in a substitute for [`ROOT`].
    pub fn below(root: &Path, pid: u32) -> Self {
        Self(root.join(pid.to_string()))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Returns the path of an entry, such as `root` or `ns/net`.
    pub fn join(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Returns the path by which this process reaches a file as the other one sees it. A relative one starts at its root too.
    pub fn resolve_in_root(&self, path: &Path) -> PathBuf {
        self.join("root").join(path.strip_prefix("/").unwrap_or(path))
    }

    /// Returns the target of a link, such as `exe`, `cwd` or `fd/1`.
    pub fn read_link(&self, name: &str) -> io::Result<PathBuf> {
        fs::read_link(self.join(name))
    }

    pub fn owner(&self) -> io::Result<u32> {
        Ok(self.0.metadata()?.uid())
    }

    /// Returns the name of the program, which the kernel cuts to 15 bytes.
    pub fn name(&self) -> io::Result<String> {
        Ok(self.read_text("comm")?.trim().to_owned())
    }

    /// Returns the words of the command line, without empty ones. The read hangs for as long as the process's disk does.
    pub fn command_line(&self) -> io::Result<Vec<String>> {
        let text = self.read_text("cmdline")?;
        let words = text.split('\0').filter(|word| !word.is_empty());
        Ok(words.map(str::to_owned).collect())
    }

    /// Returns the variables with which the process has started, in their order.
    pub fn environment(&self) -> io::Result<Vec<(String, String)>> {
        let text = self.read_text("environ")?;
        let pairs = text.split('\0').filter_map(|pair| pair.split_once('='));
        Ok(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Returns the function of the kernel in which a thread waits, where the system shows it.
    pub fn wait_channel(&self) -> Option<String> {
        self.read_text("wchan").ok().filter(|name| !name.is_empty() && name != "0")
    }

    pub fn stat(&self) -> io::Result<Stat> {
        let text = self.read_text("stat")?;

        // The crate panics unless a number precedes the name, and a blank follows it.
        let has_number = text.starts_with(|first: char| first.is_ascii_digit());
        let has_fields =
            text.trim_end().rsplit_once(')').is_some_and(|(_, rest)| rest.starts_with(' '));
        if !has_number || !has_fields {
            return Err(io::ErrorKind::InvalidData.into());
        }
        parse(&text)
    }

    /// Fails with `InvalidData` if the process exists, and its file has an unknown form.
    pub fn status(&self) -> io::Result<Status> {
        let text = self.read_text("status")?;
        if text.is_empty() {
            return Err(io::ErrorKind::NotFound.into());
        }
        parse(&format!("{STATUS_SUBSTITUTES}{text}"))
    }

    pub fn io(&self) -> io::Result<Io> {
        parse(&self.read_text("io")?)
    }

    /// Returns the time from the boot to the start of the process.
    pub fn start_since_boot(&self) -> io::Result<Duration> {
        Ok(ticks_to_duration(self.stat()?.starttime))
    }

    /// Returns the soft limit of open files. It is `u64::MAX` for a process without one.
    pub fn open_file_limit(&self) -> io::Result<u64> {
        let limits: Limits = parse(&self.read_text("limits")?)?;
        Ok(match limits.max_open_files.soft_limit {
            LimitValue::Value(limit) => limit,
            LimitValue::Unlimited => u64::MAX,
        })
    }

    pub fn cgroups(&self) -> io::Result<Vec<ProcessCGroup>> {
        Ok(parse_cgroups(&self.read_text("cgroup")?))
    }

    pub fn mounts(&self) -> io::Result<Vec<MountInfo>> {
        Ok(parse_mounts(&self.read_text("mountinfo")?))
    }

    /// Returns the targets of the descriptors, such as `/data/log` or `socket:[5]`.
    pub fn open_files(&self) -> io::Result<impl Iterator<Item = PathBuf> + use<>> {
        let entries = fs::read_dir(self.join("fd"))?;
        Ok(entries.flatten().filter_map(|entry| fs::read_link(entry.path()).ok()))
    }

    /// Counts the descriptors. In this process, one of them is that of this search.
    pub fn count_open_files(&self) -> io::Result<usize> {
        Ok(fs::read_dir(self.join("fd"))?.count())
    }

    /// Returns each thread with its id.
    pub fn threads(&self) -> io::Result<impl Iterator<Item = (u32, Self)> + use<>> {
        let tasks = self.join("task");
        let ids = list_numbers(&tasks)?;
        Ok(ids.map(move |id| (id, Self::below(&tasks, id))))
    }

    /// Returns the sockets in the network of the process, those of IPv4 first. A kernel without IPv6 has one table.
    pub fn tcp_sockets(&self) -> impl Iterator<Item = TcpNetEntry> + use<> {
        let system = describe_system();
        let tables = ["net/tcp", "net/tcp6"].map(|name| self.join(name));
        let lines = tables.into_iter().flat_map(read_lines);
        let parsed = lines
            .flat_map(move |line| TcpNetEntries::from_buf_read(behind_heading(&line), &system));
        parsed.flat_map(|entries| entries.0)
    }

    /// Returns the names of the Unix sockets in the network of the process, up to a blank. An abstract one begins with `@`.
    pub fn unix_socket_names(&self) -> impl Iterator<Item = PathBuf> + use<> {
        let lines = read_lines(self.join("net/unix"));
        let parsed = lines.flat_map(|line| UnixNetEntries::from_buf_read(behind_heading(&line)));
        parsed.flat_map(|entries| entries.0).filter_map(|socket| socket.path)
    }

    fn read_text(&self, name: &str) -> io::Result<String> {
        read_text(&self.join(name))
    }
}

/// Returns the ids of the processes that this user may see.
pub fn list_pids() -> io::Result<impl Iterator<Item = u32>> {
    list_numbers(Path::new(ROOT))
}

/// The memory of the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MachineMemory {
    pub total_bytes: u64,
    /// Kernels before 3.14 have no such estimate.
    pub available_bytes: Option<u64>,
}

impl MachineMemory {
    pub fn read() -> io::Result<Self> {
        Self::parse(&read_text(&Path::new(ROOT).join("meminfo"))?)
    }

    fn parse(text: &str) -> io::Result<Self> {
        let wanted = text.split_inclusive('\n').filter(|line| line.starts_with("Mem"));
        let lines = String::from_iter([MEMINFO_SUBSTITUTES].into_iter().chain(wanted));
        let memory: Meminfo = parse(&lines)?;
        Ok(Self { total_bytes: memory.mem_total, available_bytes: memory.mem_available })
    }
}

pub fn uptime() -> io::Result<Duration> {
    let uptime: Uptime = parse(&read_text(&Path::new(ROOT).join("uptime"))?)?;
    Ok(uptime.uptime_duration())
}

/// Returns the time from 1970 to the boot.
pub fn boot_time() -> io::Result<Duration> {
    let text = read_text(&Path::new(ROOT).join("stat"))?;
    let stats = KernelStats::from_buf_read(text.as_bytes(), &describe_system());
    Ok(Duration::from_secs(stats.map_err(invalid_data)?.btime))
}

/// Returns the number of processes that the kernel has killed for memory. `root` is [`ROOT`], or a substitute for it.
pub fn count_oom_kills(root: &Path) -> Option<u64> {
    let mut lines = read_lines(root.join("vmstat"));
    let count = lines.find_map(|line| parse::<VmStat>(&line).ok()?.0.remove("oom_kill"))?;
    count.try_into().ok()
}

/// Converts a time of [`Stat`].
pub fn ticks_to_duration(ticks: u64) -> Duration {
    Duration::from_millis(ticks.saturating_mul(1000) / ticks_per_second())
}

/// Parses the text of a file `cgroup`.
pub fn parse_cgroups(table: &str) -> Vec<ProcessCGroup> {
    table.lines().flat_map(parse::<ProcessCGroups>).flatten().collect()
}

/// Parses the text of a file `mountinfo`. Paths keep the kernel's escapes, such as `\040` for a blank.
pub fn parse_mounts(table: &str) -> Vec<MountInfo> {
    table.lines().flat_map(MountInfo::from_line).collect()
}

fn ticks_per_second() -> u64 {
    let ticks = sysconf(SysconfVar::CLK_TCK).ok().flatten();
    ticks.and_then(|ticks| u64::try_from(ticks).ok()).filter(|ticks| *ticks > 0).unwrap_or(100)
}

/// Returns the facts that the parsers of sockets and of the kernel's counters need. They read neither of the two zeros.
fn describe_system() -> ExplicitSystemInfo {
    ExplicitSystemInfo {
        boot_time_secs: 0,
        page_size: 0,
        ticks_per_second: ticks_per_second(),
        is_little_endian: cfg!(target_endian = "little"),
    }
}

fn list_numbers(folder: &Path) -> io::Result<impl Iterator<Item = u32> + use<>> {
    let entries = fs::read_dir(folder)?;
    Ok(entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()))
}

fn read_text(path: &Path) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned())
}

/// Returns the lines of a table, as far as it can be read. That of sockets may have megabytes.
fn read_lines(path: PathBuf) -> impl Iterator<Item = String> {
    let files = File::open(path).into_iter();
    let lines = files.flat_map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok));
    lines.map(|line| String::from_utf8_lossy(&line).into_owned())
}

/// Returns a table with this line alone. The crate skips the first line of a table of sockets.
fn behind_heading(line: &str) -> impl BufRead {
    b"\n".chain(line.as_bytes())
}

fn parse<T: FromRead>(text: &str) -> io::Result<T> {
    T::from_read(text.as_bytes()).map_err(invalid_data)
}

fn invalid_data(error: procfs_core::ProcError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
