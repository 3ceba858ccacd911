//! `kafka-backup.sh` on one broker: damaged backups, deleted records, refusing settings, wrong arguments and Ctrl-C.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use harness::broker::BrokerConfig;
use harness::proc::{Finished, Process, binary, repo_root, run, skipped, wait_until};
use harness::rng::{Rng, seed};
use harness::zk::{ZkConfig, ZkServer};
use proto::records::{BatchBuilder, BatchHeader, BatchOptions, Batches, V2_OVERHEAD};
use tempfile::TempDir;

use super::{assert_lines, assert_private, assert_refused, copy, text, zk_backup};

/// Runs `kafka-tools` in a folder, so that the words of `line` can name files in it.
pub(super) fn tool_in(dir: &Path, line: &str, stdin: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.current_dir(dir).args(line.split(' '));
    run(command, stdin.as_bytes())
}

/// Returns the files below a folder, by their relative path.
fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            let inner = contents(&entry.path()).into_iter();
            all.extend(inner.map(|(path, bytes)| (name.join(path), bytes)));
        } else {
            all.insert(name, fs::read(entry.path()).unwrap());
        }
    }
    all
}

fn numbers(range: std::ops::Range<usize>) -> String {
    range.map(|number| format!("{number}\n")).collect()
}

struct Single {
    broker: Process,
    config: BrokerConfig,
    _zk: (ZkServer, ZkConfig),
    dir: TempDir,
}

impl Single {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zk = ZkConfig::new(&dir.path().join("zk"));
        Self::start_in(dir, zk, &[])
    }

    fn start_in(dir: TempDir, zk: ZkConfig, more_lines: &[&str]) -> Self {
        let zk_server = zk.start_ours();
        let lines = ["auto.create.topics.enable=false", "log.cleaner.enable=false"];
        let lines = [&lines, more_lines].concat();
        let config = BrokerConfig::new(&dir.path().join("broker"), 1, &zk.connect_string(), &lines);
        Self { broker: config.start(), config, _zk: (zk_server, zk), dir }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn tool(&self, line: &str) -> Finished {
        self.tool_with_input(line, "")
    }

    fn tool_with_input(&self, line: &str, stdin: &str) -> Finished {
        let line = format!("kafka-{line} --bootstrap-server {}", self.config.addr());
        tool_in(self.dir.path(), &line, stdin)
    }

    fn create(&self, topic: &str, lines: &str) {
        self.tool(&format!("topics --create --topic {topic}")).success();
        self.produce(topic, lines);
    }

    fn produce(&self, topic: &str, lines: &str) {
        let line = format!("console-producer --topic {topic} --request-required-acks -1");
        self.tool_with_input(&line, lines).success();
    }

    fn offset(&self, topic: &str, time: i32) -> Option<usize> {
        let found = self.tool(&format!("get-offsets --topic {topic} --time {time}"));
        found.stdout.trim().rsplit_once(':')?.1.parse().ok()
    }

    /// Returns all values of a topic, one a line.
    fn consume(&self, topic: &str) -> String {
        let mut range = None;
        wait_until("the topic's offsets", || {
            range = self.offset(topic, -2).zip(self.offset(topic, -1));
            range.is_some()
        });
        let count = range.map(|(start, end)| end - start).unwrap();
        let from = format!("--topic {topic} --partition 0 --offset earliest");
        self.tool(&format!("console-consumer {from} --max-messages {count}")).success()
    }

    fn alter(&self, topic: &str, configs: &str) {
        let line = format!("configs --alter --topic {topic} --add-config {configs}");
        self.tool(&line).success();
        let first = configs.split(',').next().unwrap();
        wait_until("the configs", || self.configs(topic).contains(first));
    }

    fn configs(&self, topic: &str) -> String {
        let described = self.tool(&format!("topics --describe --topic {topic}")).stdout;
        let configs = described.split("Configs:").nth(1).unwrap_or_default();
        let first_line = configs.lines().next().unwrap_or_default();
        let mut configs: Vec<&str> = first_line.trim().split(',').collect();
        configs.sort_unstable();
        configs.join(",")
    }

    fn delete_records(&self, topic: &str, offset: i64) {
        let partition = format!(r#"{{"topic":"{topic}","partition":0,"offset":{offset}}}"#);
        let json = format!(r#"{{"version":1,"partitions":[{partition}]}}"#);
        fs::write(self.path("delete.json"), json).unwrap();
        self.tool("delete-records --offset-json-file delete.json").success();
    }

    /// Starts the broker on a log directory that `fill` has written.
    fn replace_logs(&mut self, fill: impl FnOnce(&Self)) {
        self.broker.stop();
        fs::remove_dir_all(self.config.log_dir()).unwrap();
        fill(self);
        self.broker = self.config.start();
    }
}

/// Returns a file with a random fault, or `None` for a missing file. Half of the faults are at the edge of a batch.
fn damage(random: &mut Rng, path: &Path, whole: &[u8]) -> Option<Vec<u8>> {
    let mut at = random.below(whole.len() - 1);
    let is_cut = random.chance(40);
    if path.extension().is_some_and(|ending| ending == "log") && random.chance(50) {
        let sizes: Vec<usize> = Batches::new(whole).map(|one| one.unwrap().bytes.len()).collect();
        let start = sizes[..random.below(sizes.len())].iter().sum::<usize>();
        // The CRC of a batch covers none of its first 17 bytes.
        at = start + if is_cut { 0 } else { random.below(17) };
    }
    let mut bytes = whole.to_vec();
    match is_cut {
        true => bytes.truncate(at),
        false => bytes[at] ^= 1 << random.below(8),
    }
    (!random.chance(10)).then_some(bytes)
}

#[test]
fn damaged_backup_is_named_and_restored_as_far_as_it_is_intact() {
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut random = Rng::new(seed);
    let single = Single::start();
    single.create("t", &numbers(0..5));
    for first in [5, 10, 15] {
        single.tool("backup --to backup").success();
        single.produce("t", &numbers(first..first + 5));
    }
    single.delete_records("t", 2);
    single.tool("backup --to backup").success();
    let backup = single.path("backup");
    let whole = contents(&backup);
    let paths: Vec<&PathBuf> = whole.keys().filter(|path| !path.starts_with("runs")).collect();
    single.tool("backup --from backup --restore-logs intact --execute").success();
    let intact_logs = contents(&single.path("intact"));
    for trial in 0..30 {
        let segment = PathBuf::from("logs/t-0/00000000000000000000.log");
        let path = if random.chance(40) { &segment } else { *random.pick(&paths) };
        match damage(&mut random, path, &whole[path]) {
            Some(bytes) => fs::write(backup.join(path), bytes).unwrap(),
            None => fs::remove_file(backup.join(path)).unwrap(),
        }
        let damaged = contents(&backup);
        assert_refused(single.tool("backup --from backup --verify"), "backup");
        let logs =
            single.tool(&format!("backup --from backup --restore-logs logs{trial} --execute"));
        if text(path).ends_with(".log") {
            assert_lines(&logs.stdout, &["Restored 1 partition(s)"]);
            assert_refused(logs, "only the intact records");
            assert_refused(single.tool("backup --to backup"), "Earlier runs have the damage");
            single.tool("backup --from backup --verify --run 5").success();
            assert_refused(single.tool("backup --from backup --verify"), "is damaged");
            single.tool("backup --from backup --keep 1").success();
            single.tool("backup --from backup --verify").success();
        } else if path.ends_with("manifest.json") {
            assert_lines(&logs.stderr, &["uses run 4 instead"]);
            logs.success();
            assert_refused(single.tool("backup --to backup"), "backup");
            assert_eq!(contents(&backup), damaged);
        } else {
            // The other files follow from the manifest.
            logs.success();
            assert_eq!(contents(&single.path(&format!("logs{trial}"))), intact_logs);
            assert_lines(&single.tool("backup --to backup").stderr, &["written again"]);
            single.tool("backup --from backup --verify").success();
        }
        fs::remove_dir_all(&backup).unwrap();
        for (path, bytes) in &whole {
            fs::create_dir_all(backup.join(path).parent().unwrap()).unwrap();
            fs::write(backup.join(path), bytes).unwrap();
        }
    }

    let segment = backup.join("logs/t-0/00000000000000000000.log");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[30] ^= 1;
    fs::write(segment, bytes).unwrap();
    assert_refused(single.tool("backup --from backup --restore t --as r --execute"), "is damaged");
    assert!(single.consume("r").ends_with(&numbers(5..20)));
}

#[test]
fn pruning_removes_only_what_no_run_needs_and_survives_an_interruption() {
    let single = Single::start();
    single.create("gone", "1\n");
    single.create("t", &numbers(0..10));
    single.tool("backup --to backup").success();
    single.tool("topics --delete --topic gone").success();
    for first in [10, 20] {
        single.delete_records("t", first as i64);
        single.produce("t", &numbers(first..first + 10));
        single.tool("backup --to backup").success();
    }
    let backup = single.path("backup");
    copy(&backup, &single.path("unpruned"));

    fs::write(backup.join("runs/000002.json"), "{").unwrap();
    let before = contents(&backup);
    assert_refused(single.tool("backup --from backup --keep 2"), "Nothing was removed");
    assert_refused(single.tool("backup --from backup --keep 0"), "at least 1");
    assert_refused(single.tool("backup --from backup --keep 1 --also-keep 9"), "has no run 9");
    assert_eq!(contents(&backup), before);

    copy(&single.path("unpruned"), &backup);
    single.tool("backup --from backup --keep 2").success();
    let pruned = contents(&backup);
    assert!(!backup.join("logs/gone-0").exists());
    assert!(!backup.join("logs/t-0/00000000000000000000.log").exists());

    // An interruption leaves the segments, with the new manifest or with the former one.
    for files in [&[][..], &["manifest.json", "logs/log-start-offset-checkpoint"]] {
        for folder in ["logs/gone-0", "logs/t-0"] {
            copy(&single.path("unpruned").join(folder), &backup.join(folder));
        }
        for file in files {
            fs::copy(single.path("unpruned").join(file), backup.join(file)).unwrap();
        }
        single.tool("backup --from backup --verify").success();
        single.tool("backup --from backup --verify --run 2").success();
        single.tool("backup --from backup --keep 2").success();
        assert_eq!(contents(&backup), pruned);
    }

    single.tool("backup --from backup --run 2 --restore t --as r --execute").success();
    assert_eq!(single.consume("r"), numbers(10..20));
    let plan = "backup --from backup --restore-logs new";
    assert!(!single.tool(plan).success().contains("Warning"));
    let warned = single.tool(&format!("{plan} --broker-default retention.ms=1")).success();
    assert_lines(&warned, &["delete up to 10 restored record(s) of t"]);
}

#[test]
fn run_after_a_restore_has_the_offsets_that_an_earlier_run_found_deleted() {
    let mut single = Single::start();
    single.create("t", &numbers(0..10));
    single.tool("backup --to backup").success();
    single.produce("t", &numbers(90..100));
    single.delete_records("t", 20);
    assert_refused(single.tool("backup --to backup"), "deleted before a backup had them");

    single.replace_logs(|single| {
        single.tool("backup --from backup --run 1 --restore-logs broker/logs --execute").success();
    });
    assert_eq!(single.consume("t"), numbers(0..10));
    single.produce("t", &numbers(10..20));
    single.produce("t", &numbers(20..25));
    single.tool("backup --to backup").success();
    single.tool("backup --from backup --restore t --as r --execute").success();
    assert_eq!(single.consume("r"), numbers(0..25));
}

#[test]
fn short_retention_does_not_end_the_pruning_and_can_be_left_out() {
    let single = Single::start();
    single.create("t", &numbers(0..10));
    single.create("short", "1\n");
    single.tool("backup --to backup").success();
    let pass_night = |night: usize, options: &str| {
        single.delete_records("t", 10 * night as i64);
        single.produce("t", &numbers(10 * night..10 * night + 10));
        single.produce("short", "1\n");
        single.delete_records("short", -1);
        single.tool(&format!("backup --to backup {options}"))
    };
    for night in 1..4 {
        assert_refused(pass_night(night, "--keep 1"), "--skip-records");
    }

    // The first run is the newest complete one.
    let log = single.path("backup/logs/t-0");
    let segment = |base: u32| log.join(format!("{base:020}.log"));
    assert_eq!([0, 10, 20, 30].map(|base| segment(base).exists()), [true, false, false, true]);
    single.tool("backup --from backup --run 1 --restore t --as r --execute").success();
    assert_eq!(single.consume("r"), numbers(0..10));

    pass_night(4, "--skip-records short,r").success();
    for (query, text) in [
        ("--list", "WITHOUT RECORDS"),
        ("--restore r --as again", "WITHOUT RECORDS"),
        ("--list-runs", "the records of: r short\n"),
        ("--verify", "the records of: r short\n"),
        ("--run 5 --restore-logs new", "the records of: r short\n"),
    ] {
        assert_lines(&single.tool(&format!("backup --from backup {query}")).success(), &[text]);
    }

    single.tool("backup --to backup").success();
    assert!(!single.tool("backup --from backup --list").success().contains("WITHOUT RECORDS"));
    single.tool("backup --from backup --restore r --as again --execute").success();
    assert_eq!(single.consume("again"), numbers(0..10));

    single.tool("backup --from backup --verify").success();
    fs::write(segment(0), "").unwrap();
    assert_refused(single.tool("backup --from backup --verify"), "t-0");
}

#[test]
fn empty_batch_that_a_fetch_skips_does_not_make_a_run_copy_the_log_again() {
    let mut single = Single::start();
    single.create("t", "");
    single.alter("t", "retention.ms=-1,cleanup.policy=[compact,delete]");
    let write_log = |single: &mut Single, has_records: [bool; 3]| {
        let batches = (0..).zip(has_records).flat_map(|(base_offset, has_record)| {
            let mut builder = BatchBuilder::new(BatchOptions { base_offset, ..Default::default() });
            builder.append(1000, Some(b"key"), Some(b"value"), [].into_iter());
            let bytes = builder.build().unwrap();
            let header = Batches::new(&bytes).next().unwrap().unwrap().header;
            let empty = BatchHeader { size: V2_OVERHEAD, count: 0, ..header };
            if has_record { bytes } else { empty.encode_v2(&[]).to_vec() }
        });
        single.broker.stop();
        let path = single.config.log_dir().join("t-0/00000000000000000000.log");
        fs::write(path, Vec::from_iter(batches)).unwrap();
        single.broker = single.config.start();
        wait_until("the batches", || single.offset("t", -1) == Some(3));
    };
    write_log(&mut single, [true, false, true]);
    single.tool("backup --to backup").success();

    single.delete_records("t", 1);
    single.tool("backup --to backup").success();
    assert!(!single.path("backup/former").exists());

    write_log(&mut single, [true, false, false]);
    single.tool("backup --to backup").success();
    assert!(single.path("backup/former").exists());
}

fn unpack_released(name: &str, dir: &Path) {
    let mut tar = Command::new("tar");
    let archive = repo_root().join("integration-tests/golden/released").join(name);
    tar.current_dir(dir).args(["--no-same-owner", "-xJf"]).arg(archive);
    run(tar, b"").success();
}

#[test]
fn released_runs_and_kept_topic_restore_and_continue() {
    let dir = tempfile::tempdir().unwrap();
    unpack_released("kept-a86e7b05.tar.xz", dir.path());
    let zk = ZkConfig::new(&dir.path().join("zk"));
    let single = Single::start_in(dir, zk, &["deleted.topic.retention.ms=86400000"]);
    single.tool("backup --from backup --verify").success();

    wait_until("the kept topic", || single.tool("recover").stdout.contains("it returns with"));
    single.tool("recover --topic kept --restore --execute").success();
    single.produce("kept", &numbers(20..25));
    assert_eq!(single.consume("kept"), numbers(3..25));
    assert!(single.configs("kept").contains("max.message.bytes=50000"));
    let table = single.tool("consumer-groups --group billing --describe").success();
    let words = Vec::from_iter(table.split_whitespace()).join(" ");
    assert_lines(&words, &["billing kept 0 7 25"]);

    // The new run appends to the released log, and removes run 2.
    single.produce("t", &numbers(40..50));
    assert_lines(&single.tool("backup --to backup --keep 3").success(), &["Removed 1 run(s)"]);
    assert_lines(&single.tool("backup --from backup --list").success(), &["\nt generation 1"]);
    assert!(
        !single.path("backup/former/t.1").exists() && !single.path("backup/replaced/t.1").exists()
    );
    single.tool("backup --from backup --verify").success();

    for (run, topic, values) in [
        (3, "t", 20..30),
        (3, "kept", 3..20),
        (4, "t", 30..40),
        (5, "t", 30..50),
        (5, "kept", 3..25),
    ] {
        let options = format!("--run {run} --restore {topic} --as {topic}{run} --execute");
        single.tool(&format!("backup --from backup {options}")).success();
        assert_eq!(single.consume(&format!("{topic}{run}")), numbers(values));
    }
}

#[test]
fn released_backup_continues_and_stays_a_run() {
    let dir = tempfile::tempdir().unwrap();
    unpack_released("backup-5edef573.tar.xz", dir.path());

    let zk = ZkConfig::new(&dir.path().join("zk"));
    let cfg = zk.write();
    let args = ["--zoo-cfg", text(&cfg), "--restore-data-dir", "--execute"];
    zk_backup(&dir.path().join("znodes"), &args).success();
    tool_in(dir.path(), "kafka-backup --from backup --restore-logs broker/logs --execute", "")
        .success();
    let single = Single::start_in(dir, zk, &[]);
    assert_eq!(single.consume("t"), numbers(10..100));

    let released = fs::read(single.path("backup/manifest.json")).unwrap();
    single.delete_records("t", 100);
    single.produce("t", &numbers(100..110));
    assert!(!single.tool("backup --to backup --keep 2").success().contains("generation"));
    assert_eq!(fs::read(single.path("backup/runs/000000.json")).unwrap(), released);
    for (run, values) in [(0, 10..100), (1, 100..110)] {
        single
            .tool(&format!("backup --from backup --run {run} --restore t --as r{run} --execute"))
            .success();
        assert_eq!(single.consume(&format!("r{run}")), numbers(values));
    }
}

#[test]
fn released_backup_is_verified_and_restored() {
    let single = Single::start();
    unpack_released("topic-backup-334f8a38.tar.xz", single.dir.path());
    let verified = single.tool("backup --from kafka --verify").success();
    assert_lines(&verified, &["An earlier version", "38363 bytes of 4 topic(s)"]);
    for (topic, records) in [("plain", 900), ("txn", 500)] {
        let restored = single.tool(&format!("backup --from kafka --restore {topic} --execute"));
        assert_lines(&restored.success(), &[&format!("Restored {records} record(s)")]);
    }
    single.tool("backup --from kafka --restore-logs logs --execute").success();
    let mut restored = contents(&single.path("logs"));
    for added in ["log-start-offset-checkpoint", "partition-inventory"] {
        restored.remove(Path::new(added)).unwrap();
    }
    for (log, offset) in [("compacted-0", 0), ("txn-0", 197), ("txn-1", 205)] {
        restored.remove(Path::new(&format!("{log}/unconfirmed-from-{offset}"))).unwrap();
    }
    // The compacted log starts at 0 again, although its first batch has the offset 800.
    let first = restored.remove(Path::new("compacted-0/00000000000000000000.log")).unwrap();
    restored.insert("compacted-0/00000000000000000800.log".into(), first);
    assert_eq!(restored, contents(&single.path("kafka/logs")));

    // It has no checksums of offsets and epochs, but their sequence shows the damage.
    let path = single.path("kafka/logs/txn-1/00000000000000000000.log");
    let whole = fs::read(&path).unwrap();
    let second = Batches::new(&whole).next().unwrap().unwrap().bytes.len();
    for at in [7, 12, 15, second, second + 7, second + 15] {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        fs::write(&path, bytes).unwrap();
        assert_refused(single.tool("backup --from kafka --verify"), "is damaged");
    }
}

#[test]
fn deleted_records_stay_deleted() {
    let mut single = Single::start();
    single.create("t", &numbers(0..100));
    single.delete_records("t", 10);
    single.tool("backup --to backup").success();
    single.delete_records("t", 37);
    single.tool("backup --to backup").success();

    let restored = single.tool("backup --from backup --restore t --as r --execute");
    assert_lines(&restored.success(), &["leave out 27 record(s)"]);
    assert_eq!(single.consume("r"), numbers(37..100));
    single.tool("backup --from backup --restore t --as all --include-deleted --execute").success();
    assert_eq!(single.consume("all"), numbers(10..100));

    single.replace_logs(|single| copy(&single.path("backup/logs"), &single.config.log_dir()));
    assert_eq!(single.consume("t"), numbers(37..100));
    for (option, first) in [("", 37), (" --include-deleted", 10)] {
        let line = format!("backup --from backup --restore-logs broker/logs --execute{option}");
        single.replace_logs(|single| drop(single.tool(&line).success()));
        assert_eq!(single.consume("t"), numbers(first..100));
    }
}

#[test]
fn restore_of_logs_overwrites_nothing_and_continues() {
    let mut single = Single::start();
    single.create("t", &numbers(0..100));
    single.tool("backup --to backup").success();
    let restore = "backup --from backup --restore-logs broker/logs";
    assert_refused(single.tool(&format!("{restore} --execute")), "is not empty");
    single.replace_logs(|single| {
        assert_refused(single.tool(&format!("{restore} --broker-id 7")), "broker 7");
        assert_lines(&single.tool(restore).success(), &["Nothing was changed"]);
        assert!(!single.config.log_dir().exists());
        let half = single.path("broker/logs/restore.copying/t-0");
        fs::create_dir_all(&half).unwrap();
        fs::write(half.join("00000000000000000000.log"), "half").unwrap();
        let mut refusing = single.config.spawn();
        assert!(!refusing.wait().success());
        assert_lines(&refusing.log(), &["has an unfinished restore"]);
        single.tool(&format!("{restore} --broker-id 1 --execute")).success();
        assert_private(&single.path("broker/logs/t-0"));
    });
    assert_eq!(single.consume("t"), numbers(0..100));
}

#[test]
fn topic_is_restored_against_its_own_settings() {
    let single = Single::start();
    let values = format!("small\n{}\nlast\n", "x".repeat(50_000));
    single.create("t", &values);
    let configs = "cleanup.policy=compact,max.message.bytes=20000,message.timestamp.before.max.ms=1,\
                   min.insync.replicas=2,retention.ms=1,segment.bytes=1024";
    single.alter("t", configs);
    single.tool("backup --to backup").success();
    let restored = single.tool("backup --from backup --restore t --as r --execute");
    let warnings = ["Warning: compaction will delete", "no further records of acks=all"];
    assert_lines(&restored.success(), &warnings);
    wait_until("the topic's own configs", || single.configs("r") == configs);
    assert_eq!(single.consume("r"), values);
}

#[test]
fn misspelt_topic_and_unmeant_folder_are_refused() {
    let single = Single::start();
    single.create("orders", "1\n");
    let misspelt = single.tool("backup --to backup --topic orders,paymnets");
    assert_refused(misspelt, "no topic matches paymnets");
    assert_refused(single.tool("backup --from backup --verify"), "incomplete");
    let waiting = single.tool("backup --to backup --topic orders,later.*");
    assert_lines(&waiting.stderr, &["no topic matches later.*"]);
    waiting.success();
    for option in ["--to", "--verify --from", "--from backup --execute --restore-logs"] {
        assert_refused(single.tool(&format!("backup {option}=~/backup")), "did not expand the ~");
        assert_refused(single.tool(&format!("backup {option} nas:/backup")), "of this machine");
    }
    assert!(!single.path("~").exists() && !single.path("nas:").exists());
}

/// Runs the tool on a terminal, and types Ctrl-C once it shows `step` and `is_ready` holds. Returns the screen.
fn interrupt(single: &Single, args: &str, step: &str, is_ready: impl Fn() -> bool) -> String {
    let (program, addr) = (binary("kafka-tools"), single.config.addr());
    // A shell that runs the tests in the background has made them ignore SIGINT.
    let line = format!(
        "exec env --default-signal=INT {} kafka-backup --bootstrap-server {addr} {args}",
        program.display()
    );
    let screen = single.path("screen");
    let mut command = Command::new("script");
    command.current_dir(single.dir.path()).args(["-qfec", &line, "/dev/null"]);
    command.stdin(Stdio::piped()).stdout(fs::File::create(&screen).unwrap());
    let mut child = command.spawn().unwrap();
    let shown = || fs::read_to_string(&screen).unwrap();
    wait_until("the line of progress", || shown().contains(&format!("\r{step}: ")) && is_ready());
    child.stdin.as_mut().unwrap().write_all(b"\x03").unwrap();
    wait_until("the end of the tool", || child.try_wait().unwrap().is_some());
    assert_eq!(child.wait().unwrap().code(), Some(130), "{}", shown());
    shown()
}

#[test]
fn interrupted_backup_and_restore_continue_as_advised() {
    let mut probe = Command::new("env");
    probe.args(["--default-signal=INT", "script", "--version"]);
    if !run(probe, b"").status.success() {
        return skipped("needs script, and env with --default-signal");
    }
    let single = Single::start();
    let values: String = (0..1_000).map(|number| format!("{number:010000}\n")).collect();
    single.create("t", &values);
    single.alter("t", "max.message.bytes=5000");
    single.create("other", "1\n");
    // The quotas make both commands take minutes.
    let quotas = "configs --alter --entity-type clients --entity-default";
    let set_quota = |key: &str, is_set: bool| {
        let change = match is_set {
            true => format!("--add-config {key}=30000"),
            false => format!("--delete-config {key}"),
        };
        single.tool(&format!("{quotas} {change}")).success();
    };

    set_quota("consumer_byte_rate", true);
    let screen = interrupt(&single, "--to backup", "Backing up", || true);
    assert_lines(&screen, &["Interrupted.", "Run the same command again to continue"]);
    assert_refused(single.tool("backup --from backup --verify"), "incomplete");
    set_quota("consumer_byte_rate", false);
    single.tool("backup --to backup").success();
    single.tool("backup --from backup --verify").success();

    set_quota("producer_byte_rate", true);
    let restore = "--from backup --restore t --as r --execute";
    let screen = interrupt(&single, restore, "Restoring", || single.offset("r", -1) > Some(0));
    assert_lines(&screen, &["r is incomplete", "again with --resume"]);
    assert!(single.offset("r", -1) < Some(1_000));
    set_quota("producer_byte_rate", false);
    assert_refused(single.tool(&format!("backup {restore}")), "--resume");
    for _ in 0..2 {
        single.tool(&format!("backup {restore} --resume")).success();
        assert!(single.consume("r") == values);
    }
    wait_until("the topic's own configs", || single.configs("r") == "max.message.bytes=5000");
    let foreign = single.tool("backup --from backup --restore t --as other --execute --resume");
    assert_refused(foreign, "not an interrupted restore");
    assert_eq!(single.consume("other"), "1\n");
}
