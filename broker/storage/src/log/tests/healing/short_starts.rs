//! A start that reads neither closed segments nor the batches below a resume point knows as much as one that reads all.

use std::cell::Cell;
use std::io::Write;
use std::os::unix::fs::MetadataExt;

use super::*;
use crate::log::state::producer;

fn one_segment() -> LogConfig {
    LogConfig { segment_bytes: 1 << 20, ..config() }
}

/// Returns a replica with a resume point after this many batches of a history, and the bytes after that point.
fn with_point(history: &History, batches: usize, config: LogConfig) -> (Replica, u64) {
    let mut replica = Replica::new(&history.before(base_offset(&history.batches[batches])), config);
    add_resume_point(&mut replica.log);
    let synced = replica.log.size();

    replica.catch_up(history);
    let later = replica.log.size() - synced;
    (replica, later)
}

/// Starts after a power cut that has come before any checkpoint. Returns the bytes that recovery has checked.
fn recover(replica: &mut Replica) -> u64 {
    let checked = Cell::new(0);
    let count = |bytes| {
        checked.set(checked.get() + bytes);
        true
    };
    let log_start = replica.log.log_start();
    let options = LoadOptions { clean: false, log_start, ..options(replica.log.config().clone()) };
    replica.log =
        open_log_observed(replica.dir.path(), options, Checkpointed::default(), &count).unwrap();
    replica.log.set_high_watermark(i64::MAX);
    checked.get()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn recovery_from_a_resume_point_gives_the_same_log(
        steps in prop::collection::vec(0..27u8, 70..90),
        batches in 1..30usize,
        segment_bytes in prop::sample::select(vec![3000, 1 << 20]),
        garbage in prop::collection::vec(any::<u8>(), 0..40),
    ) {
        let history = random::history(&steps);
        let config = LogConfig { segment_bytes, ..config() };
        let mut whole = Replica::new(&history, config.clone());
        let (mut replica, later) = with_point(&history, batches, config);
        assert_eq!(replica.log.bytes_to_recover(), later);

        // The second power cut comes before a new point.
        for _ in 0..2 {
            for suffix in [".log", ".index", ".timeindex", ".txnindex"] {
                let path = replica.path(replica.log.segment_count() - 1, suffix);
                let mut file = OpenOptions::new().create(true).append(true).open(path).unwrap();
                file.write_all(&garbage).unwrap();
            }

            assert_eq!(recover(&mut replica), later);
            assert_eq!(replica.rows(), whole.rows());
            assert_eq!(replica.producers(), whole.producers());
            assert_eq!(replica.log.leader_epochs(), whole.log.leader_epochs());
            assert_eq!(replica.log.newest_ms(0).unwrap(), whole.log.newest_ms(0).unwrap());
        }

        replica.log.roll(history.end, NOW).unwrap();
        assert!(replica.scrub() == 0 && !replica.log.has_damage());
    }
}

#[test]
fn resume_point_outlasts_a_clean_stop_and_replaces_the_former_one() {
    let (mut replica, later) = with_point(&History::plain(30), 20, one_segment());
    replica.restart(|_| {});
    assert_eq!(replica.log.bytes_to_recover(), later);
    assert_eq!(recover(&mut replica), later);

    add_resume_point(&mut replica.log);
    let names = file::list(replica.dir.path(), false).unwrap();
    assert_eq!(producer::snapshot_offsets(&names), [60].into());
    assert_eq!(recover(&mut replica), 0);
}

#[test]
fn resume_point_is_void_after_a_truncation_also_while_its_flush_runs() {
    let history = History::plain(30);
    let (mut replica, _) = with_point(&history, 20, one_segment());
    replica.log.add_resume_point().unwrap();
    let job = replica.log.take_flush_jobs().pop().unwrap();
    let synced = job.run();

    truncate_to(&mut replica.log, 10, NOW).unwrap();
    replica.catch_up(&history);
    replica.log.state_mut().producers.take_snapshot().unwrap();
    replica.log.on_flush_done(job.ticket(), synced, NOW).unwrap();

    assert!(replica.log.bytes_to_recover() >= replica.log.size());
    assert_eq!(recover(&mut replica), replica.log.size());
}

#[test]
fn whole_segment_is_recovered_if_a_file_of_its_resume_point_has_changed() {
    let history = History::plain(30);
    for (offset, suffix) in [(0, ".index"), (0, ".timeindex"), (40, ".snapshot")] {
        let (mut replica, _) = with_point(&history, 20, one_segment());
        let expected = replica.rows();
        let path = replica.dir.path().join(segment::file_name(offset, suffix));
        flip_bit(&path, path.metadata().unwrap().len() - 5, 0);

        assert_eq!(recover(&mut replica), replica.log.size(), "{suffix}");
        assert_eq!(replica.rows(), expected);
    }
}

#[test]
fn damage_below_a_resume_point_is_not_served_and_costs_no_later_record() {
    let history = History::plain(30);
    let mut peer = Replica::new(&history, one_segment());
    let (mut replica, _) = with_point(&history, 20, one_segment());
    replica.flip(10, 100);

    recover(&mut replica);
    assert_eq!(replica.log.log_end(), history.end);
    assert_eq!(replica.consume(0).0.len(), 10);

    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

#[test]
fn start_and_retention_read_no_closed_segment() {
    let mut replica = Replica::new(&History::plain(30), config());
    let newest = replica.log.newest_ms(1).unwrap();

    // The first start checks the segments of another broker.
    replica.restart(|replica| replica.lose_attributes());
    replica.restart(|replica| {
        for suffix in [".log", ".index", ".timeindex"] {
            simulated_sectors::set_unreadable(&replica.path(1, suffix), 0).unwrap();
        }
    });
    assert_eq!(replica.log.newest_ms(1).unwrap(), newest);
    assert!(!replica.log.has_damage());

    assert!(replica.consume(0).1.is_some() && replica.log.has_damage());
    simulated_sectors::clear();
}

#[test]
fn log_whose_records_are_all_deleted_gets_a_resume_point() {
    let mut replica = Replica::new(&History::plain(30), one_segment());
    replica.log.advance_log_start(60).unwrap();
    replica.restart(|_| {});

    add_resume_point(&mut replica.log);
    let epochs = std::fs::File::open(replica.dir.path().join(epoch::FILE)).unwrap();
    assert_eq!(recover(&mut replica), 0);
    assert_eq!(epochs.metadata().unwrap().nlink(), 1, "rebuilt epochs would replace the file");
}

#[test]
fn erased_offset_index_hides_no_closed_segment_from_a_search_by_time() {
    let mut replica = Replica::new(&History::plain(30), config());
    let [size, _] = replica.log.state().segments[0].index_sizes();
    let path = replica.path(0, ".index");
    replica.restart(|_| std::fs::write(path, vec![0xff; size as usize]).unwrap());

    let found = replica.log.offset_for_timestamp(NOW + 6, &mut Vec::new(), Disk::Wait);
    assert_eq!(found.unwrap().unwrap().offset, 6);
}
