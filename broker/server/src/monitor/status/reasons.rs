//! The reasons on the status page: from this broker's history, and from the brokers that its events refer to.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker_cluster::controller::lost_broker;
use broker_common::recover_orders::COMMAND;
use broker_service::service::inquiry::why;
use proto_page::events::{self, Answers};
use proto_page::inquiry::Inquiry;
use proto_runtime::process::clock::now_ms;
use proto_status::cluster::Cluster;
use proto_status::findings::{Finding, Rule};
use proto_status::history::{Answer, Entry, Kind, NoteKind, Question};

use super::cluster::Asker;
use super::{is_up, peers};

pub(super) struct Reasons<'a> {
    pub(super) asker: &'a Asker,
    pub(super) cluster: &'a Cluster,
    pub(super) answers: &'a Answers,
}

impl Reasons<'_> {
    pub(super) async fn answer(&self, question: &Question) -> Arc<Answer> {
        let search = async {
            let mut answer = match question {
                Question::Recent => Answer::new(events::recent()),
                _ => why::answer(&self.asker.broker.observations, question).await,
            };
            self.add_answers_of_others(question, &mut answer).await;
            answer
        };

        // A broker that joins or leaves is an event of the controller, and perhaps not of this broker.
        let changes = self.cluster.brokers.values().filter_map(|one| one.since_ms);
        let version = changes.fold(events::newest_ms(), i64::max);
        self.answers.get(question, version, search).await
    }

    /// The other brokers that have recorded reasons. Any broker may have coordinated a group.
    fn brokers_to_ask(&self, question: &Question, answer: &Answer) -> Vec<i32> {
        let mut ids: BTreeSet<i32> =
            answer.events.iter().filter_map(Entry::broker_to_ask).collect();
        match question {
            Question::Group(_) => ids.extend(self.cluster.brokers.keys()),
            Question::Topic(name, _) => {
                let topic = self.cluster.topics.get(name).into_iter();
                let partitions = topic.flat_map(|topic| &topic.partitions);
                ids.extend(partitions.map(|one| one.leader).chain(self.cluster.controller));
            }
            Question::Recent => ids.extend(self.cluster.controller),
            _ => {}
        }

        ids.retain(|id| *id != self.asker.broker.id && is_up(self.cluster, *id));
        ids.into_iter().collect()
    }

    async fn add_answers_of_others(&self, question: &Question, answer: &mut Answer) {
        let pairs = question.to_pairs().into_iter();
        let inquiry = Inquiry::Why(pairs.map(|(name, value)| (name.to_owned(), value)).collect());
        let asked_ms = now_ms();
        let ids = self.brokers_to_ask(question, answer);
        let replies = peers::inquire(self.asker, ids, &inquiry).await;
        let has_replica = answer.notes.iter().any(|note| note.kind == NoteKind::Segments);
        let mut fetched = Vec::new();

        for mut reply in replies.into_iter().filter_map(|(_, reply)| reply) {
            events::correct_clock(&mut reply.answer.events, reply.now_ms.saturating_sub(asked_ms));
            fetched.append(&mut reply.answer.events);
            // Only a replica knows why it keeps its segments.
            for note in reply.answer.notes {
                if !has_replica && note.kind == NoteKind::Segments {
                    answer.add(note);
                }
            }
        }

        // Lost brokers and moved leaders concern the whole cluster, and only the controller records all of them.
        let is_added = |entry: &Entry| {
            *question != Question::Recent || matches!(entry.kind, Kind::Broker | Kind::Leader)
        };
        events::resolve_referrals(&mut answer.events, fetched, is_added);
    }

    /// Adds to each finding the event that caused it.
    pub(super) async fn add_causes(&self, findings: &mut [Finding]) {
        for finding in findings {
            if finding.rule == Rule::Leaderless {
                finding.command =
                    format!("{COMMAND} --bootstrap-server {}", self.cluster.bootstrap_address());
            }

            let since_ms = finding.since_ms;
            let reason = |events: &[Entry], is_cause: &dyn Fn(&Entry) -> bool| {
                let newest = events.iter().rfind(|entry| is_cause(entry));
                let current = newest.filter(|entry| events::is_near(entry, since_ms));
                current.map(|entry| entry.sentence.clone())
            };
            if let Some(question) = &finding.question {
                let kind = if finding.rule == Rule::Leaderless { Kind::Leader } else { Kind::Isr };
                let answer = self.answer(question).await;
                finding.why = reason(&answer.events, &|entry| entry.kind == kind);
            } else if finding.rule == Rule::BrokerDown {
                let Ok(id) = finding.about.parse::<i32>() else { continue };
                finding.why = reason(&self.answer(&Question::Recent).await.events, &|entry| {
                    lost_broker(entry) == Some(id)
                });
            }
        }
    }
}
