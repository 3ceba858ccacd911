//! Carries out what ZAB asks for, and passes on to ZAB what the server asks for. All effects of one call come
//! before the next call.

use bytes::Bytes;

use crate::core::Server;
use crate::core::io::{FromQuorum, Input, Mode, Output, ToQuorum};
use crate::extensions::report::{COVERED, DISK_FULL};
use crate::ids::{Epoch, LinkId, SessionId, Zxid};
use crate::image::Image;
use crate::mutants::{self, Mutant};
use crate::quorum::View;
use crate::store::dropped::{self, Replacement};
use crate::store::orders::DiskOrder;
use crate::tree::Database;
use crate::tree::txn::Record;
use crate::zab::{self, Effect, Learner};

use super::events::PeerEvent;
use super::io::{PeerOutput, Port};
use super::machine::{DatabaseOwner, Peer, Role};

/// Outputs of the server that ZAB has not got yet.
#[derive(Debug)]
pub(super) enum ToZab {
    Appended { zxid: Zxid, record: Bytes },
    Quorum(ToQuorum),
}

impl Peer {
    /// Carries out ZAB's effects, and gives it the server's outputs, until both queues are empty.
    pub(super) fn drain_effects(&mut self, out: &mut Vec<PeerOutput>) {
        loop {
            if let Some(effect) = self.effects.pop_front() {
                self.apply_effect(effect, out);
            } else if let Some(output) = self.to_zab.pop_front() {
                self.deliver_to_zab(output, out);
            } else {
                return;
            }
        }
    }

    fn apply_effect(&mut self, effect: Effect, out: &mut Vec<PeerOutput>) {
        match effect {
            Effect::Dial { link, server, port } => {
                self.links.insert(link);
                out.push(PeerOutput::Dial { link, server, port });
            }
            Effect::Probe { server } => self.probe(server, out),
            Effect::Send { link, packet } => out.push(PeerOutput::Send { link, packet }),
            Effect::SendSnapshot { link } => {
                if let Some(db) = self.db_owner.database() {
                    let image = db.image();
                    out.push(PeerOutput::SendSnapshot { link, image });
                }
            }
            Effect::ReceiveSnapshot { link, zxid } => {
                out.push(PeerOutput::ReceiveSnapshot { link, zxid });
            }
            Effect::Close { link } => {
                self.links.remove(&link);
                out.push(PeerOutput::Close { link });
            }
            Effect::Disk(order) => self.order_for_zab(order, out),
            Effect::Apply { zxid, record } => self.apply(zxid, record, out),
            Effect::Install(database) => self.install_database(database),
            Effect::InstallRestored { zxid } => self.install_restored(zxid, out),
            Effect::PersistRestored { epoch } => self.persist_restored(epoch, out),
            Effect::Serve { epoch } => self.serve(epoch, out),
            Effect::Propose { zxid, record } => self.propose(zxid, record, out),
            Effect::Commit { zxid } => self.commit(zxid, out),
            Effect::Request(request) => self.notify_server(FromQuorum::Remote(request), out),
            Effect::Touch { session, timeout_ms } => {
                let message = FromQuorum::Touch { session, timeout_ms };
                self.notify_server(message, out);
            }
            Effect::Covered { until_us } => {
                // The leader drops a silent learner after `syncLimit`, and that learner leaves after another one.
                let zab = &self.settings.zab;
                let max_report_ms = 2 * zab.sync_limit * zab.tick_time_ms;
                self.notify_server(FromQuorum::Covered { until_us, max_report_ms }, out);
            }
            Effect::Revalidate { link, session, timeout_ms } => {
                let message = FromQuorum::Revalidate { link, session, timeout_ms };
                self.notify_server(message, out);
            }
            Effect::Pinged { zxid } => self.report(Some(zxid), None, false),
            Effect::Renew { observer, is_urgent } => self.report(None, Some(observer), is_urgent),
            Effect::Renewed { age_us } => self.notify_server(FromQuorum::Renewed { age_us }, out),
            Effect::Confirmed { at_us } => self.notify_server(FromQuorum::Confirmed { at_us }, out),
            Effect::FreeSpaceChanged => self.update_growth_refusal(),
            Effect::Revalidated { session, valid } => {
                self.notify_server(FromQuorum::Revalidated { session, valid }, out);
            }
            Effect::Synced => self.notify_server(FromQuorum::Synced, out),
            Effect::Seen(view) => {
                self.on_config_proposed(view, out);
                self.notify_views(out);
            }
            Effect::Activate { view, leader } => {
                let present = self.status().leader;
                let other = leader.filter(|&leader| Some(leader) != present);
                self.designated = other.map(|leader| (leader, view.version()));
                self.activate_config(view, out);
            }
            Effect::Log(zab::Event::TurnedAway { .. }) if !self.retries.should_log() => {}
            Effect::Log(event) => self.on_zab_event(event, out),
            Effect::Abandon { reason } => self.abandon_role(reason, out),
        }
    }

    /// Replaces the database after a leader's SNAP or TRUNC.
    fn install_database(&mut self, database: Box<Database>) {
        if !self.has_data() {
            let zxid = database.last_zxid();
            self.events.push(PeerEvent::Refilled { zxid });
            self.doubted = None;
            self.election.set_in_doubt(false);
        }
        self.note_restore(&database);

        self.divergence.found_in = None;
        self.last_appended = database.last_zxid();
        self.db_owner = DatabaseOwner::Idle(database);
        self.set_commit_log_limit();
    }

    fn on_zab_event(&mut self, event: zab::Event, out: &mut Vec<PeerOutput>) {
        if let zab::Event::Receiving { sync, .. } = event {
            self.divergence.on_sync(sync);
        }

        let have_learners_changed =
            matches!(event, zab::Event::LearnerSynced { .. } | zab::Event::LearnerClosed { .. });
        self.events.push(PeerEvent::Zab(event));
        if have_learners_changed {
            self.notify_synced(out);
        }
    }

    /// Applies and logs a committed transaction during the synchronisation, while no server runs.
    fn apply(&mut self, zxid: Zxid, record: Bytes, out: &mut Vec<PeerOutput>) {
        // With a transaction in its log that can't be applied this server would not start again.
        if let Err(error) = Record::check(&record) {
            let reason = format!("transaction 0x{zxid:x} of the leader: {error}");
            return self.effects.push_front(Effect::Abandon { reason });
        }

        let mismatches = self.digest_mismatches();
        let DatabaseOwner::Idle(database) = &mut self.db_owner else {
            return self.send_disk_order(DiskOrder::Append { zxid, record }, out);
        };

        match database.apply_logged(&record) {
            Ok(_) if mutants::is_active(Mutant::HoleInCommittedLog) => {}
            Ok(_) => database.committed_mut().push(zxid, record.clone()),
            Err(error) => self.effects.push_front(Effect::Abandon {
                reason: format!("transaction 0x{zxid:x} of the leader: {error}"),
            }),
        }

        // A transaction of another history stays out of the log, so the files still have this server's own tree.
        if let Some(reason) = self.detect_divergence(zxid, mismatches) {
            self.retire(reason, out);
            return self.reload_database(out);
        }
        self.send_disk_order(DiskOrder::Append { zxid, record }, out);
    }

    fn commit(&mut self, zxid: Zxid, out: &mut Vec<PeerOutput>) {
        let mismatches = self.digest_mismatches();
        self.notify_server(FromQuorum::Commit { zxid }, out);
        if let Some(reason) = self.detect_divergence(zxid, mismatches) {
            self.effects.push_front(Effect::Abandon { reason });
        }
        self.divergence.is_checking = false;
    }

    /// Passes an order on. Before a leader's TRUNC or SNAP takes znodes away, it keeps a copy of them, or ends the role.
    fn order_for_zab(&mut self, order: DiskOrder, out: &mut Vec<PeerOutput>) {
        let replacement = match &order {
            DiskOrder::SaveSnapshot(image) => Replacement::Snapshot(image.clone()),
            DiskOrder::Truncate { zxid } => Replacement::Truncation(*zxid),
            _ => return self.send_disk_order(order, out),
        };

        if self.has_data()
            && let Some(ours) = self.database().map(Database::image)
        {
            if let Some(reason) = self.find_refusal(&ours, &replacement) {
                return self.abandon_role(reason, out);
            }
            self.send_disk_order(DiskOrder::SetAside { ours, replacement }, out);
        }
        self.send_disk_order(order, out);
    }

    /// Returns the reason not to follow a leader that lacks the znodes of a former standalone server.
    ///
    /// Only a standalone server writes in epoch 0, and each leader's first synchronization raises the current epoch. So these
    /// znodes were all acknowledged, and no quorum has decided against them.
    fn find_refusal(&self, ours: &Image, replacement: &Replacement) -> Option<String> {
        let is_newcomer = self.current_epoch == Epoch(0) && ours.0.zxid().epoch() == Epoch(0);
        if !is_newcomer || self.learner().is_none() {
            return None;
        }

        let lacking = dropped::count_lacking(&*ours.0, replacement);
        (lacking > 0).then(|| {
            format!(
                "the leader lacks {lacking} znode(s) that this server has stored while it ran standalone, so this server does \
                 not follow it. To keep this server's tree, stop the other members, rename their folders version-2, and start \
                 them one at a time. To keep the leader's tree, stop this server, rename its folders version-2, and start it"
            )
        })
    }

    fn propose(&mut self, zxid: Zxid, record: Bytes, out: &mut Vec<PeerOutput>) {
        if matches!(self.db_owner, DatabaseOwner::Serving(_)) {
            self.notify_server(FromQuorum::Proposal { zxid, record }, out);
            if mutants::is_active(Mutant::ApplyUncommitted) {
                self.notify_server(FromQuorum::Commit { zxid }, out);
            }
            return;
        }
        self.pending.push((zxid, record.clone()));
        self.send_disk_order(DiskOrder::Append { zxid, record }, out);
    }

    fn serve(&mut self, epoch: Epoch, out: &mut Vec<PeerOutput>) {
        let mode = match &self.role {
            Role::Leading(_) => Mode::Leading,
            _ if self.is_observer() => Mode::Observing,
            _ => Mode::Following,
        };
        self.order_first_snapshot(out);
        self.start_server(mode, epoch);
        self.retries.reset();
        if let Some(leader) = self.learner().map(Learner::leader) {
            self.election.on_leader_reached(leader);
        }

        for (zxid, record) in std::mem::take(&mut self.pending) {
            self.notify_server(FromQuorum::Pending { zxid, record }, out);
        }

        if mode == Mode::Leading {
            self.notify_views(out);
        } else if self.learner().is_some_and(Learner::serves_observers) {
            out.push(PeerOutput::Listen(Some(Port::Observers)));
        }

        self.admit_early_clients(out);
        self.election.set_epoch(self.current_epoch);
        self.events.push(PeerEvent::Serving { epoch });
        self.finish_restore();

        // A learner's first report also begins its lease.
        self.report_disk_state();
    }

    /// Orders the snapshot with which serving begins. All transactions in the tree are committed now.
    fn order_first_snapshot(&mut self, out: &mut Vec<PeerOutput>) {
        // Elections in quick succession must not queue up images of the tree.
        if self.is_snapshotting || !self.keeps_log() {
            return;
        }
        // After a snapshot of another history, the next start would take the leader's digests for a sign of damage.
        if self.divergence.found_in.is_some() {
            return;
        }

        let DatabaseOwner::Idle(database) = &mut self.db_owner else { return };
        let order = match self.role {
            Role::Leading(_) => DiskOrder::first_snapshot(database),
            _ => DiskOrder::first_snapshot_of_learner(database),
        };
        if let Some(order) = order {
            self.is_snapshotting = true;
            self.send_disk_order(order, out);
        }
    }

    pub(super) fn start_server(&mut self, mode: Mode, epoch: Epoch) {
        self.db_owner = match std::mem::replace(&mut self.db_owner, DatabaseOwner::Moving) {
            DatabaseOwner::Idle(mut database) => {
                let view = &self.active;
                database.set_config(view.text(), view.version(), self.now.wall_ms);
                let mut settings = self.settings.server.clone();

                // As in Java: all learners together may have as many requests outstanding as a leader.
                let others = view.voters().len().saturating_sub(1);
                if mode != Mode::Observing && others > 1 {
                    settings.global_outstanding_limit /= others;
                }
                if !self.keeps_log() {
                    settings.snap_count = u64::MAX;
                    settings.snap_size_bytes = 0;
                }

                let mut server = Server::serve(settings, mode, *database, epoch, self.now);
                server.set_stats(std::mem::take(&mut self.stats));
                DatabaseOwner::Serving(Box::new(server))
            }
            owner => owner,
        };
    }

    /// Writes a proposed configuration to its file, before its transaction is logged. A server that restarts with the
    /// transaction but without the file would count only the old quorum.
    fn on_config_proposed(&mut self, view: View, out: &mut Vec<PeerOutput>) {
        if self.seen.version() == view.version() {
            return;
        }
        self.seen = view.clone();
        self.election.set_views(self.active.clone(), Some(view.clone()));
        out.push(PeerOutput::Configured { view, active: false });
    }

    /// Sends the server a message from the ensemble.
    pub(super) fn notify_server(&mut self, message: FromQuorum, out: &mut Vec<PeerOutput>) {
        self.feed_server(Input::Quorum(message), out);
    }

    fn notify_views(&mut self, out: &mut Vec<PeerOutput>) {
        if matches!(self.role, Role::Leading(_)) {
            let message =
                FromQuorum::Views { active: self.active.clone(), seen: self.seen.clone() };
            self.notify_server(message, out);
        }
    }

    /// Reports the synchronised servers, which could form a quorum of another configuration.
    pub(super) fn notify_synced(&mut self, out: &mut Vec<PeerOutput>) {
        if !self.settings.server.reconfig_enabled {
            return;
        }
        if let Role::Leading(leader) = &self.role {
            let synced = leader.synced_servers();
            self.notify_server(FromQuorum::SyncedLearners(synced), out);
        }
    }

    /// Gives an input to the server, if one runs. What it orders of clients and files goes out at once;
    /// what concerns the ensemble waits for its turn.
    pub(super) fn feed_server(&mut self, input: Input, out: &mut Vec<PeerOutput>) {
        let DatabaseOwner::Serving(server) = &mut self.db_owner else {
            return;
        };

        let mut outputs = std::mem::take(&mut self.outputs);
        server.handle(self.now, input, &mut outputs);
        let mut proposed = None;
        for output in outputs.drain(..) {
            match output {
                Output::Append { zxid, record } => {
                    if let Some(view) = proposed.take()
                        && !mutants::is_active(Mutant::ConfigAfterLog)
                    {
                        self.on_config_proposed(view, out);
                    }
                    let copy = record.clone();
                    self.send_disk_order(DiskOrder::Append { zxid, record }, out);
                    self.to_zab.push_back(ToZab::Appended { zxid, record: copy });
                }
                Output::RollLog => self.send_disk_order(DiskOrder::Roll, out),
                Output::Snapshot { image } => self.send_disk_order(DiskOrder::Snapshot(image), out),
                Output::Quorum(message) => {
                    if let ToQuorum::Reconfig { view, .. } = &message {
                        proposed = Some(view.clone());
                    }
                    self.to_zab.push_back(ToZab::Quorum(message));
                }
                output => out.push(PeerOutput::Client(output)),
            }
        }
        self.outputs = outputs;
    }

    fn deliver_to_zab(&mut self, output: ToZab, out: &mut Vec<PeerOutput>) {
        match output {
            ToZab::Appended { zxid, record } => self.on_appended(zxid, record),
            ToZab::Quorum(ToQuorum::Renew) if self.learner().is_some() => {
                self.report(None, None, true)
            }
            ToZab::Quorum(ToQuorum::AskVoters) => self.ask_voters(out),
            ToZab::Quorum(message) => self.handle_server_output(message),
        }
    }

    /// Learner: sends the leader the sessions that have shown life, and a renewal behind them. `ping`: the zxid of the ping
    /// that this answers. `observer`: the one that waits for the renewal.
    pub(super) fn report(&mut self, ping: Option<Zxid>, observer: Option<LinkId>, is_urgent: bool) {
        let reports_disk = self.is_disk_full && !self.is_observer();
        let (Role::Learning(learner), DatabaseOwner::Serving(server)) =
            (&mut self.role, &mut self.db_owner)
        else {
            return;
        };

        let mut touched = server.take_report(self.now.mono_us);
        touched.extend(reports_disk.then_some(DISK_FULL));
        let covered = std::mem::take(&mut self.vouches.covered);
        touched.extend(covered.into_iter().map(|server| (SessionId(server.0), COVERED)));

        let mut effects = std::mem::take(&mut self.spare);
        learner.answer_ping(ping.unwrap_or(learner.applied()), touched, &mut effects);
        learner.renew(observer, is_urgent, self.now, &mut effects);
        self.queue_effects(effects);
    }

    pub(super) fn activate_config(&mut self, view: View, out: &mut Vec<PeerOutput>) {
        self.active = view.clone();
        if self.seen.version() < view.version() {
            self.seen = view.clone();
        }

        let next = Some(self.seen.clone()).filter(|seen| seen.version() > view.version());
        self.election.set_views(view.clone(), next.clone());
        self.notify_views(out);
        out.push(PeerOutput::Configured { view, active: true });

        // The activation removes the file of the proposed configuration. So a newer one, which was proposed during this
        // learner's synchronisation, is written again.
        if !mutants::is_active(Mutant::ForgetProposedConfig) {
            out.extend(next.map(|view| PeerOutput::Configured { view, active: false }));
        }
    }

    /// A leader's server has made a transaction.
    fn on_appended(&mut self, zxid: Zxid, record: Bytes) {
        let Role::Leading(leader) = &mut self.role else {
            return;
        };

        let view = match self.reconfig.take() {
            Some((of, view)) if of == zxid => Some(view),
            other => {
                self.reconfig = other;
                None
            }
        };

        let mut effects = std::mem::take(&mut self.spare);
        leader.on_txn_appended(zxid, record, view, self.now, &mut effects);
        self.queue_effects(effects);
    }

    fn handle_server_output(&mut self, message: ToQuorum) {
        let mut effects = std::mem::take(&mut self.spare);
        match (&mut self.role, message) {
            (Role::Learning(learner), ToQuorum::Forward { session, xid, op, body, ids }) => {
                learner.forward(session, xid, op, body, &ids, &mut effects)
            }
            (Role::Learning(learner), ToQuorum::Revalidate { session, timeout_ms }) => {
                learner.revalidate(session, timeout_ms, &mut effects)
            }
            (Role::Leading(leader), ToQuorum::Revalidated { link, session, valid }) => {
                leader.on_revalidated(link, session, valid, self.now, &mut effects)
            }
            (Role::Leading(leader), ToQuorum::Forward { .. }) => {
                leader.on_sync(None, self.now, &mut effects)
            }
            (Role::Learning(learner), ToQuorum::ClientWaiting { lease_ms }) => {
                learner.on_client_waiting(lease_ms, self.now)
            }
            (Role::Leading(leader), ToQuorum::Renew) => {
                leader.request_round(self.now, &mut effects)
            }
            (Role::Leading(_), ToQuorum::Reconfig { zxid, view }) => {
                self.reconfig = Some((zxid, view));
            }
            (_, ToQuorum::Abandon { reason }) => effects.push(Effect::Abandon { reason }),
            // of a role that is over
            _ => {}
        }
        self.queue_effects(effects);
    }
}
