//! An installation of Apache's ZooKeeper as its release lays it out: `bin`, `conf`, `lib`.
#![allow(clippy::disallowed_methods, reason = "unpacks and links files, starts jar")]

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use super::Java;
use super::java::{BRIEF, jdk_tool};
use super::maven::class_path;
use crate::proc::run;

impl Java {
    /// Makes the folder `to` one of that version (`3.9.5`), with the scripts of its source release.
    #[track_caller]
    pub fn install_zookeeper(self, version: &str, to: &Path) {
        let fetched = |peer: &str| class_path(peer).unwrap_or_else(|e| panic!("{e}"));
        let sources = fetched(&format!("zookeeper-source-{version}"));
        let jars = fetched(&format!("zookeeper-{version}"));
        std::fs::create_dir_all(to.join("lib")).expect("a folder of the test");
        let top = format!("parent-{version}");
        let mut unpack = jdk_tool("jar");
        unpack.current_dir(to).args(["xf", &sources]);
        unpack.args(["bin", "conf"].map(|folder| format!("{top}/{folder}")));
        run(unpack, b"").success();
        for folder in ["bin", "conf"] {
            std::fs::rename(to.join(&top).join(folder), to.join(folder)).expect("it was unpacked");
        }
        std::fs::remove_dir(to.join(top)).expect("nothing else was unpacked");
        for script in std::fs::read_dir(to.join("bin")).expect("scripts") {
            let script = script.expect("a script").path();
            let runs = std::fs::Permissions::from_mode(0o755);
            std::fs::set_permissions(script, runs).expect("our own file");
        }
        for jar in jars.split(':').map(Path::new) {
            let name = jar.file_name().expect("a jar");
            symlink(jar, to.join("lib").join(name)).expect("a folder of the test");
        }
        // All scripts read it.
        let options = format!("JVMFLAGS=\"{} $JVMFLAGS\"\n", BRIEF.join(" "));
        std::fs::write(to.join("conf/java.env"), options).expect("a folder of the test");
    }
}
