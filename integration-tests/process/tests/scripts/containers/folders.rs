//! Data folders that belong to other users, and volumes that the user has not named.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::Path;
use std::process::Command;

use harness::proc::run;

use super::engine::Engine;
use super::images::IMAGES;
use super::{fill, service, start_healthy, stop_all};

fn owner(path: &Path) -> u32 {
    fs::symlink_metadata(path).unwrap().uid()
}

fn give(folder: &Path, user: &str) {
    let mut chown = Command::new("chown");
    chown.args(["-R", user]).arg(folder);
    run(chown, b"").success();
}

#[test]
fn data_of_root_and_of_bitnami_is_taken_over() {
    let Some(engine) = Engine::new() else { return };
    let data = engine.volume("tree");
    fill(&data, &[]);
    let server = service("zoo1", "").mount("tree:/data").unrestricted();
    for former in ["0", "1001"] {
        let servers = start_healthy(&engine, std::slice::from_ref(&server));
        let create = format!("zkCli.sh create /before-{former}");
        servers[0].exec(&create, "").success();
        stop_all(servers);
        give(&data, &format!("{former}:0"));

        // The servers of other images let all users read their files.
        let mut chmod = Command::new("chmod");
        chmod.args(["-R", "o+rX"]).arg(&data);
        run(chmod, b"").success();
    }
    let mut servers = start_healthy(&engine, &[server]);
    // Each container has had a new anonymous volume at /datalog.
    let listed = servers[0].exec("zkCli.sh ls /", "").success();
    assert!(listed.contains("before-0, before-1001"), "{listed}");
    let note = "The user 1000 has taken over /data from the user 1001.";
    servers[0].wait_for_log(note);
    assert_eq!(owner(&data.join("version-2/log.1")), 1000);
    stop_all(servers);
}

#[test]
fn only_readable_data_of_the_server_changes_its_owner() {
    let Some(engine) = Engine::new() else { return };
    let volume = engine.volume("shared");
    fill(&volume, &[("linked", b"")]);
    fill(&volume.join("other/inner"), &[]);
    let data = volume.join("zk");
    fill(&data, &[("myid", b"1"), ("dump", b"")]);
    let inner = data.join("version-2");
    fill(&inner, &[("later", b""), ("foreign", b""), ("secret", b"")]);
    symlink("../../other", inner.join("soft")).unwrap();
    fs::hard_link(volume.join("linked"), inner.join("hard")).unwrap();
    fs::set_permissions(inner.join("secret"), fs::Permissions::from_mode(0o600)).unwrap();
    chown(inner.join("foreign"), Some(1234), None).unwrap();
    chown(&inner, Some(1000), None).unwrap();
    let server = service("zoo1", "ZOO_DATA_DIR=/data/zk").mount("shared:/data");
    let servers = start_healthy(&engine, &[server.unrestricted()]);
    // The entry point has used the only turn.
    let again = servers[0].exec("/opt/container/claim-folders /data/other", "");
    assert_eq!(again.status.code(), Some(1));
    for (names, user) in [
        ("zk zk/myid zk/version-2/later", 1000),
        ("zk/version-2/foreign", 1234),
        (". linked other zk/dump zk/version-2/secret", 0),
    ] {
        for name in names.split(' ') {
            assert_eq!(owner(&volume.join(name)), user, "{name}");
        }
    }
    stop_all(servers);
}

#[test]
fn folder_with_other_files_is_not_taken() {
    let Some(engine) = Engine::new() else { return };
    let secrets = engine.volume("secrets");
    fill(&secrets, &[("key", b"")]);
    let claim = "/opt/container/claim-folders /etc/kafka/secrets/myid /etc/kafka/secrets/version-2 /etc/kafka/secrets";
    let mut tool = service("kafka1", "").mount("secrets:/etc/kafka/secrets");
    tool.command = claim.split(' ').map(str::to_owned).collect();
    let mut container = engine.start(&tool.unrestricted());
    assert_eq!(container.process.wait().code(), Some(1));
    assert_eq!([owner(&secrets), owner(&secrets.join("key"))], [0, 0]);
}

#[test]
fn folder_of_another_user_is_refused() {
    let Some(engine) = Engine::new() else { return };
    fill(&engine.volume("tree"), &[]);
    give(&engine.volume("tree"), "1234:5");
    let server = service("zoo1", "").mount("tree:/data").unrestricted();
    let mut container = engine.start(&server);
    assert_eq!(container.process.wait().code(), Some(1));
    let log = container.process.log();
    assert!(log.contains("as its owner (--user 1234:5)"), "{log}");
    assert_eq!(owner(&engine.volume("tree")), 1234);
}

/// Compose passes an anonymous volume of a released image only to an image that declares it too.
#[test]
fn released_volumes_stay_and_are_named_as_anonymous() {
    let Some(engine) = Engine::new() else { return };
    let bare = [service("zoo1", ""), service("kafka1", "KAFKA_ZOOKEEPER_CONNECT=zoo1")];
    for service in &bare {
        let released: &[&str] = match service.hostname.starts_with("zoo") {
            true => &["/data", "/datalog", "/var/lib/zookeeper/data", "/var/lib/zookeeper/log"],
            false => &["/var/lib/kafka/data"],
        };
        let mut images = IMAGES.unpacked.iter();
        let image = images.find(|image| image.tag == service.image).unwrap();
        assert_eq!(image.volumes(), released);
        assert_eq!(image.config["User"], "1000:1000");
    }
    for container in start_healthy(&engine, &bare).into_iter().rev() {
        let log = container.stop();
        assert!(log.contains("data is on an anonymous volume: "), "{log}");
    }
}
