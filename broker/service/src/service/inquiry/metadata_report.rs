//! Events for the history from two images of the cluster. Pure. So every broker knows which broker took a leadership, and
//! which one has the reason, also when that one has died since.

use std::collections::{BTreeMap, BTreeSet};

use broker_storage::metadata::ClusterImage;
use proto_status::history::{Event, Kind, Partitions};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Leader { from: i32, to: i32 },
    LeftIsr(i32),
    Deletion,
}

/// `broker 2 (pi2)`
pub(crate) fn broker_name(image: &ClusterImage, id: i32) -> String {
    let point = image.nodes.get(&id).and_then(|node| node.end_points.first());
    match point {
        Some(point) => format!("broker {id} ({})", point.host),
        None => format!("broker {id}"),
    }
}

/// Returns the changes that brokers other than `me` have decided. The images differ only in the `updated` topics.
pub(crate) fn change_events(
    me: i32,
    before: &ClusterImage,
    now: &ClusterImage,
    updated: &BTreeSet<&str>,
) -> Vec<Event> {
    let Some(controller) = now.controller_id else {
        return Vec::new();
    };

    let ask = |id: i32, kind, what: String| {
        let sentence = format!("{what}. Ask {} for the reason.", broker_name(now, id));
        Event::new(kind, &sentence).with_broker_to_ask(id)
    };
    let mut events = Vec::new();
    if controller != me && before.controller_epoch != now.controller_epoch {
        let former = before.controller_id.filter(|former| *former != controller);
        let former = former.map_or_else(String::new, |id| format!(", instead of broker {id}"));
        let epoch = now.controller_epoch;
        let what = format!("Broker {controller} is the controller in epoch {epoch}{former}");
        events.push(ask(controller, Kind::Controller, what));
    }

    for ((decider, change), partitions) in changes_by_decider(me, controller, before, now, updated)
    {
        let (kind, what) = match change {
            Change::Leader { to: ..0, .. } => {
                (Kind::Leader, format!("No broker leads {partitions}"))
            }
            Change::Leader { from: ..0, to } => {
                (Kind::Leader, format!("Broker {to} took the leadership of {partitions}"))
            }
            Change::Leader { from, to } => (
                Kind::Leader,
                format!("Broker {to} took the leadership of {partitions} from broker {from}"),
            ),
            Change::LeftIsr(id) => (Kind::Isr, format!("Broker {id} left the ISR of {partitions}")),
            Change::Deletion => (Kind::Deletion, format!("The deletion of {partitions} began")),
        };
        events.push(ask(decider, kind, what).with_partitions(partitions));
    }
    events
}

fn changes_by_decider(
    me: i32,
    controller: i32,
    before: &ClusterImage,
    now: &ClusterImage,
    updated: &BTreeSet<&str>,
) -> BTreeMap<(i32, Change), Partitions> {
    let mut all: BTreeMap<(i32, Change), Partitions> = BTreeMap::new();
    for old_topic in updated.iter().filter_map(|name| before.topic(name)) {
        let name = &old_topic.name;
        let Some(topic) = now.topic(name) else {
            if controller != me {
                all.entry((controller, Change::Deletion)).or_default().add_topic(name);
            }
            continue;
        };

        for (index, new) in &topic.partitions {
            let Some(old) = old_topic.partitions.get(index) else {
                continue;
            };

            // A leader changes the ISR within its epoch.
            let is_same_epoch = old.leader_epoch == new.leader_epoch;
            let decider = if is_same_epoch { new.leader } else { controller };
            if decider == me || decider < 0 {
                continue;
            }

            let from = old.leader;
            let to = new.leader;
            let moved = (from != to).then_some(Change::Leader { from, to });
            let left = old.isr.iter().filter(|id| !new.isr.contains(id));
            for change in left.map(|id| Change::LeftIsr(*id)).chain(moved) {
                all.entry((decider, change)).or_default().add(name, *index);
            }
        }
    }
    all
}
