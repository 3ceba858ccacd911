//! The end of a tool in good order, with the times that its steps have after a signal.

use std::time::Duration;

use proto_client::kafka_client::consumer::Consumer;
use proto_client::kafka_client::offsets::TopicPartition;
use proto_runtime::process::signals::Interrupt;

use super::output::Output;

/// The reader has taken the last record by then, or it stays incomplete.
pub(super) const RECORD_TIME: Duration = Duration::from_secs(24);
/// The servers have answered by then, or the tool reports what is missing.
pub(crate) const CLOSE_TIME: Duration = Duration::from_secs(28);
/// The process ends by then, even if a blocked terminal holds it up. Java's consumer has 30 s to close.
pub(crate) const END_TIME: Duration = Duration::from_secs(29);

/// The partition and the offset of a record.
pub(crate) type Place = (TopicPartition, i64);

/// Commits exactly the records that are written, and leaves the group.
pub(crate) async fn close_consumer(
    mut consumer: Consumer,
    out: &mut Output<Place>,
    interrupt: &mut Interrupt,
) {
    out.take_written();
    for (partition, offset) in out.unwritten() {
        consumer.seek(partition.clone(), *offset);
    }

    if let Some(end) = out.find_interrupted(interrupt) {
        // The reader may have stalled, and the user may not wait for it.
        consumer.begin_auto_commit(RECORD_TIME);
        let _ = consumer.keep_alive(out.finish_record(end, interrupt)).await;
        for (partition, offset) in out.take_written() {
            consumer.seek(partition, offset + 1);
        }
    }

    let close = consumer.close(interrupt.left_of(CLOSE_TIME));
    interrupt.finish("the group's coordinator, to commit and to leave", close).await;
}
