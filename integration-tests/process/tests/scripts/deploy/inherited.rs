//! State that a run inherits from the cluster or from a backup: revocations and layouts.

use harness::proc::{repo_root, run, wait_until};

use super::pis::{Pis, shell};

#[track_caller]
fn assert_client_is_revoked(pis: &Pis) {
    let list = "kafka-topics --bootstrap-server pi-node13:9093 --command-config lost/client.properties --list";
    assert!(!run(pis.tool(list), b"").status.success());
    wait_until("the reason", || {
        pis.on(0, "journalctl -u kafka").contains("was revoked, according to")
    });
}

#[test]
#[ignore = "further ways through deploy.sh"]
fn revocation_outlasts_older_keys_and_a_restore_over_the_cluster() {
    let Some(mut pis) = Pis::boot_some(1) else { return };
    pis.pack();
    let deploy = |options: &str| pis.deploy_line(&format!("pi-node13 --packages 1 {options}"), 0);
    let add_client = |line: &str| run(pis.script("add-client.sh", line), b"");
    deploy("--secure");
    add_client("laptop orders --read").success();
    assert!(add_client("laptop --renew").success().contains("keeps its rights"));
    assert!(add_client("laptop orders").success().contains("WRITE on TOPIC orders"));

    let save = "cp -a keys/users/laptop lost; sed -i s#keys/users/laptop#lost# lost/client.properties; mv keys older";
    shell(save, &pis.path(""));
    deploy("--keys older --backup backup");
    shell("cp -a older keys", &pis.path(""));
    deploy("--remove-client laptop");

    shell("rm -r keys; cp -a older keys", &pis.path(""));
    deploy("--secure");
    pis.on(
        0,
        "openssl storeutl -noout -text -crls /opt/kafka/config/tls/revoked.pem | grep Serial",
    );
    assert!(add_client("laptop --renew").stderr.contains("has no client laptop"));

    shell("rm -r keys", &pis.path(""));
    pis.on(0, "systemctl disable --now kafka zookeeper; find /opt/{kafka,zookeeper}_data -mindepth 1 -delete");
    assert!(deploy("--restore backup").contains("Notifications are off"));
    assert_client_is_revoked(&pis);

    // Now only a later run of the backup knows of the removal.
    deploy("--backup backup");
    shell("rm -r keys", &pis.path(""));
    pis.replace_disk(0);
    pis.deploy_line("pi-node13 --packages 1 --restore backup --run 1", 0);
    assert_client_is_revoked(&pis);

    shell("truncate -s 100 $(ls -d backup/runs/*/ | tail -n 1)machines/*.tar", &pis.path(""));
    pis.replace_disk(0);
    let log = pis.deploy_line("pi-node13 --packages 1 --restore backup --run 1", 0);
    assert!(log.contains("The revocations in"), "{log}");
}

const PREPARE_CARD: &str =
    "useradd -m anna; chmod 700 /home/anna; mkdir /mnt/ssd; mount -t tmpfs -o uid=anna ssd /mnt/ssd
    printf '%s\\n' 'httpServre: {}' > /srv/rules.yml";

const START_BY_HAND: &str = "cd /home/anna; mkdir bin conf; echo exit > bin/zkServer.sh; install -d /opt/{kafka,zookeeper}/logs
    printf '%s\\n' dataDir=$PWD/znodes clientPort=2181 > conf/zoo.cfg
    echo SERVER_JVMFLAGS=-Dzookeeper.4lw.commands.whitelist=ruok,srvr > conf/java.env
    printf '%s\\n' broker.id=1 log.dirs=/mnt/ssd/kafka zookeeper.connect=pi-node13:2181 > conf/broker.properties
    chown -R anna: . /opt/{kafka,zookeeper}
    runuser -u anna -- zkServer.sh --config $PWD/conf start
    export KAFKA_OPTS=-javaagent:/srv/jmx_prometheus_javaagent-1.0.jar=9404:/srv/rules.yml
    kafka-server-start.sh --check conf/broker.properties 2>&1 | grep 'no section httpServre'
    runuser -u anna -- kafka-server-start.sh -daemon $PWD/conf/broker.properties";

#[test]
#[ignore = "further ways through deploy.sh"]
fn restore_names_the_missing_parts_of_a_layout_and_then_has_all_of_it() {
    let Some(mut pis) = Pis::boot_some(1) else { return };
    pis.pack();
    let deploy = |pis: &Pis, options: &str, code| {
        pis.deploy_line(&format!("pi-node13 --packages 1 {options}"), code)
    };
    pis.unpack_programs(0);
    pis.on(0, PREPARE_CARD);
    pis.on(0, START_BY_HAND);
    pis.on(0, "kafka-topics.sh --bootstrap-server localhost:9092 --create --topic orders");
    deploy(&pis, "", 0);
    deploy(&pis, "--backup backup", 0);

    pis.replace_disk(0);
    let log = deploy(&pis, "--restore backup", 1);
    for need in [
        "adduser anna",
        "/mnt/ssd/kafka on a separate disk",
        "needs /srv/rules.yml",
        "nothing was changed",
    ] {
        assert!(log.contains(need), "{need}");
    }
    assert!(!deploy(&pis, "--restore backup --accept-system-disk", 1).contains("separate disk"));

    pis.on(0, PREPARE_CARD);
    deploy(&pis, "--restore backup", 0);
    assert_eq!(pis.on(0, "ps -o user= -C broker,zk-server"), "anna\nanna\n");
    pis.on(0, "test -d /mnt/ssd/kafka/orders-0; exec 3<> /dev/tcp/127.0.0.1/2181; echo ruok >&3; grep imok <&3");
    wait_until("the exporter", || {
        pis.try_on(0, "curl -sf http://127.0.0.1:9404/metrics").status.success()
    });
    assert!(!pis.try_on(0, "runuser -u anna -- sudo -n systemctl restart kafka").status.success());

    for (flags, warns) in [("", false), ("-Djute.maxbuffer=2000000", true)] {
        let restart = format!("SERVER_JVMFLAGS={flags} /home/anna/bin/zkServer.sh restart 2>&1");
        assert_eq!(pis.on(0, &restart).contains("systemctl edit zookeeper"), warns, "{flags}");
    }

    pis.on(0, "runuser -u anna -- /home/anna/bin/zkServer.sh stop zoo.cfg");
    assert!(!pis.try_on(0, "systemctl is-active zookeeper").status.success());

    pis.on(0, "cd /home/anna; rm -r bin; ln -s /opt/kafka/bin bin");
    deploy(&pis, "", 0);
    pis.on(0, "test ! -e /opt/kafka/bin/kafka-server-start.sh.before-deploy");
}

#[test]
fn start_through_the_unit_warns_of_options_that_the_unit_lacks() {
    for (options, warns) in [("-Db=2", false), ("-Db=2 -Da=1", false), ("-Da=1 -Db=secret", true)] {
        let script = format!(
            r#"systemctl() {{ echo 'A=b "KAFKA_OPTS=-Da=1 -Db=2"'; }}
            . scripts/kafka-env.sh; KAFKA_OPTS='{options}' warn_of_lost_options kafka 2>&1"#
        );
        let printed = shell(&script, repo_root());
        assert_eq!(printed.contains("systemctl edit kafka"), warns, "{options}");
        assert!(!printed.contains("secret"));
    }
}

#[test]
fn backup_without_an_absent_broker_is_not_called_complete() {
    for (absent, expected) in [("", "is complete"), ("4", "none of the absent broker(s) 4")] {
        let script = format!(
            "heading() {{ echo $1; }}; . scripts/deploy/backup.sh; former_brokers=({absent}); report_backup"
        );
        assert!(shell(&script, repo_root()).contains(expected));
    }
}
