//! A leader of a compacted log that has missed deletions.

use proto_runtime::sync::Mutex;
use tracing::{Event, Level, Metadata, Subscriber, field, span};

use super::*;
use crate::log::{DeletionNotes, PeerAnswer, PeerRecords, Room};

const NOW: i64 = 1_700_000_000_000;

/// The warnings of all tests in this process.
static WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());

struct WarningRecorder;

impl Subscriber for WarningRecorder {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |_: &field::Field, text: &dyn std::fmt::Debug| {
            WARNINGS.lock().push(format!("{text:?}"));
        });
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

/// Returns a batch with a key of its own for each offset.
fn encode(offsets: impl IntoIterator<Item = i64>) -> Bytes {
    let batches = offsets.into_iter().flat_map(|base_offset| {
        let mut builder = BatchBuilder::new(BatchOptions { base_offset, ..Default::default() });
        builder.append(NOW, Some(&base_offset.to_be_bytes()), Some(b"value"), std::iter::empty());
        let mut bytes = builder.build().unwrap();
        proto::records::set_leader_epoch(&mut bytes, 1);
        bytes
    });
    batches.collect()
}

/// Follows broker 2, which purges the value at offset 0 and its tombstone at offset 2 between two fetches.
fn miss_a_deletion(hosted: &mut Partition) -> Result<(), LogError> {
    hosted.become_follower(&assigned(2, 1, &[1, 2]));
    hosted.append_as_follower(&encode([0, 1]), LeaderEpoch(1), 2, 0, NOW)?;
    hosted.note_deletions(&DeletionNotes { purged_end: Some(3), ..Default::default() }, 4)?;
    hosted.append_as_follower(&encode([3]), LeaderEpoch(1), 4, 0, NOW).map(drop)
}

/// Tries several times to copy the log from broker 2, on a disk without room.
fn fail_to_copy(hosted: &mut Partition, is_peer_running: bool) -> Result<(), LogError> {
    for _ in 0..4 {
        let mut repair = hosted.plan_repair(0, &[BrokerId(2)], Room::Simulated(0), NOW)?.unwrap();
        while let Some((_, wanted)) = repair.question() {
            let bytes = encode([1, 3].into_iter().filter(|offset| *offset >= wanted.start));
            repair.on_answer(if !is_peer_running {
                PeerAnswer::Unavailable
            } else if bytes.is_empty() {
                PeerAnswer::Uncommitted
            } else {
                PeerAnswer::Records(PeerRecords { bytes, high_watermark: 4, missed: None })
            });
        }
        hosted.finish_repair(repair.finish(), NOW)?;
    }
    Ok(())
}

#[test]
fn leader_that_can_neither_be_copied_nor_hand_over_serves_and_warns() {
    tracing::subscriber::set_global_default(WarningRecorder).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    let shards = manager.shards();
    // Another test may have logged while the recorder was being installed.
    tracing::callsite::rebuild_interest_cache();

    for (index, is_peer_running, isr, obstacle) in [
        (71, false, &[1][..], "No other replica"),
        (72, true, &[1], "waits for free space"),
        (73, true, &[1, 2], "waits for free space"),
    ] {
        // A consumer reads up to the high watermark, and a coordinator up to the log's end.
        let served = || {
            [Isolation::HighWatermark, Isolation::LogEnd].map(|isolation| {
                let item = ReadItem { isolation, ..read(index, 0) };
                run(shards.read(vec![item], None)).unwrap().remove(0).is_ok_and(|plan| plan.len > 0)
            })
        };
        let config = LogConfig { compact: true, delete: false, ..LogConfig::default() };
        run(manager.create(tp(index), None, true, config)).unwrap().unwrap();
        shards.blocking_run_on(&tp(index), miss_a_deletion).unwrap();
        let role = Assignment { isr: BrokerId::list(isr), ..assigned(1, 2, &[1, 2]) };
        shards.blocking_run_on(&tp(index), move |hosted| hosted.become_leader(&role)).unwrap();
        assert_eq!(served(), [false; 2], "no copy was tried yet");

        let try_both = move |hosted: &mut Partition| {
            fail_to_copy(hosted, is_peer_running)?;
            hosted.ask_handover(BrokerId::list(&isr[1..]));
            Ok(())
        };
        shards.blocking_run_on(&tp(index), try_both).unwrap();
        assert_eq!(served(), [isr == [1]; 2], "{index}");

        let mut warnings = WARNINGS.lock().clone();
        warnings.retain(|line| line.contains(&format!("t-{index} may have missed deletions")));
        assert!(warnings.len() == 1 && warnings[0].contains(obstacle), "{warnings:?}");
    }
    manager.close(BrokerEpoch(1));
}
