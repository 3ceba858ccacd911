//! Language of the code, as far as a program can check it: names and log lines.

use super::{all_sources, none};

/// Words that say how large something is and not what: `MAX_PRODUCERS` names the thing.
const SIZE_WORDS: [&str; 22] = [
    "AT_ONCE", "CROWD", "ENOUGH", "FEW", "HOLD", "LARGE", "LARGEST", "LEAST", "LIMIT", "LIMITS",
    "LONG", "LONGEST", "MANY", "MOST", "PATIENCE", "ROOM", "SHORT", "SHORTEST", "SMALL",
    "TOGETHER", "TOO_LONG", "TOO_MANY",
];

/// Words in log lines, with those that say it plainly.
const LOG_WORDS: [(&str, &str); 9] = [
    ("anew", "again"),
    ("nobody", "no client, no server"),
    ("whoever", "any client that"),
    ("in vain", "without success"),
    ("no more", "no longer, no further"),
    ("is none", "is not a"),
    ("told", "sent, notified"),
    ("trying on", "retrying"),
    ("goes on without", "runs without"),
];

/// `file: text` of what has to stay as it is.
const EXCEPTIONS: [&str; 0] = [];

fn is_excepted(line: &str) -> bool {
    EXCEPTIONS.iter().any(|exception| line.contains(exception))
}

#[test]
fn tests_are_named_by_their_behaviour() {
    let mut complaints = Vec::new();
    for (path, text) in all_sources() {
        let mut lines = text.lines().map(str::trim).enumerate();
        while let Some((_, line)) = lines.next() {
            if !line.ends_with("test]") || !line.starts_with("#[") {
                continue;
            }
            let function = lines.find(|(_, line)| line.contains("fn "));
            let Some((n, function)) = function else { break };
            let name = function.split("fn ").nth(1).unwrap_or_default();
            if name.starts_with("who_") || name.starts_with("what_") {
                complaints.push(format!("{path}:{}: {name}", n + 1));
            }
        }
    }
    none(complaints);
}

#[test]
fn constants_say_of_what() {
    let mut complaints = Vec::new();
    for (path, text) in all_sources() {
        for (n, line) in text.lines().map(str::trim).enumerate() {
            let name = line.split("const ").nth(1).and_then(|rest| rest.split(':').next());
            let declares = line.starts_with("const ") || line.starts_with("pub");
            if declares && name.is_some_and(|name| SIZE_WORDS.contains(&name)) {
                complaints.push(format!("{path}:{}: {line}", n + 1));
            }
        }
    }
    none(complaints);
}

/// Arguments of each logging macro in `code`, up to the end of its statement.
fn log_statements(code: &str) -> impl Iterator<Item = &str> {
    ["info!(", "warn!(", "error!("].into_iter().flat_map(move |start| {
        let statements = code.split(start).skip(1);
        let ends =
            |rest: &str| [");", "),\n", "\n\n"].iter().filter_map(|end| rest.find(end)).min();
        statements.map(move |rest| &rest[..ends(rest).unwrap_or(rest.len())])
    })
}

#[test]
fn log_lines_use_plain_words() {
    let mut complaints = Vec::new();
    for (path, text) in all_sources().filter(|(path, _)| !path.starts_with("integration-tests")) {
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        for statement in log_statements(code) {
            let line = statement.split_whitespace().collect::<Vec<_>>().join(" ");
            let lower =
                format!(" {} ", line.to_lowercase().replace(['"', ',', '.', ';', ':'], " "));
            for (word, plain) in LOG_WORDS {
                if lower.contains(&format!(" {word} ")) && !is_excepted(&line) {
                    complaints.push(format!("{path}: \"{word}\" instead of \"{plain}\": {line}"));
                }
            }
        }
    }
    none(complaints);
}
