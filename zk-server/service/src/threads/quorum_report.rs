//! Warns the operator of a member without a leader which servers it can reach and which not. Java's servers
//! only repeat `LOOKING` and, for each try, that a channel cannot be opened. Logged once, then once a minute,
//! and when it is over.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

use proto_runtime::logging::STARTUP;
use proto_status::history::{self, Kind};

use super::core::Core;
use crate::clock::Clock;
use crate::election::links::Contact;
use crate::ids::ServerId;
use crate::quorum::View;

/// Time that the other servers get to appear before a warning is logged.
const WARN_AFTER_US: u64 = 2_000_000;
/// A quorum that can be reached elects a leader within this.
const ELECTION_US: u64 = 15_000_000;
const WARN_AGAIN_US: u64 = 60_000_000;
/// Time by which other servers may have begun their election, and sent their notification, before this one.
const BEFORE_US: u64 = 10_000_000;
/// Time after which a server counts as silent; one that looks for a leader sends a notification at
/// least once a minute.
const SILENT_US: u64 = 130_000_000;

/// Reachability of the other members.
#[derive(Debug, Clone, Copy)]
struct Reachability<'a> {
    me: ServerId,
    view: &'a View,
    contacts: &'a [Contact],
    /// since when there is no leader that this server serves under
    looking_since: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Line {
    Warn(String),
    Info(String),
}

/// The last warnings.
#[derive(Debug, Default)]
struct QuorumReport {
    /// since when there is no quorum, and when the last warning about that was logged
    lost: Option<(u64, u64)>,
    /// since when a quorum has failed to elect a leader, and when the last warning about that was logged
    stuck: Option<(u64, u64)>,
    /// the last moment at which too few servers were heard for an election
    too_few_at: u64,
}

impl QuorumReport {
    fn next_line(&mut self, reachability: Reachability<'_>, now_us: u64) -> Option<Line> {
        let Some(since) = reachability.looking_since else {
            let found = self.quorum_back_line(
                reachability,
                now_us,
                &reachability.reachable_voters(0, now_us),
            );
            let stuck = self.stuck.take();
            return found.or_else(|| {
                let seconds = (now_us - stuck?.0) / 1_000_000;
                Some(Line::Info(format!("There is a leader after {seconds} s")))
            });
        };

        let reachable = reachability.reachable_voters(since, now_us);
        if reachability.view.is_quorum(&reachable) {
            let due = self.stuck.map(|(_, logged_at)| logged_at + WARN_AGAIN_US);
            if now_us >= due.unwrap_or(since.max(self.too_few_at) + ELECTION_US) {
                self.stuck = Some((self.stuck.map_or(since, |(begun, _)| begun), now_us));
                return Some(Line::Warn(
                    reachability.no_leader_text(&reachable, (now_us - since) / 1_000_000),
                ));
            }
            return self.quorum_back_line(reachability, now_us, &reachable);
        }

        self.too_few_at = now_us;
        let logged_at = self.lost.map(|(_, logged_at)| logged_at);
        let due = logged_at.map_or(since + WARN_AFTER_US, |logged_at| logged_at + WARN_AGAIN_US);
        if now_us < due {
            return None;
        }

        let begun = self.lost.map_or(since, |(begun, _)| begun);
        self.lost = Some((begun, now_us));
        let text = reachability.no_quorum_text(&reachable, begun, now_us);

        // The server that starts first has to wait for the second. That becomes a warning with the next line.
        let is_first =
            reachability.contacts.iter().all(|contact| contact.last_message_at.is_none());
        Some(if is_first && logged_at.is_none() { Line::Info(text) } else { Line::Warn(text) })
    }

    fn quorum_back_line(
        &mut self,
        reachability: Reachability<'_>,
        now_us: u64,
        reachable: &BTreeSet<ServerId>,
    ) -> Option<Line> {
        let (begun, _) = self.lost.take()?;
        Some(Line::Info(format!(
            "A quorum is back after {} s: {}",
            (now_us - begun) / 1_000_000,
            reachability.reachable_text(reachable)
        )))
    }
}

impl Reachability<'_> {
    /// Voters that can be reached: this one, and those with a connection that have sent something.
    fn reachable_voters(&self, since: u64, now_us: u64) -> BTreeSet<ServerId> {
        let from = since.saturating_sub(BEFORE_US);
        let from = from.max(now_us.saturating_sub(SILENT_US));
        // No server sends notifications while there is a leader, so an old one suffices.
        let from = self.looking_since.map_or(0, |_| from);
        let there = |contact: &&Contact| {
            contact.connected && contact.last_message_at.is_some_and(|at| at >= from)
        };
        let others = self.contacts.iter().filter(there).map(|c| c.server);
        let all = others.chain([self.me]);
        all.filter(|id| self.view.is_voter(*id)).collect()
    }

    fn reachable_text(&self, reachable: &BTreeSet<ServerId>) -> String {
        let ids: Vec<String> = reachable.iter().map(ServerId::to_string).collect();
        let ids = if ids.is_empty() { String::new() } else { format!(" ({})", ids.join(", ")) };
        let voters = self.view.voters().len();
        let needed = if self.view.config().hierarchical {
            "more than half of the weight in more than half of the groups".to_owned()
        } else {
            (voters / 2 + 1).to_string()
        };
        format!("{} of {voters} servers heard{ids}, {needed} needed", reachable.len())
    }

    fn no_quorum_text(&self, reachable: &BTreeSet<ServerId>, begun: u64, now_us: u64) -> String {
        let missing: Vec<String> = self
            .view
            .voters()
            .iter()
            .filter(|id| !reachable.contains(id))
            .map(|id| self.describe_missing(*id, now_us))
            .collect();

        format!(
            "No quorum for {} s, clients wait: {}; not heard: {}",
            (now_us - begun) / 1_000_000,
            self.reachable_text(reachable),
            missing.join("; ")
        )
    }

    fn describe_missing(&self, id: ServerId, now_us: u64) -> String {
        let Some(contact) = self.contacts.iter().find(|contact| contact.server == id) else {
            return format!("server {id}");
        };

        let ago = |at: u64| now_us.saturating_sub(at) / 1_000_000;
        let addresses: Vec<String> = contact.addresses.iter().map(ToString::to_string).collect();
        let at = addresses.join("|");
        match (&contact.failing, contact.connected, contact.last_message_at) {
            // the reason names the address that was tried
            (Some((since, why)), ..) => format!("server {id} at {why}, for {} s", ago(*since)),
            (None, true, Some(last)) => {
                format!("server {id} at {at}: connected, silent for {} s", ago(last))
            }
            (None, true, None) => format!("server {id} at {at}: connected, has said nothing"),
            (None, false, _) => format!("server {id} at {at}: no answer yet"),
        }
    }

    fn no_leader_text(&self, reachable: &BTreeSet<ServerId>, seconds: u64) -> String {
        format!(
            "No leader for {seconds} s, clients wait, although {}: see the lines before this one and the \
             logs of those servers. A server that cannot use its files has no vote, and zkDoctor.sh on its machine says \
             why. Otherwise their server lines must name the same servers, and each must reach \
             the first port of the others' lines",
            self.reachable_text(reachable)
        )
    }
}

/// Looks once a second, as long as the core lives.
pub(super) async fn run(core: Weak<Core>, clock: Clock) {
    let mut report = QuorumReport::default();
    let mut every = tokio::time::interval(Duration::from_secs(1));
    loop {
        every.tick().await;
        let Some(core) = core.upgrade() else { return };
        let Some(ensemble) = core.ensemble() else {
            return;
        };

        let looking_since = ensemble.metrics().looking_since_us();
        if looking_since.is_none() && report.lost.is_none() && report.stuck.is_none() {
            continue;
        }

        let view = ensemble.view();
        let reachability = Reachability {
            me: ensemble.me(),
            view: &view,
            contacts: &ensemble.election.contacts(),
            looking_since,
        };

        let has_warned = report.lost.is_some() || report.stuck.is_some();
        let line = report.next_line(reachability, clock.now().mono_us);
        // The history gets the beginning and the end.
        if let (Some(Line::Warn(text)), false) | (Some(Line::Info(text)), _) = (&line, has_warned) {
            history::record(history::Event::new(Kind::Ensemble, &format!("{text}.")));
        }

        match line {
            Some(Line::Warn(text)) => tracing::warn!("{text}"),
            // The console shows the warning, so it must also show that the problem has ended.
            Some(Line::Info(text)) => tracing::info!(target: STARTUP, "{text}"),
            None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proto::quorum::Address;

    use super::*;

    const S: u64 = 1_000_000;

    fn view(groups: &str) -> View {
        let lines = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2:observer\n";
        View::parse("zoo.cfg", format!("{lines}{groups}").as_bytes(), false).unwrap()
    }

    fn contact(server: i64, last_message_at: Option<u64>) -> Contact {
        let host = ["", "a", "b", "c", "d"][server as usize].to_owned();
        Contact {
            server: ServerId(server),
            addresses: vec![Address { host, port: 2 }],
            connected: last_message_at.is_some(),
            last_message_at,
            failing: None,
            has_login_failed: false,
        }
    }

    fn refused(server: i64, since: u64) -> Contact {
        Contact {
            failing: Some((since, "b:2: Connection refused".to_owned())),
            ..contact(server, None)
        }
    }

    fn look(
        report: &mut QuorumReport,
        contacts: &[Contact],
        since: Option<u64>,
        now: u64,
    ) -> Option<Line> {
        let view = view("");
        let reachability =
            Reachability { me: ServerId(1), view: &view, contacts, looking_since: since };
        report.next_line(reachability, now)
    }

    #[test]
    fn a_quorum_that_is_lost_is_logged_once_a_minute_and_when_it_is_back() {
        let mut report = QuorumReport::default();
        let mut contacts = [refused(2, 9 * S), contact(3, None), contact(4, Some(20 * S))];
        let since = Some(10 * S);
        assert_eq!(look(&mut report, &contacts, since, 11 * S), None);
        let warning = look(&mut report, &contacts, since, 12 * S).unwrap();
        assert_eq!(
            warning,
            Line::Warn(
                "No quorum for 2 s, clients wait: 1 of 3 servers heard (1), 2 needed; not heard: \
                 server 2 at b:2: Connection refused, for 3 s; server 3 at c:2: no answer yet"
                    .to_owned()
            )
        );
        assert_eq!(look(&mut report, &contacts, since, 13 * S), None);
        assert_eq!(look(&mut report, &contacts, since, 71 * S), None);
        let again = look(&mut report, &contacts, since, 72 * S).unwrap();
        assert_matches!(again, Line::Warn(line) if line.starts_with("No quorum for 62 s"));
        contacts[1] = contact(3, Some(80 * S));
        assert_eq!(
            look(&mut report, &contacts, None, 80 * S).unwrap(),
            Line::Info(
                "A quorum is back after 70 s: 2 of 3 servers heard (1, 3), 2 needed".to_owned()
            )
        );
        assert_eq!(look(&mut report, &contacts, None, 81 * S), None);
    }

    #[test]
    fn quorum_that_returns_gets_time_for_its_election() {
        let mut report = QuorumReport::default();
        look(&mut report, &[contact(2, None), contact(3, None)], Some(10 * S), 40 * S);
        let back = [contact(2, Some(41 * S)), contact(3, None)];
        assert_matches!(look(&mut report, &back, Some(10 * S), 41 * S), Some(Line::Info(_)));
        assert_matches!(look(&mut report, &back, Some(10 * S), 55 * S), Some(Line::Warn(_)));
    }

    #[test]
    fn server_that_starts_first_warns_after_a_minute() {
        let mut report = QuorumReport::default();
        let contacts = [refused(2, 0), refused(3, 0)];
        let lines = [2, 62].map(|seconds| look(&mut report, &contacts, Some(0), seconds * S));
        assert_matches!(lines, [Some(Line::Info(_)), Some(Line::Warn(_))]);
    }

    #[test]
    fn an_old_notification_does_not_make_a_server_reachable() {
        let mut report = QuorumReport::default();
        // Its connection is open, behind a broken network.
        let contacts = [contact(2, Some(5 * S)), contact(3, Some(6 * S))];
        let warning = look(&mut report, &contacts, Some(90 * S), 93 * S).unwrap();
        let Line::Warn(warning) = warning else { panic!() };
        assert!(warning.contains("server 2 at b:2: connected, silent for 88 s"), "{warning}");
        // A notification of this election counts for some time.
        let contacts = [contact(2, Some(92 * S)), contact(3, None)];
        assert_matches!(look(&mut report, &contacts, Some(90 * S), 95 * S), Some(Line::Info(_)));
        let mut report = QuorumReport::default();
        let late = look(&mut report, &contacts, Some(90 * S), 300 * S);
        assert_matches!(late, Some(Line::Warn(line)) if line.starts_with("No quorum"));
    }

    #[test]
    fn a_quorum_without_a_leader_is_logged_too() {
        let mut report = QuorumReport::default();
        let since = Some(10 * S);
        let at = |now| [contact(2, Some(now)), contact(3, None)];
        assert_eq!(look(&mut report, &at(24 * S), since, 24 * S), None);
        let warning = look(&mut report, &at(25 * S), since, 25 * S);
        assert_matches!(&warning, Some(Line::Warn(line)) if line.starts_with(
                "No leader for 15 s, clients wait, although 2 of 3 servers heard (1, 2), 2 needed: see"));
        assert_eq!(look(&mut report, &at(84 * S), since, 84 * S), None);
        assert!(look(&mut report, &at(85 * S), since, 85 * S).is_some());
        let over = look(&mut report, &at(86 * S), None, 86 * S);
        assert_eq!(over, Some(Line::Info("There is a leader after 76 s".to_owned())));
        assert_eq!(look(&mut report, &at(87 * S), None, 87 * S), None);
    }

    #[test]
    fn groups_are_counted_by_their_rule() {
        let view = view("group.1=1:2:3\nweight.1=0\n");
        let contacts = [contact(2, Some(S)), contact(3, None)];
        let reachability = Reachability {
            me: ServerId(1),
            view: &view,
            contacts: &contacts,
            looking_since: Some(S),
        };
        let Some(Line::Warn(warning)) = QuorumReport::default().next_line(reachability, 4 * S)
        else {
            panic!()
        };
        assert!(
            warning.contains("2 of 3 servers heard (1, 2), more than half of the weight"),
            "{warning}"
        );
    }
}
