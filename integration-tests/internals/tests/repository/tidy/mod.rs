//! Rules of the whole repository that no compiler checks: headers, lengths of files, which crate may
//! know what, a reason for each dependency. Reads files only.
#![allow(clippy::disallowed_methods, reason = "reads the repository")]

pub(crate) mod deletions;
mod language;
mod layers;

use std::fs;
use std::path::PathBuf;

/// Lines of a source file. A longer one says why with a line `//! Long because ...` in its header.
const MAX_LINES: usize = 700;
/// No reason is good enough for more.
const MAX_EXCUSED_LINES: usize = 1000;

fn root() -> PathBuf {
    harness::proc::repo_root().to_owned()
}

/// Path from the root, and text, of the files below `folder` that `wanted` names by extension.
pub(crate) fn files(folder: &str, wanted: &[&str]) -> Vec<(String, String)> {
    let root = root();
    let mut found = Vec::new();
    let mut folders = vec![root.join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a readable folder") {
            let path = entry.expect("a readable entry").path();
            let name = path.file_name().and_then(|n| n.to_str()).unwrap_or_default();
            if path.is_dir() {
                // What is built or fetched, and what Apache's programs wrote.
                if !name.starts_with('.') && name != "target" && name != "golden" {
                    folders.push(path);
                }
                continue;
            }
            let extension = path.extension().and_then(|e| e.to_str()).unwrap_or_default();
            if wanted.contains(&extension) {
                let text = fs::read_to_string(&path).expect("UTF-8");
                let path = path.strip_prefix(&root).expect("below the root");
                found.push((path.display().to_string(), text));
            }
        }
    }
    found.sort();
    assert!(!found.is_empty(), "{folder} has files");
    found
}

const MEMBERS: [&str; 5] =
    ["proto", "zk-server", "broker", "scripts/deploy/planner", "integration-tests"];
/// Each crate, and the crates of this workspace that it may depend on, in addition to theirs.
const CRATES: [(&str, &[&str]); 24] = [
    ("proto/wire", &[]),
    ("proto/runtime", &["proto/wire"]),
    ("proto/container", &["proto/runtime"]),
    ("proto/security", &["proto/runtime"]),
    ("proto/client", &["proto/security"]),
    ("proto/status", &["proto/client"]),
    ("proto/page", &["proto/status"]),
    ("zk-server/service", &["proto/page"]),
    ("zk-server/tools", &["zk-server/service", "proto/container"]),
    ("zk-server/programs", &["zk-server/tools"]),
    ("broker/common", &["proto/status"]),
    ("broker/storage", &["broker/common"]),
    ("broker/cluster", &["broker/storage"]),
    ("broker/service", &["broker/cluster", "proto/page"]),
    ("broker/net", &["broker/service"]),
    ("broker/server", &["broker/net"]),
    ("broker/record-tools", &["broker/common"]),
    ("broker/tools", &["broker/record-tools", "proto/page", "proto/container"]),
    ("scripts/deploy/planner", &["broker/common"]),
    ("integration-tests/harness", &["proto/client"]),
    ("integration-tests/sim", &["integration-tests/harness", "zk-server/service", "broker/server"]),
    ("integration-tests/bench", &["integration-tests/harness"]),
    (
        "integration-tests/process",
        &["integration-tests/harness", "zk-server/tools", "broker/common"],
    ),
    (
        "integration-tests/internals",
        &["integration-tests/bench", "zk-server/tools", "broker/server", "broker/tools"],
    ),
];

fn sources(folder: &str) -> Vec<(String, String)> {
    files(folder, &["rs"])
}

pub(crate) fn all_sources() -> impl Iterator<Item = (String, String)> {
    MEMBERS.iter().flat_map(|member| sources(member))
}

/// Complains about all of them at once.
fn none(complaints: Vec<String>) {
    assert!(complaints.is_empty(), "\n{}", complaints.join("\n"));
}

/// Every line of the sources in `folder` with one of these words.
fn lines_with(folder: &str, words: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for (path, text) in sources(folder) {
        for (n, line) in text.lines().enumerate() {
            if words.iter().any(|word| line.contains(word)) && !line.trim().starts_with("//") {
                found.push(format!("{path}:{}: {}", n + 1, line.trim()));
            }
        }
    }
    found
}

#[test]
fn every_file_begins_with_what_it_is() {
    none(
        all_sources()
            .filter(|(_, text)| !text.starts_with("//! "))
            .map(|(path, _)| format!("{path}: the first line is not a `//!` comment"))
            .collect(),
    );
}

#[test]
fn files_are_short() {
    none(
        all_sources()
            .filter_map(|(path, text)| {
                let lines = text.lines().count();
                let header = text.lines().take_while(|line| line.starts_with("//!"));
                let excused = header.into_iter().any(|line| line.starts_with("//! Long because "));
                let limit = if excused { MAX_EXCUSED_LINES } else { MAX_LINES };
                (lines > limit).then(|| format!("{path}: {lines} lines, more than {limit}"))
            })
            .collect(),
    );
}

/// ARM processors reorder relaxed accesses, and neither x86 nor an emulator shows that.
#[test]
fn only_counters_of_metrics_are_relaxed() {
    let counters = ["proto/runtime/src/metrics/", "broker/storage/src/metrics/"];
    let shipped = ["proto", "zk-server", "broker", "scripts/deploy/planner"];
    let remedy = "load with Acquire, store with Release, change with AcqRel, or use a Counter";

    let mut lines = shipped.map(|folder| lines_with(folder, &["Relaxed"])).concat();
    lines.retain(|line| !counters.iter().any(|folder| line.starts_with(folder)));
    none(lines.iter().map(|line| format!("{line} ({remedy})")).collect());
}

/// Whether a source calls or imports `mutants::set`, or gives that module a name under which it could.
fn can_plant_bugs(text: &str) -> bool {
    let is_in_word = |c: char| c.is_alphanumeric() || "_*".contains(c);
    let mut uses = text.split("mutants::").skip(1).map(|rest| match rest.strip_prefix('{') {
        Some(list) => list.split('}').next().unwrap_or_default(),
        None => rest.split(|c| !is_in_word(c)).next().unwrap_or_default(),
    });
    let is_switch = |word| ["set", "*", "as"].contains(&word);
    text.contains("mutants as ") || uses.any(|names| names.split(|c| !is_in_word(c)).any(is_switch))
}

/// The quickstart runs the dev build, whose libraries have the simulators' planted bugs.
#[test]
fn no_server_can_switch_a_planted_bug_on() {
    assert!(sources("integration-tests/sim").iter().any(|(_, text)| can_plant_bugs(text)));

    let shipped = ["proto", "zk-server", "broker"].into_iter().flat_map(sources);
    none(shipped.filter(|(_, text)| can_plant_bugs(text)).map(|(path, _)| path).collect());
}

#[test]
fn nothing_is_left_undone() {
    let marks = [
        concat!("TO", "DO"),
        concat!("FIX", "ME"),
        concat!("unimpl", "emented!("),
        concat!("to", "do!("),
    ];
    none(
        MEMBERS
            .iter()
            .flat_map(|folder| files(folder, &["rs", "sh", "toml", "md", "py", "java"]))
            .chain(files("scripts", &["sh"]))
            .flat_map(|(path, text)| {
                let hits =
                    text.lines().enumerate().filter(|(_, l)| marks.iter().any(|m| l.contains(m)));
                hits.map(|(n, l)| format!("{path}:{}: {l}", n + 1)).collect::<Vec<_>>()
            })
            .collect(),
    );
}

/// `str::trim` takes off what Java leaves, a no-break space for instance: that is another folder then.
#[test]
fn values_of_files_are_trimmed_as_java_trims_them() {
    let folders =
        ["zk-server/service/src/config", "broker/common/src/config", "proto/wire/src/quorum"];
    let found = folders.map(|folder| lines_with(folder, &[".trim()", "str::trim"]));
    let mut found = found.concat();
    // what the first release read, and tests
    found.retain(|line| !line.contains("former") && !line.contains("/tests"));
    none(found);
}

fn may_use(user: &str, used: &str) -> bool {
    let (_, direct) = CRATES.iter().find(|(name, _)| *name == user).expect("a listed crate");
    direct.iter().any(|name| *name == used || may_use(name, used))
}

#[test]
fn crates_use_only_those_below_them() {
    let read = |folder: &str| {
        fs::read_to_string(root().join(folder).join("Cargo.toml")).expect("a manifest")
    };
    let workspace = section(&read("."), "workspace.dependencies");
    let mut complaints = Vec::new();
    for (user, _) in CRATES {
        for (name, value) in workspace.iter().filter(|(_, value)| value.contains("path =")) {
            let used = value.split('"').nth(1).expect("a quoted path");
            if read(user).contains(&format!("\n{name}.workspace")) && !may_use(user, used) {
                complaints.push(format!("{user} depends on {used}"));
            }
        }
    }
    none(complaints);
}

#[test]
fn no_crate_holds_another() {
    let manifests = MEMBERS.iter().flat_map(|member| files(member, &["toml"]));
    let folders: Vec<String> = manifests
        .filter_map(|(path, _)| path.strip_suffix("Cargo.toml").map(str::to_owned))
        .collect();
    let holds_another =
        |outer: &&String| folders.iter().any(|inner| inner != *outer && inner.starts_with(*outer));
    none(folders.iter().filter(holds_another).cloned().collect());
}

#[test]
fn proto_does_no_io_and_reads_no_clock() {
    let mut found = lines_with(
        "proto/wire/src",
        &[
            "std::fs",
            "std::env",
            "std::process",
            "std::thread",
            "TcpStream",
            "TcpListener",
            "UdpSocket",
            "ToSocketAddrs",
            "tokio",
            "Instant",
            "SystemTime",
        ],
    );
    // Tests read what Apache's programs wrote.
    found.retain(|line| !line.contains("tests.rs:") && !line.contains("tests/"));
    none(found);
    let manifest = fs::read_to_string(root().join("proto/wire/Cargo.toml")).expect("a manifest");
    for crate_name in ["tokio", "nix", "socket2", "getrandom", "hyper"] {
        assert!(!manifest.contains(crate_name), "proto depends on {crate_name}");
    }
}

/// The names on the left of a section of a manifest.
fn section(manifest: &str, name: &str) -> Vec<(String, String)> {
    let heading = format!("[{name}]");
    manifest
        .lines()
        .skip_while(|line| *line != heading)
        .skip(1)
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| line.split_once('='))
        .map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned()))
        .filter(|(name, _)| !name.starts_with('#'))
        .collect()
}

#[test]
fn each_dependency_has_its_reason() {
    let read = |path: &str| fs::read_to_string(root().join(path)).expect("a file of the workspace");
    let architecture = read("ARCHITECTURE.md");
    let reasons = architecture
        .split("\n## ")
        .find(|part| part.starts_with("Dependencies\n"))
        .expect("a section Dependencies");
    // The first column: names, with remarks in parentheses.
    let named: Vec<&str> = reasons
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.split(" | ").next())
        .flat_map(|cell| cell.split([',', ' ', '(', ')']))
        .collect();
    let mut complaints = Vec::new();
    for (name, value) in section(&read("Cargo.toml"), "workspace.dependencies") {
        if !value.contains("path =") && !named.contains(&&*name) {
            complaints.push(format!("{name} has no line in ARCHITECTURE.md, \"Dependencies\""));
        }
    }
    for (member, _) in CRATES {
        let manifest = read(&format!("{member}/Cargo.toml"));
        for part in ["dependencies", "dev-dependencies", "build-dependencies"] {
            for (name, _) in section(&manifest, part) {
                if !name.ends_with(".workspace") {
                    complaints.push(format!("{member} gives {name} a version of its own"));
                }
            }
        }
    }
    none(complaints);
}

#[test]
fn packages_come_from_where_everyone_gets_them() {
    const CRATES: &str = "registry+https://github.com/rust-lang/crates.io-index";
    let mut complaints = Vec::new();
    for lock in ["Cargo.lock", "integration-tests/fuzz/Cargo.lock"] {
        let text = fs::read_to_string(root().join(lock)).expect("a lock file");
        let sources = text.lines().filter_map(|line| line.strip_prefix("source = "));
        let others = sources.filter(|source| source.trim_matches('"') != CRATES);
        complaints.extend(others.map(|source| format!("{lock}: {source}")));
    }
    // Settings of other registries, of cargo, Maven, pip and Go.
    let settings = [
        concat!("<repos", "itory>"),
        concat!("<mir", "ror>"),
        concat!("index", "-url"),
        concat!("GOP", "ROXY"),
        concat!("[source", "."),
    ];
    let texts = files("integration-tests", &["rs", "sh", "xml", "toml", "py", "txt", "mod"]);
    for (path, text) in texts.into_iter().chain(files("scripts", &["sh"])) {
        for setting in settings {
            if text.contains(setting) {
                complaints.push(format!("{path}: {setting}"));
            }
        }
    }
    if root().join(".cargo").exists() {
        complaints.push(".cargo: the workspace needs no settings of its own".to_owned());
    }
    none(complaints);
}

/// A key without effect brings a warning when it is set, so one that the table calls effective has to be
/// read somewhere.
#[test]
fn keys_of_the_broker_that_have_an_effect_are_read() {
    use broker_common::config::def::Status;
    use broker_common::config::keys::{broker_keys, topic_keys};

    const TABLE: &str = "broker/common/src/config/broker.rs";
    let mut code = String::new();
    let crates = ["common", "storage", "cluster", "service", "net", "server"];
    for (path, text) in crates.iter().flat_map(|name| sources(&format!("broker/{name}/src"))) {
        let text = text.split("#[cfg(test)]").next().unwrap_or_default();
        match path.as_str() {
            TABLE => {
                // a field that takes the key's value is no use of it
                let rows = text.lines().filter(|line| !line.contains(" = \""));
                code.extend(rows.flat_map(|row| [row, "\n"]));
            }
            path if path.starts_with("broker/common/src/config/keys") => {}
            _ => code.push_str(text),
        }
    }
    let of_topics: Vec<&str> = topic_keys().flat_map(|t| t.synonyms).copied().collect();
    let read = |name: &str| {
        let field = name.replace('.', "_");
        let whole = |at: usize| {
            let rest = &code[at + field.len()..];
            !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_')
        };
        code.contains(&format!("\"{name}\""))
            || code.match_indices(&format!(".{field}")).any(|(at, _)| whole(at + 1))
    };
    none(
        broker_keys()
            .filter(|key| key.status == Status::Effective)
            .filter(|key| !of_topics.contains(&key.name) && !read(key.name))
            .map(|key| format!("{} is said to have an effect, and nothing reads it", key.name))
            .collect(),
    );
}

/// Each effective key needs a test that sets it: a test has to set it.
#[test]
fn keys_of_the_broker_that_have_an_effect_are_named_by_tests() {
    use broker_common::config::def::Status;
    use broker_common::config::keys::{broker_keys, topic_keys};

    // what only reads values, a whole server.properties of others, and the other server
    const NO_PROOF: [&str; 4] = [
        "broker/common/src/config/keys/",
        "broker/common/src/config/broker.rs",
        "integration-tests/process/tests/scripts/tutorials/confluent.rs",
        "integration-tests/process/tests/zk/",
    ];
    let mut tests = String::new();
    let all = sources("broker").into_iter();
    for (path, text) in all.chain(sources("integration-tests/process/tests")) {
        if NO_PROOF.iter().any(|start| path.starts_with(start)) {
            continue;
        }
        let beside_code = path.contains("/src/") && !path.contains("tests");
        let code = text.find("#[cfg(test)]").unwrap_or(text.len());
        let text = if beside_code { &text[code..] } else { &text };
        let lines = text.lines().filter(|line| !line.trim().starts_with("//"));
        tests.extend(lines.flat_map(|line| [line, "\n"]));
    }
    let part = |c: char| c.is_alphanumeric() || c == '_' || c == '.';
    let named = |name: &str| {
        tests.match_indices(name).any(|(at, _)| {
            let (before, after) = (&tests[..at], &tests[at + name.len()..]);
            (before.ends_with("\\n") || !before.ends_with(part)) && !after.starts_with(part)
        })
    };
    // A key of topics is held together with the broker's keys that give its default: that they do
    // is what `the_brokers_keys_are_what_topics_begin_with` shows.
    let of_topics = topic_keys().map(|topic| (topic.key, topic.synonyms));
    let synonyms: Vec<&str> = topic_keys().flat_map(|t| t.synonyms).copied().collect();
    let of_brokers = broker_keys().filter(|key| !synonyms.contains(&key.name));
    none(
        of_topics
            .chain(of_brokers.map(|key| (*key, &[][..])))
            .filter(|(key, _)| key.status == Status::Effective)
            .filter(|(key, others)| !named(key.name) && !others.iter().any(|name| named(name)))
            .map(|(key, _)| format!("{} has an effect, and no test names it", key.name))
            .collect(),
    );
}
