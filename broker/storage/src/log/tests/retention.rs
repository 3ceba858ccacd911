//! Reasons why segments are kept, against what retention deletes.

use broker_common::clock::AgeClock;

use super::*;
use crate::log::jobs::retention::{Kept, retention_reason};

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn segment_is_called_due_exactly_if_retention_deletes_it(
        ages in prop::collection::vec(-500..3000_i64, 0..8),
        retention_ms in prop_oneof![Just(-1), 0..3000_i64],
        retention_bytes in prop_oneof![Just(-1), 0..6000_i64],
        delete in prop::bool::weighted(0.8),
        (high_watermark, start) in (0..12_i64, 0..4_i64),
    ) {
        let (_dir, mut log) = fresh(LogConfig { retention_ms, retention_bytes, delete, ..config() });
        for age in ages {
            append(&mut log, &[vec![1; 800]], NOW - age);
        }
        log.set_high_watermark(high_watermark.min(log.log_end()));
        log.advance_log_start(start.min(log.high_watermark())).unwrap();
        let kept = retention_reason(&mut log, &AgeClock::trusted(NOW)).unwrap();
        prop_assert_eq!(kept == Kept::Due, delete_old_segments(&mut log, NOW).unwrap() > 0);
        if kept == Kept::Unreplicated {
            log.set_high_watermark(log.log_end());
            prop_assert!(delete_old_segments(&mut log, NOW).unwrap() > 0);
        }
    }
}

#[test]
fn kept_segment_names_the_setting_that_keeps_it() {
    let (_dir, mut log) = fresh(config());
    assert_eq!(explain_kept(&mut log, &AgeClock::trusted(NOW)).unwrap(), "t-0 has no records.");
    append(&mut log, &[vec![1; 10]], NOW - 1000);
    let mut assert_reason = |delete, retention_ms, high_watermark, reason: &str| {
        log.set_config(LogConfig { delete, retention_ms, ..config() });
        log.set_high_watermark(high_watermark);
        let sentence = explain_kept(&mut log, &AgeClock::trusted(NOW)).unwrap();
        assert!(sentence.contains(reason), "{sentence}");
    };
    assert_reason(false, 5, 1, "cleanup.policy does not contain delete");
    assert_reason(true, -1, 1, "retention.ms sets no limit, and retention.bytes sets no limit");
    assert_reason(true, 5, 1, "it is due, and the next check deletes it");
    assert_reason(true, 5, 0, "not all replicas in the ISR have its records from offset 0");
    assert_reason(true, 5000, 1, "retention.ms=5000 (5 s) keeps it until");
    assert_reason(true, i64::MAX, 1, "Each new record postpones that");
}
