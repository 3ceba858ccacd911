//! Debian's Prometheus, as it scrapes one of the servers.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "part of tests: starts a program"
)]

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use crate::proc::{Port, Process, defer_to_extended_run, exchange, skipped, wait_until};

/// Whether there is one here; a test that needs it is noted as skipped otherwise.
pub fn is_here() -> bool {
    defer_to_extended_run("it needs Prometheus");

    let here = Command::new("prometheus").arg("--version").output().is_ok();
    if !here {
        skipped("no prometheus on this machine (apt-get install prometheus)");
    }
    here
}

/// Scrapes `target`, first with one that asks for the text format, then with one that asks for protobuf, until
/// each knows an answer to every query (as in a URL).
#[track_caller]
pub fn knows(dir: &Path, target: SocketAddr, queries: &[&str]) {
    let config = dir.join("prometheus.yml");
    let scrape = format!(
        "global: {{scrape_interval: 1s}}\nscrape_configs:\n- job_name: server\n  static_configs:\n  - targets: ['{target}']\n"
    );
    std::fs::write(&config, scrape).unwrap();
    let web = Port::reserve();
    for (name, feature) in
        [("text", None), ("protobuf", Some("--enable-feature=native-histograms"))]
    {
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", config.display()))
            .arg(format!("--storage.tsdb.path={}", dir.join(name).display()))
            .arg(format!("--web.listen-address={}", web.addr()))
            .args(feature);
        let log = dir.join(format!("prometheus-{name}.log"));
        let mut prometheus = Process::spawn("prometheus", command, &log);
        for query in queries {
            wait_until(query, || {
                prometheus.assert_running();
                let request = format!(
                    "GET /api/v1/query?query={query} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
                );
                std::net::TcpStream::connect(web.addr()).is_ok()
                    && String::from_utf8_lossy(&exchange(web.addr(), request.as_bytes()))
                        .contains("\"value\"")
            });
        }
        prometheus.kill();
    }
}
