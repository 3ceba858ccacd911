//! Keys about the data directories, transaction log and snapshots.

use crate::config::key::Key;
use crate::config::key::Kind::{Bool, Float, Hours, Int, Long, Text};

const NO_BATCH_KEYS_NOTE: &str = "the log thread writes all that waits and syncs once for up to 1,000 transactions, without a delay";

#[rustfmt::skip]
pub(super) const KEYS: &[Key] = &[
    Key::cfg("dataDir", Text, "", "3.0",
        "folder of the snapshots, and of the log unless dataLogDir is set").tested_by("data_and_log_lie_in_their_folders"),
    Key::cfg("dataLogDir", Text, "", "3.0",
        "folder of the transaction log").tested_by("data_and_log_lie_in_their_folders"),
    Key::prop("preAllocSize", Long, "65536", "3.0",
        "kilobytes by which the log file grows").tested_by("data_and_log_lie_in_their_folders"),
    Key::prop("snapCount", Int, "100000", "3.0",
        "transactions between snapshots; the first comes after a random part of it, half or more")
        .tested_by("snapshots_and_logs_follow_their_limits"),
    Key::prop("snapSizeLimitInKb", Long, "4194304", "3.6",
        "kilobytes of log between snapshots").tested_by("snapshots_and_logs_follow_their_limits"),
    Key::prop("txnLogSizeLimitInKb", Long, "-1", "3.5.5",
        "kilobytes after which a new log file starts").tested_by("snapshots_and_logs_follow_their_limits"),
    Key::prop("commitLogCount", Int, "500", "3.6",
        "transactions kept in memory for followers; Java keeps 500 at least").tested_by("learners_are_synchronised_as_configured"),
    Key::prop("snapshotSizeFactor", Float, "0.33", "3.5.4",
        "share of the snapshot up to which a follower is synced from the log").tested_by("learners_are_synchronised_as_configured"),
    Key::prop("forceSync", Text, "yes", "3.0",
        "no: a write is answered before it is on disk").tested_by("without_force_sync_nothing_is_synced_and_power_cuts_lose_it"),
    Key::prop("fsync.warningthresholdms", Long, "1000", "3.3.4",
        "milliseconds after which a slow fsync is warned about").tested_by("a_slow_sync_is_reported"),
    Key::prop("datadir.autocreate", Bool, "true", "3.5.1",
        "make a missing data folder").tested_by("folders_are_made_and_logs_trusted_only_where_that_is_allowed"),
    Key::prop("db.autocreate", Bool, "true", "3.5.4",
        "start with an empty tree when there is none").tested_by("an_empty_folder_counts_only_with_initialize_or_autocreate"),
    Key::prop("snapshot.trust.empty", Bool, "false", "3.5.5", "start from log files alone when no snapshot is there")
        .tested_by("folders_are_made_and_logs_trusted_only_where_that_is_allowed"),
    Key::prop("snapshot.compression.method", Text, "", "3.6",
        "gz or snappy").tested_by("snapshots_are_compressed_as_asked"),
    Key::prop("serializeLastProcessedZxid.enabled", Bool, "true", "3.9",
        "snapshots end with the last processed zxid").tested_by("digests_trailers_and_lists_are_written_where_they_are_on"),
    Key::prop("digest.enabled", Bool, "true", "3.6",
        "digest of the tree in log and snapshots").tested_by("digests_trailers_and_lists_are_written_where_they_are_on"),
    Key::prop("closeSessionTxn.enabled", Bool, "true", "3.6", "closeSession transactions list the ephemerals they remove")
        .tested_by("digests_trailers_and_lists_are_written_where_they_are_on"),
    Key::prop("diskMinFreeBytes", Long, "-1", "none",
        "With less free space, the server treats its disk as [full](recovery.md#disks). -1 means 32 MB, or 2 % of a small disk. With 0, a full disk ends the server.")
        .tested_by("nearly_full_disk_refuses_only_what_needs_more_room"),
    Key::prop("scrub.interval.ms", Long, "2592000000", "none",
        "The server [checks its snapshots and logs](zookeeper.md#the-scrub) at this interval. With 0 or -1, it does so only on request. The default is 30 days.")
        .tested_by("background_scrub_continues_at_its_place_and_repairs"),
    Key::prop("scrub.bytes.per.second", Long, "8388608", "none",
        "[The scrub](zookeeper.md#the-scrub) reads at most at this speed. 0 means no limit.").tested_by("slow_scrub_shows_its_progress"),
    Key::cfg("autopurge.snapRetainCount", Int, "3", "3.4",
        "snapshots that a purge keeps, at least 3").tested_by("autopurge_keeps_the_newest_snapshots_and_their_logs"),
    Key::cfg("autopurge.purgeInterval", Hours, "0", "3.4",
        "hours between purges, or a number with ms, s, m, h or d behind it, as since 3.10; 0: off")
        .tested_by("a_purge_comes_again_after_each_interval"),
    Key::prop("flushDelay", Long, "0", "3.6",
        "milliseconds that a write may wait for others").with_note(NO_BATCH_KEYS_NOTE),
    Key::prop("maxWriteQueuePollTime", Long, "0", "3.6",
        "milliseconds of polling before a flush").with_note(NO_BATCH_KEYS_NOTE),
    Key::prop("maxBatchSize", Int, "1000", "3.6",
        "transactions of one flush").with_note(NO_BATCH_KEYS_NOTE),
    Key::prop("test.allowDiscontinuousProposals", Bool, "false", "3.9",
        "a switch of Java's own tests").with_note("it belongs to Java's own tests"),
    Key::prop("testingonly.initialZxid", Long, "", "3.6",
        "for tests: a leader's transactions are numbered from here, to see an epoch's last one")
        .tested_by("an_epoch_without_numbers_left_is_followed_by_another"),
];
