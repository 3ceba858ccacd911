//! The checks that `release.sh` makes before it builds, and what each script asks of cargo. `scripts/test.sh packages` runs the
//! build itself.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use harness::proc::{Finished, repo_root, run};

/// A repository with `release.sh`, in which stand-ins replace the build, Python and the linter.
struct Checkout(tempfile::TempDir);

impl Checkout {
    fn new(version: &str) -> Self {
        let checkout = Self(tempfile::tempdir().unwrap());
        for script in ["scripts/release.sh", "scripts/setup.sh", "scripts/package/toolchain.sh"] {
            checkout.write(script, &fs::read_to_string(repo_root().join(script)).unwrap());
        }
        checkout
            .write("Cargo.toml", &format!("version = \"{version}\"\nrust-version = \"1.100\"\n"));
        checkout.write(".gitignore", "/target\n");

        let files = "zookeeper-kafka_armhf.{deb,tar.gz} {zk-server,broker}_armhf.oci.tar";
        checkout.write(
            "scripts/package.sh",
            &format!("#!/bin/bash\ncd \"$PACKAGE_DIR\" && touch {files}"),
        );
        checkout.write(".cargo/bin/python3", "#!/bin/sh");
        checkout.write(".cargo/bin/rustc", "#!/bin/sh\necho rustc 1.100.0");
        checkout.write(".cargo/bin/cargo-deny", "#!/bin/bash\n[[ \" $* \" != *\" $FAILING \"* ]]");

        checkout
            .shell("git init && git config user.name test && git config user.email test@localhost")
            .success();
        checkout.shell("git add . && git commit -m First").success();
        checkout
    }

    /// Adds the real scripts that build, and a cargo that records its builds and ends them with `$STATUS`.
    fn with_recording_cargo() -> Self {
        let checkout = Self::new("1.10.0");
        let scripts = "package.sh package/{apt,image}.sh deploy/packages.sh kafka-{env,backup}.sh zk{Env,Backup}.sh";
        let copy =
            format!("cd '{}/scripts' && cp --parents {scripts} ~/scripts", repo_root().display());
        checkout.shell(&copy).success();
        checkout
            .shell("echo 'need_toolchain() { need_rust; }' >> scripts/package/toolchain.sh")
            .success();

        let cargo = r#"#!/bin/bash
            [ "$1" != tree ] || printf '%s v1\n' proto bytes proto
            [ "$1" = build ] || exit 0
            echo "$*" > ~/build
            echo '   Compiling proto v1' >&2
            exit "${STATUS:-101}""#;
        checkout.write(".cargo/bin/cargo", cargo);
        checkout
    }

    /// Runs a command. Returns its result, and the arguments of its build.
    fn record_build(&self, line: &str) -> (Finished, String) {
        let finished = self.shell(&format!("rm -f build; PATH=~/.cargo/bin:$PATH; {line}"));
        let build = fs::read_to_string(self.0.path().join("build")).unwrap_or_default();
        (finished, build)
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn shell(&self, line: &str) -> Finished {
        let mut shell = Command::new("bash");
        shell.args(["-c", line]).current_dir(self.0.path()).env("HOME", self.0.path());
        shell.env_remove("CARGO_HOME");
        run(shell, b"")
    }

    #[track_caller]
    fn assert_refuses(&self, line: &str, reason: &str) {
        let finished = self.shell(line);
        assert_eq!(finished.status.code(), Some(1), "{finished:?}");
        assert!(finished.stderr.contains(reason), "{finished:?}");
        assert!(!finished.stdout.contains("SHA256SUMS"), "{finished:?}");
    }
}

#[test]
fn version_is_released_from_only_one_commit() {
    Checkout::new("1.1.0").assert_refuses("scripts/release.sh armhf", "released before");

    let checkout = Checkout::new("1.10.0");
    checkout.shell("git tag -a -m Release v1.10.0 && scripts/release.sh armhf").success();

    checkout.shell("echo >> Cargo.toml").success();
    checkout.assert_refuses("scripts/release.sh --allow-dirty armhf", "released before");

    checkout.shell("git commit -a -m Second").success();
    checkout.assert_refuses("scripts/release.sh armhf", "released before");
    checkout.shell("scripts/release.sh --trial armhf").success();
}

#[test]
fn tag_has_to_name_the_version() {
    let checkout = Checkout::new("1.2.0");
    checkout.assert_refuses("git tag v1.3.0 && scripts/release.sh armhf", "has the tag v1.3.0");
}

#[test]
fn advisory_ends_a_release_and_a_missing_database_is_reported() {
    let checkout = Checkout::new("1.2.0");
    checkout.assert_refuses("FAILING=check scripts/release.sh armhf", "advisories has failed");

    let offline = checkout.shell("FAILING=fetch scripts/release.sh armhf");
    assert!(offline.stderr.contains("were not checked"), "{offline:?}");
    assert!(offline.success().contains("SHA256SUMS"));
}

#[test]
fn only_a_release_or_a_variable_chooses_the_slow_profile() {
    let checkout = Checkout::with_recording_cargo();
    for (line, profile) in [
        ("scripts/package.sh arm64", "release"),
        ("scripts/package.sh image arm64", "release"),
        ("PACKAGE_PROFILE=packaged scripts/package.sh arm64", "packaged"),
        ("scripts/release.sh --allow-dirty arm64", "packaged"),
        ("PACKAGE_PROFILE=quickstart scripts/release.sh --allow-dirty arm64", "quickstart"),
    ] {
        let (finished, build) = checkout.record_build(line);

        assert!(
            build.starts_with(&format!("build --profile {profile} ")),
            "{line}: {build} {finished:?}"
        );
        assert!(finished.stderr.contains("1 of 2: proto"), "{finished:?}");
        assert_eq!(finished.status.code(), Some(101), "a failed build ends {line}");
    }

    let dockerfile = fs::read_to_string(repo_root().join("Dockerfile")).unwrap();
    assert!(dockerfile.contains("\nARG PROFILE=release\n"));
}

#[test]
fn backup_builds_only_the_tools_and_prefers_them_to_outdated_ones() {
    let checkout = Checkout::with_recording_cargo();
    for program in ["kafka-tools", "zk-server"] {
        checkout.write(&format!("target/release/{program}"), "#!/bin/sh\necho outdated");
        checkout.write(&format!("target/quickstart/{program}"), "#!/bin/sh\necho --list-runs");
    }

    let (finished, build) = checkout.record_build(
        "export STATUS=0; root=~ work=~/work; heading() { :; }; fail() { exit 1; }
        . scripts/deploy/packages.sh && find_local_tools && $tools_of_kafka/kafka-backup.sh",
    );

    assert_eq!(build, "build --profile quickstart --locked --bins -p zk-server -p kafka-tools\n");
    assert!(finished.stdout.ends_with("--list-runs\n"), "{finished:?}");
}
