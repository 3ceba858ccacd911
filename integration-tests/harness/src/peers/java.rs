//! The Java machine: runs classes of a peer, compiles and runs small Java programs against it.
#![allow(clippy::disallowed_methods, reason = "starts real processes, compiles into target/")]

use std::ffi::OsStr;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use super::maven::{cache, class_path, lock};
use crate::proc::{Finished, defer_to_extended_run, repo_root, run};

/// Proof that a JDK and Maven are here.
#[derive(Debug, Clone, Copy)]
pub struct Java(());

/// Finds the JDK and Maven, or names what is missing. They are not started for that: each takes half a second, and
/// most tests ask.
pub fn java() -> Result<Java, String> {
    defer_to_extended_run("it needs a JVM");

    let path = std::env::var_os("PATH").unwrap_or_default();
    for program in ["java", "javac", "mvn"] {
        if !std::env::split_paths(&path).any(|dir| dir.join(program).is_file()) {
            return Err(format!("no {program} here (apt-get install default-jdk-headless maven)"));
        }
    }
    Ok(Java(()))
}

/// For Java machines that live for seconds.
pub(super) const BRIEF: [&str; 6] = [
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-Xshare:auto",
    // Releases of Apache's are sound: a tenth of a start's work less.
    "-XX:+UnlockDiagnosticVMOptions",
    "-XX:-BytecodeVerificationRemote",
    // no file in the folder for temporary files, which one that is killed leaves there
    "-XX:-UsePerfData",
];

/// The beginnings of the names of peers that call `Subject.getSubject`. That method always fails since Java 24.
const OLD_PEERS: [&str; 8] = [
    "hdfs-",
    "spark-",
    "kafka-0.",
    "kafka-2.",
    "kafka-3.3.",
    "kafka-clients-0.",
    "kafka-clients-1.",
    "kafka-streams-2.",
];

/// The programs of Debian's `default-jdk-headless`, which is Java 17 in Debian 12 and Java 21 in Debian 13.
const DEBIANS_JDK: &str = "/usr/lib/jvm/default-java/bin";

/// Returns a program of the JDK for this peer. That is the JDK in `PATH`, unless the peer needs an older one.
fn jdk_program(peer: &str, name: &str) -> PathBuf {
    let is_old = OLD_PEERS.iter().any(|start| peer.starts_with(start));
    let debians = Path::new(DEBIANS_JDK).join(name);
    if is_old && debians.is_file() { debians } else { name.into() }
}

/// Passes [`BRIEF`] to the Java machine of one of the JDK's tools.
pub(super) fn jdk_tool(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.args(BRIEF.map(|option| format!("-J{option}")));
    command
}

/// An option of a Java machine that is measured: it gets nothing that hurries its start.
pub const MEASURED: &str = "-XX:TieredStopAtLevel=4";

/// Shows [`Process`](crate::proc::Process) that this Java machine has a file to write at its end.
pub(crate) const KEEP_CLASSES: &str = "-XX:ArchiveClassesAtExit=";

/// Classes as they were loaded, kept by the first that ends in order and mapped by all later ones (JEP 350):
/// half of the work of a start.
fn shared_classes(archive: &Path, class_path: &str) -> String {
    let age = modified(archive);
    let mut head = [0; 4];
    // It is written last.
    let whole = File::open(archive).and_then(|mut file| file.read_exact(&mut head));
    let whole = whole.is_ok() && head != [0; 4];
    if whole && class_path.split(':').all(|jar| modified(Path::new(jar)) <= age) {
        format!("-XX:SharedArchiveFile={}", archive.display())
    } else {
        format!("{KEEP_CLASSES}{}", archive.display())
    }
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

/// A folder of a class path as a jar: a Java machine keeps no classes when there is a folder.
fn pack(folder: &Path, jar: &Path) {
    let mut pack = jdk_tool("jar");
    pack.arg("cf").arg(jar).arg("-C").arg(folder).arg(".");
    run(pack, b"").success();
}

/// Logging configuration of Apache's programs.
fn logging() -> String {
    let folder = repo_root().join("integration-tests/peers/conf");
    let jar = cache("conf").join("conf.jar");
    let _held = lock("conf");
    let files = std::fs::read_dir(&folder).expect("a folder of ours");
    let packed = modified(&jar);
    if files.flatten().any(|file| modified(&file.path()) > packed) {
        pack(&folder, &jar);
    }
    jar.display().to_string()
}

impl Java {
    /// The class path of the peer, by Maven on first use. What Maven cannot fetch fails the test.
    #[track_caller]
    pub fn class_path(self, peer: &str) -> String {
        let jars = class_path(peer).unwrap_or_else(|e| panic!("{e}"));
        format!("{}:{jars}", logging())
    }

    /// A `java` command up to and including the main class. `options` go to the Java machine.
    #[track_caller]
    pub fn command(self, peer: &str, options: &[&str], main: &str) -> Command {
        self.command_on(peer, &self.class_path(peer), options, main)
    }

    fn command_on(self, peer: &str, class_path: &str, options: &[&str], main: &str) -> Command {
        let mut command = Command::new(jdk_program(peer, "java"));
        let mut brief: Vec<String> = Vec::new();
        if !options.contains(&MEASURED) {
            brief.extend(BRIEF.map(str::to_owned));
            // An agent changes classes.
            if !options.iter().any(|option| option.starts_with("-javaagent")) {
                let archive = cache(peer).join(format!("{main}.jsa"));
                brief.push(shared_classes(&archive, class_path));
                // that some cannot be kept
                brief.push("-Xlog:disable".to_owned());
            }
        }
        command
            .args([
                // what `options` names again wins
                "-Xmx256m",
                "-Dpeer.log=WARN",
                "-Djava.awt.headless=true",
                "-Djava.net.preferIPv4Stack=true",
                // Java 25 otherwise prints warnings about the codecs and about Netty.
                "--enable-native-access=ALL-UNNAMED",
                "-Dsun.misc.unsafe.memory.access=allow",
            ])
            .args(brief)
            .args(options)
            .args(["-cp", class_path, main])
            // Java writes `?` for characters that a locale such as POSIX does not have
            .env("LC_ALL", "C.UTF-8")
            .env_remove("JAVA_TOOL_OPTIONS")
            .env_remove("JDK_JAVA_OPTIONS");
        command
    }

    /// Runs a main class of the peer to its end.
    #[track_caller]
    pub fn tool(self, peer: &str, main: &str, args: &[&str], stdin: &str) -> Finished {
        let mut command = self.command(peer, &[], main);
        command.args(args);
        run(command, stdin.as_bytes())
    }

    /// Compiles `source` (one file, class name = file name, no package) against the peer and gives
    /// the command that runs it.
    #[track_caller]
    pub fn program(self, peer: &str, source: &Path) -> Command {
        self.program_with(peer, &[], source)
    }

    /// Returns a program's command with options for the Java machine.
    #[track_caller]
    pub fn program_with(self, peer: &str, options: &[&str], source: &Path) -> Command {
        let class_path = self.class_path(peer);
        let main = source.file_stem().and_then(|stem| stem.to_str()).expect("a .java file");
        let classes = cache(peer).join("classes").join(main);
        let text = std::fs::read_to_string(source).expect("a .java file");
        let wanted = format!("{class_path}\n{text}");
        let (compiled, jar) = (classes.with_extension("compiled"), classes.with_extension("jar"));
        {
            let _held = lock(peer);
            // Once: another test's Java machine may be reading the classes.
            if std::fs::read_to_string(&compiled).ok().as_ref() != Some(&wanted) {
                std::fs::create_dir_all(&classes).expect("target/ can be written");
                let mut javac = jdk_tool(jdk_program(peer, "javac"));
                javac
                    .args(["-nowarn", "-Xlint:none", "-proc:none"])
                    .args(["-cp", &class_path, "-d"])
                    .arg(&classes)
                    .arg(source);
                run(javac, b"").success();
                pack(&classes, &jar);
                std::fs::write(&compiled, wanted).expect("target/ can be written");
            }
        }
        let class_path = format!("{}:{class_path}", jar.display());
        self.command_on(peer, &class_path, options, main)
    }
}
