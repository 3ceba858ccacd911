//! Tables of states, each with its refusal or its steps.

mod access;
mod migrated;
mod model;
mod one_command;
mod random;
mod repairs;
mod slips;

use super::{Step, plan};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{ApacheBroker, Goal, ManagedHosts, Options, Part, Runs, StoppedServer};
use crate::health::{Condition, START_EMPTY_KEY};
use crate::settings::Settings;

use model::{RETENTION, World};

type Event = fn(&mut World, &mut Options);

/// Runs a command on a secured cluster of three, after an event.
fn run_after(events: &[(&str, Event)], check: impl Fn(&str, World, Result<bool, Vec<String>>)) {
    let sound = World::running(3, true);
    for (expected, event) in events {
        let (mut world, mut options) = (sound.clone(), Options::default());
        event(&mut world, &mut options);
        let result = world.run(&options, usize::MAX);
        check(expected, world, result);
    }
}

/// Gives the brokers a listener for passwords. `{n}` in an address stands for the number of the machine.
fn add_login_listener(world: &mut World, bound: &str, advertised: &str) {
    for n in 0..3 {
        for (key, host, added) in
            [("listeners", "", bound), ("advertised.listeners", "pi{n}", advertised)]
        {
            let list = format!("SSL://{host}:9093,SASL_SSL://{added}");
            world.write(n, Kafka, key, &list.replace("{n}", &n.to_string()));
        }
    }
}

/// Hides ports of pi1 from pi2.
fn block_ports(world: &mut World, ports: &[u16]) {
    world.facts(2).blocked_ports = ports.iter().map(|port| ("pi1".into(), *port)).collect();
}

fn add_stopped_server(world: &mut World) {
    let config = "/home/pi/server.properties".into();
    world.facts(1).stopped_server = Some(StoppedServer { config, data: "meta.properties".into() });
}

const REFUSALS: &[(&str, Event)] = &[
    ("Name all of its machines", |world, _| world.named.truncate(1)),
    ("Write --add before a new one", |world, _| world.named.push((3, Part::Stays))),
    ("would outvote pi0", |world, _| (1..3).for_each(|n| world.replace_card(n))),
    ("would found a second one", |world, options| {
        world.replace_card(1);
        world.named = vec![(1, Part::Stays)];
        options.known_clusters = vec![vec!["pi0".into(), "pi1".into()]];
    }),
    ("would be -1 here, and is 5 on pi2", |world, _| {
        world.replace_card(1);
        world.write(2, Kafka, RETENTION, "5");
    }),
    ("log.retention.ms would be 9 here, and is not set on pi0", |world, _| {
        world.replace_card(1);
        world.write(1, Kafka, "log.retention.ms", "9");
    }),
    ("exempt.topics would be not set here, and is orders on pi2", |world, _| {
        world.replace_card(1);
        world.write(2, Kafka, "log.dir.limit.exempt.topics", "orders");
    }),
    ("differ in log.dir.limit", |world, _| {
        world.replace_card(1);
        world.write(0, Kafka, "log.dir.limit", "20GB");
    }),
    ("have a broker.rack", |world, _| {
        world.replace_card(1);
        world.write(0, Kafka, "broker.rack", "left");
    }),
    ("Write advertised.listeners=SASL_SSL://HOST:PORT", |world, _| {
        add_login_listener(world, ":9094", "router:1909{n}");
        world.replace_card(1);
    }),
    ("binds the listener SASL_SSL to 10.8.0.0", |world, _| {
        add_login_listener(world, "10.8.0.{n}:9094", "pi{n}:9094");
        world.replace_card(1);
    }),
    ("advertises the listener SASL_SSL as router:9094", |world, _| {
        add_login_listener(world, ":9094", "router:9094");
        world.write(0, Kafka, "advertised.listeners", "SSL://router:9093,SASL_SSL://router:9094");
        world.replace_card(1);
    }),
    ("port 9094 is taken by nginx", |world, _| {
        add_login_listener(world, ":9094", "pi{n}:9094");
        world.replace_card(1);
        let holder =
            crate::facts::Listener { program: "nginx".into(), pid: 7, is_quickstart: false };
        world.facts(1).taken_ports.insert(9094, holder);
    }),
    ("the listener SASL_PLAINTEXT has no TLS", |world, options| {
        world.write(1, Kafka, "listeners", "PLAINTEXT://:9092,SSL://:9093,SASL_PLAINTEXT://:9095");
        world.write(1, Kafka, "authorizer.dry.run", "true");
        options.is_secure = true;
    }),
    ("has process.roles, and deploy.sh manages only", |world, _| {
        world.write(1, Kafka, "process.roles", "broker,controller")
    }),
    ("list different members", |world, _| world.write(1, ZooKeeper, "server.3", "other:1:2")),
    ("its data is that of broker 2", |world, _| world.write(1, Kafka, "broker.id", "9")),
    ("different Kafka clusters", |world, _| {
        (0..2).for_each(|n| world.facts(n).cluster_id = Some(n.to_string()))
    }),
    ("use --secure --new-authority", |world, options| {
        (world.authority, options.is_secure) = ("<new>".into(), true)
    }),
    ("Leave out --open", |_, options| options.is_open = true),
    ("is a super user", |_, options| options.removed_client = Some("client".into())),
    ("fewer brokers would remain", |world, _| world.named[2].1 = Part::Leaves),
    ("lists the cluster server.1=pi0", |world, _| {
        (world.facts(1).zookeeper.data, world.facts(1).kafka.data) = (None, None);
        world.named = vec![(1, Part::Stays)];
    }),
    ("First finish --secure", |world, options| {
        world.write(1, Kafka, "authorizer.dry.run", "true");
        options.goal = Goal::BackToApache;
    }),
    ("pi3: it does not reach port 3888 of pi0", |world, _| {
        world.facts(3).blocked_ports = vec![("pi0".into(), 3888)];
        world.named.push((3, Part::Joins));
    }),
    ("pi2: it does not reach port 2281 and port 9093 of pi1", |world, options| {
        *world = World::running(3, false);
        block_ports(world, &[2281, 9093]);
        options.is_secure = true;
    }),
    ("pi2: it does not reach port 9093 of pi1", |world, _| {
        world.replace_card(1);
        block_ports(world, &[2181, 9092, 9093]);
    }),
    ("pi2: it does not reach port 2888 and port 9092 of pi1", |world, _| {
        *world = World::empty(3);
        block_ports(world, &[2888, 9092, 9093]);
    }),
    ("/home/pi/server.properties belongs to a stopped server", |world, _| {
        *world = World::empty(3);
        add_stopped_server(world);
    }),
    ("pi0.local, or write into its /etc/hosts and its template: 10.0.0.0 pi0", |world, _| {
        *world = World::empty(3);
        world.facts(1).resolved.remove("pi0");
        world.facts(1).managed_hosts =
            Some(ManagedHosts { template: "template".into(), lost_names: Vec::new() });
    }),
    ("Apache's Kafka 2.7 (libs/kafka_2.13-2.7.0.jar) cannot read", |world, options| {
        world.facts(2).apache_broker = ApacheBroker::from_jar("libs/kafka_2.13-2.7.0.jar");
        options.goal = Goal::BackToApache;
    }),
    ("Apache's Kafka 3.2 (kafka_2.13-7.2.1-ccs.jar) cannot read", |world, options| {
        world.facts(2).apache_broker = ApacheBroker::from_jar("kafka_2.13-7.2.1-ccs.jar");
        options.goal = Goal::BackToApache;
    }),
    ("Remove clientPortAddress", |world, _| {
        *world = World::running(1, false);
        world.write(0, ZooKeeper, "clientPortAddress", "127.0.0.1");
        world.named.extend([(1, Part::Joins), (2, Part::Joins)]);
    }),
    ("has a cluster of its own", |world, _| {
        world.facts(3).zookeeper.data = Some("log.1".into());
        world.named.push((3, Part::Joins));
    }),
    ("first take it out with --remove", |world, options| {
        world.named.truncate(1);
        options.goal = Goal::Uninstall;
    }),
    ("neither a unit nor the scripts", |world, options| {
        (world.facts(2).kafka.way_back, options.goal) = (None, Goal::BackToApache)
    }),
];

#[test]
fn unsafe_commands_are_refused_with_their_reason() {
    run_after(REFUSALS, |sentence, world, result| {
        let problems = result.expect_err(sentence).join("\n");
        assert!(problems.contains(sentence) && world.done.is_empty(), "{sentence}: {problems}");
    });
}

const HARMLESS_STATES: &[(&str, Event)] = &[
    ("closed ports that are not in use", |world, _| {
        world.replace_card(1);
        block_ports(world, &[2181, 9092]);
    }),
    ("an upgrade behind a firewall", |world, _| {
        world.version = 2;
        block_ports(world, &[2281, 9093]);
    }),
    ("a new cluster next to a stopped one", |world, options| {
        *world = World::empty(3);
        (0..3).for_each(|n| world.write(n, Kafka, RETENTION, "-1"));
        add_stopped_server(world);
        options.is_new_cluster = true;
    }),
    ("a broker of Apache that reads PEM", |world, options| {
        world.facts(2).apache_broker = ApacheBroker::from_jar("kafka_2.13-3.3.1.jar");
        options.goal = Goal::BackToApache;
    }),
    ("an old broker of Apache whose key has a password", |world, options| {
        world.facts(2).apache_broker = ApacheBroker::from_jar("kafka_2.13-2.7.0.jar");
        world.write(2, Kafka, "ssl.key.password", "secret");
        options.goal = Goal::BackToApache;
    }),
];

#[test]
fn harmless_states_are_not_refused() {
    run_after(HARMLESS_STATES, |state, _, result| assert_eq!(result, Ok(true), "{state}"));
}

#[test]
fn lines_that_the_next_boot_removes_are_named() {
    let mut world = World::running(3, false);
    let lost_names = vec!["pi0".into(), "pi2".into()];
    world.facts(1).managed_hosts = Some(ManagedHosts { template: "template".into(), lost_names });
    let notes = plan(&world.machines(), &Options::default()).unwrap().notes.concat();
    assert!(notes.contains("boot of pi1, cloud-init removes pi0 and pi2"), "{notes}");
}

const ORDERS: &[(&str, Event)] = &[
    ("", |_, options| options.is_secure = true),
    ("1 restarts, 2 restarts, 0 restarts", |world, _| {
        (0..3).for_each(|n| world.facts(n).is_leader = n == 0);
        world.version = 2;
    }),
    ("1 starts zookeeper, 1 starts kafka", |world, _| world.replace_card(1)),
    ("1 starts zookeeper, 0 starts zookeeper, 0 starts kafka", |world, _| {
        world.replace_card(0);
        world.stop(1, ZooKeeper);
    }),
    // A server may call itself 0.0.0.0.
    ("1 restarts", |world, _| world.write(1, ZooKeeper, "server.2", "0.0.0.0:2888:3888")),
    // The corrected broker is first, although its machine has ZooKeeper's leader.
    ("2 restarts, 0 restarts", |world, _| {
        world.write(2, Kafka, "advertised.listeners", "SSL://typo:9093");
        world.start(2, Kafka, Runs::Unit);
        world.catch_up();
        world.write(2, Kafka, "advertised.listeners", "SSL://pi2:9093");
        world.write(0, Kafka, "num.partitions", "2");
    }),
];

#[test]
fn servers_start_and_restart_in_a_safe_order() {
    run_after(ORDERS, |expected, world, result| {
        let steps = world.done.iter().filter_map(|(n, step)| match step {
            Step::Start(service) => Some(format!("{n} starts {service}")),
            Step::Restart(_) => Some(format!("{n} restarts")),
            _ => None,
        });
        assert_eq!((Vec::from_iter(steps).join(", ").as_str(), result), (expected, Ok(true)));
    });
}

#[test]
fn new_card_gets_the_settings_that_its_machine_had() {
    let mut world = World::running(3, true);
    for n in 0..3 {
        world.write(n, Kafka, "metrics.http.host", &format!("10.0.0.{n}"));
        world.write(n, ZooKeeper, "maxClientCnxns", "7");
        world.facts(n).kafka.settings.remove("min.insync.replicas");
    }
    world.run(&Options::default(), usize::MAX).unwrap();
    let before = world.pis[1].started.clone();
    world.write(0, Kafka, START_EMPTY_KEY, "true");
    world.replace_card(1);
    world.run(&Options::default(), usize::MAX).unwrap();
    assert_eq!(world.pis[1].started, before);
}

#[test]
fn new_card_gets_the_listeners_that_the_user_has_added() {
    for (bound, advertised, own) in [
        (":9094", "pi{n}:9094", None),
        ("10.0.0.{n}:9094", "pi{n}:9094", None),
        ("localhost:9094", "localhost:9094", None),
        (":9094", "router:1909{n}", Some("SASL_SSL://router:19091")),
    ] {
        let mut world = World::running(3, true);
        add_login_listener(&mut world, bound, advertised);
        world.run(&Options::default(), usize::MAX).unwrap();
        let before = world.pis[1].started.clone();
        world.replace_card(1);
        if let Some(own) = own {
            world.write(1, Kafka, "advertised.listeners", own);
        }
        world.run(&Options::default(), usize::MAX).unwrap();
        assert_eq!(world.pis[1].started, before);
    }
}

#[test]
fn topic_whose_only_replica_is_lost_is_named_with_its_remedy() {
    let mut world = World::running(3, false);
    world.cluster.partitions[0].replicas = vec![2];
    world.replace_card(1);
    world.catch_up();
    let machines = world.machines();
    let notes = plan(&machines, &Options::default()).unwrap().notes.concat();
    for text in [notes, Condition::Leads(2).find_missing(&machines[0].facts).unwrap()] {
        assert!(text.contains("orders") && text.contains("kafka-recover.sh"), "{text}");
    }
}

#[test]
fn edited_sample_on_a_new_card_gets_the_id_and_the_settings() {
    let mut world = World::running(3, true);
    world.replace_card(1);
    world.facts(1).kafka.settings = Settings::sample(Kafka);
    world.write(1, Kafka, "broker.rack", "left");
    world.run(&Options::default(), usize::MAX).unwrap();
    for (key, value) in
        [("broker.id", "2"), ("broker.rack", "left"), ("log.dirs", "/opt/kafka_data")]
    {
        assert_eq!(world.pis[1].started[1].get(key), Some(value));
    }
}

#[test]
fn new_card_gets_the_id_of_the_only_absent_broker() {
    let mut world = World::running(3, false);
    world.cluster.partitions.iter_mut().for_each(|one| one.replicas = vec![0, 2, 3]);
    world.replace_card(0);
    (1..3).for_each(|n| world.stop(n, ZooKeeper));
    let mut guessed = world.clone();
    guessed.write(0, Kafka, "broker.id", "1");
    let problems = guessed.run(&Options::default(), usize::MAX).unwrap_err().concat();
    assert!(problems.contains("the brokers [0] have replicas"), "{problems}");
    world.run(&Options::default(), usize::MAX).unwrap();
    assert_eq!(world.facts(0).broker_id(), Some(0));
}

#[test]
fn unit_of_an_emptied_server_stops_before_it_gets_its_id() {
    let mut world = World::running(3, false);
    world.stop(2, ZooKeeper);
    (world.facts(2).zookeeper.data, world.facts(2).zookeeper.stored_id) = (None, None);
    world.run(&Options::default(), usize::MAX).unwrap();
    assert_eq!(world.done.iter().find(|(n, _)| *n == 2), Some(&(2, Step::Stop(ZooKeeper))));
}

#[test]
fn apaches_zookeeper_gets_the_class_that_it_needs_for_tls() {
    let mut world = World::running(3, true);
    world.facts(1).zookeeper.settings.remove("serverCnxnFactory");
    world.run(&Options { goal: Goal::BackToApache, ..Options::default() }, usize::MAX).unwrap();
    assert!(world.pis[1].started[0].get("serverCnxnFactory").unwrap().contains("Netty"));
}

#[test]
fn server_that_a_unit_of_the_user_has_started_is_inspected() {
    let mut world = World::running(3, false);
    world.stop(1, Kafka);
    world.facts(1).kafka.has_own_unit = true;
    let steps = plan(&world.machines(), &Options::default()).unwrap().steps;
    let mut later = steps.iter().skip_while(|(_, step)| *step != Step::Start(Kafka));
    assert!(later.any(|(_, step)| *step == Step::PlanAgain));
}

#[test]
fn removed_machine_that_has_booted_again_is_drained() {
    let mut world = World::running(4, false);
    let former = world.pis[3].clone();
    world.named[3].1 = Part::Leaves;
    world.run(&Options::default(), usize::MAX).unwrap();
    world.pis[3] = former;
    world.catch_up();
    world.create_topic();
    assert!(world.cluster.partitions_on(4).next().is_some());
    world.run(&Options::default(), usize::MAX).unwrap();
    assert!(world.cluster.partitions_on(4).next().is_none());
    assert!(!world.pis[3].runs(Kafka) && !world.pis[3].runs(ZooKeeper));
}
