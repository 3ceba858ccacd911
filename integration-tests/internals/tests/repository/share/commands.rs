//! The command line of each installed script. A script that reads its own arguments is defined here.

use clap::{Arg, ArgAction, Command, ValueHint};
use zk_tools::{backup, snapshot, txnlog};

fn script(name: &'static str, description: &'static str) -> Command {
    Command::new(name).about(description).disable_help_flag(true)
}

fn flag(long: &'static str, help: &'static str) -> Arg {
    Arg::new(long).long(long).help(help).action(ArgAction::SetTrue)
}

fn hint(name: &str) -> ValueHint {
    match name {
        "FILE" => ValueHint::FilePath,
        "DIR" => ValueHint::DirPath,
        _ => ValueHint::Other,
    }
}

fn value(long: &'static str, name: &'static str, help: &'static str) -> Arg {
    Arg::new(long).long(long).help(help).value_name(name).value_hint(hint(name))
}

fn word(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).help(help).value_hint(hint(name))
}

fn config_dir() -> Arg {
    value("config", "DIR", "Folder of zoo.cfg. Must be the first option")
}

fn daemon() -> Arg {
    flag("daemon", "Run in the background, with the output in the folder LOG_DIR")
}

fn shell_command() -> Arg {
    word("COMMAND", "Command to run, with its arguments. Without one, commands are read from a prompt, where help lists them").num_args(1..)
}

fn zk_server() -> Command {
    let commands =
        ["start", "start-foreground", "stop", "restart", "status", "version", "print-cmd", "scrub"];
    script(
        "zkServer.sh",
        "Controls the ZooKeeper server. ZOOCFGDIR and ZOOCFG name its configuration, and ZOO_LOG_DIR the folder of its log. \
         The -D properties in SERVER_JVMFLAGS and JVMFLAGS apply as in Apache's server.",
    )
    .args([
        config_dir(),
        flag("check", "Read the configuration as a start does, and start nothing. Takes the place of COMMAND"),
        flag("json", "After --check: print the problems and the effective settings as JSON"),
        Arg::new("COMMAND").help("Action on the server").value_parser(commands),
        word("FILE", "Configuration of the server (default: zoo.cfg)"),
    ])
}

fn zk_cli() -> Command {
    script("zkCli.sh", "Reads and changes znodes. The -D properties in CLIENT_JVMFLAGS apply as in Apache's client.").args([
        value("server", "SERVERS", "Servers to connect to: host:port[,...][/chroot] (default: localhost:2181)"),
        value("timeout", "MS", "Session timeout (default: 30000)"),
        flag("read-only", "Also connect to a server in read-only mode").long(None).short('r'),
        flag("waitforconnection", "Wait for a session before the first command"),
        flag("noprompt", "Print no prompts between the answers to piped commands"),
        value("client-configuration", "FILE", "Property file for TLS and logins"),
        shell_command(),
    ])
}

pub(crate) fn of_zookeeper() -> Vec<(&'static str, Command)> {
    let initialize = script(
        "zkServer-initialize.sh",
        "Creates the empty data folders that zoo.cfg names, and the file myid.",
    )
    .args([
        config_dir(),
        value("configfile", "FILE", "Configuration of the server (default: zoo.cfg)"),
        value("myid", "ID", "Id to write into myid, from 1 to 255"),
        flag("force", "Remove existing data folders, with their data"),
    ]);
    let keep = value("count", "COUNT", "Number of snapshots to keep, 3 or more");
    let cleanup = script(
        "zkCleanup.sh",
        "Removes all but the newest snapshots and their logs from the folders that zoo.cfg names.",
    )
    .override_usage("zkCleanup.sh [--config DIR] -n COUNT")
    .args([config_dir(), keep.long(None).short('n')]);
    // Both installations have the same doctor and the same why.
    let shared = |of_kafka: &str, name: &'static str| {
        let found = kafka_tools::commands().find(|(_, command)| command.get_name() == of_kafka);
        let (summary, command) = found.unwrap();
        (summary, command.name(name))
    };
    vec![
        ("Start, stop or query the ZooKeeper server", zk_server()),
        ("Run commands on a ZooKeeper ensemble", zk_cli()),
        ("Prepare the data folders of a new server", initialize),
        ("Remove old snapshots and logs", cleanup),
        ("Print, check or repair a transaction log", txnlog::command("zkTxnLogToolkit.sh")),
        ("Print a snapshot", snapshot::format_command("zkSnapShotToolkit.sh")),
        (
            "Print the number and size of the znodes in a snapshot",
            snapshot::summary_command("zkSnapshotRecursiveSummaryToolkit.sh"),
        ),
        ("Compare two snapshots", snapshot::compare::command("zkSnapshotComparer.sh")),
        ("Back up znodes, show their past, and restore them", backup::command("zkBackup.sh")),
        shared("kafka-doctor.sh", "zkDoctor.sh"),
        shared("kafka-why.sh", "zkWhy.sh"),
    ]
}

pub(crate) fn of_kafka() -> Vec<(&'static str, Command)> {
    let start = broker::start::arguments::command("kafka-server-start.sh");
    let start_zookeeper =
        script("zookeeper-server-start.sh", "Starts ZooKeeper from Kafka's installation.").args([
            daemon(),
            flag("check", "Read the configuration as a start does, and start nothing"),
            word("FILE", "Configuration of the server").required(true),
        ]);
    let stop = |name| {
        script(
            name,
            "Sends a signal to each such server of this installation. The variable SIGNAL names it (default: TERM).",
        )
        .arg(word("FILE", "Configuration of the server to stop, if several run"))
    };
    let shell = script(
        "zookeeper-shell.sh",
        "Reads and changes znodes. Piped commands get their answers without prompts.",
    )
    .override_usage("zookeeper-shell.sh SERVERS [-zk-tls-config-file FILE] [COMMAND]...")
    .args([
        word("SERVERS", "Servers to connect to: host:port[,...][/chroot]").required(true),
        value("zk-tls-config-file", "FILE", "Property file for TLS and logins"),
        shell_command(),
    ]);
    let run_class = script(
        "kafka-run-class.sh",
        "Runs the tool or server that replaces a class of Apache Kafka. Other classes run on Apache's jars if the folder \
         bin.apache has Apache's scripts.",
    )
    .args([
        daemon(),
        value("name", "NAME", "Name of the output file of -daemon (default: kafka)"),
        flag("loggc", "Accepted for Apache's scripts, and has no effect"),
        word("CLASS", "Main class, such as kafka.tools.GetOffsetShell").required(true),
        word("ARGUMENT", "Arguments of the class").num_args(1..),
    ]);
    let node_id = value("node-id", "ID", "Stop only the broker with this id");
    let scripts = [
        ("Start the broker", start.arg(daemon())),
        ("Stop the brokers of this installation", stop("kafka-server-stop.sh").arg(node_id)),
        ("Start the ZooKeeper server", start_zookeeper),
        ("Stop the ZooKeeper servers of this installation", stop("zookeeper-server-stop.sh")),
        ("Run commands on a ZooKeeper ensemble", shell),
        ("Run a tool by the name of its Java class", run_class),
    ];
    kafka_tools::commands().chain(scripts).collect()
}

pub(super) fn all() -> Vec<Command> {
    let complete = |(summary, mut command): (&'static str, Command)| {
        let description = command.get_long_about().or(command.get_about()).cloned();
        let description = description.unwrap_or_else(|| format!("{summary}.").into());
        // The pages do not change with the version.
        command = command.version(None).long_version(None);
        // Every script answers --version, also where its parser does not see it.
        let version = flag("version", "Print the version");
        let has_version = command.get_arguments().any(|arg| arg.get_id() == "version");
        command = match has_version {
            true => command.mut_arg("version", |_| version),
            false => command.arg(version),
        };
        command.about(summary).long_about(description)
    };
    of_zookeeper().into_iter().chain(of_kafka()).map(complete).collect()
}
