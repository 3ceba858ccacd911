//! The entry point of the container image: writes `zoo.cfg` and `myid` from variables, and becomes the server. Any other
//! command runs in its place. `docs/reference/containers.md` lists the variables.

mod folders;
mod keys;
mod mapping;
mod security;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::process::{Command, ExitCode};

use proto_container::driver::{self, Container};
use proto_container::{Host, Result};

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
    driver::prepare_folders(&mut start.plan, CONFIG_DIR, "version-2")?;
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
