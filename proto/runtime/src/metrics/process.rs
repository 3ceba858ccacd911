//! The metrics of the process itself, under the names that Prometheus' client libraries share. They are zero without
//! `/proc`. What belongs to a JVM alone has no counterpart.

use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit};

use crate::metrics::telemetry::MetricFamily;
use crate::process::proc::{self, ProcessDir, Stat, ticks_to_duration};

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
    let io = ProcessDir::own().io().ok()?;
    Some(DiskIo { read: io.read_bytes, written: io.write_bytes })
}

fn resident_bytes() -> u64 {
    let status = ProcessDir::own().status().ok();
    status.and_then(|status| status.vmrss).unwrap_or(0) * 1024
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
            (
                "process_resident_memory_bytes",
                "Resident memory size in bytes.",
                resident_bytes() as f64,
            ),
        ] {
            out.push(MetricFamily::gauge(name, help, value));
        }
    }

    #[allow(clippy::cast_precision_loss, reason = "Prometheus knows only doubles")]
    pub fn read() -> Self {
        let own = ProcessDir::own();
        let stat = own.stat().ok();
        let since_boot = ticks_to_duration(stat.as_ref().map_or(0, |stat| stat.starttime));
        let started = proc::boot_time().unwrap_or_default() + since_boot;

        Self {
            cpu_seconds: stat.as_ref().map_or(0.0, cpu_seconds),
            virtual_bytes: stat.map_or(0.0, |stat| stat.vsize as f64),
            started: started.as_secs_f64(),
            open_files: own.count_open_files().unwrap_or(0),
            max_files: getrlimit(Resource::RLIMIT_NOFILE)
                .map_or(0, |(soft, _)| usize::try_from(soft).unwrap_or(usize::MAX)),
        }
    }
}

fn cpu_seconds(stat: &Stat) -> f64 {
    // `as_secs_f64` adds a rounded fraction, so 1.14 s would be printed with 16 digits.
    ticks_to_duration(stat.utime + stat.stime).div_duration_f64(Duration::from_secs(1))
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
    let folders = ProcessDir::own().threads().into_iter().flatten();
    let mut threads = Vec::from_iter(folders.filter_map(|(id, folder)| read_thread(id, &folder)));
    threads.sort_by_key(|thread| thread.id);
    threads
}

/// `None` when it has ended.
fn read_thread(id: u32, folder: &ProcessDir) -> Option<Thread> {
    let stat = folder.stat().ok()?;
    Some(Thread {
        id: id.into(),
        name: stat.comm.trim_end().to_owned(),
        cpu_seconds: cpu_seconds(&stat),
        state: stat.state,
        waits_in: folder.wait_channel(),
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
