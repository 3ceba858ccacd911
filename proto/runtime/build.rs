//! Finds the commit that is built, and its date, for `src/version.rs`.

use std::path::Path;
use std::process::Command;

// `Cargo.toml` has the reason for this dependency.
use syn as _;

const ROOT: &str = "../..";
/// `git archive` writes the commit here: see `.gitattributes`.
const ARCHIVED_COMMIT: &str = "$Format:%H$";
const SHOWN_DIGITS: usize = 12;

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    // Almost all crates depend on this one. A debug build keeps its first commit, so that a commit recompiles nothing.
    if std::env::var("PROFILE").as_deref() == Ok("release") {
        watch_head();
    }

    let archived = Some(ARCHIVED_COMMIT.to_owned()).filter(|commit| !commit.starts_with('$'));
    let commit = archived.or_else(|| git(&["rev-parse", "HEAD"]));
    let format = "--date=format-local:%Y-%m-%d %H:%M";
    let date = git(&["log", "-1", "--no-show-signature", format, "--format=%cd"]);
    let version = env!("CARGO_PKG_VERSION");
    let line = match commit.as_ref().and_then(|full| full.get(..SHOWN_DIGITS)) {
        Some(short) => format!("{version} (commit {short})"),
        None => format!("{version} (unknown commit)"),
    };

    let commit = commit.as_deref().unwrap_or(version);
    let date = date.as_deref().unwrap_or("an unknown date");
    println!("cargo:rustc-env=BUILD_VERSION={line}");
    println!("cargo:rustc-env=BUILD_COMMIT={commit}");
    println!("cargo:rustc-env=BUILD_DATE={date} UTC");
}

/// Makes cargo run this script again when `HEAD` names another commit.
fn watch_head() {
    let path_of =
        |name: &str| git(&["rev-parse", "--git-path", name]).map(|it| Path::new(ROOT).join(it));
    let files = ["HEAD", "reftable"].into_iter().filter_map(path_of);
    // A packed branch has no file until its next commit, so its folder is watched.
    let branch = git(&["symbolic-ref", "-q", "HEAD"]).and_then(|name| path_of(&name));
    let branch = branch.and_then(|path| path.ancestors().find(|it| it.exists()).map(Into::into));
    // Cargo treats a missing file as changed in every build.
    for path in files.filter(|path| path.exists()).chain(branch) {
        println!("cargo:rerun-if-changed={}", path.display());
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    // An unpacked archive may be inside another project's repository.
    if !Path::new(ROOT).join(".git").exists() {
        return None;
    }
    let mut git = Command::new("git");
    git.args(arguments).current_dir(ROOT).env("TZ", "UTC");
    let output = git.output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    (output.status.success() && !text.trim().is_empty()).then(|| text.trim().to_owned())
}
