//! The command line of `zkBackup.sh`.

use std::path::PathBuf;

use clap::builder::{NonEmptyStringValueParser, PossibleValue};
use clap::error::ContextKind;
use clap::{Arg, Command, ValueHint};
use jiff::ZonedDateTime;
use proto::zk::path::{PathError, validate};
use proto_runtime::process::folders::{FolderError, parse_option};
use zk_service::store::purge::LEAST_RETAINED;

use super::moment::{self, MomentError};
use crate::backup::files::Moment;
use crate::cli::arguments::HYPHENS;
use crate::options::{first_value, flag};

const ABOUT: &str = "Backs up the znodes of a running server, shows them as they were at a moment, and restores them.";
const USAGE: &str = "zkBackup.sh [--config DIR] [--from DIR] --to DIR [--keep COUNT]
       zkBackup.sh [--config DIR] [--from DIR] [--at TIME] get|ls|diff|history|export PATH
       zkBackup.sh [--config DIR] [--from DIR] [--at TIME] --restore PATH [--skip-counters] [--execute]
       zkBackup.sh --from DIR --verify
       zkBackup.sh [--config DIR] --from DIR --restore-data-dir [--execute]";

const VIEWS: [(&str, View, &str); 5] = [
    ("get", View::Get, "Print the data"),
    ("ls", View::List, "Print the children"),
    ("diff", View::Diff, "Print the znodes of the subtree that have changed since --at"),
    (
        "history",
        View::History,
        "Print each change of the subtree since --at, with time, zxid and session",
    ),
    ("export", View::Export, "Print the subtree as JSON, one znode a line"),
];

/// Options that `zkCli.sh` has too.
const CONNECTION_OPTIONS: [&str; 3] = ["server", "timeout", "client-configuration"];

#[derive(Debug, thiserror::Error)]
pub(super) enum UsageError {
    /// Mistake in the syntax, or a request for help.
    #[error(transparent)]
    Clap(#[from] clap::Error),
    #[error(transparent)]
    Folder(#[from] FolderError),
    #[error(transparent)]
    Moment(#[from] MomentError),
    #[error("{text}: {error}")]
    Path { text: String, error: PathError },
    #[error("--keep {0}: write a number, {LEAST_RETAINED} or more")]
    Count(String),
    #[error("--config DIR must be the first option")]
    LateConfig,
    #[error(
        "Only --restore connects to a server and takes --execute. All else reads files of this machine"
    )]
    ConnectionWithoutRestore,
    #[error("{0} needs {1}")]
    Needs(&'static str, &'static str),
    #[error(
        "--verify and --restore-data-dir need --from DIR, and take no --at and no other command"
    )]
    WholeBackupOptions,
    #[error("--to copies all transactions, and takes no --at")]
    BackupAtMoment,
    #[error(
        "Name one of: --to DIR, --verify, --restore PATH, --restore-data-dir, or get|ls|diff|history|export PATH"
    )]
    NoAction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    Get,
    List,
    Diff,
    History,
    Export,
}

#[derive(Debug)]
pub(super) enum Action {
    Version,
    BackUp { to: PathBuf, keep: Option<usize> },
    Show(View, String),
    Restore(String),
    Verify,
    RestoreDataDir,
}

#[derive(Debug, Default)]
pub(super) struct Options {
    /// passed by the script
    pub(super) zoo_cfg: Option<String>,
    /// the user has named no configuration, so a Kafka node of the installation may take its place
    pub(super) is_zoo_cfg_default: bool,
    pub(super) from: Option<PathBuf>,
    pub(super) at: Option<Moment>,
    pub(super) is_executing: bool,
    pub(super) is_skipping_counters: bool,
    pub(super) auth_file: Option<String>,
    /// options of `zkCli.sh`
    pub(super) connection: Vec<String>,
}

pub fn command(name: &'static str) -> Command {
    let value = |long: &'static str, name: &'static str, help: &'static str| {
        let arg = Arg::new(long).long(long).value_name(name).help(help);
        arg.value_parser(NonEmptyStringValueParser::new()).value_hint(match name {
            "DIR" => ValueHint::DirPath,
            "FILE" => ValueHint::FilePath,
            _ => ValueHint::Other,
        })
    };

    let options = [
        value(
            "config",
            "DIR",
            "Folder of zoo.cfg, which names the server's data folders, or the server.properties of a Kafka node. Must be the first option",
        ),
        value("zoo-cfg", "FILE", "Path of zoo.cfg, which the script passes").hide(true),
        flag(None, "default-zoo-cfg", "The user has not chosen that path").hide(true),
        value("from", "DIR", "Read this backup or data folder instead"),
        value("to", "DIR", "Add the new snapshots and transactions to DIR/version-2"),
        value(
            "keep",
            "COUNT",
            "With --to, remove all but the newest COUNT snapshots (3 or more) and their logs",
        ),
        value(
            "at",
            "TIME",
            "Moment to show or restore: \"10 min ago\", \"14:30\", \"yesterday 14:30\", \"2026-12-24 14:30:05\", a zxid such \
             as 0x1a, or \"before 0x1a\". The default is the end of the files, and for history their beginning",
        ),
        value(
            "restore",
            "PATH",
            "Print the steps that give PATH and all below it the data and ACLs of that moment",
        ),
        flag(
            None,
            "skip-counters",
            "Do not raise sequence counters, so sequential children may get numbers again",
        ),
        flag(None, "verify", "Read all of the backup, and fail if it is damaged"),
        flag(
            None,
            "restore-data-dir",
            "Verify the backup, and plan its copy into the empty data folders of a stopped server",
        ),
        flag(None, "execute", "Carry out the plan"),
        value(
            "server",
            "SERVERS",
            "Servers to restore into, as host:port (default: the server of zoo.cfg)",
        ),
        value("timeout", "MS", "Session timeout, as for zkCli.sh"),
        value("client-configuration", "FILE", "Property file for TLS and logins, as for zkCli.sh")
            .alias("zk-tls-config-file"),
        value(
            "auth-file",
            "FILE",
            "File with logins for the restore, one a line: digest USER:PASSWORD",
        ),
        flag(None, "version", "Print the version"),
    ];

    let views = VIEWS.map(|(name, _, help)| PossibleValue::new(name).help(help));
    let view = Arg::new("VIEW").help("View of the znode PATH to print").value_parser(views);
    let path = Arg::new("PATH").help("Path of a znode").value_hint(ValueHint::Other);
    Command::new(name)
        .no_binary_name(true)
        .args_override_self(true)
        .about(ABOUT)
        .override_usage(USAGE)
        .args(options)
        .args([view, path])
}

/// Rewrites the spellings of `zkCli.sh`: one hyphen or a long dash before a name, and a value that begins with a hyphen.
fn respell(command: &Command, args: &[String]) -> Vec<String> {
    let takes_value = |name: &str| {
        let mut options = command.get_arguments().filter(|arg| arg.get_action().takes_values());
        options.any(|arg| {
            arg.get_long() == Some(name)
                || arg.get_all_aliases().is_some_and(|all| all.contains(&name))
        })
    };

    let mut respelled = Vec::new();
    let mut rest = args.iter().peekable();
    while let Some(word) = rest.next() {
        let option = word.trim_start_matches(HYPHENS);
        let value =
            rest.next_if(|next| option != word && takes_value(option) && !next.starts_with("--"));
        respelled.push(match value {
            Some(value) => format!("--{option}={value}"),
            None if option == word || option.is_empty() => word.clone(),
            None if option == "h" => "-h".to_owned(),
            None => format!("--{option}"),
        });
    }
    respelled
}

pub(super) fn parse(args: &[String], now: &ZonedDateTime) -> Result<(Action, Options), UsageError> {
    let command = command("zkBackup.sh");
    let respelled = respell(&command, args);
    let matches = command.try_get_matches_from(respelled).map_err(|error| {
        // clap would quote a stray word, which may be a password.
        let argument = error.get(ContextKind::InvalidArg).map(ToString::to_string);
        if argument.is_some_and(|argument| !argument.starts_with('-')) {
            UsageError::NoAction
        } else {
            error.into()
        }
    })?;

    if matches.get_flag("version") {
        return Ok((Action::Version, Options::default()));
    }

    let value = |id| first_value(&matches, id);
    // The script passes the folder of --config in --zoo-cfg. A misleading name, such as `~/conf` or `HOST:PATH`, is refused.
    if let Some((dir, _)) = value("zoo-cfg").and_then(|file| file.rsplit_once('/')) {
        parse_option("--config", if dir.is_empty() { "." } else { dir })?;
    }

    // The script takes --config away if it is the first option.
    if value("config").is_some() {
        return Err(UsageError::LateConfig);
    }

    let folder = |id, option| value(id).map(|name| parse_option(option, name)).transpose();
    let connection =
        CONNECTION_OPTIONS.iter().filter_map(|id| Some(format!("-{id}={}", value(id)?)));
    let options = Options {
        zoo_cfg: value("zoo-cfg").map(str::to_owned),
        is_zoo_cfg_default: matches.get_flag("default-zoo-cfg"),
        from: folder("from", "--from")?,
        at: value("at").map(|text| moment::parse(text, now)).transpose()?,
        is_executing: matches.get_flag("execute"),
        is_skipping_counters: matches.get_flag("skip-counters"),
        auth_file: value("auth-file").map(str::to_owned),
        connection: connection.collect(),
    };

    let to = folder("to", "--to")?;
    let keep = value("keep").map(count).transpose()?;
    let restore = value("restore").map(path).transpose()?;
    let view =
        VIEWS.iter().find(|(name, ..)| value("VIEW") == Some(name)).map(|(_, view, _)| *view);
    let whole_backup = [("verify", Action::Verify), ("restore-data-dir", Action::RestoreDataDir)];
    let whole_backup = whole_backup.into_iter().filter(|(id, _)| matches.get_flag(id));
    let mut whole_backup: Vec<Action> = whole_backup.map(|(_, action)| action).collect();
    let restores_data_dir = matches!(whole_backup[..], [Action::RestoreDataDir]);
    let connects = options.is_executing && !restores_data_dir
        || options.auth_file.is_some()
        || !options.connection.is_empty();
    if connects && restore.is_none() {
        return Err(UsageError::ConnectionWithoutRestore);
    }

    if keep.is_some() && to.is_none() {
        return Err(UsageError::Needs("--keep", "--to"));
    }
    if options.is_skipping_counters && restore.is_none() {
        return Err(UsageError::Needs("--skip-counters", "--restore"));
    }

    if let Some(action) = whole_backup.pop() {
        let is_alone = whole_backup.is_empty() && to.is_none() && restore.is_none();
        return if is_alone && view.is_none() && options.at.is_none() && options.from.is_some() {
            Ok((action, options))
        } else {
            Err(UsageError::WholeBackupOptions)
        };
    }

    let action = match (to, restore, view, value("PATH")) {
        (Some(_), None, None, _) if options.at.is_some() => return Err(UsageError::BackupAtMoment),
        (Some(to), None, None, _) => Action::BackUp { to, keep },
        (None, Some(path), None, _) => Action::Restore(path),
        (None, None, Some(view), Some(root)) => Action::Show(view, path(root)?),
        _ => return Err(UsageError::NoAction),
    };

    if view == Some(View::Diff) && options.at.is_none() {
        return Err(UsageError::Needs("diff", "--at"));
    }
    Ok((action, options))
}

fn count(text: &str) -> Result<usize, UsageError> {
    let count = text.parse().ok().filter(|count| *count >= LEAST_RETAINED);
    count.ok_or_else(|| UsageError::Count(text.to_owned()))
}

/// Checks a znode's path, which may end with a slash.
fn path(text: &str) -> Result<String, UsageError> {
    let path = text.strip_suffix('/').filter(|path| !path.is_empty());
    let path = path.unwrap_or(text);
    validate(path).map_err(|error| UsageError::Path { text: text.to_owned(), error })?;
    Ok(path.to_owned())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use clap::error::ErrorKind;

    use super::*;

    fn parse_line(line: &str) -> Result<(Action, Options), UsageError> {
        let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
        parse(&words, &ZonedDateTime::now())
    }

    #[test]
    fn stray_word_is_not_quoted() {
        for line in ["--restore /a --auth-file digest admin:plum", "get /a admin:plum"] {
            let error = parse_line(line).err().unwrap();
            assert_matches!(error, UsageError::NoAction, "{error}");
        }
    }

    #[test]
    fn options_have_the_spellings_of_zkcli() {
        for line in [
            "--restore /a --server h:1 --timeout -1",
            "-restore=/a/ -timeout -1 -server other:1 -server=h:1",
            "\u{2014}restore /a \u{2013}server h:1 --timeout=-1",
        ] {
            let (action, options) = parse_line(line).unwrap();
            assert_matches!(action, Action::Restore(path) if path == "/a", "{line}");
            assert_eq!(options.connection, ["-server=h:1", "-timeout=-1"], "{line}");
        }
    }

    #[test]
    fn unclear_execute_is_refused() {
        for (line, kind) in [
            ("--restore /a --execute=no", ErrorKind::TooManyValues),
            ("--restore /a --auth-file --execute", ErrorKind::InvalidValue),
            ("--restore /a --exec", ErrorKind::UnknownArgument),
        ] {
            let error = parse_line(line).unwrap_err();
            assert_matches!(&error, UsageError::Clap(it) if it.kind() == kind, "{line}: {error}");
        }
    }
}
