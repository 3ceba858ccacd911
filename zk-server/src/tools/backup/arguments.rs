//! The command line of `zkBackup.sh`.

use std::path::PathBuf;

use jiff::Zoned;
use proto::zk::path::validate;
use proto_runtime::process::folders::parse_option;

use super::moment;
use crate::store::purge::LEAST_RETAINED;
use crate::tools::backup::files::Moment;
use crate::tools::cli::arguments::HYPHENS;

pub(super) const USAGE: &str = "\
Usage: zkBackup.sh [--config DIR] [--from DIR] --to DIR [--keep COUNT]
       zkBackup.sh [--config DIR] [--from DIR] [--at TIME] get|ls|diff|history|export PATH
       zkBackup.sh [--config DIR] [--from DIR] [--at TIME] --restore PATH [--skip-counters] [--execute]
       zkBackup.sh --from DIR --verify
       zkBackup.sh [--config DIR] --from DIR --restore-data-dir [--execute]

Backs up the znodes of a running server, shows them as they were at a moment, and restores them.

  --config DIR      folder of zoo.cfg, which names the server's data folders
  --from DIR        read this backup or data folder instead
  --to DIR          add the new snapshots and transactions to DIR/version-2
  --keep COUNT      then remove all but the newest COUNT snapshots (3 or more) and their logs from DIR
  --at TIME         \"10 min ago\", \"14:30\", \"yesterday 14:30\", \"2026-12-24 14:30:05\", a zxid such as 0x1a, or
                    \"before 0x1a\". The default is the end of the files, and for history their beginning
  --restore PATH    print the steps that give PATH and all below it the data and ACLs of that moment
  --skip-counters   do not raise sequence counters, so sequential children may get numbers again
  --verify          read all of the backup, and fail if it is damaged
  --restore-data-dir
                    verify the backup, and plan its copy into the empty data folders of a stopped server
  --execute         carry the plan out
  --server HOST:PORT, --timeout MS, --client-configuration FILE
                    as for zkCli.sh. The default is the server of zoo.cfg
  --auth-file FILE  logins for the restore, one a line: digest USER:PASSWORD

  get PATH          print the data
  ls PATH           print the children
  diff PATH         print the znodes of the subtree that have changed since
  history PATH      print each change of the subtree since, with time, zxid and session
  export PATH       print the subtree as JSON, one znode a line";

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
    Help,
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
    pub(super) from: Option<PathBuf>,
    pub(super) at: Option<Moment>,
    pub(super) is_executing: bool,
    pub(super) is_skipping_counters: bool,
    pub(super) auth_file: Option<String>,
    /// options of `zkCli.sh`
    pub(super) connection: Vec<String>,
}

pub(super) fn parse(args: &[String], now: &Zoned) -> Result<(Action, Options), String> {
    let mut options = Options::default();
    let (mut to, mut keep, mut restore) = (None, None, None);
    let mut words = Vec::new();
    let mut whole_backup = Vec::new();
    let mut rest = args.iter();
    while let Some(word) = rest.next() {
        if !word.starts_with(HYPHENS) {
            words.push(word.as_str());
            continue;
        }
        let option = word.trim_start_matches(HYPHENS);
        let (option, joined) = match option.split_once('=') {
            Some((option, value)) => (option, Some(value)),
            None => (option, None),
        };
        let mut value = || {
            let value = joined.or_else(|| rest.next().map(String::as_str));
            let value = value.filter(|value| !value.is_empty() && !value.starts_with("--"));
            let missing = || format!("--{option} needs a value");
            value.map(str::to_owned).ok_or_else(missing)
        };
        match option {
            "h" | "help" => return Ok((Action::Help, options)),
            "zoo-cfg" => {
                let file = value()?;
                parse_option(
                    "--config",
                    file.rsplit_once('/')
                        .filter(|it| !it.0.is_empty())
                        .map_or(".", |it| it.0),
                )?;
                options.zoo_cfg = Some(file);
            }
            "from" => options.from = Some(parse_option("--from", &value()?)?),
            "at" => options.at = Some(moment::parse(&value()?, now)?),
            "to" => to = Some(parse_option("--to", &value()?)?),
            "keep" => keep = Some(count(&value()?)?),
            "restore" => restore = Some(path(&value()?)?),
            "execute" if joined.is_none() => options.is_executing = true,
            "skip-counters" if joined.is_none() => options.is_skipping_counters = true,
            "verify" if joined.is_none() => whole_backup.push(Action::Verify),
            "restore-data-dir" if joined.is_none() => whole_backup.push(Action::RestoreDataDir),
            "auth-file" => options.auth_file = Some(value()?),
            "server" | "timeout" | "client-configuration" | "zk-tls-config-file" => {
                options.connection.push(format!("-{option}={}", value()?));
            }
            "config" => return Err("--config DIR must be the first option".to_owned()),
            _ => return Err(format!("{word} is not an option of zkBackup.sh")),
        }
    }
    let restores_data_dir = matches!(whole_backup[..], [Action::RestoreDataDir]);
    let connects = options.is_executing && !restores_data_dir
        || options.auth_file.is_some()
        || !options.connection.is_empty();
    if connects && restore.is_none() {
        return Err(
            "Only --restore connects to a server and takes --execute. All else reads files of this machine".to_owned(),
        );
    }
    if keep.is_some() && to.is_none() {
        return Err("--keep needs --to".to_owned());
    }
    if options.is_skipping_counters && restore.is_none() {
        return Err("--skip-counters needs --restore".to_owned());
    }
    if let Some(action) = whole_backup.pop() {
        let is_alone = whole_backup.is_empty() && to.is_none() && restore.is_none();
        return match is_alone && words.is_empty() && options.at.is_none() && options.from.is_some() {
            true => Ok((action, options)),
            false => Err("--verify and --restore-data-dir need --from DIR, and take no --at and no other command".to_owned()),
        };
    }
    let action = match (to, restore, &words[..]) {
        (Some(_), None, []) if options.at.is_some() => {
            return Err("--to copies all transactions, and takes no --at".to_owned());
        }
        (Some(to), None, []) => Action::BackUp { to, keep },
        (None, Some(path), []) => Action::Restore(path),
        (None, None, [name, root]) => Action::Show(parse_view(name)?, path(root)?),
        _ => {
            return Err(
                "Name one of: --to DIR, --verify, --restore PATH, --restore-data-dir, or get|ls|diff|history|export PATH"
                    .to_owned(),
            );
        }
    };
    if matches!(action, Action::Show(View::Diff, _)) && options.at.is_none() {
        return Err("diff needs --at".to_owned());
    }
    Ok((action, options))
}

fn parse_view(name: &str) -> Result<View, String> {
    Ok(match name {
        "get" => View::Get,
        "ls" => View::List,
        "diff" => View::Diff,
        "history" => View::History,
        "export" => View::Export,
        _ => return Err(format!("{name} is not get, ls, diff, history or export")),
    })
}

fn count(text: &str) -> Result<usize, String> {
    let count = text.parse().ok().filter(|count| *count >= LEAST_RETAINED);
    count.ok_or_else(|| format!("--keep {text}: write a number, {LEAST_RETAINED} or more"))
}

/// Checks a znode's path, which may end with a slash.
fn path(text: &str) -> Result<String, String> {
    let path = text.strip_suffix('/').filter(|path| !path.is_empty());
    let path = path.unwrap_or(text);
    validate(path).map_err(|why| format!("{text}: {why}"))?;
    Ok(path.to_owned())
}
