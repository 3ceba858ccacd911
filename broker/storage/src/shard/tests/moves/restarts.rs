//! Moves that a start continues, after the copy or its original has changed.

use std::os::unix::fs::MetadataExt;

use broker_common::set_aside;

use super::*;

const FIRST: &str = "00000000000000000000.log";
const BATCH_BYTES: u64 = 69;

fn first_segment(folder: &Path) -> fs::File {
    fs::OpenOptions::new().write(true).open(folder.join(FIRST)).unwrap()
}

/// Ends the move, and returns the log's new folder.
fn finish(manager: LogManager, pair: &Pair, future: &Path) -> PathBuf {
    run(lead(&manager, 0));
    run(until("the end of the move", async || manager.moves.all().is_empty()));
    manager.close(BrokerEpoch(2));
    assert!(!pair.temporary().iter().any(|name| name.ends_with("-stray")));
    future.with_file_name("t-0")
}

#[test]
fn copy_continues_in_its_files_and_a_torn_one_is_mended() {
    let accidents: [fn(&fs::File); 4] = [
        |file| file.set_len(5 * BATCH_BYTES).unwrap(),
        |file| file.set_len(5 * BATCH_BYTES + 30).unwrap(),
        |file| file.write_all_at(&[0; 100], 5 * BATCH_BYTES).unwrap(),
        |file| file.write_all_at(b"bad", 135).unwrap(),
    ];
    for accident in accidents {
        let pair = Pair::new();
        let (source, future) = interrupt_move(&pair);
        let expected = fs::read(source.join(FIRST)).unwrap();
        let file = first_segment(&future);
        accident(&file);

        let moved = finish(pair.start(), &pair, &future);
        assert_eq!(fs::read(moved.join(FIRST)).unwrap(), expected);
        assert_eq!(moved.join(FIRST).metadata().unwrap().ino(), file.metadata().unwrap().ino());
        assert_eq!(set_aside::list(&moved).unwrap(), []);
    }
}

#[test]
fn copied_records_that_the_original_has_lost_are_set_aside() {
    // The original may have other records at those offsets, with the same leader epoch.
    for written_since in [0, 2, 8] {
        let pair = Pair::new();
        let (source, future) = interrupt_move(&pair);
        first_segment(&source).set_len(6 * BATCH_BYTES).unwrap();
        let manager = start(source.parent().unwrap());
        run(lead(&manager, 0));
        for _ in 0..written_since {
            run(append(manager.shards(), 0, b"y"));
        }
        manager.close(BrokerEpoch(1));
        let expected = fs::read(source.join(FIRST)).unwrap();

        let moved = finish(pair.start(), &pair, &future);
        assert_eq!(fs::read(moved.join(FIRST)).unwrap(), expected);
        let note = set_aside::list(&moved).unwrap()[0].note.unwrap();
        assert_eq!(note.first_offset..note.end_offset, 6..10);
    }
}

#[test]
fn restart_keeps_the_copy_of_records_that_were_damaged_since() {
    let pair = Pair::new();
    let (source, future) = interrupt_move(&pair);
    let intact = fs::read(source.join(FIRST)).unwrap();
    first_segment(&source).write_all_at(b"bad", 135).unwrap();

    let manager = pair.start();
    run(async {
        lead(&manager, 0).await;
        until("the comparison", async || !manager.shards().context().damage.lock().is_empty())
            .await;
        begin(&manager, source.parent().unwrap()).await;
    });
    manager.close(BrokerEpoch(2));

    let kept = pair.temporary().remove(0);
    assert!(kept.ends_with("-stray"), "{kept}");
    assert_eq!(fs::read(future.with_file_name(kept).join(FIRST)).unwrap(), intact);
}

/// Version 1.4.0 could leave such a copy too.
#[test]
fn copy_of_a_log_that_was_compacted_since_begins_again() {
    let pair = Pair::new();
    let config = LogConfig { compact: true, delete: false, ..LogConfig::default() };
    let backoff = Duration::from_millis(10);
    let cleaner = CleanerSettings { backoff, dedupe_buffer: 1 << 16, ..Default::default() };
    let settings = LogManagerSettings { cleaner, ..Default::default() };
    let start = |dirs: &[PathBuf]| {
        LogManager::start(LogDirs::open(dirs).unwrap(), &settings, |_| config.clone()).unwrap()
    };

    let manager = pair.start();
    run(lead(&manager, 0));
    let dirs: [PathBuf; 2] = pair.places().into();
    run(async {
        let shards = manager.shards();
        put(shards, b"key", Some(&[0; 100_000])).await;
        put(shards, b"key", None).await;
        shards.throttles().log_dirs.set_limit(SLOW);
        begin(&manager, &dirs[1]).await;
        until("the copy of the value", async || manager.moves.all()[0].end == 1).await;
    });
    manager.close(BrokerEpoch(1));

    let manager = start(&dirs[..1]);
    run(lead(&manager, 0));
    let is_clean = |hosted: &mut Partition| Ok(hosted.log.first_dirty() == 2);
    run(until("compaction", async || {
        manager.shards().run_on(tp(0), is_clean).await.unwrap().unwrap()
    }));
    manager.close(BrokerEpoch(1));

    let manager = start(&dirs);
    assert!(manager.shards().context().moving().contains(&tp(0)), "the pause precedes the role");
    let moved = finish(manager, &pair, &dirs[1].join("t-0"));
    assert!(crate::log::file::size_of_logs(&moved, 0).unwrap() < 1000);
    assert_eq!(set_aside::list(&moved).unwrap(), []);
}
