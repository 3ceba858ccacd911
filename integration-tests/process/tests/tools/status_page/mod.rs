//! The status page of both services: in Chromium while leaders are killed, and by plain HTTP for access, escaping and
//! paging.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

mod advice;
mod browse;
mod browser;
mod clients;
mod cluster;
mod outages;
mod probes;
mod records;
mod refusals;
mod standalone;

use std::net::SocketAddr;
use std::process::Command;

use harness::broker::{BrokerConfig, Client, RawKafka, create_on};
use harness::peers::{CONFLUENT_KAFKA, python};
use harness::proc::{Port, TEST_TIMEOUT, exchange, skipped, wait_until, wait_until_steady};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig, http_get, http_post};
use proto::kafka::ErrorCode;
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::records::{BatchBuilder, BatchOptions};
use proto::zk::OpCode;
use proto::zk::acl::{Acl, Id, perms};
use proto::zk::request::{CreateRequest, DeleteRequest};
use serde_json::{Value, json};

use browser::Browser;

const RECORD_MS: i64 = 1_700_000_000_000;
const MARKUP: &str = "<img src=x onerror=alert(1)>";

fn admin_lines(port: &Port) -> [String; 3] {
    [
        "admin.enableServer=true".to_owned(),
        "admin.serverAddress=127.0.0.1".to_owned(),
        format!("admin.serverPort={}", port.number()),
    ]
}

/// Returns the command for a Python program with librdkafka, or notes the test as skipped.
fn librdkafka(program: &str) -> Option<Command> {
    let python = python("confluent-kafka", &[CONFLUENT_KAFKA]);
    let mut command = Command::new(python.map_err(|why| skipped(&why)).ok()?);
    command.args(["-c", program]);
    Some(command)
}

fn html(addr: SocketAddr, path: &str) -> String {
    String::from_utf8(http_get(addr, path, &[]).body).unwrap()
}

fn status(addr: SocketAddr, query: &str) -> Value {
    http_get(addr, &format!("/status.json?{query}"), &[]).json()
}

/// One column of a table of a page.
fn column(page: &Value, table: &str, column: &str) -> Vec<Value> {
    let rows = page["tables"][table]["rows"].as_array().into_iter().flatten();
    rows.map(|row| row[column].clone()).collect()
}

/// The findings of the overview, without those about the disk of the machine that runs the test.
fn findings(addr: SocketAddr) -> Vec<Value> {
    let mut all = status(addr, "")["findings"].as_array().unwrap().clone();
    all.retain(|finding| finding["id"] != "disk-low");
    all
}

fn wait_finding(addr: SocketAddr, id: &str, is_complete: impl Fn(&Value) -> bool) -> Value {
    let mut found = None;
    wait_until(id, || {
        found = findings(addr).into_iter().find(|one| one["id"] == id && is_complete(one));
        found.is_some()
    });
    found.unwrap()
}

/// The status of the answer to a request with exactly these headers.
fn status_code(addr: SocketAddr, path: &str, headers: &str) -> String {
    let answer = exchange(addr, format!("GET {path} HTTP/1.0\r\n{headers}\r\n").as_bytes());
    String::from_utf8_lossy(&answer[9..12]).into_owned()
}

fn assert_only_local(addr: SocketAddr) {
    for path in ["/", "/status.json", "/status.js", "/why"] {
        for host in ["localhost", "LOCALHOST:8080", "127.0.0.1:1", "[::1]:7071"] {
            assert_eq!(
                status_code(addr, path, &format!("Host: {host}\r\n")),
                "200",
                "{path} {host}"
            );
        }
        for headers in [
            "",
            "Host: example.org\r\n",
            "Host: localhost.example.org\r\n",
            "Host: 127.0.0.1.example.org:80\r\n",
            "Host: localhost\r\nX-Forwarded-For: 192.0.2.1\r\n",
            "Host: localhost\r\nForwarded: for=ü\r\n",
        ] {
            assert_eq!(status_code(addr, path, headers), "403", "{path} {headers}");
        }
    }
    let refused = http_get(addr, "/", &[("X-Forwarded-For", "192.0.2.1")]);
    let tunnel = format!("ssh -L {0}:localhost:{0} ", addr.port());
    assert!(String::from_utf8_lossy(&refused.body).contains(&tunnel));
    assert_eq!(http_post(addr, "/", &[], b"").status, 405);
    let policy = http_get(addr, "/", &[]).header("content-security-policy").to_owned();
    assert!(policy.starts_with("default-src 'none'; script-src 'self';"), "{policy}");
}

fn create(client: &mut ZkClient, path: &str, data: &[u8], acl: &[Acl<'_>]) {
    let (data, acl) = (Some(data), acl.to_vec());
    client.must(OpCode::Create, &CreateRequest { path, data, acl, flags: 0 });
}

#[test]
fn page_of_zk_server_guards_access_and_znodes() {
    let dir = tempfile::tempdir().unwrap();
    let port = Port::reserve();
    let (addr, lines) = (port.addr(), admin_lines(&port));
    let config = lines.iter().fold(ZkConfig::new(dir.path()), |config, line| config.line(line));
    let server = config.start_ours();
    assert_only_local(addr);
    assert_eq!(status_code(addr, "/commands/ruok", "Host: example.org\r\n"), "200");
    assert_eq!(status(addr, "")["verdict"], "ZooKeeper runs on one server.");

    let mut client = ZkClient::connect(server.addr(), 60_000).unwrap();
    client.authenticate("digest", b"bob:secret");
    let (open, bobs) = ([Acl::OPEN], [Acl::new(perms::ALL, Id::new("auth", ""))]);
    create(&mut client, "/private", b"hidden data", &bobs);
    create(&mut client, "/private/hidden-name", &[b'x'; 5000], &open);
    create(&mut client, "/shared", &[0xff; 1000], &[Acl::READ, bobs[0].clone()]);
    for path in ["/config", "/config/users", "/config/users/bob"] {
        create(&mut client, path, b"hidden", &open);
    }
    let odd = format!("/{MARKUP}&\u{202e}");
    create(&mut client, &odd, b"</pre><script>\x1b", &open);
    create(&mut client, "/many", b"", &open);
    for number in 0..205 {
        create(&mut client, &format!("/many/{number:03}"), b"", &open);
    }

    for query in [
        "",
        "znode=/",
        "znode=/private",
        "znode=/config/users/bob",
        "largest",
        "znode=/&search=name",
        "znode=/private&search=name",
        "znode=/config&search=bob",
    ] {
        for path in ["/", "/status.json"] {
            let page = html(addr, &format!("{path}?{query}")).replace("role=\"alert\" hidden", "");
            let page = page.replace("type=\"hidden\"", "");
            assert!(path != "/" || !page.contains("<img"), "{page}");
            assert!(!page.contains("hidden"), "{page}");
        }
    }
    // A client may read an open znode whose path it knows, but not list its siblings.
    create(&mut client, "/private/known", b"", &open);
    let page = html(addr, "/?znode=/private/known");
    assert!(page.contains(">known</a>") && !page.contains("hidden-name"));
    let found = status(addr, "znode=/&search=MANY/20&table=matches&sort=-path");
    assert_eq!(column(&found, "matches", "path")[..2], ["/many/204", "/many/203"]);
    assert_eq!(found["tables"]["matches"]["total"], 5);
    // Each match repeats the long name above it.
    let long = format!("/many/000/{}", "n".repeat(300_000));
    create(&mut client, &long, b"", &open);
    for child in 0..6 {
        create(&mut client, &format!("{long}/deep{child}"), b"", &open);
    }
    let found = status(addr, "znode=/many&search=deep");
    assert_eq!(found["notes"][0], "The search ends after 4 znodes.");
    let shared = status(addr, "znode=/shared/");
    assert_eq!(column(&shared, "acl", "id"), ["anyone", "bob"]);
    assert!(shared["data"].as_str().unwrap().starts_with("ff ff "));
    let largest = status(addr, "largest");
    assert_eq!(column(&largest, "by_size", "path")[0], "/shared");
    assert_eq!(column(&largest, "by_children", "children")[0], 205);

    let link = "?znode=/%3Cimg%20src%3Dx%20onerror%3Dalert%281%29%3E%26%E2%80%AE";
    assert!(html(addr, "/?znode=/").contains(&format!("href=\"{link}\"")));
    let page = html(addr, &format!("/{link}"));
    assert!(page.contains("<h1>/&lt;img src=x onerror=alert(1)&gt;&amp;\\u{202e}</h1>"), "{page}");
    assert!(page.contains("&lt;/pre&gt;&lt;script&gt;\\u{1b}"), "{page}");

    for (page, first, count) in
        [("1", "000", 100), ("3", "200", 5), ("99", "200", 5), ("x", "000", 100)]
    {
        let names = column(
            &status(addr, &format!("znode=/many&table=children&page={page}")),
            "children",
            "name",
        );
        assert_eq!((names[0].as_str().unwrap(), names.len()), (first, count));
    }
    assert!(html(addr, "/?znode=/many").contains("?znode=/many&amp;table=children&amp;page=2"));
    for query in ["znode=/none", "znode=%FF%00", "topic=t", "broker=x", "group=g"] {
        assert_eq!(http_get(addr, &format!("/?{query}"), &[]).status, 404, "{query}");
    }

    for path in ["/many/007", "/private/hidden-name"] {
        client.must(OpCode::Delete, &DeleteRequest { path, version: -1 });
    }
    let why = |query: &str| http_get(addr, &format!("/why?{query}"), &[]);
    let deleted = "/many/007 was deleted by a request of session 0x";
    assert!(
        why("znode=/many/007").json()["events"][1]["sentence"]
            .as_str()
            .unwrap()
            .starts_with(deleted)
    );
    assert!(html(addr, "/?znode=/many/007").contains(deleted));
    assert!(!html(addr, "/?znode=/private/hidden-name").contains("was deleted"));
    assert_eq!(why("znode=/private/hidden-name").status, 403);
    assert_eq!(why("session=zz").status, 400);
    assert_eq!(column(&status(addr, ""), "events", "event"), ["The process started."]);
    drop(server);

    let config = config.line("admin.status=all").line("admin.commandURL=/");
    let config = config.line("enforce.auth.enabled=true").line("enforce.auth.schemes=digest");
    let server = config.start_ours();
    assert_eq!(status_code(addr, "/status", "Host: example.org\r\n"), "200");
    assert!(html(addr, "/").starts_with("<a href=\"/configuration\">"));
    let root = status(addr, "znode=/");
    assert_eq!(root["tables"], json!({}));
    assert!(root["notes"][0].as_str().unwrap().contains("must authenticate"));
    drop(server);

    let _server = config.line("admin.status=off").line("admin.commandURL").start_ours();
    assert_eq!(http_get(addr, "/status.json", &[]).status, 404);
}

/// Commits an offset of partition 0 for the group [`MARKUP`].
fn commit(client: &mut Client, topic: &str, committed_offset: i64) {
    let partition = OffsetCommitRequestPartition { committed_offset, ..Default::default() };
    let request = OffsetCommitRequest {
        group_id: MARKUP.into(),
        topics: vec![OffsetCommitRequestTopic {
            name: topic.into(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    wait_until("the commit", || {
        let answer =
            client.coordinator(MARKUP).and_then(|id| client.call(id, 6, &request, TEST_TIMEOUT));
        answer.is_ok_and(|answer| answer.topics[0].partitions[0].error_code == ErrorCode::NONE)
    });
}

#[test]
fn browser_shows_killed_leaders() {
    let dir = tempfile::tempdir().unwrap();
    let Some(browser) = Browser::start(dir.path()) else {
        return;
    };
    // Each server has an address of its own and the same client port, as on three machines.
    let (mut zookeeper, client_port) = Ensemble::apart(dir.path(), 3, 0);
    let admin = [(); 3].map(|()| Port::reserve());
    for (id, port) in zookeeper.ids().zip(&admin) {
        let [_, quorum, election] = zookeeper.ports(id);
        zookeeper.moved(id, zookeeper.addr(id).ip(), [client_port, quorum, election]);
        for line in admin_lines(port) {
            zookeeper.own_line(id, &line);
        }
    }
    let leader = zookeeper.start_all(&[Kind::Ours; 3]);
    let connect: Vec<String> = zookeeper.addrs().iter().map(ToString::to_string).collect();
    let connect = format!("{}/kafka", connect.join(","));
    // Both brokers have one port, as with two copies of the shipped file: the second runs without it.
    let web = Port::reserve();
    let port = format!("metrics.http.port={}", web.number());
    let lines = [
        &port,
        "metrics.http.host=127.0.0.1",
        "offsets.topic.replication.factor=2",
        "log.retention.ms=-1",
    ];
    let configs = [1, 2]
        .map(|id| BrokerConfig::new(&dir.path().join(format!("broker{id}")), id, &connect, &lines));
    let first = configs[0].start();
    wait_until("the page", || first.log().contains("Serving metrics"));
    let mut second = configs[1].start();
    wait_until("the warning", || second.log().contains("cannot be bound"));
    let mut client = Client::new(&[(1, configs[0].addr()), (2, configs[1].addr())].into());
    for request in [create_on("orders", [vec![2, 1], vec![1, 2]]), create_on("single", [vec![2]])] {
        wait_until("the topic", || {
            let created = [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS];
            client
                .ask(4, &request)
                .is_ok_and(|answer| created.contains(&answer.topics[0].error_code))
        });
    }
    let mut producer = RawKafka::connect(configs[1].addr()).unwrap();
    producer.await_leaders("orders");
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(RECORD_MS, None, Some(b"x"), std::iter::empty());
    let batch = bytes::Bytes::from(batch.build().unwrap());
    for _ in 0..4 {
        wait_until("the record", || {
            producer.append("orders", batch.clone()).error_code == ErrorCode::NONE
        });
    }
    commit(&mut client, "orders", 1);
    let follower = zookeeper.ids().find(|id| *id != leader).unwrap();
    let (zk_page, broker_page) = (admin[follower - 1].addr(), web.addr());
    wait_until_steady("a sound cluster", || {
        findings(zk_page).is_empty() && findings(broker_page).is_empty()
    });
    assert_only_local(broker_page);
    assert_eq!(status_code(broker_page, "/metrics", "Host: example.org\r\n"), "200");
    wait_until("the lag", || column(&status(broker_page, ""), "groups", "lag") == [3]);
    let topic = status(broker_page, "topic=orders");
    assert_eq!(column(&topic, "partitions", "end_offset"), [4, 0]);
    assert_eq!(column(&topic, "partitions", "oldest_record")[0], RECORD_MS);
    assert!(topic["facts"]["with_replicas"].as_u64() > topic["facts"]["size"].as_u64());

    // The broker's page: a name stays text, on a phone, in both themes, and without JavaScript.
    browser.open(&format!("http://{broker_page}/"));
    let rows = browser.text("#topics");
    browser.click(MARKUP);
    wait_until("the group", || browser.text("h1") == format!("Group {MARKUP}"));
    assert_eq!(browser.evaluate("document.images.length"), 0);
    let phone = json!({ "width": 360, "height": 740, "deviceScaleFactor": 1, "mobile": false });
    browser.emulate("setDeviceMetricsOverride", &phone);
    for query in ["", "topic=orders", "broker=2"] {
        browser.open(&format!("http://{broker_page}/?{query}"));
        let overflows = "[...document.querySelectorAll('html, .card')].some(e => e.scrollWidth > e.clientWidth)";
        assert_eq!(browser.evaluate(overflows), false, "{query}");
    }
    browser.emulate("clearDeviceMetricsOverride", &json!({}));
    let backgrounds = ["dark", "light"].map(|value| {
        let features = json!([{ "name": "prefers-color-scheme", "value": value }]);
        browser.emulate("setEmulatedMedia", &json!({ "features": features }));
        browser.evaluate("getComputedStyle(document.body).backgroundColor")
    });
    assert_ne!(backgrounds[0], backgrounds[1]);
    assert_eq!(browser.messages(), json!([]));
    browser.emulate("setScriptExecutionDisabled", &json!({ "value": true }));
    browser.open(&format!("http://{broker_page}/"));
    assert_eq!(browser.text("#topics"), rows);
    assert_eq!(browser.evaluate("document.querySelectorAll('meta[http-equiv=refresh]').length"), 1);
    browser.emulate("setScriptExecutionDisabled", &json!({ "value": false }));

    // The page of a follower, while its leader and a broker are killed. It is never loaded again.
    browser.open(&format!("http://{zk_page}/"));
    browser.evaluate("window.isFirstLoad = true");
    let name = format!("{leader} ({})", zookeeper.addr(leader).ip());
    wait_until("the leader", || {
        browser.text("#verdict").contains(&format!("Server {name} leads 3"))
    });
    zookeeper.kill(leader);
    let down = format!("ZooKeeper server {name} is down: one more loss stops all writes.");
    wait_until(&down, || browser.text("#verdict").contains(&down));
    assert!(browser.text("#servers").contains("leader"));
    let finding = wait_finding(broker_page, "server-down", |_| true);
    assert_eq!(finding["about"], zookeeper.addr(leader).to_string());
    second.kill();
    let effect = "producers cannot write to 1 partition.";
    wait_until(effect, || browser.text("#verdict").contains(effect));
    for (page, state) in
        [(zk_page, "is stopped, or has no connection to ZooKeeper"), (broker_page, "is down")]
    {
        let sentence = format!("Broker 2 (127.0.0.1) {state}: {effect}");
        wait_finding(page, "broker-down", |one| {
            one["since_ms"].is_i64() && one["sentence"] == sentence
        });
        let finding = wait_finding(page, "no-leader", |finding| finding["since_ms"].is_i64());
        assert_eq!(finding["sentence"], "1 partition without a leader: single-0.");
    }
    let why = |page, id, part: &str| {
        wait_finding(page, id, |one| one["why"].as_str().is_some_and(|why| why.contains(part)));
    };
    why(zk_page, "server-down", &format!("lost its leader, server {leader}:"));
    why(zk_page, "broker-down", "/kafka/brokers/ids/2");
    why(broker_page, "broker-down", "The cluster lost a broker");
    why(broker_page, "no-leader", "No broker leads single-0");
    assert!(html(broker_page, "/?topic=orders").contains("Broker 1 took the leadership of"));

    // A paused server is silent, as an unplugged machine is.
    let third = 6 - leader - follower;
    zookeeper.pause(third);
    let address = zookeeper.addr(third).to_string();
    let finding = wait_finding(broker_page, "server-down", |finding| finding["about"] == address);
    assert!(finding["sentence"].as_str().unwrap().ends_with("is unreachable."));
    zookeeper.kill(third);
    wait_until("no quorum", || browser.text("#verdict").contains("ZooKeeper has no leader"));
    zookeeper.kill(follower);
    wait_until("the banner", || browser.text("#stale").contains("does not answer"));
    assert_eq!(browser.evaluate("window.isFirstLoad"), true);
}
