//! `kafka-browse.sh` in Chromium, against a broker with ACLs.

use std::net::SocketAddr;

use harness::proc::{Process, run, wait_until};
use harness::zk::{ZkConfig, http_get};
use proto::records::Compression;

use super::browser::Browser;
use super::cluster::Broker;
use super::{MARKUP, html};

#[test]
fn records_are_shown_with_the_rights_of_the_login() {
    let dir = tempfile::tempdir().unwrap();
    let Some(browser) = Browser::start(dir.path()) else {
        return;
    };
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let lines = [
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let broker = Broker::start(dir.path(), 1, &zookeeper.addr().to_string(), &lines);
    let tool = |line: &str| broker.tool(line);
    for topic in ["orders", "listed", "hidden"] {
        broker.create(topic, &[&[1]]);
        let values = [(0, &b"order 4711"[..]), (1, MARKUP.as_bytes())];
        broker.append((topic, 0), Compression::Gzip, &values);
    }
    for (topic, user) in [("listed", "ANONYMOUS"), ("hidden", "other")] {
        let allow = "kafka-acls --add --operation Describe --allow-principal";
        run(tool(&format!("{allow} User:{user} --topic {topic}")), b"").success();
    }
    assert!(html(broker.page(), "/?records=orders").contains("kafka-browse.sh"));

    let mut browse =
        Process::spawn("browse", tool("kafka-browse --port 0"), &dir.path().join("browse.log"));
    wait_until("the address", || {
        browse.assert_running();
        browse.log().contains("Ctrl-C")
    });
    let log = browse.log();
    let url = log.split_whitespace().find(|word| word.starts_with("http://")).unwrap();
    let (addr, path) = url["http://".len()..].split_at(url["http://".len()..].find('/').unwrap());
    let addr: SocketAddr = addr.parse().unwrap();
    for other in ["/", "/?records=orders", &format!("/{}/", "0".repeat(32))] {
        assert_eq!(http_get(addr, other, &[]).status, 403, "{other}");
    }
    for (topic, note) in [("listed", "no ACL lets this login read"), ("hidden", "may not see it")] {
        wait_until(note, || html(addr, &format!("{path}?records={topic}")).contains(note));
        assert!(!html(addr, &format!("{path}?records={topic}")).contains("4711"));
    }

    browser.open(url);
    let topics = browser.text("#topics");
    assert!(topics.contains("listed") && !topics.contains("hidden"), "{topics}");
    browser.click("orders");
    wait_until("the records", || browser.text("#records").contains(MARKUP));
    browser.evaluate("document.querySelector('#selection [name=search]').value = '4711'");
    browser.evaluate("document.querySelector('#selection button').click()");
    wait_until("only the matching record", || {
        let records = browser.text("#records");
        records.contains("order 4711") && !records.contains(MARKUP)
    });

    let user = "kafka-configs --alter --entity-type users --entity-name <b>ob";
    run(tool(&format!("{user} --add-config SCRAM-SHA-512=[password=secret]")), b"").success();
    for (link, table, words) in [
        ("ACLs", "#acls", "User:other allow Describe Topic hidden Literal *"),
        ("Users", "#users", "User:<b>ob SCRAM-SHA-512 0 User:ANONYMOUS – 1"),
        ("Clients", "#clients", "tests 127.0.0.1 User:ANONYMOUS – yes – listed orders –"),
    ] {
        browser.click(link);
        wait_until(words, || {
            Vec::from_iter(browser.text(table).split_whitespace()).join(" ").contains(words)
        });
    }
    run(tool("kafka-acls --add --operation Describe --allow-principal User:other --cluster"), b"");
    for query in ["acls", "users", "clients"] {
        wait_until("the refusal", || {
            let page = html(addr, &format!("{path}?{query}"));
            page.contains("Describe on the cluster") && !page.contains("User:")
        });
    }
}
