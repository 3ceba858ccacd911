//! The order in which the modules of a crate, the floors of the storage and the rooms of the service may use each other.

use super::{none, sources};

/// The modules of zk-server, lowest first: each uses those before it only.
const ZK_SERVER_LAYERS: [&[&str]; 21] = [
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
    &["clock"],
    &["net"],
    &["threads"],
    &["admin"],
    &["clients"],
    &["start"],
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
const BROKER_STORAGE_LAYERS: [&str; 9] =
    ["mutants", "threads", "limits", "metadata", "metrics", "partition", "log", "shard", "fetch"];

/// The modules of the broker, lowest first: each uses those before it only.
const BROKER_LAYERS: [&str; 21] = [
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
    "addresses",
    "membership",
    "handlers",
    "monitor",
    "shutdown",
    "node",
    "start",
];

#[test]
fn the_modules_of_each_service_have_an_order() {
    let mut against = against_layers("zk-server/service/src/", &ZK_SERVER_LAYERS);
    let layers: Vec<&[&str]> = BROKER_LAYERS.chunks(1).collect();
    for folder in ["broker/cluster/src/", "broker/service/src/", "broker/server/src/"] {
        against.extend(against_layers(folder, &layers));
    }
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

const STORAGE: &str = "broker/storage/src";

/// The floors inside two modules of the storage, lowest first.
const FLOORS: [(&str, &[&str]); 2] = [
    ("log", &["files", "segment", "state", "partition_log", "jobs"]),
    (
        "shard",
        &["shared", "partition", "serve", "disk", "upkeep", "worker", "startup", "manager", "sim"],
    ),
];

/// The rooms of the broker's service, lowest first. The whole `Broker` is last, so no room can use it.
const ROOMS: [&str; 9] = [
    "settings",
    "access",
    "cluster",
    "leadership",
    "coordinators",
    "recovery",
    "inquiry",
    "roles",
    "broker",
];

/// Returns each file of a crate by its path below `src`, without comments and tests.
fn shipped_code(src: &str) -> Vec<(String, String)> {
    let shipped = sources(src).into_iter().filter(|(path, _)| !path.contains("tests"));
    let strip = |(path, text): (String, String)| {
        let lines = text.lines().take_while(|line| *line != "mod tests {");
        let code: Vec<&str> = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
        (path[src.len() + 1..].to_owned(), code.join("\n"))
    };
    shipped.map(strip).collect()
}

fn is_in_path(letter: char) -> bool {
    letter.is_alphanumeric() || "_:*".contains(letter)
}

/// Returns all paths in `code` with the names that they bind. `a::{b, c as d}` has `a::b` as `b`, and `a::c` as `d`.
fn paths_in(code: &str) -> Vec<(String, String)> {
    let mut found: Vec<(String, String)> = Vec::new();
    let mut groups: Vec<String> = Vec::new();
    let mut previous = "";
    for piece in code.split_inclusive(|letter| !is_in_path(letter)) {
        let word = piece.trim_end_matches(|letter| !is_in_path(letter));
        let path = groups.concat() + word;
        let is_visibility = previous == "in " && piece.ends_with(')');
        if piece.ends_with("::{") {
            groups.push(word.to_owned());
        } else if previous == "as " && !word.contains("::") {
            if let Some((_, name)) = found.last_mut() {
                *name = word.to_owned();
            }
        } else if path.contains("::") && !["", "as"].contains(&word) && !is_visibility {
            let path = path.trim_end_matches("::self");
            found.push((path.to_owned(), path.rsplit("::").next().unwrap_or(path).to_owned()));
        }

        if piece.ends_with('}') {
            groups.pop();
        }
        previous = piece;
    }
    found
}

/// Returns a path from the crate's root. One that begins with neither `crate` nor `super` counts as a part of `module`.
fn absolute<'a>(module: &[&'a str], path: &'a str) -> Vec<&'a str> {
    let mut parts = module.to_vec();
    for part in path.split("::") {
        match part {
            "crate" => parts.clear(),
            "super" => _ = parts.pop(),
            "self" => {}
            name => parts.push(name),
        }
    }
    parts
}

/// Returns the paths inside the module `top` that lead to a higher floor, or to none.
fn against_floors(files: &[(String, String)], top: &str, floors: &[&str]) -> Vec<String> {
    let floor_of = |name: &str| floors.iter().position(|floor| *floor == name);
    let root = files.iter().find(|(file, _)| *file == format!("{top}/mod.rs"));
    let (_, root) = root.expect("a root of the module");
    let exports = paths_in(root);
    let resolve = |name: &str| {
        let Some((path, _)) = exports.iter().find(|(_, export)| export == name) else {
            return floor_of(name);
        };
        floor_of(absolute(&[top], path).get(1)?)
    };

    let mut against = Vec::new();
    for (file, code) in files {
        let module: Vec<&str> =
            file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
        if module[0] != top || module.len() == 1 {
            continue;
        }
        let Some(own) = floor_of(module[1]) else {
            against.push(format!("{file} is on no floor"));
            continue;
        };

        for (path, _) in paths_in(code) {
            let parts = absolute(&module, &path);
            let used = parts.get(1).and_then(|name| resolve(name));
            if parts.first() == Some(&top) && used.is_none_or(|used| used > own) {
                against.push(format!("{file}: {path}"));
            }
        }
    }
    against
}

#[test]
fn floors_of_the_storage_use_only_those_below_them() {
    let files = shipped_code(STORAGE);
    none(FLOORS.iter().flat_map(|(top, floors)| against_floors(&files, top, floors)).collect());
}

#[test]
fn rooms_of_the_service_use_only_those_below_them() {
    none(against_floors(&shipped_code("broker/service/src"), "service", &ROOMS));
}

#[test]
fn upward_import_is_found_in_each_spelling() {
    let count = |code: &str| {
        let root = "pub use high::{Job, Plan as Alias};\npub use low::File;";
        let files = [("top/mod.rs", root), ("top/low/one.rs", code)];
        let files = files.map(|(file, code)| (file.to_owned(), code.to_owned()));
        against_floors(&files, "top", &["low", "high"]).len()
    };

    assert_eq!(count("use super::two; use crate::top::File; pub(in crate::top) fn f() {}"), 0);
    for code in [
        "use super::super::high::Job;",
        "use crate::{other, top::{\n    low::{self, File},\n    high::Job,\n}};",
        "use crate::top::{File, Job};",
        "use crate::top::Alias;",
        "use crate::top::*;",
        "use crate::top;",
        "fn f() { crate::top::high::run() }",
    ] {
        assert_eq!(count(code), 1, "{code}");
    }
}

#[test]
fn only_the_folder_of_the_log_has_its_methods_and_fields() {
    let extends_log = |line: &&str| {
        let is_of_log = line.contains(" Log {") || line.contains("::Log {");
        line.trim_start().starts_with("impl") && is_of_log
    };

    let mut complaints = Vec::new();
    for (file, code) in shipped_code(STORAGE) {
        let definition = code.lines().skip_while(|line| *line != "pub struct Log {");
        let fields = definition.take_while(|line| *line != "}");
        let mut lines: Vec<&str> = fields.filter(|line| line.starts_with("    pub")).collect();
        if !file.starts_with("log/partition_log/") {
            lines.extend(code.lines().filter(extends_log));
        }
        complaints.extend(lines.iter().map(|line| format!("{file}: {line}")));
    }
    none(complaints);
}

#[test]
fn one_file_of_the_storage_changes_the_disk() {
    const CALLS: &str = "fs::write fs::copy fs::rename fs::remove fs::create_dir fs::hard_link fs::symlink( File::create .create(true \
        .create_new( .write(true .set_len( .set_times( .write_all io::copy pwrite renameat setxattr removexattr sync_all( \
        sync_data( folders::sync files::replace";

    let mut complaints = Vec::new();
    for (file, code) in shipped_code(STORAGE).iter().filter(|(file, _)| file != "log/files/ops.rs")
    {
        let found = CALLS.split(' ').filter(|call| code.contains(call));
        complaints.extend(found.map(|call| format!("{file}: {call}")));
    }
    none(complaints);
}
