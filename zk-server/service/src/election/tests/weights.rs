//! Elections of servers in groups with weights.

use super::super::testing::{Table, view};

/// Both configurations need a quorum, and the one that is to get weight has the longer history.
#[test]
fn server_that_is_to_get_its_first_weight_can_lead() {
    let text = |weight: i64, version: i64| {
        format!(
            "server.1=h1:2888:3888\nserver.2=h2:2888:3888\nserver.3=h3:2888:3888\ngroup.1=1:2:3\n\
             weight.1=1\nweight.2=0\nweight.3={weight}\nversion={version}\n"
        )
    };
    let mut table = Table::new(view(&text(0, 1)));
    for id in 1..=3 {
        table.start(id, 1, if id == 1 { 6 } else { 7 });
        let (active, next) = (table.view.clone(), view(&text(2, 2)));
        table.with(id, |e, _, _| e.set_views(active, Some(next)));
    }
    for id in 1..=3 {
        table.look(id);
    }
    table.run_for(10_000);
    assert_eq!(table.leader(), 3);
}

/// Only server 3 is missing the proposal in which the server with the highest id gets its first weight.
#[test]
fn voter_without_the_proposal_accepts_the_leader_of_those_that_have_it() {
    let text = |weight: i64, version: i64| {
        let servers = (1..=4).map(|id| format!("server.{id}=h{id}:2888:3888\n"));
        let servers: String = servers.collect();
        format!(
            "{servers}group.1=1:2:4\ngroup.2=3\nweight.1=1\nweight.2=1\nweight.3=1\nweight.4={weight}\n\
             version={version}\n"
        )
    };
    let mut table = Table::new(view(&text(0, 1)));
    for id in [1, 2, 4] {
        table.start(id, 1, 7);
        let (active, next) = (table.view.clone(), view(&text(1, 2)));
        table.with(id, |e, _, _| e.set_views(active, Some(next)));
    }
    for id in [1, 2, 4] {
        table.look(id);
    }
    table.run_for(100);
    table.start(3, 1, 6);
    table.decide(3000);
    assert_eq!(table.leader(), 4);
}

/// Theirs is more, and does not count: the one that has all the weight has all that is committed.
#[test]
fn the_only_one_with_weight_leads_whatever_the_others_have() {
    let text = "server.1=h1:2888:3888\nserver.2=h2:2888:3888\nserver.3=h3:2888:3888\n\
                group.1=1:2:3\nweight.1=1\nweight.2=0\nweight.3=0\n";
    for order in [[1, 2, 3], [2, 3, 1]] {
        let mut table = Table::new(view(text));
        for id in order {
            table.start(id, 1, if id == 1 { 6 } else { 7 });
            table.run_for(500);
        }
        table.look(3);
        table.look(2);
        table.run_for(10_000);
        assert_eq!(table.leader(), 1);
    }
}

#[test]
fn a_server_without_weight_never_leads() {
    let lines = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n\
                 group.1=1:2:3\nweight.1=1\nweight.2=1\nweight.3=0\n";
    let mut table = Table::new(view(lines));
    for id in 1..=3 {
        table.start(id, 1, id);
    }
    table.decide(1000);
    assert_eq!(table.leader(), 2);
}
