//! The end of a role: connections are closed, and the database becomes again what the files hold
//! (Java: `ZooKeeperServer.shutdown`, `ZKDatabase.fastForwardDataBase`).
//!
//! Transactions that were logged and not committed stay in the log and count in the next election, so
//! they are applied here: **memory is what a restart would read** (ZOOKEEPER-2845, 5094).

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::config;
use crate::ids::{LinkId, Zxid};
use crate::mutants::{self, Mutant};
use crate::store::orders::{DiskDone, DiskOrder};

use super::events::PeerEvent;
use super::io::PeerOutput;
use super::machine::{DatabaseOwner, Peer, Role};

#[derive(Debug)]
pub(super) struct Retiring {
    /// logged, and to be applied when they are durable
    unapplied: Vec<(Zxid, Bytes)>,
    /// the database is not what the files hold: it is read back
    reload: bool,
    /// connections that are closed when the next election begins
    links: BTreeSet<LinkId>,
}

impl Retiring {
    /// Adds a transaction that is being logged, and keeps `links` open until it is durable. Learners begin an election when
    /// their connections close, and that must not happen before this server is looking too.
    pub(super) fn hold_until_logged(&mut self, zxid: Zxid, record: Bytes, links: BTreeSet<LinkId>) {
        self.unapplied.push((zxid, record));
        self.links = links;
    }
}

impl Peer {
    /// Ends the current role.
    pub(super) fn abandon_role(&mut self, reason: String, out: &mut Vec<PeerOutput>) {
        let reload = match &self.role {
            Role::Learning(learner) => {
                learner.needs_reload() && !mutants::is_active(Mutant::KeepAfterBrokenTruncate)
            }
            Role::Leading(_) => false,
            Role::Looking(_) | Role::Retiring(_) => return,
        };

        self.retire(reason, out);
        if reload {
            self.reload_database(out);
        } else {
            self.send_disk_order(DiskOrder::Flush, out);
        }
    }

    /// Closes the role's connections and stops its server. The caller then orders a flush or a reload of the files.
    pub(super) fn retire(&mut self, reason: String, out: &mut Vec<PeerOutput>) {
        self.abort_restore(&reason);
        let silent_us = match &self.role {
            Role::Learning(learner) => learner.leader_silence_us(self.now),
            Role::Leading(leader) => leader.quorum_silence_us(self.now),
            Role::Looking(_) | Role::Retiring(_) => 0,
        };
        self.events.push(PeerEvent::Abandoned { reason, silent_us });
        self.record_role_outcome();

        out.push(PeerOutput::Listen(None));
        for link in std::mem::take(&mut self.links) {
            out.push(PeerOutput::Close { link });
        }

        // The role that these were meant for has ended.
        self.effects.clear();
        self.to_zab.clear();
        let pending = std::mem::take(&mut self.pending);
        let unapplied = self.stop_server(out).unwrap_or(pending);
        self.reconfig = None;
        self.role = Role::Retiring(Retiring { unapplied, reload: false, links: BTreeSet::new() });
    }

    /// Records how far the ending role got, for the votes and delays of the next election.
    fn record_role_outcome(&mut self) {
        let serves = matches!(self.db_owner, DatabaseOwner::Serving(_));
        if !serves {
            let began_us = self.looking_since_us + self.election_us.unwrap_or(0);
            self.retries.record_fruitless_role(self.now.mono_us.saturating_sub(began_us));
        }
        if matches!(self.role, Role::Leading(_)) {
            self.election.resign();
        }

        self.observed = match &self.role {
            Role::Learning(learner) => {
                self.masters_left += learner.tried_master_count();
                if !serves {
                    let zab = &self.settings.zab;
                    self.retries.schedule_retry(self.now, zab.ticks_us(zab.init_limit));
                }

                // A server that has never led refuses connections because of that.
                let was_leader = self.election.has_led(learner.leader());
                if learner.never_reached_leader() && was_leader {
                    self.election.on_leader_unreached(learner.leader(), self.now);
                } else if !learner.has_connected() {
                    self.retries.record_connect_failure(learner.leader(), self.now);
                }
                learner.role() == config::Role::Observer
            }
            _ => false,
        };
    }

    /// Ends the server, if one runs. Returns what it has logged and not applied.
    pub(super) fn stop_server(&mut self, out: &mut Vec<PeerOutput>) -> Option<Vec<(Zxid, Bytes)>> {
        match std::mem::replace(&mut self.db_owner, DatabaseOwner::Moving) {
            DatabaseOwner::Serving(server) => {
                let mut outputs = Vec::new();
                let retired = server.retire(&mut outputs);
                out.extend(outputs.into_iter().map(PeerOutput::Client));
                self.stats = retired.stats.for_next_role();
                self.db_owner = DatabaseOwner::Idle(Box::new(retired.database));
                Some(retired.unapplied)
            }
            owner => {
                self.db_owner = owner;
                None
            }
        }
    }

    /// Begins the next election when the last flush or reload is done, and the database equals the files.
    pub(super) fn on_disk_done_retiring(&mut self, done: DiskDone, out: &mut Vec<PeerOutput>) {
        let Role::Retiring(retiring) = &mut self.role else {
            return;
        };

        match done {
            // Answers to what the role had ordered come first.
            DiskDone::Reloaded { database } if retiring.reload && self.reloads == 0 => {
                self.last_appended = database.last_zxid();
                self.db_owner = DatabaseOwner::Idle(database);
                self.set_commit_log_limit();
                self.start_looking(out);
            }
            DiskDone::Flushed if !retiring.reload && self.flushes == 0 => {
                for link in std::mem::take(&mut retiring.links) {
                    out.push(PeerOutput::Close { link });
                }

                let mut unapplied = std::mem::take(&mut retiring.unapplied);
                if mutants::is_active(Mutant::ForgetUnapplied) {
                    unapplied.clear();
                }

                if self.apply_logged(unapplied) {
                    self.start_looking(out);
                } else {
                    self.reload_database(out);
                }
            }
            _ => {}
        }
    }

    fn apply_logged(&mut self, records: Vec<(Zxid, Bytes)>) -> bool {
        let DatabaseOwner::Idle(database) = &mut self.db_owner else {
            return false;
        };
        for (zxid, record) in records {
            if database.apply_logged(&record).is_err() {
                return false;
            }
            database.committed_mut().push(zxid, record);
        }
        true
    }

    pub(super) fn reload_database(&mut self, out: &mut Vec<PeerOutput>) {
        self.events.push(PeerEvent::Reloading);
        self.send_disk_order(DiskOrder::Reload, out);
        self.role = Role::Retiring(Retiring {
            unapplied: Vec::new(),
            reload: true,
            links: BTreeSet::new(),
        });
    }

    pub(super) fn set_commit_log_limit(&mut self) {
        if let DatabaseOwner::Idle(database) = &mut self.db_owner {
            database.committed_mut().set_limit(self.settings.commit_log_count);
        }
    }
}
