//! How `scripts/setup.sh` gets Rust, Python and Go. Stand-ins replace the installers, and record their calls.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: runs scripts")]

use std::fs;

use harness::proc::{Finished, repo_root};

use crate::bare_machine::Machine;

/// Has its toolchains in `~/toolchains`, and downloads them from `~/server`.
const RUSTUP: &str = r#"
case "$1 $2" in
  'toolchain list') ls ~/toolchains ;;
  'which --toolchain') echo ~/toolchains/$3/bin/rustc ;;
  'which rustc') echo ~/toolchains/$RUSTUP_TOOLCHAIN/bin/rustc ;;
  'toolchain install') echo rustup $1 $2 $3 >> ~/calls; cp -r ~/server/$3 ~/toolchains ;;
  *) echo rustup $* >> ~/calls ;;
esac"#;
const INSTALL_RUST: &str = "rustup toolchain install 1.100\n";
const OLD_RUST: [(&str, &str); 2] = [("cargo", ""), ("rustc", "echo rustc 1.85.0")];

/// Returns a machine with a C compiler, whose checkout requires Rust 1.100.
fn make_machine(programs: &[(&str, &str)]) -> Machine {
    let machine = Machine::new(programs);
    machine.tools(&["chmod", "cp", "ls", "realpath", "sh"]);
    machine.program("cc", "");
    machine.program("server/rustup", RUSTUP);
    add_toolchain(&machine, "server/1.100", "1.100.1");
    fs::create_dir(machine.file("toolchains")).unwrap();
    fs::write(machine.file("checkout/Cargo.toml"), "rust-version = \"1.100\"\n").unwrap();
    machine
}

fn add_toolchain(machine: &Machine, folder: &str, version: &str) {
    let sysroot = "[ \"$2\" != sysroot ] || { echo ${0%/bin/rustc}; exit; }";
    machine.program(&format!("{folder}/bin/rustc"), &format!("{sysroot}; echo rustc {version}"));
    machine.program(&format!("{folder}/bin/cargo"), "");
}

/// Runs commands after `setup.sh`. Returns their result, and the calls that the stand-ins have recorded.
fn call(machine: &Machine, commands: &str) -> (Finished, String) {
    let script =
        format!("set -euo pipefail; root=~/checkout; . $root/scripts/setup.sh; {commands}");
    machine.program("checkout/scripts/call", &script);
    fs::write(machine.file("calls"), "").unwrap();

    let finished = machine.run("call", &[("repository", repo_root().to_str().unwrap())]);
    (finished, fs::read_to_string(machine.file("calls")).unwrap())
}

#[track_caller]
fn assert_calls(machine: &Machine, commands: &str, output: &str, calls: &str) {
    let (finished, recorded) = call(machine, commands);
    assert_eq!(recorded, calls, "{finished:?}");
    assert_eq!(finished.success(), output);
}

#[track_caller]
fn assert_fails(machine: &Machine, commands: &str, reason: &str) {
    let (finished, _) = call(machine, commands);
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    assert!(finished.stderr.contains(reason), "{finished:?}");
}

#[test]
fn old_rust_outside_the_path_does_not_hide_a_new_one() {
    let machine = make_machine(&[("cargo", ""), ("rustc", "echo rustc 1.100.0")]);
    add_toolchain(&machine, ".cargo", "1.85.0");
    assert_calls(&machine, "need_rust; rust_version", "1.100.0\n", "");
}

#[test]
fn old_rust_stays_the_default_and_the_new_one_is_downloaded_once() {
    let machine = make_machine(&OLD_RUST);
    machine.program("rustup", RUSTUP);
    add_toolchain(&machine, "toolchains/stable", "1.99.0");
    add_toolchain(&machine, "toolchains/nightly", "1.102.0-nightly");

    let commands = "need_rust; rust_version; echo $RUSTUP_TOOLCHAIN";
    assert_calls(&machine, commands, "1.100.1\n1.100\n", INSTALL_RUST);
    assert_calls(&machine, commands, "1.100.1\n1.100\n", "");
}

#[test]
fn newer_rust_needs_no_download() {
    let machine = make_machine(&OLD_RUST);
    machine.program("rustup", RUSTUP);
    add_toolchain(&machine, "toolchains/stable", "1.101.0");
    assert_calls(&machine, "need_rust; rust_version", "1.101.0\n", "");

    machine.program("rustc", "echo rustc 1.102.0");
    assert_calls(&machine, "need_rust; rust_version", "1.102.0\n", "");
}

#[test]
fn failed_download_of_rust_ends_the_script() {
    let machine = make_machine(&[("curl", "exit 6")]);
    assert_fails(&machine, "need_rust", "rustup could not be installed");

    machine.program("rustup", "exit 1");
    assert_fails(&machine, "need_rust", "Rust 1.100 could not be installed");
}

#[test]
fn package_of_rustup_is_installed_only_where_it_replaces_no_compiler() {
    let sudo = ("sudo", "[ $1 = -n ] || exec \"$@\"");
    let apt = "[ $1 != install ] || { echo apt-get $* >> ~/calls; cp ~/server/rustup ~; }; [ $1 != download ]";
    let installer = "echo 'echo installer $* >> ~/calls; mkdir -p ~/.cargo/bin; cp ~/server/rustup ~/.cargo/bin'";
    let debian =
        [sudo, ("apt-cache", "echo Package: rustup"), ("apt-get", apt), ("curl", installer)];

    let package = "apt-get install -y -q --no-remove --no-install-recommends rustup\n";
    let for_user = "installer -y --quiet --no-modify-path --default-toolchain none\n";
    for (programs, installation) in [
        (debian.to_vec(), package),
        ([&debian[..], &OLD_RUST].concat(), for_user),
        (debian[1..].to_vec(), for_user),
    ] {
        let calls = format!("{installation}{INSTALL_RUST}");
        assert_calls(&make_machine(&programs), "need_rust; rust_version", "1.100.1\n", &calls);
    }
}

#[test]
fn library_for_a_pi_comes_from_rustup_also_if_the_compiler_does_not() {
    let machine = make_machine(&[("cargo", ""), ("rustc", "echo rustc 1.100.0")]);
    machine.program("rustup", RUSTUP);

    let commands = ". $repository/scripts/package/toolchain.sh; name_machine arm64; need_std";
    let calls = format!("{INSTALL_RUST}rustup target add aarch64-unknown-linux-gnu\n");
    assert_calls(&machine, commands, "", &calls);
}

#[test]
fn old_python_fetches_uv_and_uv_fetches_python_once() {
    let old_python = r#"
        [ $1 = -m ] || exit 1
        [ $3 = install ] || exit 0
        echo pip install "${*: -1}" >> ~/calls
        mkdir -p "${*: -2:1}" && cp -rT ~/server/uv "${*: -2:1}""#;
    let uv = r#"
        [ $1 != --version ] || { echo uv 9.0.0; exit; }
        echo uv $1 $2 $3 $6 >> ~/calls
        mkdir -p $5/cpython-3.15.1 && cp -rT ~/server/python $5/cpython-3.15.1"#;
    let machine = make_machine(&[("python3", old_python), ("uv", "echo uv 0.5.0")]);
    assert_fails(&machine, "need_python", "Python 3.15 could not be installed");

    machine.program("server/uv/bin/uv", uv);
    machine.program("server/python/bin/python3", "[ $1 = -c ] || echo Python 3.15.1");
    let calls = "pip install uv>=0.14\nuv python install --no-bin 3.15\n";
    assert_calls(&machine, "need_python; python3 -V", "Python 3.15.1\n", calls);
    assert_calls(&machine, "need_python; python3 -V", "Python 3.15.1\n", "");
}

#[test]
fn old_go_fetches_the_new_one_once() {
    let old_go = r#"
        case $2 in
          GOVERSION) echo go1.19.8 ;;
          GOHOSTARCH) echo arm64 ;;
          GOMODCACHE) echo ~/modules ;;
          download) echo go $1 $2 >> ~/calls; mkdir -p ~/modules/$3 && cp -rT ~/server/go ~/modules/$3 ;;
        esac"#;
    let machine = make_machine(&[("go", old_go)]);
    machine.program("server/go/bin/go", "echo go1.27.5");
    machine.program("server/go/pkg/tool/compile", "");

    assert_calls(&machine, "need_go; go version", "go1.27.5\n", "go mod download\n");
    assert_calls(&machine, "need_go; go version", "go1.27.5\n", "");
}
