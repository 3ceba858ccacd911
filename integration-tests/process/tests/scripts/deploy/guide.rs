//! The commands of `docs/guide/`, as the pages print them, in the order of the README.
//!
//! Each indented block of a page runs in a shell on the user's PC, in a clone, and must succeed. A comment before the block can
//! have directions, as in `<!-- test: slow; prints hello -->`. `Block::direct` lists them.
//!
//! The reader begins with the layout of an [`Origin`], and sudo asks for a password. Each run of `deploy.sh` must keep all records.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use harness::peers::{CONFLUENT_KAFKA, Java, java, python};
use harness::proc::{Process, binary, repo_root, run, skipped, wait_until};
use harness::zk::http_get;

use super::assert_installed_programs_run;
use super::origin::{Origin, PASSWORD, prepare_card, try_single_broker};
use super::pis::{ALL_NAMES, NAMES, Pis, shell};
use super::producer::connection;
use super::strangers::assert_strangers_get_nothing;

const ADMIN: &str = "clone/keys/client/client.properties";
/// The guide's examples need three replicas, which the tutorials do not have.
const GUIDE_LINES: &str = "default.replication.factor=3 offsets.topic.replication.factor=3 min.insync.replicas=2 \
    transaction.state.log.replication.factor=3";
/// The time within which `deploy.sh --status` promises to end.
const STATUS_LIMIT: Duration = Duration::from_secs(15);

/// Something that the reader does by hand before a block.
enum Preparation {
    NewCard(usize),
    FourthMachine,
    LostKeys,
    NewVersion,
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
    /// The long form of each tutorial has this block, although it is slow.
    is_for_each_origin: bool,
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
                "new version" => self.preparations.push(Preparation::NewVersion),
                "each layout" => self.is_for_each_origin = true,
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
    origin: Origin,
    /// The records of the topic `ledger`, and those that the last backup has.
    ledger: String,
    saved_ledger: String,
    /// The output of the migration, and later that of the command that has secured the cluster.
    notes: String,
}

impl Reader {
    fn new(pis: Pis, python: &Path, origin: Origin) -> Self {
        pis.pack();
        (0..NAMES.len()).for_each(|n| prepare_card(&pis, n));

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
        Self {
            pis,
            search_path,
            origin,
            ledger: String::new(),
            saved_ledger: String::new(),
            notes: String::new(),
        }
    }

    fn spawn(&self, program: &str, arguments: &[&str]) -> Process {
        let mut command = Command::new("python3");
        command.arg(repo_root().join("integration-tests/packages/terminal.py"));
        command.args([PASSWORD, program]).args(arguments);

        let mut command = self.pis.with_names(&command);
        command.current_dir(self.pis.path("clone"));
        command.env("HOME", self.pis.path("home")).env("PATH", &self.search_path);
        self.pis.spawn(program, command)
    }

    fn prepare(&mut self, preparation: &Preparation) {
        match *preparation {
            Preparation::NewCard(machine) => {
                self.pis.replace_disk(machine);
                prepare_card(&self.pis, machine);
            }
            Preparation::FourthMachine => {
                self.pis.boot_up_to(4);
                prepare_card(&self.pis, 3);
            }
            Preparation::NewVersion => {
                // The packages exist already, so a copy stands in for the build.
                let pull = r#"sed -i s/1/2/ Cargo.toml; echo 'cp ../2/*.deb "$PACKAGE_DIR"' > scripts/package.sh"#;
                shell(pull, &self.pis.path("clone"));
            }
            Preparation::LostKeys => fs::remove_dir_all(self.pis.path("clone/keys")).unwrap(),
        }
    }

    fn run(&mut self, block: &Block) -> String {
        let start = Instant::now();
        println!("---- {}\n{}", block.page, block.commands);
        for preparation in &block.preparations {
            self.prepare(preparation);
        }

        let process = self.spawn("bash", &["-eo", "pipefail", "-c", &block.commands]);
        if let Some(port) = block.port {
            assert_serves(port, process);
            return String::new();
        }
        let output = assert_succeeds(block, process, &self.pis.path("clone/logs/deploy.log"));
        println!("({} s)", start.elapsed().as_secs());

        if block.commands.contains("deploy.sh --backup") {
            self.saved_ledger.clone_from(&self.ledger);
        } else if block.commands.contains("deploy.sh --restore") {
            self.ledger.clone_from(&self.saved_ledger);
        }
        if block.commands.contains("deploy.sh") && !block.commands.contains("--uninstall") {
            self.assert_layout();
            self.continue_ledger();
        }
        output
    }

    fn type_in(&mut self, commands: String) -> String {
        self.run(&Block { page: format!("{:?}", self.origin), commands, ..Block::default() })
    }

    fn tool(&self, name: &str, keys_option: &str, line: &str) -> Command {
        let keys = self.pis.path(ADMIN).exists().then_some(ADMIN);
        self.pis.tool(&format!("{name} {} --topic ledger {line}", connection(keys_option, keys)))
    }

    /// Writes a record, and reads it together with all earlier ones.
    fn continue_ledger(&mut self) {
        let topics = |line| run(self.tool("kafka-topics", "--command-config", line), b"");
        if self.ledger.is_empty() {
            wait_until("three brokers", || {
                topics("--create --if-not-exists --replication-factor 3").status.success()
            });
        }
        wait_until("three replicas in sync", || {
            let text = topics("--describe").stdout;
            text.split_once("Isr: ").is_some_and(|(_, rest)| rest.matches(',').count() == 2)
        });

        let count = self.ledger.lines().count() + 1;
        let record = format!("record {count}\n");
        let options = "--sync --request-required-acks all --message-send-max-retries 1000";
        run(self.tool("kafka-console-producer", "--producer.config", options), record.as_bytes())
            .success();
        self.ledger += &record;

        let options = format!("--partition 0 --offset earliest --max-messages {count}");
        let read = run(self.tool("kafka-console-consumer", "--consumer.config", &options), b"");
        assert_eq!(read.success(), self.ledger);
    }

    /// Checks that each machine has one server of each kind, in its unit, with the user and the file of the origin.
    fn assert_layout(&self) {
        assert_installed_programs_run(&self.pis);
        let script = format!(
            "grep -qF {} /proc/$(pgrep -x broker)/cmdline; [ $(stat -c %a /home/pi) = 700 ]
             ps -o user:20= -C java,broker,zk-server --sort comm",
            self.origin.broker_file()
        );
        assert_eq!(self.pis.on_each(&script), [self.origin.users(); 3]);

        let permitted = "grep -h '^[^#]' /etc/sudoers.d/*zookeeper-kafka | cut -d' ' -f1";
        assert_eq!(self.pis.on_each(permitted), ["pi\npi\n"; 3]);
        if self.origin.users().starts_with("pi") {
            self.pis.on(0, &format!("runuser -u pi -- test -w {}", self.origin.broker_file()));
        }
        if self.origin == Origin::Confluent {
            self.pis.on_each(&format!(
                "grep '^advertised.listeners=[A-Z]*://10.77' {}",
                self.origin.broker_file()
            ));
        }
    }

    fn run_owners_script(&mut self, action: &str, services: &[&str]) {
        let lines = services
            .iter()
            .flat_map(|service| NAMES.map(|name| self.origin.command(action, service, name)));
        let commands = Vec::from_iter(lines).join("\n");
        self.type_in(commands);
    }

    fn start_zookeeper(&mut self) {
        self.run_owners_script("start", &["zookeeper"]);
        let ask = "exec 3<> /dev/tcp/127.0.0.1/2181; echo srvr >&3; grep Mode: <&3";
        wait_until("a quorum", || (0..3).all(|n| self.pis.try_on(n, ask).status.success()));
    }

    /// Runs `deploy.sh --status`, and returns its exit code and its output.
    /// The command has a time limit, so this module is in the section `timed` of long-tests.txt.
    fn ask_status(&self) -> (i32, String) {
        let start = Instant::now();
        let mut process = self.spawn("scripts/deploy.sh", &["--status"]);
        let code = process.wait().code().unwrap();
        let output = process.log();
        println!("---- deploy.sh --status ({:.1?})\n{output}", start.elapsed());

        assert!(start.elapsed() < STATUS_LIMIT);
        assert!(!output.contains("assword for"));
        (code, output)
    }

    /// Returns the output of `--status` for a cluster whose servers all serve.
    fn assert_roles_are_shown(&self, code: i32) -> String {
        let (found_code, output) = self.ask_status();
        assert_eq!(found_code, code);
        for (text, count) in [
            ("zookeeper: leader", 1),
            ("zookeeper: follower", 2),
            ("kafka: broker", 3),
            (", controller", 1),
        ] {
            assert_eq!(output.matches(text).count(), count, "{text}");
        }
        output
    }

    /// Stops and starts the cluster as its owner does. In between, it follows the advice for a topic of broker 0.
    fn restart_as_owner(&mut self, stranded_topic: &str) {
        self.run_owners_script("stop", &["kafka", "zookeeper"]);
        let states = "systemctl is-active zookeeper kafka || true";
        wait_until("the end of all servers", || {
            self.pis.on_each(states) == ["inactive\ninactive\n"; 3]
        });

        let (code, output) = self.ask_status();
        assert_eq!((code, output.matches("zookeeper: stopped     kafka: stopped").count()), (1, 3));
        assert!(output.contains("systemctl start zookeeper"));

        let sample = self.pis.try_on(0, "zkServer.sh start zoo_sample.cfg");
        assert!(!sample.status.success() && sample.stderr.contains("unused sample"), "{sample:?}");
        self.start_zookeeper();
        self.pis.on(0, "zkServer.sh status");
        if self.origin == Origin::OptWithSsh {
            let cure =
                self.notes.split('"').find(|part| part.ends_with(&format!("/{stranded_topic}")));
            let cure = cure.unwrap().to_owned();
            if cure.starts_with("scripts/") {
                self.type_in(cure);
            } else {
                self.pis.on(0, &cure);
            }
        }

        self.run_owners_script("start", &["kafka"]);
        wait_until("the brokers' units", || self.pis.on_each(states) == ["active\nactive\n"; 3]);
        self.continue_ledger();
        self.assert_layout();
    }

    fn migrate(&mut self, java: Option<Java>) {
        self.origin.install(&self.pis, java);
        self.start_zookeeper();
        if self.origin == Origin::OptWithSsh {
            try_single_broker(&self.pis);
        }
        self.run_owners_script("start", &["kafka"]);
        self.continue_ledger();

        self.notes = self.type_in(format!("scripts/deploy.sh {}", NAMES.join(" ")));
        if java.is_some() {
            self.type_in("scripts/deploy.sh --backup ~/first-backup".into());
        }
        self.pis.on_each(&format!("printf '\\n%s' {GUIDE_LINES} >> {}", self.origin.broker_file()));
        self.restart_as_owner("__consumer_offsets");

        // The topic `test` of broker 0 has no leader.
        self.assert_roles_are_shown(i32::from(self.origin == Origin::OptWithSsh));
        self.follow_the_result();
    }

    /// Runs the commands that the migration has printed.
    fn follow_the_result(&mut self) {
        let find_command = |label: &str, before: &str| {
            let line = self.notes.lines().find(|line| line.starts_with(label)).unwrap();
            line.split_once(before).unwrap().1.trim().to_owned()
        };
        let first_try = find_command("Try it:", ":");
        let missing_settings = find_command("Missing:", "run:");

        assert!(self.type_in(first_try).contains("Created topic test"));
        self.type_in(missing_settings);
        self.pis.on_each(&format!(
            "ss -Hltn | grep -F 127.0.0.1:7071; grep -x deleted.topic.retention.ms=86400000 {}",
            self.origin.broker_file()
        ));
    }
}

fn assert_succeeds(block: &Block, mut process: Process, deploy_log: &Path) -> String {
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
    output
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

fn run_guide(origin: Origin, java: Option<Java>, is_chosen: impl Fn(&Block) -> bool) {
    let mut blocks: Vec<Block> = guide_pages().iter().flat_map(|page| read_blocks(page)).collect();
    let python = match python("confluent-kafka", &[CONFLUENT_KAFKA]) {
        Ok(python) => python,
        Err(reason) => return skipped(&reason),
    };
    let Some(pis) = Pis::boot() else { return };

    let mut reader = Reader::new(pis, &python, origin);
    if origin != Origin::Founded {
        reader.migrate(java);
        // The first page tells the owner of an existing cluster to add this option.
        blocks[0].commands += " --secure";
    }
    for block in blocks.iter().filter(|block| !block.is_left_out && is_chosen(block)) {
        let output = reader.run(block);
        if block.commands == blocks[0].commands {
            reader.notes = output;
        }

        // All cards are new by now. The later pages expect a doctor without errors, so the topic of broker 0 goes here.
        if block.commands.contains("deploy.sh --restore") {
            reader.restart_as_owner("test");
            reader.type_in("python3 keys/users/importer/example.py".into());
        }
    }

    if java.is_some() {
        reader.type_in(format!("scripts/deploy.sh {} --uninstall", NAMES.join(" ")));
        reader.pis.on_each("! grep -rs 'Written by deploy.sh' /etc/sudoers.d /home/pi");
    }
}

fn run_long_form(origin: Origin) {
    match java() {
        Ok(java) => {
            run_guide(origin, Some(java), |block| !block.is_slow || block.is_for_each_origin)
        }
        Err(reason) => skipped(&reason),
    }
}

#[test]
fn reader_of_the_guide_sends_records_replaces_a_card_and_restores_a_backup() {
    run_guide(Origin::OptWithSsh, None, |block| !block.is_slow);
}

#[test]
fn owner_of_a_founded_cluster_stops_it_starts_it_and_asks_for_its_status() {
    let Some(pis) = Pis::boot() else { return };
    let mut reader = Reader::new(pis, Path::new("/usr/bin/python3"), Origin::Founded);
    let mount_ssd =
        "mkdir -p /srv/ssd/lost+found /opt/kafka_data; mount --bind /srv/ssd /opt/kafka_data";
    reader.pis.on(0, mount_ssd);
    reader.run(&read_blocks("docs/guide/start.md")[0]);
    assert_strangers_get_nothing(&reader.pis, "clone/keys");

    // The machines see the host's other folders in /opt, where the containerd of another test creates one.
    let describe_files = "find /opt/zookeeper* /opt/kafka* /etc/sudoers.d /var/lib/zookeeper-kafka /var/lib/deploy-planner* \
        -name '*_data' -prune -o -name logs -prune -o -printf '%p %m %u %C@\\n' 2> /dev/null || true";
    let files = reader.pis.on_each(describe_files);
    let output = reader.assert_roles_are_shown(0);
    assert!(output.contains("Without root, the doctor has not read /opt/kafka/config/tls"));
    assert_eq!(reader.pis.on_each(describe_files), files);

    reader.restart_as_owner("test");
    reader.assert_roles_are_shown(0);

    // Each answer has to be in time: before, while and after the others notice the loss.
    reader.pis.cut(2, true);
    wait_until("the verdict on the lost machine", || {
        let (code, output) = reader.ask_status();
        assert_eq!(code, 1);
        assert!(output.contains("pi-node15  does not answer"));
        output.matches("kafka: broker").count() == 2 && output.contains("[broker-down]")
    });

    // As root, the doctor asks the servers itself, and its findings have other ids than those of the pages.
    reader.pis.on_each("echo 'pi ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/pi");
    let (code, output) = reader.ask_status();
    assert!(code == 1 && output.contains("[brokers]") && !output.contains("Without root"));
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn slow_commands_of_the_guide_work_too() {
    run_guide(Origin::Founded, None, |_| true);
}

#[test]
#[ignore = "six Java machines"]
fn cluster_in_opt_with_ssh_scripts_follows_the_guide() {
    run_long_form(Origin::OptWithSsh);
}

#[test]
#[ignore = "six Java machines"]
fn cluster_with_own_units_follows_the_guide() {
    run_long_form(Origin::OwnUnits);
}

#[test]
#[ignore = "six Java machines"]
fn cluster_in_confluents_folders_follows_the_guide() {
    run_long_form(Origin::Confluent);
}
