//! The version, manual page and completion of each installed script.

use std::fs;
use std::process::Command;

use harness::proc::{binary, repo_root, run};
use proto_runtime::version;

use super::installed::{Installed, names};

#[test]
fn every_script_prints_the_version_with_the_commit() {
    let at = Installed::new("");
    for folder in ["zookeeper/bin", "kafka/bin"] {
        let is_command = |name: &String| name.ends_with(".sh") && !name.ends_with("nv.sh");
        for script in names(&at.path(folder)).into_iter().filter(is_command) {
            let mut command = Command::new(at.path(folder).join(&script));
            command.arg("--version");
            let finished = run(command, b"");
            let text = format!("{}{}", finished.stdout, finished.stderr);
            assert!(finished.status.success(), "{script}: {text}");
            // The programs under test may be of another commit than this test.
            let (number, _) = version::line().split_once('(').unwrap();
            let (_, rest) = text.split_once(&format!(" {number}(")).expect(&script);
            assert!(rest.contains("commit"), "{script}: {text}");
        }
    }
}

#[test]
fn pages_and_completions_are_linked_under_each_name() {
    let dir = tempfile::tempdir().unwrap();
    let links = dir.path().join("links");
    let foreign = links.join("man/man1/zkCli.sh.1");
    fs::create_dir_all(foreign.parent().unwrap()).unwrap();
    fs::write(&foreign, "of other software").unwrap();
    let mut install = Command::new(repo_root().join("scripts/install.sh"));
    install.arg("--prefix").arg(dir.path());
    install.arg("--binaries").args(binary("zk-server").parent());
    install.arg("--links").arg(&links);
    run(install, b"").success();
    assert_eq!(fs::read_to_string(foreign).unwrap(), "of other software");
    for (file, text) in [
        ("man/man1/kafka-topics.1", r"\-\-replication\-factor"),
        ("man/man1/zkBackup.sh.1", r"\-\-restore"),
        ("zsh/site-functions/_kafka-topics.sh", "--replication-factor"),
    ] {
        let found = fs::read_to_string(links.join(file)).unwrap();
        assert!(found.contains(text), "{file}: {found}");
    }
    for (script, word, offered) in [
        ("kafka-topics", "--bootstrap-s", "--bootstrap-server\n"),
        ("zkServer.sh", "sta", "start start-foreground status\n"),
        ("zkCli.sh", "-s", "-server\n"),
    ] {
        let complete = r#". "$1"; [[ $(complete -p "$2") =~ -F\ ([^ ]+) ]]; COMP_WORDS=("$2" "$3") COMP_CWORD=1
            "${BASH_REMATCH[1]}" "$2" "$3" "$2"; echo "${COMPREPLY[*]}""#;
        let file = links.join("bash-completion/completions").join(script);
        let mut bash = Command::new("bash");
        bash.args(["-c", complete, "-"]).arg(file).args([script, word]);
        assert_eq!(run(bash, b"").stdout, offered, "{script}");
    }
}
