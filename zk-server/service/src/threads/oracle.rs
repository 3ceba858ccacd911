//! The oracle of an ensemble of two (`oraclePath`; Java: `QuorumOracleMaj.askOracle`): a file, kept by
//! another program, whose first character is 1 where this server may go on without the other one. It
//! is read every few milliseconds, not for each decision, so that no file is read under the core's lock.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::core::Core;
use crate::peer::PeerInput;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Reads the oracle's file. One that can't be read grants nothing.
fn read_grant(path: &Path) -> Result<bool, String> {
    let mut first = [0];
    let read = std::fs::File::open(path).and_then(|mut file| file.read(&mut first));
    match read {
        Ok(_) => Ok(first[0] == b'1'),
        Err(error) => Err(error.to_string()),
    }
}

/// Reads the oracle's file at the start.
pub(super) fn read_initial_grant(path: &Path) -> bool {
    let answer = read_grant(path);
    log_answer(path, &answer);
    answer.unwrap_or(false)
}

/// Sends the core every change, as long as there is a core.
pub(super) fn spawn_watcher(path: PathBuf, core: &Arc<Core>) -> std::io::Result<()> {
    let core = Arc::downgrade(core);
    let mut known = read_grant(&path);
    std::thread::Builder::new().name("oracle".to_owned()).spawn(move || {
        while let Some(core) = Weak::upgrade(&core) {
            let answer = read_grant(&path);
            if answer != known {
                log_answer(&path, &answer);
                known = answer;
            }
            let grants = known.clone().unwrap_or(false);
            if core.with_peer(|peer| peer.oracle_grants()) != Some(Some(grants)) {
                core.handle_peer_input(PeerInput::Oracle { grants });
            }
            drop(core);
            std::thread::sleep(POLL_INTERVAL);
        }
    })?;
    Ok(())
}

fn log_answer(path: &Path, answer: &Result<bool, String>) {
    let path = path.display();
    match answer {
        Ok(true) => tracing::info!("The oracle {path} says 1: this server may continue alone"),
        Ok(false) => {
            tracing::info!("The oracle {path} does not say 1: this server needs the other")
        }
        Err(error) => tracing::error!(
            "The oracle {path} can't be read, so that this server needs the other one: {error}"
        ),
    }
}
