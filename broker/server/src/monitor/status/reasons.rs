//! The reasons on the status page, from this broker's history.

use std::sync::Arc;

use proto_status::findings::{Finding, Rule};
use proto_status::history::{Answer, Entry, Kind, Question};
use proto_status::page::events::{self, Answers};

use crate::service::{Broker, why};

pub(super) async fn answer(broker: &Broker, answers: &Answers, question: &Question) -> Arc<Answer> {
    answers
        .get(question, events::newest_ms(), why::answer(broker, question))
        .await
}

/// Adds to each finding the event that caused it.
pub(super) async fn add_causes(findings: &mut [Finding], broker: &Broker, answers: &Answers) {
    for finding in findings {
        let since_ms = finding.since_ms;
        let reason = |events: &[Entry], is_cause: &dyn Fn(&Entry) -> bool| {
            let newest = events.iter().rfind(|entry| is_cause(entry));
            let current = newest.filter(|entry| events::is_near(entry, since_ms));
            current.map(|entry| entry.sentence.clone())
        };
        if let Some(question) = &finding.question {
            let kind = if finding.rule == Rule::Leaderless {
                Kind::Leader
            } else {
                Kind::Isr
            };
            let answer = answer(broker, answers, question).await;
            finding.why = reason(&answer.events, &|entry| entry.kind == kind);
        } else if finding.rule == Rule::BrokerDown {
            let name = format!("broker {} ", finding.about);
            finding.why = reason(&events::recent(), &|entry| {
                entry.kind == Kind::Broker && entry.sentence.contains(&name)
            });
        }
    }
}
