//! A leader that keeps its process and its ZooKeeper session loses no record that it has acknowledged with acks=1, unless
//! it is asked to hand over.

use super::{Entry, Facts, Seen, UNCLEAN, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let judge = |broker: usize, partition, offset, value, committed: &Entry| match committed.value
        == value
    {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} lives and has acknowledged a record at {offset} of {partition}, where {committed:?} is committed",
            broker + 1
        )),
    };
    match *seen {
        Seen::Commits { partition, records, .. } if &*partition.topic != UNCLEAN => {
            let mut verdict = Verdict::Silent;
            let open = facts.leaders.unreplicated.get(partition);
            for one in open.into_iter().flatten() {
                if let Ok(at) = records.binary_search_by_key(&one.offset, |(offset, _)| *offset) {
                    verdict = judge(one.broker, partition, one.offset, one.value, &records[at].1);
                }
                if matches!(verdict, Verdict::Broken(_)) {
                    break;
                }
            }
            verdict
        }
        Seen::Appended { broker, partition, offset, value }
            if &*partition.topic != UNCLEAN && facts.leaders.keeps_records(partition, broker) =>
        {
            let committed = facts.committed.get(partition);
            let there = committed.and_then(|all| all.get(offset as usize));
            there.map_or(Verdict::Silent, |there| judge(broker, partition, offset, value, there))
        }
        _ => Verdict::Silent,
    }
}
