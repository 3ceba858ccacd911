//! From the election to the leader's epoch (Java: `Learner.connectToLeader`, `registerWithLeader`).

use proto::quorum::payload::{LearnerInfo, PROTOCOL_VERSION};
use proto::quorum::{PacketType, QuorumPacket};

use crate::config::Role;
use crate::extensions::fingerprint::Fingerprint;
use crate::ids::{Epoch, LinkId, Now, ServerId, Zxid};
use crate::store::epochs::EpochFile;
use crate::store::orders::DiskOrder;
use crate::tree::Database;
use crate::zab::event::Event;
use crate::zab::io::{Effect, Port};

use crate::zab::settings::Settings;

use super::{FIRST_PAUSE_US, LINKS, Learner, Phase};

impl Learner {
    pub fn on_connected(&mut self, link: LinkId, now: Now, out: &mut Vec<Effect>) {
        let Phase::Connecting { dials, give_up_us, .. } = self.phase else {
            return;
        };
        if link != self.link {
            return;
        }

        self.dialled = dials;
        self.give_up_us = give_up_us;
        self.silence.reset(now);
        self.phase = Phase::Registering;

        let kind = match self.role {
            Role::Participant => PacketType::FollowerInfo,
            Role::Observer => PacketType::ObserverInfo,
        };
        let info = LearnerInfo {
            server: Some(self.start.me.0),
            protocol: PROTOCOL_VERSION,
            config_version: Some(self.start.active.version().0),
        };
        self.send(info.packet(kind, self.start.accepted_epoch.0), out);
    }

    /// Ends this role if a looking server shows that the leader is gone. `later`: that server is in a later election round than
    /// the one that chose this leader. Java's learner waits for `initLimit` or `syncLimit` instead.
    pub fn on_server_looking(
        &mut self,
        server: ServerId,
        later: bool,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        // The leader itself is looking. Its machine has restarted, or another program has its port and sends nothing.
        let no_packet_yet = matches!(self.phase, Phase::Connecting { .. } | Phase::Registering);
        let no_longer_leads = no_packet_yet && later || self.is_silent(now);
        if no_longer_leads && server == self.leader && self.masters.is_empty() {
            return self.abandon(format!("leader {server} looks for a leader itself"), out);
        }

        let follows_it = server == self.leader && self.masters.is_empty();
        if follows_it
            && matches!(self.phase, Phase::Serving)
            && self.twin_watch.on_looking(self.silence.since_us(), now)
        {
            out.push(Effect::Log(Event::TwinOfLeader { leader: server }));
        }

        // Another follower has given up a leader that this server does not hear either.
        let may_leave = self.is_silent(now) && self.may_leave_early();
        if later && server != self.leader && may_leave && self.masters.is_empty() {
            let leader = self.leader;
            let reason =
                format!("server {server} looks for a leader again, and leader {leader} is silent");
            self.abandon(reason, out);
        }
    }

    /// Dials the leader, or schedules that. An observer waits for a random time, so that many do not connect at once.
    pub(super) fn begin_connecting(&mut self, now: Now, out: &mut Vec<Effect>) {
        let waits = self.role == Role::Observer && self.masters.is_empty();
        let longest = if waits { self.settings.reconnect_delay_ms } else { 0 };
        let Phase::Connecting { give_up_us, retry_us, .. } = &mut self.phase else {
            return;
        };

        let jitter = Settings::jitter_us(longest, self.start.me, now);
        if jitter > 0 {
            out.push(Effect::Log(Event::Waiting { ms: jitter / 1000 }));
        }

        let wait = self.start.connects_us.saturating_sub(now.mono_us) + jitter;
        if wait == 0 {
            return self.dial(out);
        }

        *give_up_us += wait;
        *retry_us = Some(now.mono_us + wait);
    }

    /// Connects, for the n-th time.
    ///
    /// Different from Java on purpose: an observer whose masters refuse over and over tries the leader in turn with them. A
    /// pending reconfiguration may have made it a voter, and no server serves clients before it has voted.
    pub(super) fn dial(&mut self, out: &mut Vec<Effect>) {
        let Phase::Connecting { dials, retry_us, .. } = &mut self.phase else {
            return;
        };

        self.link = LinkId(self.first_link.0 + *dials);
        let tries_leader = *dials >= LINKS / 2 && *dials % 2 == 1;
        let (server, port) = match self.masters.len() as u64 {
            0 => (self.leader, Port::Quorum),
            _ if tries_leader => (self.leader, Port::Quorum),
            masters => (self.masters[(*dials % masters) as usize], Port::Observers),
        };
        self.master = server;
        *dials += 1;
        *retry_us = None;
        out.push(Effect::Dial { link: self.link, server, port });
    }

    /// Schedules another dial, or ends the role.
    ///
    /// The leader may not listen yet, because it learns of its election when this server does. Behind a proxy (docker-proxy,
    /// stunnel) that shows as a connection that ends before a packet. A leader that accepts one and refuses the next is gone.
    pub(super) fn on_dial_failed(&mut self, reason: &str, now: Now, out: &mut Vec<Effect>) {
        let leader = self.source();
        let Phase::Connecting { dials, give_up_us, retry_us, was_accepted } = &mut self.phase
        else {
            return;
        };

        let whole = self.settings.connect_retry_ms * 1000;
        let pause = whole.min(FIRST_PAUSE_US << (*dials - 1).min(16));
        let mut retry = now.mono_us + pause;
        // As in Java: only when all have been tried.
        if !self.masters.is_empty() && *dials % self.masters.len() as u64 == 0 {
            let longest = self.settings.reconnect_delay_ms;
            retry += Settings::jitter_us(longest, self.start.me, now);
        }

        let is_gone = *was_accepted && self.dialled < *dials && self.masters.is_empty();
        if *dials < LINKS && retry < *give_up_us && !is_gone {
            // A broken link may be reported twice.
            retry_us.get_or_insert(retry);
            self.unreachable = reason.to_owned();
            if pause == whole {
                out.push(Effect::Log(Event::LeaderUnreachable {
                    leader,
                    dials: *dials,
                    reason: reason.to_owned(),
                }));
            }
            return;
        }

        let dials = *dials;
        if *was_accepted && !is_gone {
            out.push(Effect::Log(Event::TurnedAway {
                leader,
                config_version: self.start.active.version(),
            }));
        }

        self.has_reached_no_server_yet = !is_gone;
        let master = self.master_name();
        let reason = format!("{master} can't be reached, {dials} tries: {reason}");
        self.finish(reason, out);
    }

    pub(super) fn on_leader_info(
        &mut self,
        packet: &QuorumPacket,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if packet.kind == PacketType::NewLeader {
            let leader = self.master_name();
            return self
                .abandon(format!("{leader} is older than 3.4, which is not supported"), out);
        }

        if packet.kind != PacketType::LeaderInfo {
            return self.abandon_on_unexpected(packet.kind, out);
        }

        let epoch = Zxid(packet.zxid).epoch();
        let accepted = self.start.accepted_epoch;
        if epoch < accepted {
            let reason = format!("Leaders epoch, {epoch} is less than accepted epoch, {accepted}");
            return self.abandon(reason, out);
        }

        self.epoch = epoch;
        if epoch == accepted {
            self.send_ack_epoch(None, db, now, out);
        } else {
            self.phase = Phase::Accepting;
            out.push(Effect::Disk(DiskOrder::WriteEpoch {
                which: EpochFile::Accepted,
                value: epoch,
            }));
        }
    }

    /// The new epoch is on disk: from here on no leader of an older one is followed.
    pub(super) fn on_epoch_accepted(&mut self, db: &Database, now: Now, out: &mut Vec<Effect>) {
        debug_assert!(self.epoch > self.start.accepted_epoch, "epochs rise");
        self.start.accepted_epoch = self.epoch;
        self.send_ack_epoch(Some(self.start.current_epoch), db, now, out);
    }

    /// `current_epoch` is `None` when the epoch had been accepted before: that does not count for
    /// the leader a second time.
    fn send_ack_epoch(
        &mut self,
        current_epoch: Option<Epoch>,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        self.silence.reset(now);
        self.phase = Phase::Registered;

        // A server without data does not know what was committed, so it must not count for the leader either.
        let has_data = self.start.last_zxid >= Zxid::ZERO;
        let current_epoch = if has_data { current_epoch.map(|epoch| epoch.0) } else { None };

        // Every leader sends a snapshot to a server that reports no history. The epoch was acknowledged before.
        let needs_snapshot = self.diverged_in == Some(self.epoch);
        let last = if needs_snapshot { Zxid::NONE } else { self.start.last_zxid };
        let mut packet = QuorumPacket::ack_epoch(last.0, current_epoch);
        Fingerprint::new(db).append_to(&mut packet);
        self.send(packet, out);
    }
}
