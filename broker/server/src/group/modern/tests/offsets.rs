//! The lifetime of committed offsets.

use super::*;

#[test]
fn commit_in_an_empty_group_stays_for_a_whole_retention() {
    for is_classic in [false, true] {
        let mut w = World::new(Config {
            offsets_retention_ms: 10_000,
            offsets_retention_check_interval_ms: 1000,
            ..Config::default()
        });
        if is_classic {
            w.submit(|c, now, token| c.join(now, token, classic_join("", &[])));
        } else {
            w.ask(&join("a")).unwrap();
        }
        let member = identity(&w.coordinator.describe("g").members[0].member_id);
        w.coordinator.leave(w.now, "g", &[(member, None)]).unwrap();
        assert_eq!(w.commit("", -1, 0), ErrorCode::NONE);
        w.wait(9000);
        assert_eq!(w.commit("", -1, 1), ErrorCode::NONE);
        w.move_coordinator();
        w.wait(9000);
        assert_eq!(w.offset_count(), 1);
        w.wait(1000);
        assert_eq!(w.offset_count(), 0);
    }
}
