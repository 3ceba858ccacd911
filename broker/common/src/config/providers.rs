//! Values that are kept elsewhere, such as `${env:KAFKA_DATA}` and `${file:/run/secrets/kafka:id}`, by the providers that
//! `config.providers` names. The only part of `config/` that reads files and variables. Mirrors
//! org.apache.kafka.common.config.ConfigTransformer and the classes of its package provider.
#![allow(clippy::disallowed_methods, reason = "reads what the configuration names")]

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use proto::java::properties::Properties;
use proto::java::text::{decode, trim};
use proto_runtime::format::java_regex::JavaRegex;

/// The key that names the providers.
pub const KEY: &str = "config.providers";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    File,
    Directory,
    Environment,
}

#[derive(Debug)]
struct Provider {
    kind: Kind,
    /// `allowed.paths`
    paths: Option<Vec<PathBuf>>,
    /// `allowlist.pattern`
    names: Option<JavaRegex>,
}

/// The providers of one configuration, by name.
#[derive(Debug, Default)]
pub struct Providers(BTreeMap<String, Provider>);

/// A key, and what is wrong with its value.
pub type Wrong = (String, String);

impl Providers {
    /// Creates the providers that a configuration names; `get` returns the value of a key.
    pub fn new<'a>(get: impl Fn(&str) -> Option<&'a str>) -> Result<Self, Wrong> {
        let mut all = BTreeMap::new();
        let names = get(KEY).unwrap_or_default().split(',').map(trim);
        for name in names.filter(|name| !name.is_empty()) {
            let key = |end: &str| format!("{KEY}.{name}.{end}");
            let class = get(&key("class")).map(trim).ok_or_else(|| {
                let why = format!("add a line {} with the class of {name}", key("class"));
                (KEY.to_owned(), why)
            })?;
            let kind = match class.rsplit('.').next() {
                Some("FileConfigProvider") => Kind::File,
                Some("DirectoryConfigProvider") => Kind::Directory,
                Some("EnvVarConfigProvider") => Kind::Environment,
                _ => {
                    let why = "this Java class cannot be loaded: FileConfigProvider, DirectoryConfigProvider and \
                               EnvVarConfigProvider of org.apache.kafka.common.config.provider are built in";
                    return Err((key("class"), why.to_owned()));
                }
            };

            let paths = get(&key("param.allowed.paths")).map(trim);
            let paths = paths.filter(|paths| !paths.is_empty());
            let pattern = get(&key("param.allowlist.pattern"));
            let names = pattern.map(JavaRegex::anchored);
            let names = names.transpose().map_err(|error| {
                let why = format!("it is not a regular expression: {error}");
                (key("param.allowlist.pattern"), why)
            })?;
            let provider = Provider {
                kind,
                paths: paths.map(|paths| paths.split(',').map(PathBuf::from).collect()),
                names,
            };
            all.insert(name.to_owned(), provider);
        }
        Ok(Self(all))
    }

    /// The value with what its variables stand for; `None` where it has none. As in Java a variable that stands for
    /// nothing stays as it is.
    pub fn expand(&self, value: &str) -> Result<Option<String>, String> {
        let mut out = String::new();
        let mut rest = value;
        while let Some((before, variable, after)) = next_variable(rest) {
            out.push_str(before);
            let known = self.0.get(variable.provider);
            let found = known.map(|provider| provider.get(variable.path, variable.key));
            match found.transpose()?.flatten() {
                Some(text) => out.push_str(&text),
                None => out.push_str(&rest[before.len()..rest.len() - after.len()]),
            }
            rest = after;
        }

        out.push_str(rest);
        Ok((out != value).then_some(out))
    }
}

/// `${provider:key}` or `${provider:path:key}`
#[derive(Debug, PartialEq, Eq)]
struct Variable<'a> {
    provider: &'a str,
    path: &'a str,
    key: &'a str,
}

/// The first variable, with the text before and after it.
fn next_variable(text: &str) -> Option<(&str, Variable<'_>, &str)> {
    let mut from = 0;
    loop {
        let start = from + text[from..].find("${")?;
        let inner = &text[start + 2..];
        let end = inner.find('}')?;
        if let Some((provider, rest)) = inner[..end].split_once(':') {
            let (path, key) = rest.split_once(':').unwrap_or(("", rest));
            let variable = Variable { provider, path, key };
            return Some((&text[..start], variable, &inner[end + 1..]));
        }
        from = start + 2 + end;
    }
}

/// A sentence for a value that still has a variable: it is taken as it is.
pub fn unresolved_variable_warning(value: &str) -> Option<String> {
    let (before, variable, after) = next_variable(value)?;
    let text = &value[before.len()..value.len() - after.len()];
    let provider = variable.provider;
    Some(format!(
        "there is no value for {text}, so it is taken as it is: {KEY}={provider} and {KEY}.{provider}.class name who gives \
         the value, and it must have {}",
        variable.key
    ))
}

impl Provider {
    fn get(&self, path: &str, key: &str) -> Result<Option<String>, String> {
        match self.kind {
            Kind::Environment if !path.is_empty() => Err(format!(
                "a variable of the environment has no path: write ${{NAME:{key}}} without {path}"
            )),
            Kind::Environment => {
                let is_allowed = self.names.as_ref().is_none_or(|names| names.is_match(key));
                if !is_allowed {
                    return Ok(None);
                }
                Ok(proto_runtime::process::console::env_var(key))
            }
            Kind::File | Kind::Directory if path.is_empty() || !self.allows(Path::new(path)) => {
                Ok(None)
            }
            Kind::File => {
                let text = read(Path::new(path))?;
                let file =
                    Properties::parse_text(path, &text).map_err(|error| error.to_string())?;
                Ok(file.value(key).map(str::to_owned))
            }
            Kind::Directory => {
                let file = Path::new(path).join(key);
                if file.is_file() && !key.contains('/') { read(&file).map(Some) } else { Ok(None) }
            }
        }
    }

    fn allows(&self, path: &Path) -> bool {
        let path = normalize_path(path);
        let allowed = self.paths.as_ref();
        allowed.is_none_or(|allowed| {
            allowed.iter().any(|folder| path.starts_with(normalize_path(folder)))
        })
    }
}

/// Without `.` and `..` (`Path.normalize`).
fn normalize_path(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => {
                plain.pop();
            }
            Component::CurDir => {}
            other => plain.push(other),
        }
    }
    plain
}

fn read(path: &Path) -> Result<String, String> {
    match std::fs::read(path) {
        Ok(text) => Ok(decode(&text).into_owned()),
        Err(error) => Err(format!("{} cannot be read: {error}", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PACKAGE: &str = "org.apache.kafka.common.config.provider";

    fn providers(lines: &str) -> Result<Providers, Wrong> {
        let file = Properties::parse("f", lines.as_bytes()).unwrap();
        Providers::new(|key| file.value(key))
    }

    #[test]
    fn variables_stand_for_what_their_provider_has() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().display();
        std::fs::write(dir.path().join("a.properties"), "host=caf\u{e9}\nport : 9092\n").unwrap();
        std::fs::write(dir.path().join("id"), "7\n").unwrap();
        let all = providers(&format!(
            "config.providers=file, d,env\nconfig.providers.file.class={PACKAGE}.FileConfigProvider\n\
             config.providers.d.class={PACKAGE}.DirectoryConfigProvider\n\
             config.providers.env.class={PACKAGE}.EnvVarConfigProvider\n\
             config.providers.env.param.allowlist.pattern=PATH|HOME"
        ));
        let all = all.unwrap();
        let path = std::env::var("PATH").unwrap();
        for (value, expected) in [
            (
                format!("X://${{file:{at}/a.properties:host}}:${{file:{at}/a.properties:port}}"),
                "X://caf\u{e9}:9092",
            ),
            (format!("${{d:{at}:id}}"), "7\n"),
            ("a${env:PATH}b".to_owned(), format!("a{path}b").as_str()),
        ] {
            assert_eq!(all.expand(&value).unwrap().as_deref(), Some(expected), "{value}");
        }
        for value in [
            "${env:USER}",
            "${other:x}",
            "${env}",
            "$env",
            "${",
            format!("${{file:{at}/a.properties:x}}").as_str(),
        ] {
            assert_eq!(all.expand(value), Ok(None), "{value}");
        }
        let why = all.expand("${file:/no/such:x}").unwrap_err();
        assert!(why.starts_with("/no/such cannot be read"), "{why}");
        assert!(all.expand("${env:a:b}").is_err());
        let why = unresolved_variable_warning("/a/${env:DATA}").unwrap();
        assert!(why.starts_with("there is no value for ${env:DATA}, so"), "{why}");
        assert_eq!(unresolved_variable_warning("${x} $HOME"), None);
    }

    #[test]
    fn only_what_is_allowed_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().display();
        std::fs::write(dir.path().join("id"), "7").unwrap();
        let all = providers(&format!(
            "config.providers=d\nconfig.providers.d.class={PACKAGE}.DirectoryConfigProvider\n\
             config.providers.d.param.allowed.paths={at}/sub"
        ));
        let all = all.unwrap();
        assert_eq!(all.expand(&format!("${{d:{at}:id}}")), Ok(None));
        assert_eq!(all.expand(&format!("${{d:{at}/sub/..:id}}")), Ok(None));
    }

    #[test]
    fn a_provider_that_is_not_here_is_refused() {
        let (key, why) =
            providers("config.providers=v\nconfig.providers.v.class=com.example.Vault")
                .unwrap_err();
        assert_eq!(key, "config.providers.v.class");
        assert!(why.contains("cannot be loaded"), "{why}");
        assert_eq!(providers("config.providers=v").unwrap_err().0, KEY);
        assert!(providers("").unwrap().0.is_empty());
    }
}
