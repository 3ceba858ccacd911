//! After the trouble: do all members of an ensemble have the same, and nothing of it been lost?
#![allow(clippy::print_stdout, reason = "tests print what they saw")]

use std::collections::BTreeMap;

use super::{Ensemble, Kind, Load, ZkClient};
use crate::proc::wait_until;

/// Everything of a dump but what each server writes there by itself.
fn shared(dump: &str) -> impl Iterator<Item = &str> {
    dump.lines().filter(|line| !line.starts_with("/zookeeper/config "))
}

/// All members agree, and have what was acknowledged.
#[track_caller]
pub fn check(ensemble: &mut Ensemble, load: Load) {
    ensemble.wait_serving();
    load.wait_for(30);
    let gap = load.longest_gap();
    let reports = load.stop();
    ensemble.wait_level();
    // The sessions are no longer pinged, and dumps take long.
    for id in ensemble.running() {
        let server = format!("member {id}");
        ensemble.through(id, |client| {
            let mut all = reports.iter();
            all.try_for_each(|report| report.check(client, &server))
        });
    }
    let anyone = ensemble.addr(ensemble.running()[0]);
    reports.iter().for_each(|report| report.close_session(anyone));
    ensemble.wait_level();
    let running = ensemble.running().into_iter();
    let dumps: Vec<_> = running.map(|id| (id, ensemble.through(id, ZkClient::try_dump))).collect();
    let (first, expected) = &dumps[0];
    for (id, dump) in &dumps {
        let other = shared(expected).zip(shared(dump)).find(|(a, b)| a != b);
        assert_eq!(other, None, "members {first} and {id} have different trees");
        assert_eq!(shared(dump).count(), shared(expected).count());
    }
    same_digests(ensemble);
    let lost: u64 = reports.iter().map(|report| report.expired).sum();
    assert_eq!(lost, 0, "sessions were lost");
    let writes: usize = reports.iter().map(|r| r.acknowledged()).sum();
    println!("{writes} writes acknowledged, longest gap {gap:?}");
}

/// Number of transactions between two digests that a member notes.
const DIGEST_INTERVAL: usize = 128;
const SEQUENTIAL: i32 = 2;

/// The digests that members have noted at the same zxid are the same (four-letter word `hash`).
///
/// Among ours all of them are. Apache's members go on writing while they make a snapshot, also one for a
/// learner: what is noted between it and the transactions behind it is no state's. So where one of them
/// is, those count that are noted from now on.
#[track_caller]
fn same_digests(ensemble: &Ensemble) {
    let all = ensemble.running();
    let now = ensemble.through(all[0], |client| {
        let _ = client.create("/noted", 0)?;
        Ok(client.ticket().zxid())
    });
    // As many in one epoch, whatever comes between.
    ensemble.through(all[0], |client| {
        let mut numbers = 0..DIGEST_INTERVAL;
        numbers.try_for_each(|_| client.create("/noted/n-", SEQUENTIAL).map(drop))
    });
    ensemble.wait_level();
    let exact = all.iter().all(|&id| ensemble.kind(id) == Some(Kind::Ours));
    let mut known = BTreeMap::new();
    let mut compared = 0;
    for id in all {
        let mut noted = Vec::new();
        wait_until(&format!("member {id} to note a digest"), || {
            noted = digests(ensemble, id);
            noted.iter().any(|(zxid, _)| *zxid > now)
        });
        noted.retain(|(zxid, _)| exact || *zxid > now);
        for (zxid, digest) in noted {
            let (before, by) = known.entry(zxid).or_insert((digest.clone(), id));
            compared += usize::from(*by != id);
            assert_eq!(*before, digest, "digest at 0x{zxid:x} of members {by} and {id}");
        }
    }
    println!("{compared} digests compared");
}

/// Digests that a member has noted: zxids and digests.
fn digests(ensemble: &Ensemble, id: usize) -> Vec<(i64, String)> {
    let answer = ensemble.four_letter(id, "hash");
    let lines = answer.lines().filter_map(|line| line.rsplit_once(": "));
    let noted = lines.map(|(zxid, digest)| {
        let zxid = i64::from_str_radix(zxid.trim_start_matches("0x"), 16);
        (zxid.expect("a zxid before its digest"), digest.to_owned())
    });
    noted.collect()
}
