//! Log lines for the events of the pure machines, in the words that operators of Java's servers look for, and their entries in
//! the history.

use std::sync::LazyLock;

use proto_runtime::format::text;
use proto_status::history::{self, Kind};

use super::ensemble::Ensemble;
use crate::config::Role;
use crate::core::Event;
use crate::ids::{Now, ServerId, Zxid};
use crate::loggers::AUDIT;
use crate::net::limit_log::LimitLog;
use crate::peer::PeerEvent;
use crate::peer::events::Replaced;
use crate::zab;

static LIMIT_LOG: LazyLock<LimitLog> = LazyLock::new(LimitLog::default);

/// An event of either.
#[derive(Debug)]
pub(super) enum CoreEvent {
    Server(Event),
    Peer(PeerEvent),
}

impl CoreEvent {
    pub(super) fn server_event(&self) -> Option<&Event> {
        match self {
            Self::Server(event) | Self::Peer(PeerEvent::Server(event)) => Some(event),
            Self::Peer(_) => None,
        }
    }
}

pub(super) fn report(event: CoreEvent, ensemble: Option<&Ensemble>, now: Now) {
    if let (CoreEvent::Peer(event), Some(ensemble)) = (&event, ensemble) {
        record_role(event, ensemble, now);
    }

    match event {
        CoreEvent::Server(event) | CoreEvent::Peer(PeerEvent::Server(event)) => {
            report_server(&event)
        }
        CoreEvent::Peer(PeerEvent::Zab(event)) => {
            if !ensemble.is_some_and(|ensemble| report_non_member(&event, ensemble, now)) {
                report_zab(&event, ensemble);
            }
        }
        CoreEvent::Peer(event) => report_peer(&event, ensemble),
    }
}

fn record_role(event: &PeerEvent, ensemble: &Ensemble, now: Now) {
    if matches!(event, PeerEvent::Server(_)) {
        return;
    }
    let mut report = ensemble.leader_report.lock();
    let name = |id| ensemble.describe_server(id);
    if let Some(sentence) = report.on_event(event, ensemble.me(), now.mono_us, &name) {
        history::record(history::Event::new(Kind::Ensemble, &sentence));
    }
}

/// Reports a learner that is in no configuration. Many of them can connect, so each host gets one line a minute.
fn report_non_member(event: &zab::Event, ensemble: &Ensemble, now: Now) -> bool {
    let (peer, server, line, why) = match event {
        zab::Event::LearnerConnected { server, peer, role } => {
            let what = match role {
                Role::Participant => "Follower without a vote",
                Role::Observer => "Observer",
            };
            let line = format!("{what}, sid: {server}, has connected from {peer}");
            (peer, Some(*server), line, "it is in no configuration")
        }
        zab::Event::LearnerClosed { server, peer, reason, .. } => {
            let sid = server.map_or_else(String::new, |id| format!(", sid: {id}"));
            let line = format!("******* GOODBYE {peer}{sid} ********");
            (peer, *server, line, reason.as_str())
        }
        _ => return false,
    };

    if server.is_some_and(|id| ensemble.is_member(id)) {
        return false;
    }

    let warnings = &ensemble.host_warnings;
    warnings.warn(peer.ip(), now.mono_us, &line, why);
    true
}

fn name(ensemble: Option<&Ensemble>, id: ServerId) -> String {
    match ensemble {
        Some(ensemble) => ensemble.describe_server(id),
        None => format!("server {id}"),
    }
}

fn report_peer(event: &PeerEvent, ensemble: Option<&Ensemble>) {
    let ms = |us: &u64| us / 1000;
    let name = |id: ServerId| name(ensemble, id);
    match event {
        PeerEvent::Server(event) => report_server(event),
        PeerEvent::Zab(event) => report_zab(event, ensemble),
        PeerEvent::Looking => {
            let voters = ensemble.map_or_else(String::new, Ensemble::format_voters);
            tracing::info!(
                "LOOKING: clients wait until a quorum of the servers {voters} has elected a leader"
            );
        }
        PeerEvent::VotesWithout { unheard } => {
            let names: Vec<String> = unheard.iter().map(|id| name(*id)).collect();
            tracing::warn!(
                "This server has no data, and votes without {}. If it has lost its disk, an absent server may have \
                 later writes than the new leader. That server sets them aside when it returns: run the doctor there",
                names.join(", ")
            );
        }
        PeerEvent::VotesInDoubt { leader, zxid } => tracing::warn!(
            target: proto_runtime::logging::STARTUP,
            "All voters answer, and too few are free of doubt for a quorum. So this server votes with its files, which end at \
             0x{:x}. The longest history is that of {}. Unless you have rolled the ensemble back, check that no znode is missing",
            zxid.0,
            name(*leader)
        ),
        PeerEvent::Leading { took_us } => {
            tracing::info!("LEADING - LEADER ELECTION TOOK - {} MS", ms(took_us));
        }
        PeerEvent::Following { leader, took_us } => tracing::info!(
            "FOLLOWING {} - LEADER ELECTION TOOK - {} MS",
            name(*leader),
            ms(took_us)
        ),
        PeerEvent::Observing { leader, took_us } => tracing::info!(
            "OBSERVING {} - LEADER ELECTION TOOK - {} MS",
            name(*leader),
            ms(took_us)
        ),
        PeerEvent::Serving { epoch } => {
            tracing::info!("Serving clients in epoch 0x{epoch:x}");
            if let Some(leader) = ensemble.filter(|ensemble| ensemble.metrics().leads()) {
                report_writes_begin(leader.me());
            }
        }
        PeerEvent::Abandoned { reason, .. } => {
            tracing::warn!(
                "Shutting down the role in the ensemble, a new election follows: {reason}"
            );
        }
        PeerEvent::Offers { at, taken } => tracing::info!(
            "Giving the snapshot of zxid 0x{:x} that is being restored to the others, as of zxid 0x{:x}",
            taken.0,
            at.0
        ),
        PeerEvent::Restored(replaced) => tracing::warn!(
            "A quorum has the restored snapshot, as of zxid 0x{:x}. {}",
            replaced.at.0,
            describe_dropped_history(*replaced)
        ),
        PeerEvent::NotRestored { reason } => tracing::warn!("No snapshot is restored: {reason}"),
        PeerEvent::Replaced(replaced) => tracing::warn!(
            "The leader's state is a snapshot that an operator restored, as of zxid 0x{:x}. {}",
            replaced.at.0,
            describe_dropped_history(*replaced)
        ),
        PeerEvent::RestoreUndone { at, ours } => tracing::warn!(
            "The snapshot that was restored here as of zxid 0x{:x} is not the ensemble's state: no quorum \
             had it when the leader was elected, or another was restored. It is dropped, with what came \
             after it up to 0x{:x}",
            at.0,
            ours.0
        ),
        PeerEvent::Refilled { zxid } => tracing::warn!(
            "This server had no data that it could trust, and has the leader's as of zxid 0x{:x}. From here on it \
             votes again. What was damaged is kept in its folders, in files that begin with damaged",
            zxid.0
        ),
        PeerEvent::Reloading => {
            tracing::warn!("Reading the database back from the files");
        }
    }
}

/// Of this server's history.
fn describe_dropped_history(replaced: Replaced) -> String {
    let Replaced { taken, ours, .. } = replaced;
    match taken.0 {
        _ if ours.0 <= 0 => "There was nothing before it".to_owned(),
        0 => format!(
            "This server's transactions up to 0x{:x} are dropped but for those that the snapshot, which \
             does not tell its zxid, has",
            ours.0
        ),
        _ if taken >= ours => format!(
            "This server's transactions up to 0x{:x} are replaced by the snapshot's of zxid 0x{:x}",
            ours.0, taken.0
        ),
        _ => format!(
            "This server's transactions after 0x{:x}, when the snapshot was taken, up to 0x{:x} are dropped",
            taken.0, ours.0
        ),
    }
}

fn report_zab(event: &zab::Event, ensemble: Option<&Ensemble>) {
    let name = |id: ServerId| name(ensemble, id);
    match event {
        zab::Event::LearnerConnected { server, peer, role } => {
            let what = match role {
                Role::Participant => "Follower",
                Role::Observer => "Observer",
            };
            tracing::info!("{what} sid: {server} has connected from {peer}");
        }
        zab::Event::Synchronizing {
            server,
            sync,
            learner_zxid,
            leader_zxid,
            min_committed,
            max_committed,
        } => tracing::info!(
            "Synchronizing with Learner sid: {server} maxCommittedLog=0x{max_committed:x} \
             minCommittedLog=0x{min_committed:x} lastProcessedZxid=0x{leader_zxid:x} \
             peerLastZxid=0x{learner_zxid:x}: sending {sync:?}"
        ),
        zab::Event::LearnerSynced { server } => {
            tracing::info!("Learner sid: {server} is in step and serves");
        }
        zab::Event::Twins { server, peers: [first, second] } => tracing::warn!(
            "Two hosts say that they are server {server}: {first} and {second}. Both follow this server, but an election \
             can give the ensemble two leaders. Stop the host that the line server.{server} does not name. Give each \
             server its own number, in its file myid and in its line server.N"
        ),
        zab::Event::TwinOfLeader { leader } => tracing::warn!(
            "Two hosts say that they are server {leader}: one leads, and the other looks for a leader and can help to elect a \
             second one. Stop the host that the line server.{leader} does not name. Give each server its own number, in its \
             file myid and in its line server.N"
        ),
        zab::Event::LearnerClosed { server, peer, reason, .. } => {
            let who = server.map_or_else(|| peer.to_string(), |id| format!("{peer}, {}", name(id)));
            tracing::warn!("******* GOODBYE {who} ********: {reason}");
        }
        zab::Event::QuorumEstablished { servers, zxid } => {
            let servers: Vec<String> = servers.iter().map(ServerId::to_string).collect();
            tracing::info!(
                "Have quorum of supporters, sids: [{}]; starting up and setting last processed zxid: \
                 0x{zxid:x}",
                servers.join(",")
            );
        }
        zab::Event::DisloyalVoter { server } => tracing::info!(
            "{} looks for a leader again, and does not follow this server",
            name(*server)
        ),
        zab::Event::Waiting { ms } => {
            tracing::info!("Waiting for {ms} ms before reconnecting with the leader");
        }
        zab::Event::LeaderUnreachable { leader, dials, reason } => tracing::warn!(
            "Unexpected exception, tries={dials}, connecting to {}, {}: {reason}",
            leader.role_name(),
            name(leader.id())
        ),
        zab::Event::TurnedAway { leader, config_version } => {
            let later = match *config_version {
                Zxid::ZERO => String::new(),
                version => format!(
                    ", or is of a later version, {version:x}, than the leader's, whose data was restored"
                ),
            };
            tracing::warn!(
                "Turned away: {}, {}, closes the connection without a word; its log tells why. This server keeps trying. Likely its configuration names a wrong quorum port for that one{later}",
                leader.role_name(),
                name(leader.id())
            );
        }
        zab::Event::Receiving { leader, sync, zxid, ours } => {
            let from = leader.role_name();
            let what = match sync {
                zab::event::Sync::Diff => format!("Getting a diff from {from}"),
                zab::event::Sync::Trunc => format!("Truncating log to get in sync with {from}"),
                zab::event::Sync::Snap => format!("Getting a snapshot from {from}"),
            };
            tracing::info!("{what}, {}, as of zxid 0x{zxid:x}", name(leader.id()));

            if *sync != zab::event::Sync::Diff && ours > zxid {
                tracing::warn!(
                    "Transactions of this server up to 0x{ours:x} that come after 0x{zxid:x} are dropped: \
                     {from}, {}, does not have them. Those of an election's loser go this way; if \
                     there are many of them, make sure that it is of the same ensemble. They are kept in \
                     this server's folders, in files that begin with dropped",
                    name(leader.id())
                );
            }
        }
    }
}

/// A server orders writes from now on. Test suites wait for this line of Java's.
pub(crate) fn report_writes_begin(server: ServerId) {
    tracing::info!("PrepRequestProcessor (sid:{server}) started");
}

fn report_server(event: &Event) {
    match event {
        Event::TopPaths { reads, writes } => {
            for (what, paths) in [("Read", reads), ("Write", writes)] {
                tracing::info!("Here are the top {what} paths:");
                for (path, count) in paths {
                    tracing::info!("{path} : {count}");
                }
            }
        }
        Event::SessionExpired { session } => {
            tracing::info!("Expiring session 0x{session:x}, timeout exceeded");
        }
        Event::Expiry(expiry) => {
            let event = history::Event::new(Kind::Session, &expiry.to_string());
            let event = event.with_session(expiry.session.0);
            history::record(match expiry.server_to_ask() {
                Some(id) => event.with_server_to_ask(format!("server {id}")),
                None => event,
            });
        }
        Event::Audit { text, failed: true } => tracing::error!(target: AUDIT, "{text}"),
        Event::Audit { text, .. } => tracing::info!(target: AUDIT, "{text}"),
        Event::Quota(quota) => tracing::warn!("Quota exceeded: {quota}"),
        Event::ReconfigRefused { why } => tracing::warn!("Reconfig is refused: {why}"),
        Event::Stalled { ms } => {
            tracing::warn!(
                "This server stood still for {ms} ms (a slow disk, a paused machine or a clock that \
                 jumped); sessions were given the time back"
            );
            let sentence = format!(
                "This server stood still for {}: its disk was slow, or its machine was paused. That time does not count \
                 towards the timeouts of its sessions.",
                text::format_duration(*ms)
            );
            history::record(history::Event::new(Kind::Stall, &sentence));
        }
        Event::LeasesEnded { connections, ms } => tracing::warn!(
            "Closed {connections} client connection(s), because this server has had no contact with a quorum for {ms} ms \
             and another server may soon end their sessions"
        ),
        Event::ClientAhead { client, seen, ours } => tracing::info!(
            "Refusing the client {client} as it has seen zxid 0x{seen:x} our last zxid is 0x{ours:x} \
             client must try another server"
        ),
        Event::IncorrectPassword { client, session } => {
            tracing::warn!("Incorrect password from /{client} for session 0x{session:x}");
        }
        Event::Malformed { client } => {
            tracing::warn!("Closing the connection of {client}: a request could not be read");
        }
        Event::UnknownRequest { client, op } => {
            tracing::warn!("The client {client} sent a request of unknown type {op}");
        }
        Event::LargeRequestRefused { client, bytes } => tracing::warn!(
            "Closing the connection of {client}: its request of {bytes} bytes is over what large requests may \
             take together (largeRequestMaxBytes)"
        ),
        Event::NotAuthenticated { client } => tracing::error!(
            "Closing the connection of {client}: it has not logged in, and sessionRequireClientSASLAuth or \
             enforce.auth.enabled requires that. For SASL the client needs a JAAS file with a section Client"
        ),
        Event::ConnectionThrottled { client } => tracing::warn!(
            "Closing the connection of {client}: sessions come faster than connection_throttle_tokens allows"
        ),
        Event::StaleRequest { client } => tracing::warn!(
            "Closing the connection of {client}: its request waited longer than its session's timeout \
             (request_throttle_max_requests)"
        ),
        Event::KafkaRefused { client } => tracing::warn!(
            "The client {client} may not change Kafka's znodes: with kafka.protectedRoots, that needs a \
             certificate, a login by SASL or the super user"
        ),
        Event::LongReply { client, op, bytes } => tracing::warn!(
            "The reply to {op} for {client} has {bytes} bytes, which is over jute.maxbuffer: only \
             clients with a larger jute.maxbuffer can read it"
        ),
        Event::LimitReached { client, limit } => LIMIT_LOG.report(*limit, *client),
        Event::SessionUpgraded { session } => tracing::info!("Upgrading session 0x{session:x}"),
        Event::SessionMoved { session } => {
            tracing::info!("Session 0x{session:x} has moved to another server");
        }
        Event::DigestMismatch { zxid } => {
            tracing::error!("Digests are not matching. Value is Zxid. (0x{zxid:x})");
        }
        Event::ReadWriteClient { client } => {
            tracing::info!("Refusing session request for not-read-only client {client}")
        }
        Event::LoginFailed { client, failure } => {
            let user = match &failure.user {
                Some(user) => {
                    // as the client wrote it
                    let user: String = user.chars().take(100).collect();
                    format!(" as {user:?}")
                }
                None => String::new(),
            };
            tracing::warn!("Client {client} failed to SASL authenticate{user}: {}", failure.why);
        }
        Event::AuthFailed { client, scheme } => {
            tracing::warn!("Authentication failed for scheme: {scheme} of {client}");
        }
    }
}
