//! Thirty nights of `deploy.sh --backup`, with restores, a short retention, deleted topics, and a disk that fills.
//! Each remaining run must restore the records of its night.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use harness::proc::{Finished, run, wait_until};
use harness::rng::{Rng, seed};

use super::pis::{Pis, shell};

const NIGHTS: usize = 30;
const BACKUP: &str = "--backup stick/backup";
const SKIPPED: &str = "has left out the records of: short";
const RECORD_BYTES: usize = 20_000;
/// The brokers hold one night of this topic, and it has nearly all bytes.
const LARGE_TOPIC: &str = "large";
/// The records of this topic live less than a night.
const SHORT_TOPIC: &str = "short";
const ORDERS: &str = "orders";
const PASSING: &str = "passing";

/// The values of each topic, one a line.
type Topics = BTreeMap<&'static str, String>;

/// A mounted disk.
struct Stick(PathBuf);

impl Drop for Stick {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

struct SavedRun {
    topics: Topics,
    is_complete: bool,
}

struct Owner {
    _stick: Stick,
    pis: Pis,
    random: Rng,
    topics: Topics,
    runs: BTreeMap<usize, SavedRun>,
}

impl Owner {
    fn deploy(&self, options: &str) -> Finished {
        println!("---- deploy.sh {options}");
        let mut deploy = self.pis.start_line(&format!("pi-node13 --packages 1 {options}"));
        super::pis::follow(&mut deploy, |_| false);
        Finished { status: deploy.wait(), stdout: deploy.log(), stderr: String::new() }
    }

    fn tool(&self, line: &str, input: &str) -> Finished {
        run(
            self.pis.tool(&format!("kafka-{line} --bootstrap-server pi-node13:9092")),
            input.as_bytes(),
        )
    }

    fn write(&mut self, topic: &'static str, count: usize, width: usize) {
        if !self.topics.contains_key(topic) {
            let line = format!("topics --create --topic {topic} --partitions 1");
            wait_until("the new topic", || self.tool(&line, "").status.success());
        }

        let lines = (0..count).map(|_| format!("{:0width$}\n", self.random.below(1 << 30)));
        let lines = String::from_iter(lines);
        self.tool(&format!("console-producer --topic {topic} --request-required-acks -1"), &lines)
            .success();
        self.topics.entry(topic).or_default().push_str(&lines);
    }

    fn expire(&mut self, topic: &'static str) {
        let Some(values) = self.topics.get_mut(topic) else { return };
        values.clear();
        let json = format!(
            r#"{{"version":1,"partitions":[{{"topic":"{topic}","partition":0,"offset":-1}}]}}"#
        );
        fs::write(self.pis.path("offsets"), json).unwrap();
        self.tool("delete-records --offset-json-file offsets", "").success();
    }

    fn assert_values(&self, topic: &str, values: &str) {
        let offset = |time: i32| {
            let line =
                self.tool(&format!("get-offsets --topic {topic} --time {time}"), "").success();
            line.trim().rsplit(':').next().unwrap().parse::<usize>().unwrap()
        };
        let count = values.lines().count();
        assert_eq!(offset(-1) - offset(-2), count, "{topic}");

        let line = format!(
            "console-consumer --topic {topic} --partition 0 --offset earliest --max-messages {count}"
        );
        assert!(count == 0 || self.tool(&line, "").success() == values, "{topic} has other values");
    }

    fn pass_day(&mut self) {
        self.expire(LARGE_TOPIC);
        self.write(LARGE_TOPIC, 20, RECORD_BYTES);
        self.write(ORDERS, 5, 1);
        self.write(SHORT_TOPIC, 2, 1);
        self.expire(SHORT_TOPIC);

        if self.random.chance(20) && self.topics.remove(PASSING).is_some() {
            self.tool(&format!("topics --delete --topic {PASSING}"), "").success();
            wait_until("the deletion", || {
                !self.tool("recover", "").success().contains("has not ended")
            });
        }
        if self.random.chance(40) {
            self.write(PASSING, 3, 1);
        }
    }

    /// Returns whether the run is complete.
    fn back_up(&mut self, keep: usize, skips_short: bool) -> bool {
        let skip = if skips_short { "--skip-records short" } else { "" };
        let done = self.deploy(&format!("{BACKUP} --keep {keep} {skip}"));
        let is_complete = done.status.success();
        assert!(
            is_complete || done.stdout.contains("deleted before a backup had them"),
            "{}",
            done.stdout
        );

        let number = self.runs.keys().next_back().map_or(1, |last| last + 1);
        self.runs.insert(number, SavedRun { topics: self.topics.clone(), is_complete });
        self.assert_pruned(keep);
        is_complete
    }

    fn assert_pruned(&mut self, keep: usize) {
        let mut kept = Vec::from_iter(self.runs.keys().copied().rev().take(keep));
        kept.extend(self.runs.iter().rfind(|(_, run)| run.is_complete).map(|(number, _)| *number));
        self.runs.retain(|number, _| kept.contains(number));

        let folder = self.pis.path("stick/backup");
        let names = String::from_iter(self.runs.keys().map(|number| format!("{number:06}\n")));
        assert_eq!(shell("ls runs | grep -v lock", &folder), names);

        // A generation that a restore has ended keeps its last nights for as long as one of its runs remains.
        let segments = shell("find kafka/logs -name '*.log' -size +100k", &folder);
        assert!(segments.lines().count() <= self.runs.len(), "{segments}");
    }

    fn restore(&mut self, number: usize) {
        self.pis.replace_disk(0);
        let done = self.deploy(&format!("--restore stick/backup --run {number}"));
        let saved = &self.runs[&number];
        assert_eq!(done.status.success(), saved.is_complete, "{}", done.stdout);

        assert!(!saved.is_complete || done.stdout.contains(SKIPPED), "{}", done.stdout);

        self.topics = saved.topics.clone();
        for (topic, values) in &self.topics {
            self.assert_values(topic, values);
        }
    }

    /// Fills the disk, and returns to working backups with a lower `--keep`.
    fn fill_disk(&mut self) {
        shell("cat /dev/zero > photos || true", &self.pis.path("stick"));
        assert!(!self.deploy(&format!("{BACKUP} --keep 14")).status.success());
        if self.random.chance(50) {
            self.deploy(&format!("{BACKUP} --keep 1 --prune")).success();
            self.assert_pruned(1);
        }

        assert!(self.back_up(1, true));
        fs::remove_file(self.pis.path("stick/photos")).unwrap();
    }

    fn check_remaining_runs(&self, night: usize) {
        for (number, saved) in &self.runs {
            for (topic, values) in &saved.topics {
                let copy = format!("copy-{night}-{number}-{topic}");
                let options = format!("--run {number} --restore {topic} --as {copy} --execute");
                let done = self.tool(&format!("backup --from stick/backup/kafka {options}"), "");
                assert_eq!(done.status.success(), saved.is_complete, "{}", done.stderr);
                self.assert_values(&copy, values);
            }
        }
        self.tool("topics --delete --topic copy-.*", "").success();
        wait_until("the deletions", || {
            !self.tool("recover", "").success().contains("has not ended")
        });
    }
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn each_run_restores_its_night_through_restores_and_a_full_disk() {
    let Some(pis) = Pis::boot_some(1) else { return };
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut random = Rng::new(seed);
    let full_night = 6 + random.below(6);
    let mistake_night = 14 + random.below(12);
    let first_careless = 1 + random.below(20);
    let careless_nights = first_careless..first_careless + 8;

    pis.pack();
    shell("mkdir stick; mount -t tmpfs -o size=20m tmpfs stick", &pis.path(""));
    let stick = Stick(pis.path("stick"));
    let mut owner =
        Owner { _stick: stick, pis, random, topics: Topics::new(), runs: BTreeMap::new() };
    owner.deploy("--open").success();

    for night in 0..NIGHTS {
        owner.pass_day();
        if night == full_night {
            owner.fill_disk();
        } else if night == mistake_night {
            owner.expire(ORDERS);
            assert!(!owner.back_up(4, true));
            let earlier = Vec::from_iter(owner.runs.keys().copied().rev().skip(1));
            let number = earlier[owner.random.below(earlier.len())];
            owner.restore(number);

            owner.write(ORDERS, 5, 1);
            owner.write(ORDERS, 60, 1);
            assert!(owner.back_up(4, true));
            owner.check_remaining_runs(night);
        } else {
            let skips_short = !careless_nights.contains(&night);
            assert_eq!(owner.back_up(4, skips_short), skips_short, "night {night}");
        }
    }

    for query in ["--list", "--verify"] {
        assert!(owner.deploy(&format!("{BACKUP} {query}")).success().contains(SKIPPED));
    }
    owner.check_remaining_runs(NIGHTS);
}
