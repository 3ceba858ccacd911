//! A partition on a full disk: it takes no further records, and offers its place in the ISR to replicas that have room.
//!
//! - A follower without room continues to fetch, and drops the records. So it learns the high watermark and the log's start, and
//!   reports its own start for DeleteRecords. Once it is behind, it fetches once a second, and sends consumers to the leader.
//! - Such a fetch has a limit of 7 bytes, which a leader of ours reads as "no room" (`partition/leader.rs`). The follower then
//!   leaves the ISR if it is behind, or if enough replicas have room. It may join in all other cases, so a cluster of full disks
//!   keeps its ISRs, and nothing flaps.
//! - A leader without room hands over when `min.insync.replicas` followers with room have its whole log. So records with acks=1
//!   are not lost. From then on it refuses producers, until it has the next epoch or knows that none was written.

use broker_common::ids::LeaderEpoch;
use bytes::Bytes;

use super::{Partition, Role};
use crate::log::{EpochEnd, LogError, append_fetched};
use crate::metadata::is_internal;
use crate::mutants::{self, Mutant};
use crate::partition::Withdrawal;
use crate::shard::shared::requests::ReadItem;

/// A replica leaves the ISR only this soon after it has heard from those that take over. Without them it has to lead.
const MAX_PEER_SILENCE_MS: i64 = 2500;

/// State of one replica that concerns a full disk.
#[derive(Debug, Default)]
pub(in crate::shard) struct ReplicaSpace {
    /// a write has found no room since the directory last had some
    has_failed_write: bool,
    /// as leader: ZooKeeper may name a successor already, and that one would not get further records
    is_handing_over: bool,
    /// the reason for that is damage, and not a full disk
    is_handover_for_damage: bool,
    /// as follower that is behind for want of room: the time of its leader's last answer
    behind_at_ms: Option<i64>,
}

impl ReplicaSpace {
    pub(in crate::shard) fn on_new_epoch(&mut self) {
        self.is_handing_over = false;
        self.behind_at_ms = None;
    }

    pub(in crate::shard) fn is_behind(&self) -> bool {
        self.behind_at_ms.is_some()
    }

    pub(in crate::shard) fn on_failed_write(&mut self) {
        self.has_failed_write = true;
    }
}

impl Partition {
    /// Whether this replica takes records. Internal topics use the reserve of a full directory until a write fails.
    pub fn has_room(&self) -> bool {
        let uses_reserve = || is_internal(&self.name.topic) && !self.room.has_failed_write;
        let is_dir_full = self.context.full.contains_log(self.log.dir());
        !self.log.is_disk_full() && (!is_dir_full || uses_reserve())
    }

    pub(in crate::shard) fn check_room_for_producers(&self) -> Result<(), LogError> {
        if self.room.is_handing_over && self.room.is_handover_for_damage {
            return Err(LogError::NotHere { partition: self.name.to_string() });
        }

        let full = &self.context.full;
        if self.room.is_handing_over || full.contains_log(self.log.dir()) {
            Err(full.error())
        } else {
            Ok(())
        }
    }

    /// Allows appends again after a check of the free space. Returns whether they were stopped.
    pub(in crate::shard) fn try_room(&mut self) -> bool {
        self.room.has_failed_write &= self.context.full.contains_log(self.log.dir());
        let was_stopped = self.log.is_disk_full();
        if was_stopped {
            self.log.try_room();
            self.full_disk_reported = false;
        }
        was_stopped
    }

    /// Appends what a leader has sent. Without room the records are dropped, and fetched again later.
    pub(in crate::shard) fn append_or_drop(
        &mut self,
        records: &Bytes,
        high_watermark: i64,
        now_ms: i64,
    ) -> Result<(), LogError> {
        if self.has_room() {
            match append_fetched(&mut self.log, records, now_ms) {
                Err(LogError::DiskFull { .. }) => {}
                appended => {
                    self.room.behind_at_ms = None;
                    return appended.map(drop);
                }
            }
        }

        // an answer has records only for its first partition
        let is_behind = !records.is_empty() || high_watermark > self.log.log_end();
        if is_behind && !self.room.is_behind() {
            self.mark_changed(); // waiting consumers must go to the leader
        }
        if is_behind || self.room.is_behind() {
            self.room.behind_at_ms = Some(self.context.now_ms());
        }
        Ok(())
    }

    /// Returns the offer of a replica without room to leave the ISR, or of a damaged leader to hand over. After its offer a
    /// leader takes no producer's records until the next epoch, or until [`Self::cancel_handover`].
    pub fn offer_withdrawal(&mut self) -> Option<Withdrawal> {
        let has_room = self.has_room();
        self.record_idle_followers();
        let offer = match self.role() {
            Role::Leader(_) if mutants::is_active(Mutant::FullLeaderKeepsLeading) => return None,
            Role::Leader(leader) => {
                let min_isr = self.min_isr();
                let heard_ms = self.context.now_ms() - MAX_PEER_SILENCE_MS;
                let mut successors = leader.successors(self.log.log_end(), heard_ms);

                // A leader with free space hands over only for damage. A full one needs enough successors to accept writes.
                if has_room {
                    successors.retain(|replica| self.wants_to_hand_over_to(*replica));
                } else if successors.len() < min_isr {
                    successors.clear();
                }

                // an offer without successors finds out whether the last one was written
                if successors.is_empty() && !self.room.is_handing_over {
                    return None;
                }

                if has_room && !successors.is_empty() {
                    Withdrawal::Damaged { epoch: leader.epoch(), successors }
                } else {
                    Withdrawal::Leader { epoch: leader.epoch(), successors, min_isr }
                }
            }
            Role::Follower { .. } if has_room => return None,
            Role::Follower { epoch, .. } => {
                let behind_at_ms = self.room.behind_at_ms?;
                let is_led = self.context.now_ms() - behind_at_ms <= MAX_PEER_SILENCE_MS;
                let leaves = is_led && !mutants::is_active(Mutant::FullFollowerStaysInIsr);
                return leaves.then_some(Withdrawal::Follower { epoch: *epoch });
            }
            Role::Unknown => return None,
        };

        if !self.room.is_handing_over {
            self.room.is_handover_for_damage = has_room;
        }

        self.room.is_handing_over = true;
        Some(offer)
    }

    /// Ends the offer of a leader, when ZooKeeper is known to have its epoch still.
    pub fn cancel_handover(&mut self, epoch: LeaderEpoch) {
        if self.leader().is_ok_and(|leader| leader.epoch() == epoch) {
            self.room.is_handing_over = false;
        }
    }

    /// Returns the cut for a follower whose records this leader cannot compare. A member of the ISR has the committed ones.
    pub(in crate::shard) fn find_uncompared(
        &self,
        item: &ReadItem,
        epoch: LeaderEpoch,
    ) -> Option<EpochEnd> {
        let end = self.log.find_uncompared(epoch)?;
        let leader = self.leader().ok()?;
        let is_in_isr = leader.isr().committed().contains(&item.follower?.broker);
        if is_in_isr { None } else { Some(end) }
    }
}
