//! The process under the agent's names, and as the beans of `java.lang`. It has no heap and no collector to report.

use std::time::Duration;

use proto_runtime::metrics::process::{Usage, threads};
use proto_runtime::metrics::telemetry::MetricFamily;
use proto_runtime::process::clock::now_ms;

use super::collector::Collector;

pub(super) fn export_process(beans: &mut Collector, families: &mut Vec<MetricFamily>) {
    let usage = Usage::read();
    let threads = threads().len();
    usage.export(families);
    let help = "Threads of the process";
    families.push(MetricFamily::gauge("jvm_threads_current", help, threads as f64));
    beans.bean("java.lang", &[("type", "Threading")]).add("ThreadCount", threads);

    let started_ms = (usage.started * 1e3) as i64;
    let uptime_ms = u64::try_from(now_ms() - started_ms).unwrap_or(0);
    let mut runtime = beans.bean("java.lang", &[("type", "Runtime")]);
    runtime.add("StartTime", started_ms).add("Uptime", uptime_ms).add("Pid", std::process::id());

    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let cpu_ns = (usage.cpu_seconds * 1e9) as u64;
    let mut system = beans.bean("java.lang", &[("type", "OperatingSystem")]);
    let busy = system.track_rates("ProcessCpuTime", cpu_ns, Some(Duration::from_millis(uptime_ms)));
    system
        .add("OpenFileDescriptorCount", usage.open_files)
        .add("MaxFileDescriptorCount", usage.max_files)
        .add("CommittedVirtualMemorySize", usage.virtual_bytes as u64)
        .add("ProcessCpuTime", cpu_ns)
        .add("ProcessCpuLoad", busy.moving[0] / 1e9 / cores as f64)
        .add("AvailableProcessors", cores);
}
