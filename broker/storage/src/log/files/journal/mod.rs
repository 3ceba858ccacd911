//! The journal of a log directory, through which all its logs share one sync.
//!
//! # The problem
//!
//! The sync of a segment grows a file, so the file system commits its own journal: three writes and 16 KB for a small record, and
//! that for each partition. A memory card takes neither that time nor that wear.
//!
//! # Design
//!
//! Appends and segments stay as they are. The unsynced end of a segment, its *tail*, is copied into the file `sync-journal`. That
//! file is written in advance, so its sync changes no metadata. A start after a crash writes the entries back before the logs load.
//!
//! An entry does not name its log. It has the random token of a *note*, which is an empty file next to the segment. The entry
//! counts only while that note exists. So the removal of a note makes the journal forget a segment, without a write to the journal.
//!
//! | rule | reason | planted bug |
//! | --- | --- | --- |
//! | A segment gets entries only after a flush of its earlier bytes, its name and its note. | A replay creates no file. | `JournalBeforeNoteIsSynced` |
//! | A segment loses its note before a truncation. | A replay would bring the records back. | `TruncateWithJournalNote` |
//! | It also loses its note before a compaction or a repair replaces it. | A replay would overwrite the new file. | `ReplaceWithJournalNote` |
//! | A note is removed only after a sync of its segment. | The entries may be the only copy on the disk. | `RemoveJournalNoteUnsynced` |
//! | A note's name ends in `.deleted`, so each other broker removes it at its start. | That broker may change the segment. | `KeepForeignJournalNote` |
//! | Blocks are used again only after a sync of their segments. | The entries may be the only copy on the disk. | `CheckpointWithoutSync` |
//! | After a deletion of records, the file is removed, but only after such a sync. | It has readable copies of them. | `RemoveJournalUnsynced` |
//! | A replay syncs the segments before it removes the journal. | A second power cut may follow. | `ReplayWithoutSync` |
//! | A replay leaves no gap in a segment. | An operator may have put an older file there. | `ReplayPastGap` |
//! | If a synced block is damaged, the logs lose their proof of being synced. | The election has to wait for other replicas. | `TakeDamagedBlockForTorn` |
//!
//! A folder that is deleted, moved or created again needs no rule, because a note travels with its segment. A replay looks for
//! notes in all log directories.
//!
//! | file | content |
//! | --- | --- |
//! | `format` | the bytes of the header and of a block |
//! | `note` | the notes |
//! | `ring` | the writer, and its checkpoints |
//! | `replay` | the reader |

pub(in crate::log) mod format;
pub(in crate::log) mod note;
pub(in crate::log) mod replay;
pub(in crate::log) mod ring;

/// The name of the journal in a log directory. A clean stop removes the file.
pub(crate) const JOURNAL_FILE: &str = "sync-journal";
