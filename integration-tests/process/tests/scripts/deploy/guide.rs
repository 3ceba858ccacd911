//! The commands of `docs/guide/`, as the pages print them, in the order of the README.
//!
//! Each indented block of a page runs in a shell on the user's PC, in a clone, and must succeed. A comment before the block can
//! have directions, as in `<!-- test: slow; prints hello -->`. `Block::direct` lists them.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use harness::peers::python;
use harness::proc::{Process, binary, repo_root, skipped, wait_until};
use harness::zk::http_get;

use super::pis::{ALL_NAMES, Pis, shell};

/// Something that the reader does by hand before a block.
enum Preparation {
    NewCard(usize),
    FourthMachine,
    LostKeys,
}

#[derive(Default)]
struct Block {
    page: String,
    commands: String,
    preparations: Vec<Preparation>,
    expected_texts: Vec<String>,
    /// The command keeps running, and serves a web page on this port.
    port: Option<u16>,
    is_left_out: bool,
    is_slow: bool,
    /// The doctor's exit code 1 is a success too.
    may_warn: bool,
}

impl Block {
    fn direct(&mut self, direction: &str) {
        if let Some(text) = direction.strip_prefix("prints ") {
            self.expected_texts.push(text.to_owned());
        } else if let Some(port) = direction.strip_prefix("serves port ") {
            self.port = Some(port.parse().unwrap());
        } else if let Some(names) = direction.strip_prefix("new card in ") {
            for name in names.split(' ') {
                let machine = ALL_NAMES.iter().position(|known| *known == name).unwrap();
                self.preparations.push(Preparation::NewCard(machine));
            }
        } else if direction.starts_with("not run, because ") {
            self.is_left_out = true;
        } else {
            match direction {
                "fourth machine" => self.preparations.push(Preparation::FourthMachine),
                "keys are lost" => self.preparations.push(Preparation::LostKeys),
                "slow" => self.is_slow = true,
                "may warn" => self.may_warn = true,
                _ => panic!("{}: unknown direction \"{direction}\"", self.page),
            }
        }
    }
}

fn read_blocks(page: &str) -> Vec<Block> {
    let text = fs::read_to_string(repo_root().join(page)).unwrap();
    let mut blocks = Vec::new();
    let mut previous = "";
    for paragraph in text.split("\n\n") {
        if paragraph.starts_with("    ") {
            let commands = paragraph.to_owned();
            let mut block = Block { page: page.to_owned(), commands, ..Block::default() };
            if let Some(comment) = previous.strip_prefix("<!-- test: ") {
                for direction in comment.trim_end_matches(" -->").split("; ") {
                    block.direct(direction);
                }
            }
            blocks.push(block);
        }
        previous = paragraph;
    }

    assert!(!blocks.is_empty(), "{page} has no commands");
    blocks
}

/// Returns the pages that the README numbers, as in `| 1. [Start](docs/guide/start.md) |`.
fn guide_pages() -> Vec<String> {
    let readme = fs::read_to_string(repo_root().join("README.md")).unwrap();
    let mut pages = Vec::new();
    for line in readme.lines() {
        if line.starts_with(&format!("| {}. [", pages.len() + 1)) {
            pages.push(line.split(['(', ')']).nth(1).unwrap().to_owned());
        }
    }

    let page_count = fs::read_dir(repo_root().join("docs/guide")).unwrap().count();
    assert_eq!(pages.len(), page_count, "the README numbers each page of the guide");
    pages
}

/// The reader's PC and machines.
struct Reader {
    pis: Pis,
    /// The value of `PATH` on the PC.
    search_path: String,
}

impl Reader {
    fn new(pis: Pis, python: &Path) -> Self {
        pis.pack();

        // deploy.sh builds nothing if the package has the clone's version, and is newer than the sources.
        let make_clone = format!(
            "mkdir -p home bin clone/{{proto,zk-server,broker,conf,target/packages}}
             cp -r '{}/scripts' clone
             ln -s '{}' clone/target/debug
             echo 'version = \"1\"' | tee clone/Cargo.lock > clone/Cargo.toml
             cp 1/*.deb clone/target/packages
             touch home/known_hosts",
            repo_root().display(),
            binary("kafka-tools").parent().unwrap().display()
        );
        shell(&make_clone, &pis.path(""));

        // These programs ignore HOME, and would use the files of the user who runs the test.
        let ssh_config = format!("-F '{}'", pis.path("ssh_config").display());
        let known_hosts = format!("-f '{}'", pis.path("home/known_hosts").display());
        for (name, option) in
            [("ssh", &ssh_config), ("scp", &ssh_config), ("ssh-keygen", &known_hosts)]
        {
            let wrapper = pis.path("bin").join(name);
            fs::write(&wrapper, format!("#!/bin/sh\nexec /usr/bin/{name} {option} \"$@\"\n"))
                .unwrap();
            fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
        }

        let search_path = format!(
            "{}:{}:{}",
            pis.path("bin").display(),
            python.parent().unwrap().display(),
            std::env::var("PATH").unwrap()
        );
        Self { pis, search_path }
    }

    fn spawn(&self, program: &str, arguments: &[&str]) -> Process {
        let mut command = Command::new(program);
        command.args(arguments);

        let mut command = self.pis.with_names(&command);
        command.current_dir(self.pis.path("clone"));
        command.env("HOME", self.pis.path("home")).env("PATH", &self.search_path);
        self.pis.spawn(program, command)
    }

    fn prepare(&mut self, preparation: &Preparation) {
        match *preparation {
            Preparation::NewCard(machine) => self.pis.replace_disk(machine),
            Preparation::FourthMachine => self.pis.boot_up_to(4),
            Preparation::LostKeys => fs::remove_dir_all(self.pis.path("clone/keys")).unwrap(),
        }
    }

    fn run(&mut self, block: &Block) {
        let start = Instant::now();
        println!("---- {}\n{}", block.page, block.commands);
        for preparation in &block.preparations {
            self.prepare(preparation);
        }

        let process = self.spawn("bash", &["-eo", "pipefail", "-c", &block.commands]);
        match block.port {
            Some(port) => assert_serves(port, process),
            None => assert_succeeds(block, process, &self.pis.path("clone/logs/deploy.log")),
        }
        println!("({} s)", start.elapsed().as_secs());
    }
}

fn assert_succeeds(block: &Block, mut process: Process, deploy_log: &Path) {
    // The time limit is for each step, and deploy.sh writes most steps only to its log.
    let progress =
        |process: &Process| process.log() + &fs::read_to_string(deploy_log).unwrap_or_default();
    while process.exited().is_none() {
        let before = progress(&process);
        wait_until(&format!("the command to continue after:\n{}", process.log()), || {
            process.exited().is_some() || progress(&process) != before
        });
    }
    let output = process.log();
    println!("{output}");

    let status = process.wait();
    let has_warned = block.may_warn && status.code() == Some(1);
    assert!(status.success() || has_warned, "{}: {status} of\n{}", block.page, block.commands);
    for text in &block.expected_texts {
        assert!(output.contains(text), "{}: no \"{text}\" from\n{}", block.page, block.commands);
    }
}

fn assert_serves(port: u16, mut process: Process) {
    wait_until("the port to open", || {
        process.assert_running();
        TcpStream::connect(("127.0.0.1", port)).is_ok()
    });

    // kafka-browse.sh serves its pages below the secret path that it prints.
    let address = format!("http://127.0.0.1:{port}");
    wait_until("the page", || {
        let output = process.log();
        let path = output.split_whitespace().find_map(|word| word.strip_prefix(&address));
        http_get(([127, 0, 0, 1], port).into(), path.unwrap_or("/"), &[]).status == 200
    });
}

fn run_guide(is_chosen: impl Fn(&Block) -> bool) {
    let blocks: Vec<Block> = guide_pages().iter().flat_map(|page| read_blocks(page)).collect();
    let python = match python("confluent-kafka-2.4.0", &["confluent_kafka==2.4.0"]) {
        Ok(python) => python,
        Err(reason) => return skipped(&reason),
    };
    let Some(pis) = Pis::boot() else { return };

    let mut reader = Reader::new(pis, &python);
    for block in blocks.iter().filter(|block| !block.is_left_out && is_chosen(block)) {
        reader.run(block);
    }
}

#[test]
fn reader_of_the_guide_sends_records_replaces_a_card_and_restores_a_backup() {
    run_guide(|block| !block.is_slow);
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn slow_commands_of_the_guide_work_too() {
    run_guide(|_| true);
}
