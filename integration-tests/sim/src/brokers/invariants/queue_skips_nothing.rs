//! QueueSkipsNothing: a record ends in a share group only when a worker has accepted or rejected it, or after its last allowed
//! delivery. Markers and aborted records need no delivery.

use super::{Facts, GroupEvent, RecordState, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Group(GroupEvent::Stores { partition, state, delivery_count_limit }) = seen else {
        return Verdict::Silent;
    };
    let (groups, index) = (&facts.groups, partition.partition);
    // earlier offsets were judged with the state that has moved the start offset
    let mut ended: Vec<i64> = (groups.start_offset(index)..state.start_offset).collect();
    let mut next = state.start_offset;
    for run in &state.runs {
        if run.delivery_count.is_none() {
            ended.extend(next..next + run.len);
        }
        next += run.len;
    }
    let may_end = |offset: &i64| {
        let record = groups.deliveries(index, *offset);
        let is_hidden = matches!(
            facts.record_state(partition, *offset),
            Some(RecordState::Marker | RecordState::Aborted)
        );
        record.is_finished || record.count >= u32::from(*delivery_count_limit) || is_hidden
    };
    match ended.into_iter().find(|offset| !may_end(offset)) {
        None => Verdict::Holds,
        Some(offset) => Verdict::Broken(format!(
            "offset {offset} of {partition} has ended in {state:?} after {:?}",
            groups.deliveries(index, offset)
        )),
    }
}
