//! Findings and commands that depend on the situation: none may be false there.

use proto_status::doctor::merge_equal;
use proto_status::findings::damage::{DirStatus, Range, RangeState};
use proto_status::findings::problems::Problem;

use super::*;

fn texts(facts: &Facts) -> String {
    merge_equal(&run(facts)).iter().map(|one| one.text() + "\n").collect()
}

fn set_members(facts: &mut Facts, machine: usize, id: usize, host: &str) {
    let entries = &mut facts.machines[machine].files[0].entries;
    entries.push((format!("server.{id}"), format!("{host}:2888:3888"), 9));
}

#[test]
fn only_a_servers_own_line_may_have_all_interfaces() {
    let mut facts = sound();
    for (index, machine) in facts.machines.iter_mut().enumerate() {
        machine.files[1].path = "/opt/zookeeper_data/myid".into();
        machine.ensemble.members[index].address = "localhost:2181".into();
    }
    (0..3).for_each(|index| set_members(&mut facts, index, index + 1, "0.0.0.0"));
    assert_eq!(texts(&facts), "");

    stop_members(&mut facts, 1);
    assert!(texts(&facts).contains("pi1:2181 does not answer; 2 others serve"));
    set_members(&mut facts, 1, 1, "0.0.0.0");
    assert!(texts(&facts).contains("pi2: zoo.cfg, line 9: server.1 has the address of all"));
    // The first file says nothing about the host of its own server.
    set_members(&mut facts, 1, 1, "pi9");
    assert!(texts(&facts).contains("server.1 is not the same"));
}

#[test]
fn leader_proves_a_quorum_although_most_members_are_down() {
    // The two others may be observers.
    let mut facts = sound();
    stop_members(&mut facts, 2);
    assert!(!texts(&facts).contains("no majority"));
}

#[test]
fn key_that_serves_without_a_quorum_is_named_until_it_is_set() {
    let mut facts = sound();
    stop_members(&mut facts, 3);
    assert!(texts(&facts).contains("failover.lease.ms=-1"));

    lines(&mut facts, Kind::Broker, "failover.lease.ms", "-1");
    assert!(!texts(&facts).contains("failover.lease.ms=-1"));
}

#[test]
fn broker_shows_the_outage_where_zookeeper_is_not_checked() {
    let mut facts = sound();
    kafka(&mut facts).problems = [(2, vec![Problem::NoZooKeeper])].into();
    assert!(!texts(&facts).contains("no connection"));

    facts.machines.iter_mut().for_each(|machine| machine.ensemble = Default::default());
    assert!(texts(&facts).contains("broker 2 has no connection to ZooKeeper"));
    assert!(texts(&facts).contains("failover.lease.ms=-1"));
}

#[test]
fn server_that_runs_is_not_started() {
    let mut facts = sound();
    stop_members(&mut facts, 3);
    for machine in &mut facts.machines {
        let members = &mut machine.ensemble.members;
        (members[0].is_waiting, members[0].closed, members[1].closed) = (true, vec![], vec![]);
    }
    facts.kafka = Some(Err(Unanswered::Silent("refused".into())));
    let text = texts(&facts);
    for part in [
        "pi1:2181 runs, and is in no quorum",
        "pi2:2181 accepts connections",
        "a broker's process runs",
    ] {
        assert!(text.contains(part), "{text}");
    }
    assert_eq!(text.matches("on its machine: ").count(), 1, "{text}");
}

#[test]
fn commands_fit_the_way_in_which_servers_are_run() {
    let text_with = |change: &dyn Fn(&mut Server)| {
        let mut facts = sound();
        stop_members(&mut facts, 1);
        kafka(&mut facts).brokers.remove(&3);
        test_topic(&mut facts).partitions[0].leader = -1;
        for machine in &mut facts.machines {
            machine.units = vec!["kafka".into(), "zookeeper".into()];
            for server in &mut machine.servers {
                (server.is_replaced, server.open_file_limit) = (true, 1024);
                change(server);
            }
        }
        texts(&facts)
    };
    let by_script = text_with(&|_| {});
    assert!(
        by_script.contains("zkServer.sh start") && !by_script.contains("systemctl"),
        "{by_script}"
    );
    let in_container = text_with(&|server| server.is_container = true);
    assert!(
        in_container.contains("start its container") && !in_container.contains("systemctl"),
        "{in_container}"
    );
    let by_systemd = text_with(&|server| server.unit = Some(format!("my-{}", server.name)));
    for part in ["start my-zk-server", "start my-broker", "restart my-broker", "edit my-broker"] {
        assert!(by_systemd.contains(&format!("systemctl {part}")), "{by_systemd}");
    }
}

#[test]
fn container_gets_no_commands_of_a_machine() {
    let mut facts = sound();
    let machine = &mut facts.machines[0];
    (machine.oom_kills, machine.unknown_hosts) = (1, vec!["zoo".into()]);
    for server in &mut machine.servers {
        (server.is_container, server.swapped_kb) = (true, 1 << 20);
    }
    let text = texts(&facts);
    for part in
        ["container's host: dmesg", "container's host: sysctl", "start the container of that name"]
    {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn first_process_and_servers_are_never_to_be_ended() {
    for (holder, may_end) in
        [("process 1 (tini)", false), ("process 9 (broker)", false), ("process 12 (nginx)", true)]
    {
        let mut facts = sound();
        facts.machines[0].taken_ports.push(TakenPort {
            port: 9092,
            key: "listeners".into(),
            file: "server.properties".into(),
            holder: holder.to_owned().into(),
        });
        assert_eq!(texts(&facts).contains("end it"), may_end, "{holder}");
    }
}

#[test]
fn clock_that_is_behind_here_is_not_blamed_on_producers() {
    let signs: [Break; 4] = [
        |f| f.machines[0].folders[1].changed_ahead_ms = Some(DAY_MS),
        |f| tree(f).changed_ahead_ms = Some(DAY_MS),
        |f| f.machines[0].installed_ms_ago = -DAY_MS,
        |f| f.machines[0].clock_ahead_ms = Some(DAY_MS),
    ];
    for sign in signs {
        let mut facts = sound();
        facts.machines.truncate(1);
        facts.machines[0].clock_ahead_ms = None;
        let partition = &mut test_topic(&mut facts).partitions[0];
        (partition.has_future_record, partition.recent_share) = (true, 1.0);
        sign(&mut facts);
        let rules: Vec<Rule> = run(&facts).iter().map(|one| one.rule).collect();
        assert_eq!(rules, [Rule::Clock]);
    }
}

#[test]
fn clock_that_differs_from_the_others_is_the_wrong_one() {
    let mut facts = sound();
    facts.machines[0].clock_ahead_ms = Some(-DAY_MS);
    let machines: Vec<String> = run(&facts).into_iter().map(|one| one.about).collect();
    assert_eq!(machines, ["pi1"]);
}

#[test]
fn finding_of_all_machines_is_printed_once() {
    let mut facts = sound();
    lines(&mut facts, Kind::ZooKeeper, "forceSync", "no");
    let text = texts(&facts);
    assert!(text.starts_with("warning pi1, pi2, pi3: zoo.cfg, line 9: forceSync=no"), "{text}");
    assert_eq!(text.lines().count(), 2, "{text}");
}

#[test]
fn warning_of_the_check_is_not_repeated() {
    let mut facts = sound();
    facts.machines[0].folders[1].is_volatile = true;
    facts.machines[0].files[2].warnings = vec![(None, "name a folder that lasts".into())];
    facts.machines[0].files[2].warning_kinds = vec![proto_status::check::ProblemKind::Volatile];
    let rules: Vec<Rule> = run(&facts).iter().map(|one| one.rule).collect();
    assert_eq!(rules, [Rule::Volatile]);
}

#[test]
fn files_of_different_clusters_are_not_compared() {
    for (connect, is_compared) in
        [("pi9:2181, pi1:2181", true), ("pi1:2182", false), ("pi1:2181/other", false)]
    {
        let mut facts = sound();
        let text = format!("broker.id=9\nzookeeper.connect={connect}\nlog.retention.hours=1\n");
        facts.machines[0].files.push(super::file(Kind::Broker, "other.properties", &text));
        assert_eq!(texts(&facts).contains("the default of retention.ms"), is_compared, "{connect}");
    }
}

#[test]
fn restart_waits_for_a_copy_that_may_need_the_broker() {
    let copy = || DirStatus { has_open_work: true, ..DirStatus::default() };
    let range = |state| {
        let range = Range {
            topic: "test".into(),
            partition: 0,
            first_offset: 5,
            last_offset: 9,
            reason: String::new(),
            state,
        };
        DirStatus { ranges: vec![range], ..DirStatus::default() }
    };

    // the status of broker 1, the other broker with its partitions, the broker that stops, and whether it has to wait
    for (status, other, id, must_wait) in [
        (copy(), 2, 2, true),
        (copy(), 3, 2, false),
        (copy(), 2, 1, false),
        (range(RangeState::Pending), 2, 2, true),
        (range(RangeState::Pending), 3, 2, false),
        (range(RangeState::WaitsForReplica), 2, 2, true),
        (range(RangeState::Lost), 2, 2, false),
    ] {
        let mut facts = sound();
        facts.restart = Some(id);
        kafka(&mut facts).log_dirs[0].scrub = Some(status);
        for topic in &mut kafka(&mut facts).topics {
            topic.partitions[0].replicas = vec![1, other];
        }

        let text = texts(&facts);
        assert_eq!(text.contains("1 still checks or copies a log"), must_wait, "{other}: {text}");
    }
}

#[test]
fn stalled_copy_is_named_and_not_awaited() {
    for restart in [None, Some(2)] {
        let mut status = DirStatus::default();
        status.add_open_work(Some("test-0".into()));
        let mut facts = sound();
        facts.restart = restart;
        kafka(&mut facts).log_dirs[0].scrub = Some(status);

        let text = texts(&facts);
        assert!(text.contains("Broker 1 has to copy test-0 again"), "{text}");
        assert!(!text.contains("still checks or copies"), "{text}");
    }
}

#[test]
fn restart_waits_for_a_broker_whose_repairs_are_unknown() {
    let mut facts = sound();
    kafka(&mut facts).silent.insert(1, None);
    for topic in &mut kafka(&mut facts).topics {
        topic.settings.as_mut().unwrap().min_in_sync = 1;
    }

    for (id, must_wait) in [(2, true), (1, false)] {
        facts.restart = Some(id);
        assert_eq!(texts(&facts).contains("1 does not say whether it repairs"), must_wait);
    }
}

#[test]
fn one_thing_has_no_plural() {
    let mut facts = sound();
    stop_members(&mut facts, 2);
    let machine = &mut facts.machines[0];
    machine.disk_errors.push(("sda1".into(), 1));
    machine.oom_kills = 1;
    machine.folders[1].foreign = Some((1, "/opt/kafka_data/test-0".into()));
    machine.certificates = [certificate(1)].into();
    machine.limited_clients.push(([10, 0, 0, 9].into(), 1));

    let text = texts(&facts);
    for part in [
        "; 1 other serves ",
        "has had 1 error ",
        "killed 1 server ",
        "1 file in /opt/kafka_data belongs ",
        "expires in 1 day,",
        "the 1 connection of",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn note_without_advice_has_one_line() {
    let mut facts = sound();
    for dir in &mut kafka(&mut facts).log_dirs {
        dir.forecast.get_or_insert_default().reach_ms = Some(60_000);
    }

    let text = texts(&facts);
    assert_eq!(text.lines().count(), 3, "{text}");
    assert!(text.lines().all(|line| line.starts_with("note ")), "{text}");
}

#[test]
fn new_id_gets_the_advice_of_the_brokers_log() {
    const FORMER: &str = "add the line broker.id.former=0";
    let advise = |change: Break| {
        let mut facts = sound();
        facts.machines[1].files[2].stored_ids = vec![("/data".into(), 0)];
        change(&mut facts);
        run(&facts).into_iter().find(|one| one.rule == Rule::ForeignData).unwrap().command
    };

    let without_rival: [Break; 6] = [
        |f| f.kafka = None,
        // Broker 0 still runs here, with the former text of the file.
        |f| drop(kafka(f).brokers.insert(0, "pi2:9092".into())),
        |f| {
            kafka(f).brokers.insert(0, "pi2.lan:9092".into());
            line(f, Kind::Broker, "listeners", "");
        },
        |f| {
            kafka(f).brokers.insert(0, "localhost:9092".into());
            line(f, Kind::Broker, "listeners", "");
        },
        |f| {
            kafka(f).brokers.insert(0, "alias:9092".into());
            let dir = &mut kafka(f).log_dirs[1];
            (dir.broker, dir.path) = (0, "/data".into());
        },
        |f| {
            kafka(f).brokers.insert(0, "pi9:9092".into());
            kafka(f).unreachable.insert(0);
        },
    ];
    for advice in without_rival.map(advise) {
        assert!(advice.contains(FORMER) && !advice.contains("broker.id=0"), "{advice}");
    }

    let advice = advise(|f| drop(kafka(f).brokers.insert(0, "pi9:9092".into())));
    assert!(
        advice.starts_with("broker 0 runs at pi9:9092") && !advice.contains(FORMER),
        "{advice}"
    );
}

#[test]
fn wait_for_a_silent_broker_follows_from_the_files() {
    let mut facts = sound();
    kafka(&mut facts).unreachable.insert(2);
    let assert_time = |facts: &Facts, time: &str| {
        let part = format!("If broker 2 has failed, it may stop clients for up to {time},");
        assert!(texts(facts).contains(&part), "{}", texts(facts));
    };
    assert_time(&facts, "about 18 s");

    // ZooKeeper grants 20 ticks.
    line(&mut facts, Kind::Broker, "zookeeper.session.timeout.ms", "90000");
    assert_time(&facts, "about 40 s");
    line(&mut facts, Kind::Broker, "failover.lease.ms", "3000");
    assert_time(&facts, "about 4.5 s");
    facts.machines.clear();
    assert_time(&facts, "one session timeout");
}

#[test]
fn standalone_server_is_an_error_only_next_to_another_tree() {
    let mut facts = sound();
    stop_members(&mut facts, 2);
    run_standalone(&mut facts, 2);
    let found = Vec::from_iter(run(&facts).iter().map(|one| (one.rule, one.level.name())));
    assert_eq!(found, [(Rule::Standalone, "warning")]);

    let mut facts = sound();
    (0..3).for_each(|index| run_standalone(&mut facts, index));
    assert_eq!(texts(&facts).matches("two trees").count(), 3);

    // The file has a single `server.N` line.
    facts.machines.iter_mut().for_each(|machine| machine.ensemble.members.truncate(1));
    assert_eq!(texts(&facts), "");
}

#[test]
fn other_server_at_the_client_port_of_a_member_is_not_restarted() {
    let mut facts = sound();
    run_standalone(&mut facts, 0);
    facts.machines[0].ensemble.members[0].is_electing = true;
    assert_eq!(texts(&facts), "");
}

#[test]
fn standalone_member_is_no_reserve_for_a_reboot() {
    let mut facts = sound();
    run_standalone(&mut facts, 0);
    facts.restart = Some(2);
    assert!(texts(&facts).contains("without a quorum"));
}
