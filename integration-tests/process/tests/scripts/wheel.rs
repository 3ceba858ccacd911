//! The Python package of `scripts/python`, which pip or uv installs into an empty environment outside the checkout.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::peers::{CONFLUENT_KAFKA, python};
use harness::proc::{binary, repo_root, run, skipped};
use tempfile::TempDir;

use crate::packages::run_slow;

const PAGE: &str = "docs/reference/testing.md";
const TOOLS: [&str; 5] =
    ["gevent==26.9.0", "kazoo==2.11.0", CONFLUENT_KAFKA, "pytest==9.2.0", "pytest-xdist==3.9.0"];
const UV: &str = "uv==0.14.1";

/// The parts of a clone that the build of a wheel reads.
const SOURCES: [&str; 13] = [
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE",
    "broker",
    "conf",
    "integration-tests/bench",
    "integration-tests/harness",
    "integration-tests/internals",
    "integration-tests/process",
    "integration-tests/sim",
    "proto",
    "scripts",
    "zk-server",
];

/// A virtual environment without packages.
struct Environment {
    dir: TempDir,
    /// the folder with pip and [`TOOLS`], which is downloaded only once
    tools: PathBuf,
}

impl Environment {
    fn create() -> Result<Self, String> {
        let python = python("pytest", &TOOLS)?;
        let mut find = Command::new(&python);
        find.args(["-c", "import sysconfig; print(sysconfig.get_path('purelib'))"]);
        let tools = run(find, b"").success().trim_end().into();

        let dir = tempfile::tempdir().unwrap();
        let mut create = Command::new(&python);
        create.args(["-m", "venv", "--without-pip"]).arg(dir.path().join("venv"));
        run(create, b"").success();
        Ok(Self { dir, tools })
    }

    fn command(&self, program: &str) -> Command {
        let bin = self.dir.path().join("venv/bin");
        let mut command = Command::new(bin.join(program));
        command.env("PATH", format!("{}:{}", bin.display(), std::env::var("PATH").unwrap()));
        command.current_dir(&self.dir);
        command
    }

    fn tool(&self, module: &str) -> Command {
        let mut command = self.command("python");
        command.args(["-m", module]).env("PYTHONPATH", &self.tools);
        command
    }

    fn pip_install(&self, source: impl AsRef<OsStr>) -> Command {
        let mut pip = self.tool("pip");
        pip.args(["install", "--no-index", "--no-cache-dir"]).arg(source);
        pip
    }

    fn run_pytest(&self, tests: &Path, options: &[&str]) -> String {
        let mut pytest = self.tool("pytest");
        pytest.args(["-p", "no:cacheprovider", "--basetemp=tmp"]).args(options).arg(tests);
        run_slow(pytest)
    }
}

fn read_example() -> String {
    let page = fs::read_to_string(repo_root().join(PAGE)).unwrap();
    let (_, rest) = page.split_once("```python\n").unwrap();
    rest.split_once("```").unwrap().0.to_owned()
}

#[test]
fn installed_wheel_passes_the_example_of_the_manual_and_its_own_tests() {
    let environment = match Environment::create() {
        Ok(environment) => environment,
        Err(why) => return skipped(&why),
    };

    let mut pack = Command::new(repo_root().join("scripts/package.sh"));
    pack.arg("wheel").env("PACKAGE_DIR", environment.dir.path());
    pack.env("PACKAGE_BINARIES", binary("zk-server").parent().unwrap());
    let wheel = run_slow(pack);
    assert!(wheel.contains("-py3-none-manylinux_2_28_"), "{wheel}");
    run_slow(environment.pip_install(wheel.trim_end()));

    let example = environment.dir.path().join("test_orders.py");
    fs::write(&example, read_example()).unwrap();
    assert!(environment.run_pytest(&example, &[]).contains("1 passed"));

    let own_tests = repo_root().join("scripts/python/tests");
    let report = environment.run_pytest(&own_tests, &["--numprocesses=2", "-Werror"]);
    assert!(report.contains("2 workers"), "{report}");
}

#[test]
fn pip_builds_a_wheel_for_this_machine_or_asks_for_rust() {
    let environment = match Environment::create() {
        Ok(environment) => environment,
        Err(why) => return skipped(&why),
    };
    let sources = repo_root().join("scripts/python");

    let mut resolve = environment.pip_install(&sources);
    resolve.arg("--dry-run").env("PATH", environment.dir.path());
    assert!(run(resolve, b"").success().contains("Would install zookeeper-kafka-"));

    let mut without_rust = environment.pip_install(&sources);
    without_rust.env("PATH", environment.dir.path());
    let refused = run(without_rust, b"");
    assert!(refused.stderr.contains("The build needs Rust"), "{refused:?}");

    let mut with_rust = environment.pip_install(&sources);
    with_rust.env("PACKAGE_BINARIES", binary("zk-server").parent().unwrap());
    let output = run_slow(with_rust);
    assert!(output.contains("-py3-none-linux_"), "{output}");

    let mut version = environment.command("zkServer.sh");
    version.arg("version");
    assert!(run(version, b"").success().starts_with("Apache ZooKeeper"));
}

/// uv makes a folder inside a project a member of its workspace, and installs it as editable.
#[test]
fn uv_adds_a_clone_inside_the_project_and_starts_a_broker() {
    let python = match python("uv", &[UV]) {
        Ok(python) => python,
        Err(why) => return skipped(&why),
    };
    let dir = tempfile::tempdir().unwrap();
    let project = "[project]\nname = \"app\"\nversion = \"1\"\nrequires-python = \">=3.15\"\n";
    fs::write(dir.path().join("pyproject.toml"), project).unwrap();

    let clone = dir.path().join("vendor");
    fs::create_dir(&clone).unwrap();
    let mut copy = Command::new("cp");
    copy.current_dir(repo_root()).args(["-r", "--parents"]).args(SOURCES).arg(&clone);
    run(copy, b"").success();

    let run_uv = |arguments: &[&str]| {
        let mut uv = Command::new(python.with_file_name("uv"));
        uv.current_dir(&dir).args(["--offline", "--cache-dir=cache"]).args(arguments);
        uv.env("UV_PYTHON", &python).env("PACKAGE_BINARIES", binary("zk-server").parent().unwrap());
        run_slow(uv)
    };
    run_uv(&["add", "--dev", "./vendor/scripts/python"]);
    let lock = fs::read_to_string(dir.path().join("uv.lock")).unwrap();
    assert!(lock.contains("editable = \"vendor/scripts/python\""), "{lock}");

    let start =
        "from zookeeper_kafka import Broker\nwith Broker() as broker: print(broker.address)";
    assert!(run_uv(&["run", "python", "-c", start]).starts_with("127.0.0.1:"));
}

#[test]
fn versions_of_cargo_get_the_spelling_of_python() {
    let mut convert = Command::new("python3");
    convert.current_dir(repo_root().join("scripts/python")).arg("-Bc");
    convert
        .arg("import sys, build_wheel; print(*map(build_wheel.to_python_version, sys.argv[1:]))");
    convert.args(["1.3.0", "1.3.0-rc.1", "1.3.0-beta2", "1.3.0-dev", "1.3.0+lab-1"]);

    assert_eq!(run(convert, b"").success(), "1.3.0 1.3.0rc1 1.3.0b2 1.3.0.dev0 1.3.0+lab.1\n");
}
