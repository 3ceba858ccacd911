//! The pages: links lead somewhere, files and keys that pages name exist, and nothing is left out that a page
//! promises to list. Reads files only.
#![allow(clippy::disallowed_methods, reason = "reads the repository")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use harness::pages::GENERATED_MARK;
use proto::kafka::ApiKey;

use crate::tidy::{all_sources, files};

const PROMISES: &str = "docs/reference/guarantees.md";
const ADVISORIES: &str = "docs/design/advisories.md";
const EVIDENCE: &str = "docs/design/evidence.md";

/// First folders of paths that are given from the root.
const FOLDERS: [&str; 7] =
    ["docs/", "scripts/", "conf/", "proto/", "zk-server/", "broker/", "integration-tests/"];

/// Endings of file names, which look like keys.
const FILES: &[&str] = &[
    "rs",
    "json",
    "sh",
    "py",
    "md",
    "cfg",
    "properties",
    "yaml",
    "yml",
    "toml",
    "txt",
    "log",
    "out",
    "env",
    "bak",
    "pid",
    "next",
    "old",
    "list",
    "metadata",
    "bin",
    "apache",
    "id",
    "proto",
    "tmp",
    "deb",
    "gz",
    "pem",
    "conf",
];

/// Prefixes of names that look like keys too: settings of clients and of Kafka's authorizer, of providers whose names are the operator's,
/// Java's classes, files of `version-2`, folders of
/// logs.
const NO_KEYS: &[&str] = &[
    "acks",
    "allow.auto.create.topics",
    "allow.everyone.if.no.acl.found",
    "authority.key",
    "authorizer.zookeeper.",
    "batch.size",
    "buffer.memory",
    "config.providers",
    "default.api.timeout.ms",
    "delivery.timeout.ms",
    "eligible.leader.replicas.version",
    "fetch.min.bytes",
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "heartbeat.interval.ms",
    "kraft.version",
    "linger.ms",
    "max.in.flight.requests.per.connection",
    "max.partition.fetch.bytes",
    "max.poll.",
    "max.request.size",
    "metadata.max.age.ms",
    "metadata.version",
    "partition.assignment.strategy",
    "partitioner.class",
    "partitioner.ignore.keys",
    "security.protocol",
    "share.version",
    "streams.version",
    "transaction.version",
    "session.timeout.ms",
    "super.users",
    "zookeeper.client",
    "zookeeper.ssl.",
    "orders-0.",
    "org.",
    "kafka.",
    "oauth.",
    "java.",
    "damaged.",
    "dropped.",
    "writing.",
    "installing.",
    "replacing.",
    "refilling.",
];

/// Variables that scripts have from each other.
const INNER: [&str; 2] = ["ZOOBINDIR", "STAGED"];

fn root() -> PathBuf {
    harness::proc::repo_root().to_owned()
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Complains about all of them at once.
fn none(complaints: Vec<String>) {
    assert!(complaints.is_empty(), "\n{}", complaints.join("\n"));
}

struct Page {
    /// from the root
    path: String,
    text: String,
}

/// Every page of the repository.
fn pages() -> Vec<Page> {
    let root = root();
    let mut found = Vec::new();
    let mut folders: Vec<PathBuf> = FOLDERS.iter().map(|folder| root.join(folder)).collect();
    folders.push(root.clone());
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).expect("a readable folder") {
            let path = entry.expect("a readable entry").path();
            let name = path.file_name().and_then(|name| name.to_str());
            let name = name.unwrap_or_default();
            // Not what was built or fetched, nor how golden files were made.
            if path.is_dir() {
                let skipped = name.starts_with('.') || ["target", "golden"].contains(&name);
                if folder != root && !skipped {
                    folders.push(path);
                }
            } else if name.ends_with(".md") {
                let text = fs::read_to_string(&path).expect("UTF-8");
                let path = path.strip_prefix(&root).expect("below the root");
                let path = path.display().to_string();
                found.push(Page { path, text });
            }
        }
    }
    assert!(found.len() > 8, "the pages are found");
    found
}

/// The pages that people write. The names on a generated page come from the code, so they need no check.
fn written_pages() -> impl Iterator<Item = Page> {
    pages().into_iter().filter(|page| !page.text.starts_with(GENERATED_MARK))
}

impl Page {
    fn folder(&self) -> &str {
        self.path.rsplit_once('/').map_or("", |(folder, _)| folder)
    }

    /// Lines of commands and configuration.
    fn code(&self) -> impl Iterator<Item = &str> {
        self.text.lines().filter(|line| line.starts_with("    "))
    }

    /// Texts between backticks.
    fn spans(&self) -> Vec<String> {
        let prose = self.text.lines().filter(|line| !line.starts_with("    "));
        let prose: Vec<&str> = prose.collect();
        spans(&prose.join("\n"))
    }

    /// Targets of links. Text between backticks has none.
    fn links(&self) -> impl Iterator<Item = &str> {
        let prose = self.text.split('`').step_by(2);
        let ends = prose.flat_map(|text| text.split("](").skip(1));
        ends.filter_map(|rest| rest.split(')').next())
    }
}

fn spans(text: &str) -> Vec<String> {
    let paragraphs = text.split("\n\n");
    let spans = paragraphs.flat_map(|paragraph| paragraph.split('`').skip(1).step_by(2));
    spans.map(|span| span.replace('\n', " ")).collect()
}

/// The names of a heading in links, as GitHub makes them.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = heading.chars().filter_map(|c| match c {
        ' ' => Some('-'),
        c if c.is_alphanumeric() || "-_".contains(c) => Some(c),
        _ => None,
    });
    kept.collect()
}

/// `a/{b,c}.rs` as `a/b.rs` and `a/c.rs`.
fn expanded(path: &str) -> Vec<String> {
    let Some((before, rest)) = path.split_once('{') else {
        return vec![path.to_owned()];
    };
    let (middle, after) = rest.split_once('}').unwrap_or((rest, ""));
    let each = middle.split(',');
    each.map(|part| format!("{before}{part}{after}")).collect()
}

#[test]
fn readme_or_index_lists_each_page_of_the_manual() {
    let links = read("README.md") + &read("docs/README.md").replace("](", "](docs/");
    let manual = pages().into_iter().filter(|page| page.path.starts_with("docs/"));
    none(
        manual
            .filter(|page| !links.contains(&format!("]({})", page.path)))
            .map(|page| format!("docs/README.md has no link to {}", page.path))
            .collect(),
    );
}

#[test]
fn links_lead_somewhere() {
    let mut complaints = Vec::new();
    for page in pages() {
        for link in page.links().filter(|link| !link.contains("://")) {
            let (path, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = match path {
                "" => root().join(&page.path),
                path => root().join(page.folder()).join(path),
            };
            if !target.exists() {
                complaints.push(format!("{}: {link} leads nowhere", page.path));
                continue;
            }
            let headings = || fs::read_to_string(&target).unwrap_or_default();
            let has = |text: String| {
                let mut lines = text.lines().filter(|line| line.starts_with('#'));
                lines.any(|line| anchor(line) == heading)
            };
            if !heading.is_empty() && !has(headings()) {
                complaints.push(format!("{}: {link}: no such heading", page.path));
            }
        }
    }
    none(complaints);
}

/// Messages name a page by its path, and a section as in `see "Missing logs" in docs/reference/recovery.md`.
#[test]
fn pages_and_sections_that_the_code_names_exist() {
    let mut complaints = Vec::new();
    for (source, text) in all_sources().chain(files("scripts", &["sh", ""])) {
        for (at, _) in text.match_indices("docs/") {
            let is_of_path = |letter: char| letter.is_ascii_lowercase() || "/-.".contains(letter);
            let path = text[at..].split(|letter| !is_of_path(letter)).next().unwrap_or_default();
            let path = path.trim_end_matches('.');
            if !path.ends_with(".md") {
                continue;
            }

            let Ok(page) = fs::read_to_string(root().join(path)) else {
                complaints.push(format!("{source}: there is no {path}"));
                continue;
            };
            let quoted = text[..at].strip_suffix("\\\" in ").and_then(|rest| rest.rsplit_once('"'));
            if let Some((_, heading)) = quoted
                && !page.contains(&format!("# {heading}\n"))
            {
                complaints.push(format!("{source}: {path} has no section {heading}"));
            }
        }
    }
    none(complaints);
}

/// A path is relative to the root, to the page's folder or to the sources next to the page.
#[test]
fn files_that_pages_name_exist() {
    let is_path = |span: &str| {
        let plain = |c: char| c.is_alphanumeric() || "_./{},-".contains(c);
        let ours = FOLDERS.iter().any(|folder| span.starts_with(folder));
        let ends = [".rs", ".md", "/"].iter().any(|end| span.ends_with(end));
        span.chars().all(plain) && !span.starts_with(['.', '/']) && (ours || ends)
    };
    let mut complaints = Vec::new();
    for page in written_pages() {
        let words = page.code().flat_map(str::split_whitespace);
        let words = words.filter(|word| FOLDERS.iter().any(|folder| word.starts_with(folder)));
        let named = words.map(str::to_owned).chain(page.spans());
        let mut sources = vec![page.folder().to_owned(), format!("{}/src", page.folder())];
        // A page that speaks of one folder for a while says so: "Files are below `...`".
        let below = page.text.split("Files are below `").skip(1);
        sources.extend(below.filter_map(|rest| Some(rest.split_once('`')?.0.to_owned())));
        for path in named.filter(|span| is_path(span)) {
            for path in expanded(&path) {
                let exists = |folder: &String| root().join(folder).join(&path).exists();
                if !root().join(&path).exists() && !sources.iter().any(exists) {
                    complaints.push(format!("{}: there is no {path}", page.path));
                }
            }
        }
    }
    none(complaints);
}

/// The name of a key where one is set or named: `snapCount=5`, `log.dirs`.
fn key(text: &str) -> Option<&str> {
    let name = text.split('=').next().unwrap_or_default().trim();
    let plain = |c: char| c.is_ascii_alphanumeric() || "._-*".contains(c);
    let begins = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let last = name.rsplit('.').next().unwrap_or_default();
    let is_key = name.chars().all(plain)
        && name.starts_with(begins)
        && name.contains(|c: char| c.is_ascii_lowercase())
        && (text.contains('=') || name.contains('.'))
        && !FILES.contains(&last)
        // `log.ZXID`
        && !last.chars().all(|c| c.is_ascii_uppercase())
        && !name.ends_with('.')
        && !NO_KEYS.iter().any(|other| name.starts_with(other));
    is_key.then_some(name)
}

#[test]
fn keys_that_pages_name_exist() {
    let is_known = |name: &str| {
        let any = name.trim_end_matches('*');
        let of_broker = broker_common::config::keys::broker_key(name).is_some()
            || broker_common::config::keys::topic_key(name).is_some()
            || broker_common::config::keys::group_key(name).is_some();
        of_broker
            || zk_service::config::keys::find(name).is_some()
            || zk_service::config::keys::all().any(|key| key.name.trim_end_matches('*') == any)
    };
    let mut complaints = Vec::new();
    for page in written_pages() {
        let named = page.spans();
        // a line of a file that is shown, not a command
        let lines = page.code().map(str::trim).filter(|line| !line.contains(' '));
        let mut named: Vec<&str> = named.iter().map(String::as_str).chain(lines).collect();
        named.retain(|text| key(text).is_some_and(|name| !is_known(name)));
        complaints.extend(named.iter().map(|text| format!("{}: no key {text}", page.path)));
        // the first column of a table of keys
        let rows = page.text.split("\n| key |").skip(1);
        for row in rows.flat_map(|table| table.lines().skip(2).take_while(|l| l.starts_with('|'))) {
            let first = row.split('|').nth(1).unwrap_or_default();
            for name in spans(first).into_iter().filter(|name| !is_known(name)) {
                complaints.push(format!("{}: no key {name}", page.path));
            }
        }
    }
    none(complaints);
}

#[test]
fn scripts_and_their_variables_are_explained() {
    let page = ["docs/reference/tools.md", "docs/reference/tool-list.md", "scripts/README.md"];
    let page = page.map(read).concat();
    let variables = format!("{page}{}", read("integration-tests/README.md"));
    let mut complaints = Vec::new();
    for entry in fs::read_dir(root().join("scripts")).expect("a readable folder") {
        let path = entry.expect("a readable entry").path();
        let name = path.file_name().and_then(|name| name.to_str());
        let name = name.unwrap_or_default();
        if !name.ends_with(".sh") {
            continue;
        }
        if !page.contains(&format!("`{name}")) {
            complaints.push(format!("no page explains {name}"));
        }
        // What may be set from outside has a default.
        let text = fs::read_to_string(&path).expect("UTF-8");
        for rest in text.split("${").skip(1) {
            let end = rest.find(|c: char| !c.is_ascii_uppercase() && c != '_');
            let (variable, then) = rest.split_at(end.unwrap_or(rest.len()));
            if variable.len() > 1
                && then.starts_with(":-")
                && !INNER.contains(&variable)
                && !variables.contains(&format!("`{variable}`"))
            {
                complaints.push(format!("no page explains {variable}, which {name} reads"));
            }
        }
    }
    none(complaints);
}

/// Modules of handlers that answer with an error alone.
const REFUSING: [&str; 2] = ["cluster::kraft::", "security::sasl::"];

/// Every request of Kafka's protocol has a handler, and those that are always refused stand in the list of these.
#[test]
fn requests_that_are_refused_are_listed() {
    let table = read("broker/service/src/handlers/mod.rs");
    let page = read("docs/reference/differences.md");
    let refused = page.split("\n## ").find(|part| part.starts_with("What is refused\n"));
    let refused = spans(refused.expect("a chapter on what is refused"));
    none(
        ApiKey::ALL
            .iter()
            .filter_map(|api| {
                let name = api.name();
                let row = format!("api!({name}, ");
                let Some((_, handler)) = table.split_once(&row) else {
                    return Some(format!("{name} has no handler"));
                };
                let is_served = !REFUSING.iter().any(|refusing| handler.starts_with(refusing));
                match (is_served, refused.iter().any(|span| span == name)) {
                    (true, true) => Some(format!(
                        "docs/reference/differences.md refuses {name}, which is served"
                    )),
                    (false, false) => Some(format!(
                        "docs/reference/differences.md does not list {name}, which is refused"
                    )),
                    _ => None,
                }
            })
            .collect(),
    );
}

/// Text of all Rust sources below a folder.
fn rust_sources(folder: &Path) -> String {
    let entries = fs::read_dir(folder).expect("a readable folder");
    let paths = entries.map(|entry| entry.expect("a readable entry").path());
    let text = |path: PathBuf| match path.extension() {
        _ if path.is_dir() && !path.ends_with("target") => rust_sources(&path),
        Some(ending) if ending == "rs" => fs::read_to_string(&path).expect("UTF-8"),
        _ => String::new(),
    };
    paths.map(text).collect()
}

#[test]
fn advisories_name_tests_that_exist() {
    let crates = ["proto", "zk-server", "broker", "scripts/deploy/planner", "integration-tests"];
    let sources = crates.map(|name| rust_sources(&root().join(name))).concat();
    let page = read(ADVISORIES);
    let rows: Vec<&str> = page.lines().filter(|line| line.starts_with("| CVE-")).collect();
    assert!(!rows.is_empty());
    let mut complaints = Vec::new();
    for row in rows {
        let cell = row.rsplit('|').nth(1).unwrap_or_default().trim();
        if cell.starts_with("Does not apply: ") {
            continue;
        }
        for name in cell.split(", ").map(|name| name.trim_matches('`')) {
            if !sources.contains(&format!("fn {name}()")) {
                complaints.push(format!("{ADVISORIES}: no test {name}"));
            }
        }
    }
    none(complaints);
}

/// Returns the cells of each row of the tables whose header contains `header`.
fn rows<'a>(page: &'a str, header: &str) -> Vec<Vec<&'a str>> {
    let has_header = |block: &&str| block.lines().next().is_some_and(|line| line.contains(header));
    let tables = page.split("\n\n").filter(has_header);
    let lines = tables.flat_map(|table| table.lines().skip(2));
    let rows: Vec<Vec<&str>> =
        lines.map(|line| line.trim_matches('|').split(" | ").map(str::trim).collect()).collect();

    assert!(!rows.is_empty(), "no table has the header {header}");
    rows
}

#[test]
fn design_pages_name_tests_that_exist() {
    let crates = ["proto", "zk-server", "broker", "scripts/deploy/planner", "integration-tests"];
    let sources = crates.map(|name| rust_sources(&root().join(name))).concat();
    let signatures = sources.split("fn ").filter_map(|rest| rest.split_once('('));
    let functions: BTreeSet<&str> = signatures.map(|(name, _)| name).collect();
    let strings: BTreeSet<&str> = sources.split('"').collect();

    let mut complaints = Vec::new();
    for path in [EVIDENCE, "docs/design/differences.md"] {
        for row in rows(&read(path), "| test |") {
            let tests = row.last().expect("a cell");
            for name in tests.split(", ").map(|name| name.trim_matches('`')) {
                let is_test = functions.contains(name);
                let is_rule = strings.contains(name);
                if !is_test && !is_rule {
                    complaints.push(format!("{path}: no test or rule {name}"));
                }
            }
        }
    }
    none(complaints);
}

#[test]
fn each_promise_has_evidence() {
    let names = |path: &str, header: &str| -> BTreeSet<String> {
        rows(&read(path), header).iter().map(|row| row[0].to_owned()).collect()
    };
    let promised = names(PROMISES, "| name | promise |");
    let shown = names(EVIDENCE, "| name of the promise |");

    let mut complaints = Vec::new();
    for name in promised.difference(&shown) {
        complaints.push(format!("add a row with the tests of \"{name}\" to {EVIDENCE}"));
    }
    for name in shown.difference(&promised) {
        complaints.push(format!("{EVIDENCE} names \"{name}\", which is no promise of {PROMISES}"));
    }
    none(complaints);
}

/// Log lines and `kafka-configs.sh` know the broker's modules by Kafka's classes.
#[test]
fn loggers_name_modules_that_exist() {
    let table = read("broker/service/src/loggers.rs");
    let table = table.split("#[cfg(test)]").next().unwrap_or_default();
    let modules = table.split("\"broker::").skip(1);
    none(
        modules
            .filter_map(|rest| rest.split('"').next())
            .filter(|module| {
                // The published names of these modules leave out their folders.
                let path = match *module {
                    "handlers::access" => "handlers/security/access".to_owned(),
                    "handlers::fetch" => "handlers/records/fetch".to_owned(),
                    "log::load" => "log/jobs/load".to_owned(),
                    "log::producer" => "log/state/producer".to_owned(),
                    _ => module.replace("::", "/"),
                };
                let is_in = |name: &str| {
                    let path = format!("broker/{name}/src/{path}");
                    root().join(&path).exists() || root().join(format!("{path}.rs")).exists()
                };
                let is_crate = root().join("broker").join(&path).exists();
                !is_crate
                    && !["common", "storage", "cluster", "service", "server"].into_iter().any(is_in)
            })
            .map(|module| format!("broker/service/src/loggers.rs names {module}, which is gone"))
            .collect(),
    );
}

#[test]
fn readme_quotes_the_current_measurements() {
    let readme = read("README.md");
    let results = read("docs/reference/performance.md");
    for row in [
        "| 50 sensors: memory",
        "| six servers on simulated Pis: first write after a power cut",
        "| 50 sensors: writes",
    ] {
        let line = results.lines().find(|line| line.starts_with(row)).expect(row);
        for cell in line.split('|').skip(2).take(2) {
            let median = cell.split_once('(').map_or(cell, |(median, _)| median).trim_end();
            assert!(readme.contains(median), "README.md does not have{median}, from {line}");
        }
    }
}
