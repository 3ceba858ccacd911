//! `kafka-doctor`: looks at the configuration, the machine and the running cluster, and names what will bite: a sentence and a
//! command each. Facts are read first (`machine`, `zookeeper`, `servers`), then judged (`checks`).

mod bundle;
mod certificates;
mod checks;
pub(crate) mod facts;
mod finding;
mod harmless;
pub(crate) mod machine;
pub(crate) mod remote;
mod servers;
mod storage;
#[cfg(test)]
mod tests;
mod zookeeper;

use std::time::Duration;

use broker_common::flags::{Table, flag, options, takes_value, takes_values, usage};
use proto::escape;
use serde_json::json;

use crate::errors::Failure;
use crate::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, Tool, on_standard_error, parse, point_to_help,
};
use facts::{Facts, Kind, Machine, Unanswered};
use finding::{Finding, Level};

const ABOUT: &str = "Looks at the configuration, this machine and the running servers, and names what will cause trouble: \
a sentence and a command each.\nExit code: 0 nothing found, 1 warnings, 2 errors, 3 could not look.";

/// Exit code where nothing could be looked at.
const NOT_LOOKED: i32 = 3;
/// Pause between two questions of `--wait`.
const WAIT_INTERVAL: Duration = Duration::from_secs(2);

options! {
    Options {
        config: Vec<String> = takes_values(
            "file",
            "zoo.cfg and server.properties of this machine's servers, or their folders; without it those of the installation",
        ),
        files: Vec<String> = takes_values(
            "file",
            "Compares these files alone (zoo.cfg, server.properties, myid of several machines). Asks no server",
        ),
        ssh: Option<String> = takes_value(
            "hosts",
            "Looks at these machines, separated by commas: each has the same installation, and takes ssh without a password",
        ),
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        restart: Option<i32> = takes_value(
            "broker id",
            "Checks only whether this broker can stop now without stopping a partition",
        ),
        wait: bool = flag("With --restart: waits until the broker can stop"),
        json: bool = flag("One JSON object instead of text"),
        bundle: Option<String> = takes_value(
            "file",
            "Also writes a .tar.gz with findings, configuration and the ends of this machine's logs, without passwords",
        ),
        facts: bool = flag("Prints what this machine has, as --ssh asks for it, and judges nothing"),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    if args
        .iter()
        .any(|arg| ["-h", "--help"].contains(&arg.as_str()))
    {
        println!("{ABOUT}\n{}", usage(&Options::flags()));
        return 0;
    }
    let tool = Tool {
        about: ABOUT,
        alone: None,
        bad_value: on_standard_error,
    };
    let options: Options = match parse(&tool, args).inspect_err(point_to_help) {
        Ok(options) => options,
        Err(0) => return 0,
        Err(_) => return NOT_LOOKED,
    };
    if options.facts {
        return print_facts(&options).await;
    }
    if options.wait && (options.restart.is_none() || !options.files.is_empty()) {
        eprintln!("--wait needs --restart with the id of a broker, and no --files");
        return NOT_LOOKED;
    }
    match collect_facts(&options).await {
        Ok(facts) => {
            let findings = checks::run(&facts);
            print(&findings, options.json);
            let bundle = options.bundle.as_deref();
            let written = bundle.map(|file| bundle::write(file, &facts));
            if let Some(Err(failure)) = written {
                eprintln!("{}", escape::line(&failure.0));
                return NOT_LOOKED;
            }
            match findings.first().map(|worst| worst.level) {
                None => 0,
                Some(Level::Warning) => 1,
                Some(Level::Error) => 2,
            }
        }
        Err(failure) => {
            eprintln!("{}", escape::line(&failure.0));
            NOT_LOOKED
        }
    }
}

/// Prints the facts of this machine alone, for a doctor on another one.
async fn print_facts(options: &Options) -> i32 {
    match inspect_local_machine(options).await.and_then(|machine| {
        serde_json::to_string(&machine).map_err(|error| Failure(error.to_string()))
    }) {
        Ok(facts) => {
            println!("{}", escape::json(&facts));
            0
        }
        Err(failure) => {
            eprintln!("{}", escape::line(&failure.0));
            NOT_LOOKED
        }
    }
}

async fn inspect_local_machine(options: &Options) -> Result<Machine, Failure> {
    let paths = machine::config_paths(&options.config);
    if paths.is_empty() && options.bootstrap_server.is_none() {
        return Err(Failure::new(
            "No zoo.cfg and no server.properties belong to this installation: name them with --config FILE..., or a \
             cluster with --bootstrap-server HOST:9092",
        ));
    }
    machine::inspect(&paths).await
}

async fn collect_facts(options: &Options) -> Result<Facts, Failure> {
    if !options.files.is_empty() {
        let files = options
            .files
            .iter()
            .map(|path| machine::read_config_file(path));
        let machine = Machine {
            files: files.collect::<Result<_, _>>()?,
            ..Machine::default()
        };
        return Ok(Facts {
            machines: vec![machine],
            restart: options.restart,
            ..Facts::default()
        });
    }
    let machines = match &options.ssh {
        Some(hosts) => {
            let hosts = hosts
                .split(',')
                .map(str::trim)
                .filter(|host| !host.is_empty());
            hosts.map(remote::inspect_host).collect::<Result<_, _>>()?
        }
        None => vec![inspect_local_machine(options).await?],
    };
    let mut facts = Facts {
        machines,
        restart: options.restart,
        kafka: None,
    };
    ask_brokers(&mut facts, options).await;
    if options.wait {
        wait_for_restart(&mut facts, options).await;
    }
    Ok(facts)
}

/// Asks again for as long as the restart has an error that may end by itself.
async fn wait_for_restart(facts: &mut Facts, options: &Options) {
    let mut printed = String::new();
    loop {
        let may_change = match &facts.kafka {
            Some(Ok(kafka)) => {
                let runs = facts
                    .restart
                    .is_some_and(|id| kafka.brokers.contains_key(&id));
                runs && !kafka.is_cluster_forbidden && kafka.forbidden_topics.is_empty()
            }
            Some(Err(Unanswered::Silent(_))) => true,
            _ => false,
        };
        let mut findings = checks::run(facts).into_iter();
        let error = findings.find(|finding| may_change && finding.level == Level::Error);
        let Some(error) = error else {
            return;
        };
        if error.sentence != printed {
            eprintln!("Waiting: {}", escape::line(&error.sentence));
            printed = error.sentence;
        }
        tokio::time::sleep(WAIT_INTERVAL).await;
        ask_brokers(facts, options).await;
    }
}

async fn ask_brokers(facts: &mut Facts, options: &Options) {
    let brokers = facts.files(Kind::Broker);
    let own = brokers.filter_map(|(machine, file)| {
        // what listens everywhere is asked by the name of its machine
        let address = servers::bootstrap_address(file)?;
        let port = address
            .strip_prefix("localhost:")
            .filter(|_| options.ssh.is_some());
        Some(port.map_or(address.clone(), |port| format!("{}:{port}", machine.name)))
    });
    let own: Vec<String> = own.collect();
    let own = Some(own.join(",")).filter(|all| !all.is_empty());
    let Some(address) = options.bootstrap_server.clone().or(own) else {
        return;
    };
    let config = options.command_config.as_deref();
    let is_protected = |(_, file): (_, &facts::ConfigFile)| servers::is_protected(file);
    let needs_keys = config.is_none() && facts.files(Kind::Broker).any(is_protected);
    let answers = servers::query_kafka(&address, config).await;
    facts.kafka = Some(answers.map_err(|why| match needs_keys {
        true => Unanswered::NoKeys(address),
        false => why,
    }));
}

fn print(findings: &[Finding], as_json: bool) {
    if as_json {
        let report = json!({ "version": 1, "findings": findings });
        println!("{}", escape::json(&report.to_string()));
        return;
    }
    for finding in findings {
        println!("{}", finding.text());
    }
    let count = |level| findings.iter().filter(|one| one.level == level).count();
    match findings.len() {
        0 => println!("Nothing found."),
        _ => println!(
            "{} errors, {} warnings",
            count(Level::Error),
            count(Level::Warning)
        ),
    }
}
