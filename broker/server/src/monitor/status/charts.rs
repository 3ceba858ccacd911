//! The charts of the cluster, a broker, a topic and a group, from the curves that each broker has recorded.

use std::time::Duration;

use proto_page::chart::{Chart, MAX_LINES, Unit};
use proto_page::curves::{self, Curve, Measure};
use proto_page::inquiry::Inquiry;
use proto_page::{Page, Shared, Subject};
use proto_runtime::format::text::format_first_names;
use proto_runtime::process::clock::now_ms;
use proto_status::cluster::Cluster;

use super::cluster::Asker;
use super::{is_up, peers};

/// Viewers share the curves for this time.
const LIFETIME: Duration = Duration::from_secs(3);

/// The curves of each broker that was asked; `None` for one without a reply.
type ByBroker = Vec<(i32, Option<Vec<Curve>>)>;

pub(super) struct Charts(Shared<ByBroker>);

impl Default for Charts {
    fn default() -> Self {
        Self(Shared::new(LIFETIME))
    }
}

impl Charts {
    pub(super) async fn add_to(
        &self,
        page: &mut Page,
        subject: &Subject,
        asker: &Asker,
        cluster: &Cluster,
    ) {
        let mut ids: Vec<i32> = cluster.brokers.keys().copied().collect();
        let inquiry = match subject {
            Subject::Overview => Inquiry::BrokerCurves,
            Subject::Broker(wanted) => {
                ids.retain(|id| wanted.parse() == Ok(*id));
                Inquiry::BrokerCurves
            }
            Subject::Topic(name) => Inquiry::TopicCurves(name.clone()),
            Subject::Group(name) => Inquiry::GroupCurves(name.clone()),
            _ => return,
        };

        let (up, absent): (Vec<i32>, Vec<i32>) = ids.iter().partition(|id| is_up(cluster, **id));
        let fetch = async {
            let replies = peers::inquire(asker, up, &inquiry).await.into_iter();
            let mut all: ByBroker =
                replies.map(|(id, reply)| (id, reply.map(|reply| reply.curves))).collect();
            // A broker that records has its free disk from its start on.
            if inquiry == Inquiry::BrokerCurves {
                for (_, curves) in &mut all {
                    curves.take_if(|curves| curves.is_empty());
                }
            }
            all.extend(absent.into_iter().map(|id| (id, None)));
            all
        };
        let all = self.0.get_keyed(subject.href(), fetch).await;
        add_charts(page, &all, find_lost_past(&all, subject, cluster, now_ms()));
    }
}

/// A broker whose curves from before it left are missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LostPast {
    steps_ago: usize,
    broker: i32,
}

/// Returns the latest loss that concerns the traffic of a subject.
fn find_lost_past(
    all: &ByBroker,
    subject: &Subject,
    cluster: &Cluster,
    now_ms: i64,
) -> Option<LostPast> {
    let has_traffic = |id: &i32| match subject {
        Subject::Overview => true,
        Subject::Topic(name) => {
            let topic = cluster.topics.get(name);
            topic.is_some_and(|topic| topic.partitions.iter().any(|one| one.replicas.contains(id)))
        }
        _ => false,
    };

    let losses = all.iter().filter(|(id, _)| has_traffic(id)).filter_map(|(id, curves)| {
        let left_ms = cluster.brokers.get(id)?.left_ms?;
        let steps_ago = (now_ms.abs_diff(left_ms) / curves::STEP_MS) as usize + 1;
        // A broker that has only lost its session still has its curves.
        let has_past = curves.iter().flatten().any(|curve| curve.values.len() > steps_ago + 2);
        (!has_past).then_some(LostPast { steps_ago, broker: *id })
    });
    losses.min()
}

fn add_charts(page: &mut Page, all: &ByBroker, lost: Option<LostPast>) {
    let of = |measure: Measure| {
        let each =
            all.iter().flat_map(|(id, curves)| curves.iter().flatten().map(move |one| (*id, one)));
        each.filter(move |(_, curve)| curve.measure == measure)
    };
    let merged = |measure, join| curves::merge(of(measure).map(|(_, curve)| curve.clone()), join);
    let traffic = |measures: [Measure; 2]| {
        let line = |(name, measure): (&str, Measure)| {
            let mut sum = merged(measure, |a, b| a + b).pop()?;
            // The others take over a broker's traffic. Next to a past without it, that would look like a rise.
            let unknown = lost.map_or(0, |lost| sum.values.len().saturating_sub(lost.steps_ago));
            sum.values[..unknown].fill(None);
            Some((name.to_owned(), sum.values))
        };
        ["in", "out"].into_iter().zip(measures).filter_map(line).collect()
    };

    // A group whose coordinator has moved has a part of its curve on each broker.
    let lags = curves::highest(merged(Measure::Lag, f32::max), MAX_LINES).into_iter();
    let mut disks: Vec<_> = of(Measure::FreeDisk).collect();
    if disks.len() > MAX_LINES {
        let current =
            |curve: &Curve| curve.values.iter().flatten().next_back().map(|free| *free as u64);
        disks.sort_by_key(|(_, curve)| current(curve));
        disks.truncate(MAX_LINES);
    }

    let charts: [(_, _, Vec<_>); 4] = [
        ("Records per second", Unit::Count, traffic([Measure::RecordsIn, Measure::RecordsOut])),
        ("Bytes per second", Unit::Bytes, traffic([Measure::BytesIn, Measure::BytesOut])),
        ("Lag", Unit::Count, lags.map(|curve| (curve.subject, curve.values)).collect()),
        (
            "Free disk",
            Unit::Bytes,
            disks
                .into_iter()
                .map(|(id, curve)| (format!("broker {id}"), curve.values.clone()))
                .collect(),
        ),
    ];

    for (title, unit, lines) in charts {
        page.add_chart(Chart { title, unit, lines });
    }

    let missing = all.iter().filter(|(_, curves)| curves.is_none());
    let names = format_first_names(missing.map(|(id, _)| format!("broker {id}")));
    let mut notes = Vec::new();
    if !names.is_empty() {
        notes.push(format!("The curves do not include {names}."));
    }
    let is_visible =
        |lost: &LostPast| of(Measure::BytesIn).any(|(_, one)| one.values.len() > lost.steps_ago);
    if let Some(lost) = lost.filter(is_visible) {
        notes.push(format!("The traffic before broker {} left is unknown.", lost.broker));
    }
    if !notes.is_empty() && !page.charts.is_empty() {
        page.chart_note = Some(notes.join(" "));
    }
}

#[cfg(test)]
mod tests {
    use proto_status::cluster::Broker;

    use super::*;

    #[test]
    fn loss_of_a_broker_is_no_rise_in_traffic() {
        let curves = |values: &[f32]| {
            let values = values.iter().copied().map(Some).collect();
            Some(vec![Curve { measure: Measure::BytesIn, subject: String::new(), values }])
        };
        let left = Broker { left_ms: Some(0), ..Broker::default() };
        let cluster = Cluster { brokers: [(2, left)].into(), ..Cluster::default() };
        let draw = |second| {
            let all = vec![(1, curves(&[1.0, 1.0, 1.0, 2.0, 2.0])), (2, second)];
            let mut page = Page::default();
            add_charts(&mut page, &all, find_lost_past(&all, &Subject::Overview, &cluster, 15_000));
            (page.charts[0].lines[0].1.clone(), page.chart_note)
        };

        for dead_or_restarted in [None, curves(&[0.0])] {
            let (sum, note) = draw(dead_or_restarted);
            assert_eq!(sum, [None, None, None, Some(2.0), Some(2.0)]);
            assert!(note.unwrap().ends_with("before broker 2 left is unknown."));
        }
        assert_eq!(draw(curves(&[1.0, 1.0, 1.0, 0.0, 0.0])), (vec![Some(2.0); 5], None));
    }
}
