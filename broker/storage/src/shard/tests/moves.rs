//! Logs that move from one log directory to another while they serve.

mod restarts;
mod room;

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

use proto::records::Batches;

use super::*;
use crate::log::ReadPlan;

/// Two log directories.
struct Pair {
    folder: tempfile::TempDir,
}

impl Pair {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap() }
    }

    fn dir(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn start(&self) -> LogManager {
        start_with(&[self.dir("a"), self.dir("b")])
    }

    /// Where the log of partition 0 is, and where it is not.
    fn places(&self) -> (PathBuf, PathBuf) {
        let (a, b) = (self.dir("a"), self.dir("b"));
        if a.join("t-0").is_dir() {
            assert!(!b.join("t-0").exists());
            (a, b)
        } else {
            assert!(b.join("t-0").is_dir());
            (b, a)
        }
    }

    /// Folders of partition 0 that are on their way here or away.
    fn temporary(&self) -> Vec<String> {
        let names = ["a", "b"].iter().flat_map(|dir| {
            let entries = fs::read_dir(self.dir(dir)).unwrap();
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap())
        });
        names.filter(|name| name.starts_with("t-0.")).collect()
    }
}

pub(super) async fn until(what: &str, mut done: impl AsyncFnMut() -> bool) {
    let end = Instant::now() + Duration::from_mins(1);
    while !done().await {
        assert!(Instant::now() < end, "{what} within a minute");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn begin(manager: &LogManager, to: &Path) {
    let (partition, to) = (tp(0), to.to_str().unwrap());
    manager.move_to(&partition, to, true).await.unwrap();
}

async fn logs_in(manager: &LogManager, dir: &Path) -> Vec<LogInDir> {
    let all = manager.describe().await.unwrap();
    let dir = all.into_iter().find(|known| known.name == dir);
    dir.unwrap().logs
}

async fn has_moved(manager: &LogManager, to: &Path) -> bool {
    let here = logs_in(manager, to).await;
    here.iter().any(|log| log.partition == tp(0) && !log.is_future)
}

/// Every record from the log's start to its end.
async fn read_all(shards: &Shards) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    let mut offset = 0;
    loop {
        let plan: ReadPlan =
            shards.read(vec![read(0, offset)], None).await.unwrap().pop().unwrap().unwrap();
        let Some(file) = plan.file else {
            return all;
        };
        let mut bytes = vec![0; plan.len];
        file.read_exact_at(&mut bytes, plan.position).unwrap();
        for batch in Batches::new(&bytes) {
            let batch = batch.unwrap();
            assert_eq!(batch.header.offset, offset);
            offset += 1;
            let mut scratch = Vec::new();
            let records = batch.records(&mut scratch, 1 << 20).unwrap();
            all.extend(records.map(|record| record.unwrap().value.unwrap().to_vec()));
        }
    }
}

#[test]
fn a_log_moves_while_it_is_written_and_read() {
    let pair = Pair::new();
    let manager = pair.start();
    let value = |n: i64| format!("{n:0>20000}");
    let (source, to) = run(async {
        lead(&manager, 0).await;
        let shards = manager.shards();
        let mut count = 0;
        while count < 300 {
            append(shards, 0, value(count).as_bytes()).await;
            count += 1;
        }
        let (source, to) = pair.places();
        begin(&manager, &to).await;
        while !has_moved(&manager, &to).await {
            assert_eq!(append(shards, 0, value(count).as_bytes()).await, count);
            count += 1;
        }
        assert_eq!(append(shards, 0, value(count).as_bytes()).await, count);
        let all = read_all(shards).await;
        assert_eq!(all.len() as i64, count + 1);
        for (n, found) in (0..).zip(all) {
            assert_eq!(found, value(n).as_bytes());
        }
        until("the old log to go", async || {
            pair.temporary().is_empty() && !source.join("t-0").exists()
        })
        .await;
        assert!(logs_in(&manager, &source).await.is_empty());
        (source, to)
    });
    let end = run(manager.shards().run_on(tp(0), |h| Ok(h.log.log_end())));
    manager.close(BrokerEpoch(1));
    assert_eq!(pair.places(), (to, source));
    let manager = pair.start();
    run(async {
        lead(&manager, 0).await;
        assert_eq!(append(manager.shards(), 0, b"x").await, end.unwrap().unwrap());
        let id = manager.stored_topic_id(&tp(0));
        assert_eq!(id.as_deref(), Some("AAAAAAAAAAAAAAAAAAAAAQ"));
    });
    manager.close(BrokerEpoch(2));
}

/// After a power cut the cluster asks whether it was alone in sync, and a large log is not compacted twice.
#[test]
fn log_metadata_moves_with_the_log() {
    let pair = Pair::new();
    let manager = pair.start();
    run(async {
        with_ten_records(&manager).await;
        let note = |hosted: &mut Partition| {
            hosted.log.set_cleaned_to(Some(7));
            hosted.log.set_sole_isr_epoch(Some(LeaderEpoch(3)));
            Ok(())
        };
        let shards = manager.shards();
        shards.run_on(tp(0), note).await.unwrap().unwrap();
        let (_, to) = pair.places();
        begin(&manager, &to).await;
        until("the log to move", async || has_moved(&manager, &to).await).await;
        let known =
            |hosted: &mut Partition| Ok((hosted.log.cleaned_to(), hosted.log.sole_isr_epoch()));
        let known = shards.run_on(tp(0), known).await.unwrap().unwrap();
        assert_eq!(known, (Some(7), Some(LeaderEpoch(3))));
    });
    manager.close(BrokerEpoch(1));
}

/// Bytes that a second has room for; the first piece goes beyond them.
const SLOW: Option<i64> = Some(1);

/// Begins a move that does not end by itself.
async fn begin_slowly(manager: &LogManager, pair: &Pair) -> PathBuf {
    let throttle = &manager.shards().throttles().log_dirs;
    throttle.set_limit(SLOW);
    throttle.record(1 << 40);
    let (_, to) = pair.places();
    begin(manager, &to).await;
    until("the copy to be seen", async || {
        let here = logs_in(manager, &to).await;
        here.iter().any(|log| log.is_future && log.lag == 10)
    })
    .await;
    to
}

async fn with_ten_records(manager: &LogManager) {
    lead(manager, 0).await;
    for _ in 0..10 {
        append(manager.shards(), 0, b"x").await;
    }
}

/// The copy may have a value whose tombstone it has not reached yet.
#[test]
fn compacted_log_deletes_nothing_while_it_moves() {
    let pair = Pair::new();
    let manager = pair.start();
    let may_compact = async || {
        let asked = manager.shards().run_on(tp(0), |hosted| {
            hosted.set_config(LogConfig { compact: true, ..LogConfig::default() });
            Ok(hosted.may_compact())
        });
        asked.await.unwrap().unwrap()
    };

    run(async {
        with_ten_records(&manager).await;
        assert!(may_compact().await);
        let to = begin_slowly(&manager, &pair).await;
        assert!(!may_compact().await);
        let why = manager.shards().run_on(tp(0), |hosted| hosted.explain_kept(0)).await;
        assert!(why.unwrap().unwrap().contains("waits for its move"));

        manager.shards().throttles().log_dirs.set_limit(None);
        until("the end of the pause", async || may_compact().await).await;
        assert!(has_moved(&manager, &to).await);
    });
    manager.close(BrokerEpoch(1));
}

#[test]
fn move_that_starts_over_frees_its_first_copy() {
    let pair = Pair::new();
    let manager = pair.start();
    run(async {
        let shards = manager.shards();
        with_ten_records(&manager).await;
        let (_, to) = pair.places();
        shards.throttles().log_dirs.set_limit(SLOW);
        begin(&manager, &to).await;
        until("the copy", async || manager.moves.all()[0].end == 10).await;
        let skip = |hosted: &mut Partition| crate::log::truncate_fully(&mut hosted.log, 20, 0);
        shards.run_on(tp(0), skip).await.unwrap().unwrap();

        shards.throttles().log_dirs.set_limit(None);
        until("the log to move", async || has_moved(&manager, &to).await).await;
        let names = crate::log::file::list(&to.join("t-0"), false).unwrap();
        assert!(!names.iter().any(|name| name.ends_with(".deleted")), "{names:?}");
    });
    manager.close(BrokerEpoch(1));
}

#[test]
fn moved_log_keeps_its_segments_and_their_times() {
    let pair = Pair::new();
    let manager = pair.start();
    let segment = |dir: &Path, base: u64| dir.join(format!("t-0/{base:020}.log"));
    let time_of = |base: u64| std::time::UNIX_EPOCH + Duration::from_secs(1_700_000_100 + base);
    run(async {
        lead(&manager, 0).await;
        let (from, to) = pair.places();
        for base in 0..3 {
            put(manager.shards(), b"key", Some(b"value")).await;
            fs::File::open(segment(&from, base)).unwrap().set_modified(time_of(base)).unwrap();
        }

        begin(&manager, &to).await;
        until("the log to move", async || has_moved(&manager, &to).await).await;
        for base in 0..3 {
            assert_eq!(segment(&to, base).metadata().unwrap().modified().unwrap(), time_of(base));
        }
    });
    manager.close(BrokerEpoch(1));
}

#[test]
fn move_that_a_stop_interrupts_continues() {
    let pair = Pair::new();
    let manager = pair.start();
    let to = run(async {
        with_ten_records(&manager).await;
        begin_slowly(&manager, &pair).await
    });
    manager.close(BrokerEpoch(1));
    assert_eq!(pair.temporary().len(), 1);
    assert!(!to.join("t-0").exists());
    let manager = pair.start();
    run(async {
        lead(&manager, 0).await;
        until("the log to move", async || has_moved(&manager, &to).await).await;
        assert_eq!(append(manager.shards(), 0, b"x").await, 10);
    });
    manager.close(BrokerEpoch(2));
}

/// As many as are acknowledged, though a few are copied at a time.
#[test]
fn waiting_moves_continue_after_a_restart() {
    const PARTITIONS: i32 = 12;
    let pair = Pair::new();
    let manager = pair.start();
    let wanted = run(async {
        let throttle = &manager.shards().throttles().log_dirs;
        throttle.set_limit(SLOW);
        throttle.record(1 << 40);
        let mut wanted = Vec::new();
        for n in 0..PARTITIONS {
            lead(&manager, n).await;
            append(manager.shards(), n, b"x").await;
            let name = format!("t-{n}");
            let to = pair.dir(if pair.dir("a").join(&name).is_dir() { "b" } else { "a" });
            let moved = manager.move_to(&tp(n), to.to_str().unwrap(), true).await;
            moved.unwrap();
            wanted.push(to.join(name));
        }
        let all = manager.describe().await.unwrap().into_iter();
        let coming = all.flat_map(|dir| dir.logs).filter(|log| log.is_future);
        assert_eq!(coming.count(), PARTITIONS as usize);
        // one that is to stay is forgotten
        let stays = pair.dir(if wanted[0].starts_with(pair.dir("a")) { "b" } else { "a" });
        let called_off = manager.move_to(&tp(0), stays.to_str().unwrap(), true).await;
        called_off.unwrap();
        wanted[0] = stays.join("t-0");
        wanted
    });
    manager.close(BrokerEpoch(1));
    let manager = pair.start();
    run(async {
        for n in 0..PARTITIONS {
            lead(&manager, n).await;
        }
        until("all logs to move", async || wanted.iter().all(|to| to.is_dir())).await;
        until("all copies to go", async || {
            let mut names = ["a", "b"].iter().flat_map(|dir| fs::read_dir(pair.dir(dir)).unwrap());
            !names.any(|entry| entry.unwrap().file_name().to_str().unwrap().contains("t-0."))
        })
        .await;
    });
    manager.close(BrokerEpoch(2));
}

#[test]
fn a_move_ends_with_its_partition_or_when_the_log_is_to_stay() {
    let pair = Pair::new();
    let manager = pair.start();
    run(async {
        with_ten_records(&manager).await;
        let (source, _) = pair.places();
        let to = begin_slowly(&manager, &pair).await;
        begin(&manager, &source).await;
        let is_clean = async || pair.temporary().is_empty();
        until("the copy to go", is_clean).await;
        assert!(logs_in(&manager, &to).await.is_empty());
        begin_slowly(&manager, &pair).await;
        assert!(manager.delete(tp(0)).await.unwrap().unwrap());
        until("all to go", is_clean).await;
        for dir in [&source, &to] {
            assert!(!dir.join("t-0").exists());
        }
    });
    manager.close(BrokerEpoch(1));
}

/// A broker that was killed between the two steps that end a move.
#[test]
fn of_two_logs_the_one_that_was_replaced_goes() {
    let pair = Pair::new();
    let manager = pair.start();
    run(with_ten_records(&manager));
    manager.close(BrokerEpoch(1));
    let (old, new) = pair.places();
    copy(&old.join("t-0"), &new.join("t-0"));
    let refused = LogDirs::open(&[pair.dir("a"), pair.dir("b")]).unwrap();
    let settings = LogManagerSettings::default();
    let refused = LogManager::start(refused, &settings, |_| LogConfig::default());
    let refused = refused.err().unwrap().to_string();
    assert!(refused.contains("Duplicate log directories"), "{refused}");
    let note = new.join("t-0").canonicalize().unwrap();
    fs::write(old.join("t-0/replaced-by"), note.to_str().unwrap()).unwrap();
    let manager = pair.start();
    assert_eq!(pair.places(), (new, old));
    run(async {
        lead(&manager, 0).await;
        assert_eq!(append(manager.shards(), 0, b"x").await, 10);
    });
    manager.close(BrokerEpoch(2));
}

#[test]
fn a_log_that_is_to_come_begins_where_it_is_wanted() {
    let pair = Pair::new();
    let manager = pair.start();
    let nowhere = run(manager.move_to(&tp(0), "/nowhere", true));
    assert_eq!(nowhere, Err(MoveRefused::NoDir));
    run(async {
        for (partition, dir) in [(0, "b"), (1, "b"), (2, "a"), (3, "a")] {
            let dir = pair.dir(dir);
            let refused = manager.move_to(&tp(partition), dir.to_str().unwrap(), true).await;
            assert_eq!(refused, Err(MoveRefused::NoLog));
            lead(&manager, partition).await;
            assert!(dir.join(format!("t-{partition}")).is_dir());
        }
    });
    manager.close(BrokerEpoch(1));
}

/// Stops a broker whose move has copied ten records. Returns the log's folder and the copy's.
fn interrupt_move(pair: &Pair) -> (PathBuf, PathBuf) {
    let manager = pair.start();
    run(with_ten_records(&manager));
    manager.close(BrokerEpoch(1));
    let (old, new) = pair.places();
    let folders = (old.join("t-0"), new.join(shared::dirs::future_name(&tp(0))));
    copy(&folders.0, &folders.1);
    folders
}

#[test]
fn copy_without_its_source_is_kept_and_can_become_the_log() {
    let pair = Pair::new();
    let (source, future) = interrupt_move(&pair);
    let disk = source.parent().unwrap();
    fs::rename(disk, pair.dir("away")).unwrap();
    fs::write(disk, "a failed disk").unwrap();
    pair.start().close(BrokerEpoch(2));
    // the advice of the log line
    fs::rename(&future, future.with_file_name("t-0")).unwrap();
    let manager = pair.start();
    run(async {
        lead(&manager, 0).await;
        assert_eq!(read_all(manager.shards()).await.len(), 10);
    });
    manager.close(BrokerEpoch(3));
    // it was the wrong situation: the disk returns
    fs::remove_file(disk).unwrap();
    fs::rename(pair.dir("away"), disk).unwrap();
    assert!(refusal(&pair).contains("Duplicate log directories"));
}

fn refusal(pair: &Pair) -> String {
    let dirs = LogDirs::open(&[pair.dir("a"), pair.dir("b")]).unwrap();
    let started = LogManager::start(dirs, &Default::default(), |_| LogConfig::default());
    started.err().unwrap().to_string()
}

#[test]
fn copy_is_removed_only_if_its_source_has_its_records() {
    // the log is the same, was created again, or was created again and has grown past the copy
    for written_again in [None, Some(0), Some(20)] {
        let pair = Pair::new();
        let (source, future) = interrupt_move(&pair);
        if let Some(count) = written_again {
            let other = tempfile::tempdir().unwrap();
            let manager = start(other.path());
            run(async {
                lead(&manager, 0).await;
                for _ in 0..count {
                    append(manager.shards(), 0, b"y").await;
                }
            });
            manager.close(BrokerEpoch(1));
            fs::remove_dir_all(&source).unwrap();
            copy(&other.path().join("t-0"), &source);
        }
        let manager = pair.start();
        run(async {
            lead(&manager, 0).await;
            let to = future.parent().unwrap();
            until("the log to move", async || has_moved(&manager, to).await).await;
        });
        manager.close(BrokerEpoch(2));
        let strays = pair.temporary().into_iter().filter(|name| name.ends_with("-stray"));
        let sizes =
            strays.map(|name| crate::log::file::size_of_logs(&future.with_file_name(name), 0));
        let sizes: Vec<u64> = sizes.map(Result::unwrap).collect();
        assert_eq!(sizes, Vec::from_iter(written_again.map(|_| 690)));
        assert!(!future.exists());
    }
}

#[test]
fn copy_stays_when_the_source_fails_during_the_move() {
    let pair = Pair::new();
    let manager = pair.start();
    run(async {
        lead(&manager, 0).await;
        for _ in 0..100 {
            append(manager.shards(), 0, &[b'x'; 20_000]).await;
        }
        let (source, to) = pair.places();
        let segment = source.join("t-0/00000000000000000000.log");
        let segment = fs::OpenOptions::new().write(true).open(segment).unwrap();
        segment.write_all_at(b"a bad sector", 1_900_000).unwrap();
        begin(&manager, &to).await;
        until("the move to fail", async || logs_in(&manager, &to).await.is_empty()).await;
        let kept = pair.temporary();
        assert!(kept.len() == 1 && kept[0].ends_with("-stray"), "{kept:?}");
    });
    manager.close(BrokerEpoch(1));
}

#[test]
fn damaged_logs_do_not_hold_up_the_move_of_an_intact_one() {
    let pair = Pair::new();
    let manager = start_with(&[pair.dir("a")]);
    run(async {
        for n in 0..3 {
            lead(&manager, n).await;
            for _ in 0..100 {
                append(manager.shards(), n, &[b'x'; 2000]).await;
            }
        }
    });
    manager.close(BrokerEpoch(1));
    for n in 0..2 {
        let segment = pair.dir(&format!("a/t-{n}/00000000000000000000.log"));
        let segment = fs::OpenOptions::new().write(true).open(segment).unwrap();
        segment.write_all_at(b"a bad sector", 5000).unwrap();
    }

    let manager = pair.start();
    run(async {
        for n in 0..3 {
            lead(&manager, n).await;
            manager.move_to(&tp(n), pair.dir("b").to_str().unwrap(), true).await.unwrap();
        }
        until("the intact log to move", async || pair.dir("b/t-2").is_dir()).await;
    });
    assert!(pair.dir("a/t-0").is_dir() && pair.dir("a/t-1").is_dir());
    manager.close(BrokerEpoch(2));
}

/// The broker was killed before the copy took the log's place, and created the partition again while the old disk was away.
#[test]
fn old_log_stays_if_the_new_folder_does_not_have_its_records() {
    let pair = Pair::new();
    let manager = pair.start();
    run(with_ten_records(&manager));
    manager.close(BrokerEpoch(1));
    let (old, new) = pair.places();
    fs::create_dir(new.join("t-0")).unwrap();
    let note = new.join("t-0").canonicalize().unwrap();
    fs::write(old.join("t-0/replaced-by"), note.to_str().unwrap()).unwrap();
    assert!(refusal(&pair).contains("(690 bytes of records)"));
    assert!(pair.temporary().is_empty());
}

/// Appends a record, and ends its segment.
pub(super) async fn put(shards: &Shards, key: &[u8], value: Option<&[u8]>) {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, Some(key), value, std::iter::empty());
    let records = builder.build().unwrap().into();
    let provided = AppendCondition::Nothing;
    let item = AppendItem { partition: tp(0), records, checked: None, provided };
    shards.append(vec![item], Origin::Client).await.unwrap().remove(0).result.unwrap();
    let roll = |hosted: &mut Partition| hosted.log.roll_for_limit(1_700_000_000_000);
    shards.run_on(tp(0), roll).await.unwrap().unwrap();
}
