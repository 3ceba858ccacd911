//! The servers that the arguments of a stop script name. Other words have no effect, as with Apache's scripts.

use std::collections::BTreeSet;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Selection<'a> {
    All,
    Id(&'a str),
    Files(Vec<&'a str>),
}

impl<'a> Selection<'a> {
    /// Reads the arguments for an installation with `running` servers.
    pub(super) fn parse(
        words: &'a [String],
        running: usize,
        is_file: impl Fn(&str) -> bool,
    ) -> Self {
        if let Some(id) = option_value(words, "--node-id") {
            return Self::Id(id);
        }

        // Scripts often name a file that the only server was not started with. But a user who names one of several
        // servers must not end them all.
        let mut files: Vec<&str> = words.iter().map(String::as_str).collect();
        files.retain(|word| {
            word.ends_with(".properties") || word.ends_with(".cfg") || is_file(word)
        });
        if files.is_empty() || running <= 1 {
            return Self::All;
        }
        Self::Files(files)
    }
}

/// Whether a server with this `process.roles` fits the arguments. As in Apache's script, `--process-role` must name all of a
/// node's roles, and `--node-id` outranks it. A server without that key counts as a broker.
pub(super) fn fits_roles(words: &[String], roles: Option<&str>) -> bool {
    let (Some(named), None) =
        (option_value(words, "--process-role"), option_value(words, "--node-id"))
    else {
        return true;
    };
    match roles.map(split_roles).filter(|roles| !roles.is_empty()) {
        Some(roles) => roles == split_roles(named),
        None => named.contains("broker"),
    }
}

fn split_roles(text: &str) -> BTreeSet<&str> {
    text.split(',').map(str::trim).filter(|role| !role.is_empty()).collect()
}

/// Returns the last value of `NAME=VALUE` or `NAME VALUE`. As in Apache's script, an empty value does not count.
fn option_value<'a>(words: &'a [String], name: &str) -> Option<&'a str> {
    let value =
        words.iter().enumerate().rev().find_map(|(at, word)| match word.strip_prefix(name)? {
            "" => words.get(at + 1).map(String::as_str),
            rest => rest.strip_prefix('='),
        });
    value.filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_select_servers() {
        for (line, running, expected) in [
            ("-daemon stop", 2, Selection::All),
            ("a.properties", 1, Selection::All),
            ("a.properties now existing", 2, Selection::Files(vec!["a.properties", "existing"])),
            ("--node-id=3", 1, Selection::Id("3")),
            ("--process-role=controller --node-id 3 a.cfg", 2, Selection::Id("3")),
            ("--process-role=broker,controller", 2, Selection::All),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let found = Selection::parse(&words, running, |word| word == "existing");
            assert_eq!(found, expected, "{line}");
        }
    }

    #[test]
    fn role_selects_nodes_with_exactly_these_roles() {
        for (line, roles, expected) in [
            ("--process-role controller", None, false),
            ("--process-role=broker,controller", None, true),
            ("--process-role=broker", Some("broker,controller"), false),
            ("--process-role=broker,controller", Some("controller, broker"), true),
            ("--process-role=controller --node-id=3", Some("broker"), true),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(fits_roles(&words, roles), expected, "{line}");
        }
    }
}
