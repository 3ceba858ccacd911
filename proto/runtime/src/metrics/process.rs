//! The metrics of the process itself, under the names that Prometheus' client libraries share. They are zero without
//! `/proc`. What belongs to a JVM alone has no counterpart.
#![allow(clippy::disallowed_methods, reason = "reads /proc")]

use nix::sys::resource::{Resource, getrlimit};

use crate::metrics::telemetry::MetricFamily;

/// Appends the `process_*` families.
pub fn export_metrics(out: &mut Vec<MetricFamily>) {
    Usage::read().export(out);
}

/// Disk I/O of this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskIo {
    pub read: u64,
    pub written: u64,
}

/// `None` where the system does not show it.
pub fn disk_io() -> Option<DiskIo> {
    let text = std::fs::read_to_string("/proc/self/io").ok()?;
    let of = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name))?;
        line.trim().parse().ok()
    };
    Some(DiskIo { read: of("read_bytes:")?, written: of("write_bytes:")? })
}

fn resident_bytes() -> f64 {
    let text = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kb: f64 = text
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next())
        .and_then(|kb| kb.parse().ok())
        .unwrap_or(0.0);
    kb * 1024.0
}

/// Resources that this process uses.
pub struct Usage {
    pub cpu_seconds: f64,
    pub virtual_bytes: f64,
    /// seconds since 1970
    pub started: f64,
    pub open_files: usize,
    pub max_files: usize,
}

impl Usage {
    /// Appends the `process_*` families.
    #[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
    pub fn export(&self, out: &mut Vec<MetricFamily>) {
        out.push(MetricFamily::counter(
            "process_cpu_seconds_total",
            "Total user and system CPU time spent in seconds.",
            self.cpu_seconds,
        ));

        for (name, help, value) in [
            (
                "process_start_time_seconds",
                "Start time of the process since unix epoch in seconds.",
                self.started,
            ),
            ("process_open_fds", "Number of open file descriptors.", self.open_files as f64),
            ("process_max_fds", "Maximum number of open file descriptors.", self.max_files as f64),
            ("process_virtual_memory_bytes", "Virtual memory size in bytes.", self.virtual_bytes),
            ("process_resident_memory_bytes", "Resident memory size in bytes.", resident_bytes()),
        ] {
            out.push(MetricFamily::gauge(name, help, value));
        }
    }

    pub fn read() -> Self {
        let text = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
        let fields = split_stat(&text);
        let field = |at| field_number(&fields, at);
        let system = std::fs::read_to_string("/proc/stat").unwrap_or_default();
        let boot = system
            .lines()
            .find_map(|line| line.strip_prefix("btime ")?.trim().parse().ok())
            .unwrap_or(0.0);

        Self {
            cpu_seconds: cpu_seconds(&fields),
            virtual_bytes: field(20),
            started: boot + field(19) / ticks_per_second(),
            open_files: std::fs::read_dir("/proc/self/fd").map_or(0, Iterator::count),
            max_files: getrlimit(Resource::RLIMIT_NOFILE)
                .map_or(0, |(soft, _)| usize::try_from(soft).unwrap_or(usize::MAX)),
        }
    }
}

/// The fields of a `stat` below `/proc` behind the name, which may have blanks: the state is the first.
fn split_stat(stat: &str) -> Vec<&str> {
    let behind_name = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    behind_name.split_whitespace().collect()
}

fn field_number(fields: &[&str], at: usize) -> f64 {
    let field = fields.get(at).and_then(|field| field.parse().ok());
    field.unwrap_or(0.0)
}

fn cpu_seconds(fields: &[&str]) -> f64 {
    (field_number(fields, 11) + field_number(fields, 12)) / ticks_per_second()
}

fn ticks_per_second() -> f64 {
    let ticks = nix::unistd::sysconf(nix::unistd::SysconfVar::CLK_TCK);
    #[allow(clippy::cast_precision_loss, reason = "100 on every Linux")]
    let ticks = ticks.ok().flatten().unwrap_or(100) as f64;
    ticks
}

/// A thread of this process at this moment.
#[derive(Debug, Clone, PartialEq)]
pub struct Thread {
    pub id: u64,
    pub name: String,
    pub cpu_seconds: f64,
    /// `R`, `S`, `D`, ... as in `ps`
    pub state: char,
    /// the function of the kernel in which it waits, where the system shows it
    pub waits_in: Option<String>,
}

/// All threads, oldest first.
pub fn threads() -> Vec<Thread> {
    let tasks = std::fs::read_dir("/proc/self/task").into_iter().flatten();
    let ids = tasks.filter_map(|task| task.ok()?.file_name().to_str()?.parse().ok());
    let mut threads: Vec<Thread> = ids.filter_map(read_thread).collect();
    threads.sort_by_key(|thread| thread.id);
    threads
}

/// `None` when it has ended.
fn read_thread(id: u64) -> Option<Thread> {
    let read = |file: &str| std::fs::read_to_string(format!("/proc/self/task/{id}/{file}"));
    let stat = read("stat").ok()?;
    let fields = split_stat(&stat);
    let waits_in = read("wchan").ok().filter(|name| !name.is_empty() && name != "0");
    Some(Thread {
        id,
        name: read("comm").ok()?.trim_end().to_owned(),
        cpu_seconds: cpu_seconds(&fields),
        state: fields.first()?.chars().next()?,
        waits_in,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn this_process_has_metrics() {
        let mut families = Vec::new();
        super::export_metrics(&mut families);
        let value = |at: usize| families[at].metric[0].gauge.as_ref().and_then(|g| g.value);
        assert!(value(2).unwrap() > 0.0);
        assert!(value(5).unwrap() > 100_000.0);
    }

    #[test]
    fn threads_have_names_and_states() {
        let (sender, receiver) = std::sync::mpsc::channel::<()>();
        let waits = std::thread::Builder::new().name("waits (long)".to_owned());
        let waits = waits.spawn(move || receiver.recv()).unwrap();
        let sleeps = |thread: &super::Thread| thread.name == "waits (long)" && thread.state == 'S';
        while !super::threads().iter().any(sleeps) {
            std::thread::yield_now();
        }
        drop(sender);
        waits.join().unwrap().unwrap_err();
    }
}
