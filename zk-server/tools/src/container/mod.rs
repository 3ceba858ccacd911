//! The entry point of the container image: writes `zoo.cfg` and `myid` from variables, and becomes the server. Any other
//! command runs in its place. `docs/reference/containers.md` lists the variables.

mod folders;
mod keys;
mod log_move;
mod mapping;
mod security;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::path::Path;
use std::process::{Command, ExitCode};

use proto_container::driver::{self, Container};
use proto_container::{Host, Refusal, Result};

use folders::LogMove;
use mapping::{Place, Start};

/// Every container can write to `/dev/shm`, and passwords there reach no disk.
const CONFIG_DIR: &str = "/dev/shm/zookeeper";

/// Shell code that starts the server. `zkEnv.sh` reads `java.env`. `zkServer.sh` would also write a log file.
const SERVE: &str = r#". /opt/zookeeper/bin/zkEnv.sh
export MALLOC_TRIM_THRESHOLD_=${MALLOC_TRIM_THRESHOLD_:-1048576}
exec /opt/zookeeper/lib/zk-server "${zoo_as_java[@]}" "$ZOOCFG""#;

pub fn main() -> ExitCode {
    let Err(refusal) = run(&proto_runtime::process::console::arguments());
    driver::print_note(&refusal.0);
    ExitCode::FAILURE
}

fn run(arguments: &[String]) -> Result<Infallible> {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let serve = ["bash", "-c", SERVE];
    // `start`, `status` and `cli` are the commands of Debezium's image.
    let (command, is_server): (&[&str], bool) = match words[..] {
        [] | ["start"] => (&serve, true),
        [script, "start-foreground"] if script.ends_with("zkServer.sh") => (&serve, true),
        ["status"] => (&["zkServer.sh", "status"], false),
        ["cli"] => (&["zkCli.sh"], false),
        _ => (&words, words.iter().any(|word| word.contains("zkServer.sh"))),
    };

    let mut process = Command::new(command[0]);
    process.args(&command[1..]);
    if is_server {
        let host = Container::inspect();
        prepare(mapping::map(driver::read_variables(), &host)?, &host)?;
        process.env("ZOOCFGDIR", CONFIG_DIR);
    }
    Err(driver::exec(&mut process))
}

fn prepare(mut start: Start, host: &dyn Host) -> Result<()> {
    let mapped_notes = start.plan.notes.len();
    driver::prepare_folders(&mut start.plan, CONFIG_DIR, "version-2")?;
    if let Some(log_move) = start.log_move.take() {
        let mut notes = start.plan.notes.split_off(mapped_notes);
        notes.push(move_logs(&log_move)?);
        // The place of the logs decides the configuration.
        start = mapping::map(driver::read_variables(), host)?;
        start.plan.notes.extend(notes);
    }

    match &start.place {
        Place::Memory => driver::create_private_folder(CONFIG_DIR)?,
        Place::Mounted(folder) => driver::create_link(folder, CONFIG_DIR)?,
        Place::Data(folder) => {
            driver::create_private_folder(folder)?;
            driver::create_link(folder, CONFIG_DIR)?;
            for name in ["jaas.conf", "java.env", "logging.yaml"] {
                let _ = std::fs::remove_file(format!("{folder}/{name}"));
            }
        }
    }

    driver::write_files(&start.plan, CONFIG_DIR)?;
    if let Some(folder) = start.plan.data_folders.first()
        && mapping::stored_id(host, folder).is_none()
    {
        let id = format!("{}\n", start.id);
        driver::write_file(&format!("{folder}/myid"), id.as_bytes())?;
    }

    for note in &start.plan.notes {
        driver::print_note(note);
    }
    Ok(())
}

/// Moves the transaction logs next to the snapshots, and returns a note about that.
fn move_logs(LogMove { data, from }: &LogMove) -> Result<String> {
    // The start is not refused, because owners answer a refusal with `compose down`, which loses those logs.
    if let Some(logs) = from
        && let Err(error) = log_move::copy_logs(Path::new(logs), Path::new(data))
    {
        return Ok(format!(
            "Do not run `compose down` or remove this container yet: the transaction logs in {logs} are on an anonymous volume, \
             and cannot be moved to {data}: {error}. Correct that, and restart the container."
        ));
    }

    log_move::install_copies(from.as_deref().map(Path::new), Path::new(data)).map_err(|error| {
        let copied = log_move::COPIED;
        Refusal(format!(
            "The transaction logs in {data}/{copied} cannot be moved to version-2: {error}."
        ))
    })?;
    Ok(format!(
        "The transaction logs were moved from an anonymous volume to {data}. To go back to the former image, set \
         ZOO_DATA_LOG_DIR={data}. Confluent's has no such variable, and needs {data}/version-2/log.* in a volume for its logs."
    ))
}
