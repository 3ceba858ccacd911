//! `zkSnapShotToolkit.sh` and its sisters: prints a snapshot (Java: `SnapshotFormatter`), sums it up
//! (`recursive-summary`, Java: `SnapshotRecursiveSummary`), compares two (`comparer`, Java:
//! `SnapshotComparer`).
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command line tool"
)]

pub mod compare;
pub mod snapshot_text;
pub mod tree;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::process::ExitCode;

use clap::{Arg, Command, ValueHint, value_parser};
use zk_service::store::RealDisk;

use crate::options::{self, first_value, flag, format_help};
use crate::snapshot::compare::Comparison;
use crate::snapshot::snapshot_text::{print_details, print_json, print_summary};
use crate::snapshot::tree::Tree;

const USAGE: &str = "\
USAGE: SnapshotFormatter [-d|-json] snapshot_file
       -d dump the data for each znode
       -json dump znode info in json format";

const SUMMARY_USAGE: &str = "\
USAGE:


SnapshotRecursiveSummary  <snapshot_file>  <starting_node>  <max_depth>


snapshot_file:    path to the zookeeper snapshot
starting_node:    the path in the zookeeper tree where the traversal should begin
max_depth:        defines the depth where the tool still writes to the output. 0 means there is no \
depth limit, every non-leaf node's stats will be displayed, 1 means it will only contain the \
starting node's and it's children's stats, 2 ads another level and so on. This ONLY affects the \
level of details displayed, NOT the calculation.";

/// Exit code and message.
struct Failure(u8, String);

impl From<io::Error> for Failure {
    fn from(e: io::Error) -> Self {
        // a reader such as head(1) has seen enough
        let broken = e.kind() == io::ErrorKind::BrokenPipe;
        Self(u8::from(!broken), if broken { String::new() } else { e.to_string() })
    }
}

type Tool = fn(&[String]) -> Result<(), Failure>;

fn file_argument() -> Arg {
    let file = Arg::new("FILE").help("Snapshot to read").required(true);
    file.value_hint(ValueHint::FilePath)
}

/// Returns the command line of `zkSnapShotToolkit.sh`. Users type `--json` with one hyphen.
pub fn format_command(name: &'static str) -> Command {
    options::command(name).args([
        flag(Some('d'), "data", "Also print the data of each znode").long(None),
        flag(None, "json", "Print the znodes as JSON"),
        file_argument(),
    ])
}

pub fn summary_command(name: &'static str) -> Command {
    let required = |id, help| Arg::new(id).help(help).required(true).value_hint(ValueHint::Other);
    let depth = required(
        "DEPTH",
        "Number of levels to print, or 0 for all. The sums always include all levels",
    );
    options::command(name).args([
        file_argument(),
        required("NODE", "Path of the znode to begin with"),
        depth.value_parser(value_parser!(i32)),
    ])
}

pub fn main() -> ExitCode {
    proto_runtime::process::console::exit_on_broken_pipe();
    let args = proto_runtime::process::console::arguments();
    let (run, args): (Tool, _) = match args.first().map(String::as_str) {
        Some("recursive-summary") => (run_summary, &args[1..]),
        Some("comparer") => (run_compare, &args[1..]),
        _ => (run_format, &args[..]),
    };
    if options::answer_version(args) {
        return ExitCode::SUCCESS;
    }

    match run(args) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure(code, message)) => {
            if !message.is_empty() {
                eprintln!("{message}");
            }
            ExitCode::from(code)
        }
    }
}

fn run_format(args: &[String]) -> Result<(), Failure> {
    if let ["-h" | "-help" | "--help"] = args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        println!("{USAGE}");
        return Ok(());
    }

    // For Java the first other argument is the file, also if it begins with a hyphen.
    let respelled = args.iter().map_while(|arg| match arg.as_str() {
        "-d" => Some("-d"),
        "-json" => Some("--json"),
        _ => None,
    });
    let mut respelled: Vec<&str> = respelled.collect();
    let rest = args[respelled.len()..].iter().map(String::as_str);
    respelled.extend(std::iter::once("--").chain(rest));

    let parsed = format_command("zk-snapshot").try_get_matches_from(respelled);
    let parsed = parsed.map_err(|_| Failure(2, USAGE.to_owned()))?;
    let data = parsed.get_flag("data");
    let as_json = parsed.get_flag("json");
    let file = first_value(&parsed, "FILE").unwrap_or_default();
    check_file(file)?;

    if data && as_json {
        return Err(Failure(
            2,
            "Cannot specify both data dump (-d) and json mode (-json) in same call".to_owned(),
        ));
    }

    let (tree, loaded) = load(file)?;
    let mut out = BufWriter::new(io::stdout().lock());
    if as_json {
        print_json(&tree, proto_runtime::process::clock::now_ms(), &mut out)?;
    } else {
        print_details(&tree, loaded, data, &mut out)?;
    }
    Ok(out.flush()?)
}

/// Java's `ZKUtil.validateFileInput`.
fn check_file(file: &str) -> Result<(), Failure> {
    let shown = std::path::absolute(file).map_or_else(|_| file.into(), |p| p.display().to_string());
    let problem = match (Path::new(file).metadata(), File::open(file)) {
        (Err(_), _) => format!("File '{shown}' does not exist."),
        (_, Err(_)) => format!("Read permission is denied on the file '{shown}'"),
        (Ok(meta), _) if meta.is_dir() => {
            format!("'{shown}' is a directory. it must be a file.")
        }
        _ => return Ok(()),
    };
    Err(Failure(2, problem))
}

fn load(file: &str) -> Result<(Tree, zk_service::ids::Zxid), Failure> {
    let (tree, loaded) = Tree::load(&RealDisk, Path::new(file))
        .map_err(|why| Failure(1, format!("{file} is no whole snapshot: {why}")))?;
    if tree.is_empty() {
        return Err(Failure(1, format!("{file} holds no nodes")));
    }
    Ok((tree, loaded.zxid))
}

fn run_summary(args: &[String]) -> Result<(), Failure> {
    let args = std::iter::once("--").chain(args.iter().map(String::as_str));
    let parsed = summary_command("zk-snapshot").try_get_matches_from(args);
    let parsed = parsed.map_err(|_| Failure(2, SUMMARY_USAGE.to_owned()))?;
    let [file, start] = ["FILE", "NODE"].map(|id| first_value(&parsed, id).unwrap_or_default());
    let depth = parsed.get_one("DEPTH").copied().unwrap_or_default();
    let (tree, _) = load(file)?;
    let index =
        tree.find(start).ok_or_else(|| Failure(1, format!("{file} has no node {start}")))?;
    let mut out = BufWriter::new(io::stdout().lock());
    print_summary(&tree, index, start, depth, &mut out)?;
    Ok(out.flush()?)
}

fn run_compare(args: &[String]) -> Result<(), Failure> {
    let command = compare::command("zk-snapshot");
    let help = format_help(compare::USAGE, &command);
    let asked = match Comparison::parse(command, args) {
        Ok(asked) => asked,
        Err(message) => {
            eprintln!("{message}");
            println!("{help}");
            return Err(Failure(2, String::new()));
        }
    };

    let mut out = BufWriter::new(io::stdout().lock());
    writeln!(out, "Successfully parsed options!")?;
    let (left, _) = load(&asked.left)?;
    let (right, _) = load(&asked.right)?;
    compare::run(&asked, &left, &right, &mut io::stdin().lock(), &mut out)?;
    Ok(out.flush()?)
}
