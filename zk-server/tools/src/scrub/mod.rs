//! `zkServer.sh scrub`: requests a pass from the running server, and prints its progress and its result.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

use proto_runtime::format::text::format_size;
use proto_runtime::process::clock::now_ms;
use proto_status::scrub::Report;
use zk_service::threads::scrub::REQUEST_FILE;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Time in which a running server takes a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Time without progress after which the tool gives up. The snapshot of a repair shows no progress.
const STALL_TIMEOUT: Duration = Duration::from_mins(5);

#[derive(Debug, thiserror::Error)]
enum ScrubError {
    #[error("cannot create {path}: {source}: run this command as the server's user")]
    Request { path: PathBuf, source: io::Error },
    #[error(
        "{0} is missing. If the server runs, do not stop it: create the folder for its user, and try again"
    )]
    NoFolder(PathBuf),
    #[error("no server has taken the request in {0}: start the server, and try again")]
    NoServer(PathBuf),
    #[error("the server has reported no progress for 5 minutes: see its log")]
    Stalled,
}

/// `zk-server --scrub DATADIR`: succeeds if every file is intact or repaired.
pub fn run(arguments: &[String]) -> ExitCode {
    let [data_dir] = arguments else {
        err!("Usage: zk-server --scrub datadir");
        return ExitCode::from(2);
    };
    let folder = Path::new(data_dir);

    let before = Report::read(folder).unwrap_or_default();
    match request_pass(folder).and_then(|()| await_pass(folder, &before)) {
        Ok(after) => print_result(data_dir, &before, &after),
        Err(error) => {
            err!("Error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn request_pass(folder: &Path) -> Result<(), ScrubError> {
    let path = folder.join(REQUEST_FILE);
    if let Err(source) = File::create_new(&path) {
        if source.kind() == io::ErrorKind::NotFound {
            return Err(ScrubError::NoFolder(folder.to_owned()));
        }
        if source.kind() != io::ErrorKind::AlreadyExists {
            return Err(ScrubError::Request { path, source });
        }
    }

    let begun = Instant::now();
    while path.exists() {
        if begun.elapsed() >= REQUEST_TIMEOUT {
            // A request that stays would only start a pass at the next start.
            let _ = fs::remove_file(&path);
            return Err(ScrubError::NoServer(folder.to_owned()));
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn await_pass(folder: &Path, before: &Report) -> Result<Report, ScrubError> {
    let mut shown = before.progress;
    let mut last_change = Instant::now();
    while last_change.elapsed() < STALL_TIMEOUT {
        sleep(POLL_INTERVAL);
        let Some(report) = Report::read(folder) else {
            continue;
        };
        if report.requested_passes != before.requested_passes {
            return Ok(report);
        }

        if report.progress != shown {
            shown = report.progress;
            last_change = Instant::now();
            out!(
                "Checked {} of {}",
                format_size(shown.checked_bytes),
                format_size(shown.total_bytes)
            );
        }
    }
    Err(ScrubError::Stalled)
}

fn print_result(folder: &str, before: &Report, after: &Report) -> ExitCode {
    for repair in after.repairs.iter().filter(|repair| !before.repairs.contains(repair)) {
        out!("Repaired with a new snapshot: {}", repair.subject);
    }
    for finding in after.findings(folder, now_ms()) {
        err!("{} ({})", finding.sentence, finding.command);
    }
    if after.unchecked_files > 0 {
        err!("Some files could not be checked: the server's log names them.");
    }

    if !after.damage.is_empty() || after.unchecked_files > 0 {
        return ExitCode::FAILURE;
    }
    out!("Checked {}. The snapshots and logs are intact.", format_size(after.progress.total_bytes));
    ExitCode::SUCCESS
}
