//! `zkTxnLogToolkit.sh`: dumps, repairs or chops a transaction log (Java: `TxnLogToolkit`), and cuts a
//! damaged one at its first damaged record (`--cut`, ours).
#![allow(clippy::disallowed_methods, reason = "a command line tool")]

pub mod records;
pub mod txn_text;

use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::ExitCode;

use clap::{Arg, ArgAction, ArgMatches, Command, ValueHint};
use proto::java::properties::decode_long;
use proto_runtime::process::console::{LossyStdout, exit_status};
use proto_runtime::process::modes;
use proto_runtime::{eprintln, println};
use zk_service::store::{FolderLock, RealDisk, StoreError, cut};

use crate::options::{self, first_value, flag, format_help, value};
use crate::txnlog::records::{Repair, ToolError, chop, dump};

const USAGE: &str = "TxnLogToolkit [-dhrvc] <txn_log_file_name> (-z <zxid>)";

pub fn command(name: &'static str) -> Command {
    let file = Arg::new("FILE").help("Transaction log").action(ArgAction::Append);
    options::command(name).args([
        flag(Some('c'), "chop", "Chop mode. Chop txn file to a zxid."),
        flag(None, "cut", "Cut mode. Give up the first damaged entry and all that follow it, in later log files too; keeps copies."),
        flag(Some('d'), "dump", "Dump mode. Dump all entries of the log file with printing the content of a nodepath (default)"),
        flag(Some('h'), "help", "Print help message"),
        flag(Some('r'), "recover", "Recovery mode. Re-calculate CRC for broken entries."),
        flag(Some('v'), "verbose", "Be verbose in recovery mode: print all entries, not just fixed ones."),
        flag(Some('y'), "yes", "Non-interactive mode: repair all CRC errors without asking"),
        value('z', "zxid", "arg", "Used with chop. Zxid to which to chop."),
        file.value_hint(ValueHint::FilePath),
    ])
}

pub fn main() -> ExitCode {
    let args = proto_runtime::process::console::arguments();
    if options::answer_version(&args) {
        return ExitCode::SUCCESS;
    }

    let mut command = command("zk-txnlog");
    let help = format_help(USAGE, &command);
    let parsed = match options::parse(&mut command, &args) {
        Ok(parsed) => parsed,
        Err(error) => {
            eprintln!("{error}\n");
            println!("{help}");
            return ExitCode::from(1);
        }
    };

    if parsed.get_flag("help") {
        println!("{help}");
        return ExitCode::SUCCESS;
    }
    let Some(file) = first_value(&parsed, "FILE") else {
        println!("{help}");
        return ExitCode::from(1);
    };

    let result = match first_value(&parsed, "zxid") {
        Some(zxid) if parsed.get_flag("chop") => run_chop(file, zxid),
        None if parsed.get_flag("chop") => {
            Err(ToolError::Exit(1, "--chop needs --zxid".to_owned()))
        }
        _ if parsed.get_flag("cut") => run_cut(file),
        _ => run_dump(file, &parsed),
    };
    match result {
        Ok(()) => ExitCode::from(exit_status(0)),
        // a reader such as head(1) has seen enough
        Err(ToolError::Io(e)) if e.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(ToolError::Io(e)) => {
            eprintln!("{file}: {e}");
            ExitCode::from(1)
        }
        Err(ToolError::Exit(code, message)) => {
            eprintln!("{message}");
            ExitCode::from(u8::try_from(code).unwrap_or(1))
        }
    }
}

fn open(file: &str) -> Result<BufReader<File>, ToolError> {
    match File::open(file) {
        Ok(file) => Ok(BufReader::with_capacity(1 << 20, file)),
        Err(_) => Err(ToolError::Exit(1, format!("File doesn't exist or not readable: {file}"))),
    }
}

fn name(file: &str) -> &str {
    Path::new(file).file_name().and_then(|n| n.to_str()).unwrap_or(file)
}

fn run_dump(file: &str, parsed: &ArgMatches) -> Result<(), ToolError> {
    let from = open(file)?;
    if !parsed.get_flag("recover") {
        let mut out = BufWriter::new(io::stdout().lock());
        let result = dump(name(file), from, None, &mut out);
        out.flush()?;
        return result.map(|_| ());
    }

    let mut out = BufWriter::new(LossyStdout);
    let fixed_file = format!("{file}.fixed");
    let to = create_copy(&fixed_file, from.get_ref()).map_err(|_| {
        ToolError::Exit(1, format!("Recovery file {fixed_file} already exists or not writable"))
    })?;
    let mut to = BufWriter::new(to);
    let repair = Repair {
        to: &mut to,
        force: parsed.get_flag("yes"),
        verbose: parsed.get_flag("verbose"),
        answers: &mut io::stdin().lock(),
    };
    let result = dump(name(file), from, Some(repair), &mut out);
    to.flush()?;
    to.get_ref().sync_all()?;

    if let Ok(fixed) = result {
        writeln!(
            out,
            "Recovery file {fixed_file} has been written with {fixed} fixed CRC error(s)"
        )?;
    }

    out.flush()?;
    result.map(|_| ())
}

/// Creates a file for the readers of `original`, whose znodes it gets and whose place it may take.
fn create_copy(path: &str, original: &File) -> io::Result<File> {
    let copy = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    modes::copy_rights(&copy, &original.metadata()?);
    Ok(copy)
}

fn run_chop(file: &str, zxid: &str) -> Result<(), ToolError> {
    let from = open(file)?;
    let zxid = decode_long(zxid)
        .ok_or_else(|| ToolError::Exit(1, format!("For input string: \"{zxid}\"")))?;
    let mut out = LossyStdout;
    let target = format!("{file}.chopped{zxid}");

    // Premise: no file has the name of the result. An earlier result may be all that is left of another log, so it is kept.
    if Path::new(&target).exists() {
        let mut names = (1..u32::MAX).map(|number| format!("{target}.{number}"));
        let kept = names.find(|name| !Path::new(name).exists()).unwrap_or_default();
        std::fs::rename(&target, &kept)?;
        eprintln!("The former {target} is kept as {kept}");
    }

    let mut to = BufWriter::new(create_copy(&target, from.get_ref())?);
    let result = chop(from, &mut to, zxid, &mut out, &mut io::stderr().lock());
    to.flush()?;

    // As in Java, a failure is printed to standard output.
    match result {
        Ok(true) => return Ok(()),
        Ok(false) => writeln!(out, "Got exception: Failed to chop {}", name(file))?,
        Err(e) => writeln!(out, "Got exception: {e}")?,
    }
    Err(ToolError::Exit(1, format!("{target} is no result of a successful chop: do not use it.")))
}

fn run_cut(file: &str) -> Result<(), ToolError> {
    let failed = |e: StoreError| ToolError::Exit(1, e.to_string());
    let path = Path::new(file);
    // Premise: no server writes the log. It would continue behind the cut.
    let _locked = FolderLock::acquire_folder(cut::folder_of(path)).map_err(failed)?;
    let done = cut::discard_from_damage(&RealDisk, path).map_err(failed)?;
    let plural = if done.kept_records == 1 { "" } else { "s" };
    let kept = format!("{} transaction{plural}", done.kept_records);
    if done.copies.is_empty() {
        println!("{file} is not damaged: {kept}, nothing was cut.");
        return Ok(());
    }

    match done.last_good {
        Some(zxid) => {
            println!("{file} keeps {kept}, the last is 0x{:x}.", zxid.0)
        }
        None => println!("{file} held no whole transaction."),
    }

    for copy in done.copies {
        println!("Kept for you: {}", copy.display());
    }
    Ok(())
}
