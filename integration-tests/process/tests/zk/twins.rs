//! A copy of a member runs next to its original, with the same id.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: drives real processes")]

use std::fs;

use harness::zk::{Ensemble, Kind};

/// Makes `copy` a second server 3 of `ensemble`. Its own line has other ports, as it would have another host.
fn configure_copy(ensemble: &Ensemble, copy: &Ensemble) {
    let path = copy.write(3);
    let is_of_others = |line: &&str| line.starts_with("server.1") || line.starts_with("server.2");
    let own = fs::read_to_string(&path).unwrap();
    let original = fs::read_to_string(ensemble.write(3)).unwrap();

    let own = own.lines().filter(|line| !is_of_others(line));
    let lines = Vec::from_iter(own.chain(original.lines().filter(is_of_others)));
    fs::write(path, lines.join("\n")).unwrap();
}

/// Starts all members so that the third one follows. Returns the leader and the other follower.
fn start_with_third_last(ensemble: &mut Ensemble) -> (usize, usize) {
    (1..=2).for_each(|id| ensemble.start(id, Kind::Ours));
    ensemble.wait_serving();
    ensemble.start(3, Kind::Ours);
    let leader = ensemble.wait_serving();
    (leader, 3 - leader)
}

#[test]
fn member_joins_while_its_former_link_is_open_and_silent() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [ensemble, mut moved] = dirs.each_ref().map(|dir| Ensemble::local(dir.path(), 3, 0));
    let mut ensemble = ensemble.line("syncLimit=1200");
    let (leader, follower) = start_with_third_last(&mut ensemble);

    ensemble.pause(3);
    configure_copy(&ensemble, &moved);
    moved.start_again(3, Kind::Ours);
    moved.wait_mode(3, Some("follower"));
    assert!(ensemble.four_letter(leader, "mntr").contains("zk_synced_followers\t2\n"));

    ensemble.stop(follower);
    assert_eq!(moved.through(3, |client| client.create("/on-the-new-link", 0)), 0);
    assert!(!ensemble.log(leader).contains("Both follow this server"));
}

#[test]
fn follower_warns_of_a_twin_of_its_leader() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [mut ensemble, mut copy] = dirs.each_ref().map(|dir| Ensemble::local(dir.path(), 3, 0));
    [3, 2].into_iter().for_each(|id| ensemble.start(id, Kind::Ours));
    assert_eq!(ensemble.wait_serving(), 3);

    configure_copy(&ensemble, &copy);
    copy.start_again(3, Kind::Ours);
    ensemble.wait_log(2, "Two hosts say that they are server 3: one leads");
}

/// Both twins have one source address, as behind NAT.
#[test]
fn twins_both_follow_and_count_once() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [mut ensemble, mut copy] = dirs.each_ref().map(|dir| Ensemble::local(dir.path(), 3, 0));
    let (leader, follower) = start_with_third_last(&mut ensemble);

    configure_copy(&ensemble, &copy);
    copy.start_again(3, Kind::Ours);
    ensemble.wait_log(leader, "Both follow this server");
    assert!(ensemble.log(leader).contains("Two hosts say that they are server 3: "));
    assert!(ensemble.four_letter(leader, "mntr").contains("zk_synced_followers\t2\n"));

    for round in 0..3 {
        let path = format!("/round-{round}");
        ensemble.stop(follower);
        copy.through(3, |client| client.create(&path, 0));
        ensemble.start(follower, Kind::Ours);
        assert_eq!(ensemble.wait_serving(), leader);
        for id in ensemble.ids() {
            assert!(ensemble.through(id, |client| client.synced(&path)).is_some());
        }
    }
    for twin in [&ensemble, &copy] {
        assert!(!twin.log(3).contains("lost its leader"), "{}", twin.log(3));
    }
}
