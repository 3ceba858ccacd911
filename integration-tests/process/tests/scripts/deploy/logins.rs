//! The users who log in to a machine of `deploy.sh`: their rule of sudo, their `--status`, and their starts by hand.

use harness::proc::{Finished, run, wait_until};

use super::pis::{NAMES, Pis, shell};
use super::{BROKER_FILE, PIDS};

const MACHINE: &str = NAMES[0];

/// Returns the users of the rule for the broker's unit.
fn list_permitted(pis: &Pis) -> String {
    pis.on(0, "awk '/stop kafka$/ { print $1 }' /etc/sudoers.d/zzzz-zookeeper-kafka | xargs")
}

fn deploy_as(pis: &Pis, user: &str, options: &str, code: i32) -> String {
    pis.deploy_line(&format!("{user}@{MACHINE} --packages 1 {options}"), code)
}

/// Runs `deploy.sh --status`. It has a time limit, so this module is in the section `timed` of long-tests.txt.
fn ask_status(pis: &Pis, options: &str) -> Finished {
    let done = run(pis.script("deploy.sh", &format!("pi@{MACHINE} --status {options}")), b"");
    println!("{}{}", done.stdout, done.stderr);
    done
}

fn create_in_zookeeper(pis: &Pis, topic_options: &str) {
    let tls = "/opt/zookeeper/conf/tls";
    pis.on(0, &format!(
        "KAFKA_OPTS='-Dzookeeper.client.secure=true -Dzookeeper.ssl.keyStore.location={tls}/server.pem \
         -Dzookeeper.ssl.trustStore.location={tls}/authority.pem' kafka-topics.sh --zookeeper localhost:2281 --create {topic_options}"
    ));
}

fn assert_rule_follows_the_users(pis: &Pis) {
    // Root needs no rule, so this is also a cluster of an earlier release.
    assert!(!deploy_as(pis, "root", "--secure", 0).contains("sudo without a password"));

    pis.on(0, "for user in anna bert; do useradd -m -p '*' -G users $user; done");
    pis.on(0, "echo '%users ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/users");
    let log = deploy_as(pis, "pi", "", 0);
    assert!(log.contains("let pi start and stop the units through sudo without a password"));
    deploy_as(pis, "anna", "", 0);
    deploy_as(pis, "bert", "", 0);
    assert_eq!(list_permitted(pis), "anna bert pi\n");

    pis.on(0, "userdel -f anna; gpasswd --delete bert users");
    assert!(deploy_as(pis, "root", "", 0).contains("remove anna and bert from the rule of sudo"));
    assert_eq!(list_permitted(pis), "pi\n");

    // The rule has exactly four commands.
    pis.on(0, "rm /etc/sudoers.d/users; echo 'pi ALL=(ALL) ALL' > /etc/sudoers.d/pi");
    let may_run =
        |command| run(pis.ssh(&format!("{MACHINE} sudo -n {command}")), b"").status.success();
    assert!(may_run("systemctl start kafka") && may_run("systemctl start zookeeper"));
    assert!(!may_run("systemctl restart kafka") && !may_run("systemctl start kafka cron"));
}

fn assert_status_needs_no_root(pis: &Pis) {
    let roles = "zookeeper: standalone  kafka: broker 1, controller\n";
    let output = ask_status(pis, "--keys elsewhere").success();
    assert!(output.contains(roles) && output.contains("/opt/kafka/config/tls"), "{output}");
    assert!(output.contains("the doctor has not asked the brokers"), "{output}");

    // No page has a finding with this id, so the doctor uses the owner's key although the page answers.
    create_in_zookeeper(pis, "--topic brief --replica-assignment 1 --config retention.ms=30");
    wait_until("the finding", || ask_status(pis, "").stdout.contains("[retention]"));

    // The doctor's advice names its own option, so the script names the files behind it.
    shell(
        "mkdir -p foreign/client; cd foreign
         openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=other -keyout key -out authority.pem
         cat key authority.pem > client/client.pem",
        &pis.path(""),
    );
    let refused = ask_status(pis, "--keys foreign");
    assert!(!refused.status.success() && refused.stdout.contains("foreign/client/client.pem"));

    // A closed file changes no exit code, and stops none of the owner's scripts.
    let files = format!("{BROKER_FILE} /opt/zookeeper/conf/zoo.cfg");
    pis.on(0, &format!("chgrp kafka {BROKER_FILE}; chmod 640 {BROKER_FILE}"));
    assert!(ask_status(pis, "").success().contains(BROKER_FILE));
    pis.on(0, "chgrp zookeeper /opt/zookeeper/conf/zoo.cfg; chmod 640 /opt/zookeeper/conf/zoo.cfg");
    assert!(ask_status(pis, "").success().contains("zoo.cfg"));
    for (action, state) in [("stop", "inactive\n"), ("start", "active\n")] {
        run(pis.ssh(&format!("{MACHINE} /opt/zookeeper/bin/zkServer.sh {action}")), b"").success();
        assert_eq!(pis.try_on(0, "systemctl is-active zookeeper").stdout, state);
    }
    pis.on(0, &format!("chmod 644 {files}"));

    // Without the page, only the owner's key opens the broker.
    deploy_as(pis, "root", "--unset metrics.http.port", 0);
    let without_key = ask_status(pis, "--keys elsewhere");
    assert!(!without_key.status.success() && without_key.stdout.contains("kafka: not asked"));
    assert!(ask_status(pis, "").success().contains(roles));

    pis.on(0, &format!("chown kafka {BROKER_FILE}; chmod 600 {BROKER_FILE}"));
    let output = ask_status(pis, "").success();
    assert!(output.contains(roles) && output.contains(BROKER_FILE), "{output}");
    pis.on(0, &format!("chown root {BROKER_FILE}; chmod 644 {BROKER_FILE}"));

    // The doctor still asks the broker with that key.
    wait_until("the finding", || ask_status(pis, "").stdout.contains("[retention]"));

    create_in_zookeeper(pis, "--topic lost --replica-assignment 7");
    wait_until("the error", || ask_status(pis, "").stdout.contains("lost-0"));
    let done = ask_status(pis, "");
    assert!(done.status.code() == Some(1) && done.stdout.contains(roles));
}

fn assert_override_is_explained(pis: &Pis) {
    let start = format!("runuser -u kafka -- kafka-server-start.sh -daemon {BROKER_FILE}");
    pis.on(0, "systemctl stop kafka");
    let started = pis.try_on(
        0,
        &format!("{start} --override num.partitions=2 --override ssl.key.password=geheim"),
    );
    assert!(started.stderr.contains("does not run in the unit kafka"), "{started:?}");
    started.success();

    let log = deploy_as(pis, "root", "", 1);
    assert!(
        log.contains(&format!("{BROKER_FILE}: \"num.partitions=2\", ")) && !log.contains("geheim")
    );

    // The advice brings the server back into its unit.
    let restart = log.split_once("without --override: ").unwrap().1.lines().next().unwrap();
    pis.on(0, &format!("echo num.partitions=2 >> {BROKER_FILE}; kafka-server-stop.sh; {restart}"));
    deploy_as(pis, "root", "", 0);
    assert_eq!(
        pis.on(0, PIDS).split_whitespace().last(),
        Some(pis.on(0, "pgrep -x broker").trim())
    );
}

#[test]
fn users_of_a_machine_get_their_rule_and_their_status() {
    let Some(pis) = Pis::boot_some(1) else { return };
    pis.pack();
    assert!(ask_status(&pis, "").stdout.contains("has no installation"));

    assert_rule_follows_the_users(&pis);
    assert_override_is_explained(&pis);
    assert_status_needs_no_root(&pis);

    deploy_as(&pis, "root", "--uninstall", 0);
    pis.on(0, "test ! -e /etc/sudoers.d/zzzz-zookeeper-kafka");
}
