//! The commands of docs/reference/install.md, as the page has them, on a machine of namespaces.

use harness::machine::Machine;
use harness::netns::{Net, unavailable};
use harness::proc::{install, repo_root, run, skipped, target_dir};

use crate::healthy::{assert_no_finding, assert_no_warning};

/// Returns the indented lines of a chapter.
fn commands<'a>(page: &'a str, heading: &str) -> Vec<&'a str> {
    let chapter = page.split("\n## ").find(|part| part.starts_with(heading));
    let lines = chapter.expect(heading).lines();
    lines.filter_map(|line| line.strip_prefix("    ")).collect()
}

#[test]
fn one_machine_of_the_manual_has_no_finding_and_no_warning() {
    if let Some(why) = unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let [opt, hosts, log] = ["opt", "hosts", "pi.log"].map(|name| dir.path().join(name));
    std::fs::create_dir(&opt).unwrap();
    install(&opt);
    // The machine has this installation in /opt.
    for file in ["zookeeper/conf/zoo_sample.cfg", "kafka/config/server.properties"] {
        let text = std::fs::read_to_string(opt.join(file)).unwrap();
        std::fs::write(opt.join(file), text.replace(opt.to_str().unwrap(), "/opt")).unwrap();
    }
    std::fs::write(&hosts, "127.0.0.1 localhost\n127.0.1.1 pi\n").unwrap();
    let net = Net::new(1).unwrap();
    let mounts = [(opt.as_path(), "/opt"), (hosts.as_path(), "/etc/hosts")];
    let machine = Machine::boot(&net, 1, "pi", &mounts, &log);
    let shell = |line: &str| {
        let line = format!("PATH=$PATH:/opt/zookeeper/bin:/opt/kafka/bin; {line}");
        run(machine.shell(&line), b"")
    };

    let page = std::fs::read_to_string(repo_root().join("docs/reference/install.md")).unwrap();
    let lines = ["From source", "Send a record"].map(|heading| commands(&page, heading)).concat();
    let mut output = String::new();
    for line in lines.iter().filter(|line| !line.contains("install.sh")) {
        output = shell(line).success();
    }
    assert_eq!(output, "hello\n");
    assert_no_finding(&shell("zkDoctor.sh --json"));
    for logs in ["zookeeper/logs", "kafka/logs"] {
        assert_no_warning(&opt.join(logs));
    }
}
