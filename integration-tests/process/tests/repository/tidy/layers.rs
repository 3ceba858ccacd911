//! The order in which the modules of a crate, and the floors of the storage, may use each other.

use super::{none, sources};

/// The modules of zk-server, lowest first: each uses those before it only. The drivers use each other.
const ZK_SERVER_LAYERS: [&[&str]; 17] = [
    &["ids", "loggers"],
    &["mutants"],
    &["image"],
    &["tree"],
    &["extensions"],
    &["auth"],
    &["config"],
    &["quorum"],
    &["session"],
    &["watch"],
    &["store"],
    &["core"],
    &["election"],
    &["zab"],
    &["peer"],
    &["threads", "net", "admin"],
    &["tools"],
];

/// The modules that the broker and its tools share, lowest first: each uses those before it only.
const BROKER_COMMON_LAYERS: [&str; 21] = [
    "extensions",
    "ids",
    "names",
    "clock",
    "recent",
    "patterns",
    "probe",
    "java_errors",
    "flags",
    "arguments",
    "log_files",
    "set_aside",
    "recover_orders",
    "share_format",
    "security",
    "quota",
    "config",
    "meta_properties",
    "node",
    "zk",
    "assign",
];

/// The modules of the broker's storage, lowest first: each uses those before it only.
const BROKER_STORAGE_LAYERS: [&str; 8] =
    ["mutants", "threads", "metadata", "metrics", "partition", "log", "shard", "fetch"];

/// The modules of the broker, lowest first: each uses those before it only.
const BROKER_LAYERS: [&str; 22] = [
    "dial",
    "latch",
    "loggers",
    "start_error",
    "quota",
    "replication",
    "coordinator",
    "share",
    "group",
    "txn",
    "lease",
    "controller",
    "log_election",
    "service",
    "membership",
    "handlers",
    "monitor",
    "net",
    "shutdown",
    "addresses",
    "node",
    "start",
];

#[test]
fn the_modules_of_each_service_have_an_order() {
    let mut against = against_layers("zk-server/src/", &ZK_SERVER_LAYERS);
    let layers: Vec<&[&str]> = BROKER_LAYERS.chunks(1).collect();
    against.extend(against_layers("broker/server/src/", &layers));
    let layers: Vec<&[&str]> = BROKER_STORAGE_LAYERS.chunks(1).collect();
    against.extend(against_layers("broker/storage/src/", &layers));
    let layers: Vec<&[&str]> = BROKER_COMMON_LAYERS.chunks(1).collect();
    against.extend(against_layers("broker/common/src/", &layers));
    none(against);
}

fn against_layers(folder: &str, layers: &[&[&str]]) -> Vec<String> {
    let layer = |module: &str| layers.iter().position(|layer| layer.contains(&module));
    let mut against = Vec::new();
    for (path, text) in sources(folder.trim_end_matches('/')) {
        let inner = path.trim_start_matches(folder);
        let module = inner.split('/').next().unwrap_or_default();
        // Whole modules of tests use what they like.
        let tests = ["tests", "stories", "testing", "random", "world"];
        if tests.iter().any(|part| inner.contains(part)) || inner.starts_with("bin/") {
            continue;
        }
        if module == "lib.rs" {
            continue;
        }
        let own = layer(module.trim_end_matches(".rs"));
        assert!(own.is_some(), "{path} is in no layer");
        let code = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
        for line in code.lines().filter(|line| !line.trim_start().starts_with("//")) {
            for used in line.split("crate::").skip(1) {
                let end = used.find(|c: char| !c.is_ascii_lowercase() && c != '_');
                if layer(&used[..end.unwrap_or(used.len())]) > own {
                    against.push(format!("{path}: {}", line.trim()));
                }
            }
        }
    }
    against
}
