//! Counts the allocations and system calls that a request costs its servers. Unlike times, these counts need no quiet machine.
#![allow(clippy::disallowed_methods, reason = "runs strace, reads a counter")]

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{defer_to_extended_run, shim, skipped};

/// Requests over which a count is averaged.
const REQUESTS: u32 = 200;
/// Timers add calls while a busy machine holds the requests up, so the cheapest of these batches counts.
const BATCHES: usize = 5;

/// Upper limits for one request, in all servers together.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    pub allocations: f64,
    pub system_calls: f64,
}

#[derive(Debug)]
pub struct CostMeter {
    library: PathBuf,
    counter: PathBuf,
}

impl CostMeter {
    /// Everything of it lies in `dir`.
    #[track_caller]
    pub fn new(dir: &Path) -> Self {
        Self::try_new(dir).expect("a counter of allocations")
    }

    /// Fails where `rustc` or its linker is missing.
    fn try_new(dir: &Path) -> Result<Self> {
        let counter = dir.join("allocations");
        std::fs::create_dir_all(dir)?;
        std::fs::write(&counter, [0; 8])?;
        let (mut compiler, library) = shim::compiler("allocations", dir);
        let output = compiler.output().context("cannot start rustc")?;
        ensure!(output.status.success(), "rustc: {}", String::from_utf8_lossy(&output.stderr));
        Ok(Self { library, counter })
    }

    /// The variables of a server whose allocations count.
    pub fn variables(&self) -> [(&str, &Path); 2] {
        [("LD_PRELOAD", &self.library), ("ALLOCATIONS", &self.counter)]
    }

    /// Asserts that `request`, sent one at a time, costs the servers `pids` at most `budget`.
    #[track_caller]
    #[allow(clippy::print_stdout, reason = "the test's log has the counts")]
    pub fn check(&self, what: &str, pids: &[u32], budget: Budget, mut request: impl FnMut()) {
        defer_to_extended_run("it needs strace");

        let allocations = self.count_allocations(|| {
            request();
            Ok(())
        });
        let allocations = allocations.expect("a count of allocations");
        println!("{what}: {allocations} allocations");
        assert!(allocations <= budget.allocations, "{what}: above {budget:?}");

        let _one_core = OneCore::confine(pids).expect("servers on one core");
        let mut batch = || (0..REQUESTS).for_each(|_| request());
        let calls = (0..BATCHES).filter_map(|_| count_system_calls(pids, &mut batch));
        let Some(calls) = calls.min().map(per_request) else {
            return skipped("no strace here (apt-get install strace), or it may not attach");
        };
        println!("{what}: {calls} system calls");
        assert!(calls >= 2.0, "{what}: a request is at least read and answered");
        assert!(calls <= budget.system_calls, "{what}: above {budget:?}");
    }

    /// Returns the allocations that `request`, sent one at a time, costs all servers together.
    fn count_allocations(&self, mut request: impl FnMut() -> Result<()>) -> Result<f64> {
        let mut fewest = u64::MAX;
        for _ in 0..BATCHES {
            let before = self.allocations()?;
            (0..REQUESTS).try_for_each(|_| request())?;
            fewest = fewest.min(self.allocations()? - before);
        }
        ensure!(self.allocations()? > 0, "nothing is counted");
        Ok(per_request(fewest))
    }

    /// Returns the allocations of all servers so far.
    pub fn allocations(&self) -> Result<u64> {
        Ok(u64::from_ne_bytes(std::fs::read(&self.counter)?[..].try_into()?))
    }
}

/// Keeps the servers, this thread and its children on one core, until it is dropped.
///
/// `strace` stops a thread inside each call, even while that thread holds a lock. A thread on another core would then wait for the
/// lock, and its calls to `futex` would count. Their number depends on the machine, and not on the request.
struct OneCore {
    threads: Vec<Pid>,
    former_cores: CpuSet,
}

impl OneCore {
    /// The servers have started with all cores, so they keep their usual number of threads.
    fn confine(pids: &[u32]) -> Result<Self> {
        let this_thread = Pid::from_raw(0);
        let mut threads = vec![this_thread];
        for pid in pids {
            for task in std::fs::read_dir(format!("/proc/{pid}/task"))? {
                let id = task?.file_name().to_string_lossy().parse()?;
                threads.push(Pid::from_raw(id));
            }
        }

        let mut core = CpuSet::new();
        core.set(sched_getcpu()?)?;
        let confined = Self { threads, former_cores: sched_getaffinity(this_thread)? };
        confined.move_to(&core);
        Ok(confined)
    }

    fn move_to(&self, cores: &CpuSet) {
        for thread in &self.threads {
            // A thread may have ended meanwhile.
            let _ = sched_setaffinity(*thread, cores);
        }
    }
}

impl Drop for OneCore {
    fn drop(&mut self) {
        self.move_to(&self.former_cores);
    }
}

fn per_request(count: u64) -> f64 {
    count as f64 / f64::from(REQUESTS)
}

/// Returns `None` where `strace` is missing or cannot attach.
fn count_system_calls(pids: &[u32], run: impl FnOnce()) -> Option<u64> {
    let mut strace = Command::new("strace");
    strace.args(["--follow-forks", "--summary-only", "--summary-columns=calls,name"]);
    strace.args(pids.iter().map(|pid| format!("--attach={pid}")));
    let mut strace = strace.stderr(Stdio::piped()).spawn().ok()?;
    let mut lines = BufReader::new(strace.stderr.take()?).lines().map_while(Result::ok);
    let mut first = lines.by_ref().take(pids.len());
    let is_attached = first.all(|line| line.contains(" attached"));
    if is_attached {
        run();
    }
    let _ = kill(Pid::from_raw(strace.id() as i32), Signal::SIGINT);
    let total = lines.find_map(|line| line.strip_suffix(" total")?.trim().parse().ok());
    strace.wait().ok()?;
    total.filter(|_| is_attached)
}
