//! Lays zoo.cfg over the system properties as Java does, and reads typed values out of the result.
//! A line `KEY=value` that zoo.cfg does not know becomes the property `zookeeper.KEY`.

use proto::java::config_lint::{
    Shape, Stray, Unit, intended_key, intended_number, invisible_key_warning, lint_value,
};
use proto::java::interval::parse_interval_ms;
use proto::java::properties::{Place, Properties, Repeated, decode_long, nearest_key};
use proto::java::text::{is_word, trim};
use proto_runtime::process::java_options;
use proto_security::secrets::{self, is_secret};
use proto_status::check::{Effective, Problem, ProblemKind};

use super::error::ConfigError;
use super::flags::JvmFlags;
use super::key::{Key, Kind, ReadFrom, Status};
use super::keys;

const NO_JMX: &str = "JMX needs a JVM, and there is none: the metrics are in mntr, in the AdminServer's monitor, and \
    for Prometheus with metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";

const UNKNOWN_OF_SECURITY: &str =
    "this server does not know this key, so a restriction that it asks for is not in force";

/// Keys whose value is several words.
const LISTS: [&str; 4] =
    ["4lw.commands.whitelist", "enforce.auth.schemes", "ensembleAuthName", "kafka.protectedRoots"];

/// Keys of which operators want to know the default.
const DEFAULTS: [&str; 8] = [
    "tickTime",
    "maxClientCnxns",
    "snapCount",
    "autopurge.purgeInterval",
    "4lw.commands.whitelist",
    "admin.enableServer",
    "admin.serverPort",
    "jute.maxbuffer",
];

/// A value and where it was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    pub text: String,
    pub place: Place,
}

/// Everything that was set, with the notes and warnings about it.
#[derive(Debug, Default)]
pub struct Settings {
    cfg: Properties,
    flags: JvmFlags,
    notes: Vec<String>,
    warnings: Vec<Problem>,
}

impl Settings {
    pub fn new(cfg: Properties, flags: JvmFlags, warnings: Vec<Problem>) -> Self {
        Self { cfg, flags, notes: Vec::new(), warnings }
    }

    /// Checks every key against the table; a refused one is an error.
    pub fn check(&mut self) -> Result<(), ConfigError> {
        self.warnings.extend(lint_warnings(&self.cfg).into_iter().map(Problem::from));
        self.warnings.extend(repeated_key_warnings(&self.cfg).into_iter().map(Problem::from));
        self.check_file()?;
        self.check_flags().map_err(|error| error.on_machine(ProblemKind::Setting))
    }

    /// Lines about keys that are accepted without effect.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Lines about values that an operator should change.
    pub fn warnings(&self) -> &[Problem] {
        &self.warnings
    }

    pub fn warn(&mut self, warning: impl Into<Problem>) {
        self.warnings.push(warning.into());
    }

    pub fn file(&self) -> &Properties {
        &self.cfg
    }

    pub fn flags(&self) -> &JvmFlags {
        &self.flags
    }

    /// `file, line n: key=value` for messages about a key, or the key alone.
    pub(super) fn describe_key(&self, key: &str) -> String {
        match self.value(key) {
            Some(value) if is_secret(key) => format!("{}: {key}", value.place),
            Some(value) => format!("{}: {key}={}", value.place, value.text),
            None => key.to_owned(),
        }
    }

    /// The value of a key of the table, if it was set.
    pub fn value(&self, name: &str) -> Option<Value> {
        let key = keys::find(name)?;
        let in_file = || self.file_value(name);
        match key.place {
            ReadFrom::Cfg => in_file(),
            ReadFrom::CfgOrProperty => {
                in_file().or_else(|| self.flag_value(&format!("zookeeper.{name}")))
            }
            ReadFrom::Property => {
                in_file().or_else(|| self.flag_value(&format!("zookeeper.{name}"))).or_else(|| {
                    // Java reads this one without prefix as well (FileTxnLog).
                    let old = name == "fsync.warningthresholdms";
                    old.then(|| self.flag_value(name)).flatten()
                })
            }
            ReadFrom::Bare => self.flag_value(name).or_else(in_file),
        }
    }

    /// The values that count and do something: those that are set, and defaults that operators ask for.
    pub fn effective_values(&self) -> Vec<Effective> {
        let line = |name: &str, value: Option<Value>| match value {
            Some(value) => Effective::new(name, &value.text, value.place),
            None => Effective::new(name, default(name), "default"),
        };
        let effective = keys::all().filter(|key| key.status == Status::Effective);
        let mut lines: Vec<Effective> = effective
            .map(|key| (key.name, self.value(key.name)))
            .filter(|(name, value)| value.is_some() || DEFAULTS.contains(name))
            .map(|(name, value)| line(name, value))
            .collect();

        let is_family = |name: &str| keys::find(name).is_some_and(|key| key.name.ends_with('*'));
        let names = self.cfg.iter().map(|property| trim(&property.key));
        let families = names.filter(|name| is_family(name));
        lines.extend(families.map(|name| line(name, self.value(name))));
        lines
    }

    fn file_value(&self, name: &str) -> Option<Value> {
        let property = self.cfg.get(name)?;
        Some(Value {
            text: trim(&property.value).to_owned(),
            place: Place { source: self.cfg.source().clone(), line: property.line },
        })
    }

    fn flag_value(&self, property: &str) -> Option<Value> {
        let (text, source) = self.flags.get(property)?;
        Some(Value {
            text: text.to_owned(),
            place: Place { source: format!("-D{property} of {source}").into(), line: 0 },
        })
    }

    /// Every system property as Java would see it: options first, then what zoo.cfg sets. Lines that may be secrets are
    /// left out.
    pub fn system_properties(&self) -> Vec<(String, String)> {
        let mut all: Vec<(String, String)> = Vec::new();
        let mut set = |name: String, value: &str| {
            all.retain(|(known, _)| *known != name);
            all.push((name, value.to_owned()));
        };
        for (name, value, _) in self.flags.properties() {
            set(name.to_owned(), value);
        }

        for property in self.cfg.iter() {
            let key = keys::find(trim(&property.key));
            if key.is_none() && secrets::may_be_slipped(&self.cfg, &property.key) {
                continue;
            }
            // Java knows the lines of servers only behind this.
            let of_servers = ["server.", "group.", "weight."];
            let of_servers = of_servers.iter().any(|s| trim(&property.key).starts_with(s));
            if of_servers || key.is_none_or(|key| !key.place.in_cfg()) {
                let name = format!("zookeeper.{}", trim(&property.key));
                set(name, trim(&property.value));
            }
        }

        all.sort();
        all
    }

    fn check_file(&mut self) -> Result<(), ConfigError> {
        let names: Vec<String> = self
            .cfg
            .iter()
            .map(|p| trim(&p.key).to_owned())
            .filter(|name| !name.is_empty())
            .collect();
        for name in names {
            let Some(key) = keys::find(&name) else {
                self.warn_of_unknown(&name);
                continue;
            };
            if let Some(value) = self.file_value(&name) {
                self.check_value(key, &name, &value)?;
            }
        }
        Ok(())
    }

    fn check_flags(&mut self) -> Result<(), ConfigError> {
        let set: Vec<String> = self.flags.properties().map(|(name, ..)| name.to_owned()).collect();
        for property in set {
            let name = property.strip_prefix("zookeeper.").unwrap_or(&property);
            let Some(key) = keys::find(name) else {
                let is_of_security = property != name && keys::is_about_security(name);
                if let Some(value) = self.flag_value(&property).filter(|_| is_of_security) {
                    self.warn(format!("{}: {UNKNOWN_OF_SECURITY}.", value.place));
                }
                continue;
            };

            let read = match key.place {
                ReadFrom::Cfg => false,
                ReadFrom::CfgOrProperty | ReadFrom::Property => property != name,
                ReadFrom::Bare => property == name,
            };
            if !read || key.place != ReadFrom::Bare && self.cfg.get(name).is_some() {
                continue;
            }

            if let Some(value) = self.flag_value(&property) {
                self.check_value(key, name, &value)?;
            }
        }

        for agent in self.flags.exporters() {
            self.warnings
                .extend(proto_status::exporter::check_file(&agent).into_iter().map(Problem::from));
        }

        let ignored = self.flags.ignored();
        if !ignored.is_empty() {
            self.notes.push(format!(
                "Options for a JVM have no meaning here and are ignored: {}",
                java_options::without_values(ignored.iter().map(String::as_str))
            ));
        }

        let jmx = |(name, ..): (&str, &str, &str)| name.starts_with("com.sun.management.jmxremote");
        let agent = |option: &String| option.starts_with("-javaagent:");
        if self.flags.properties().any(jmx) || ignored.iter().any(agent) {
            self.notes.push(NO_JMX.to_owned());
        }
        Ok(())
    }

    fn check_value(&mut self, key: &Key, name: &str, value: &Value) -> Result<(), ConfigError> {
        match key.status {
            Status::Effective => self.warn_of_bad_switch(key, name, value),
            Status::Noted(why) => self
                .notes
                .push(format!("{}: {name} is accepted and has no effect: {why}.", value.place)),
            Status::Warned { unless, why } if !is_among(&value.text, unless) => {
                self.warn(format!("{}: {name}={}: {why}.", value.place, value.text))
            }
            Status::Refused { unless, why } if !is_among(&value.text, unless) => {
                return Err(ConfigError::invalid(format!(
                    "{}: {name}={}: {why}.",
                    value.place, value.text
                )));
            }
            Status::Warned { .. } | Status::Refused { .. } => {}
        }

        if key.place.in_cfg() && !key.name.ends_with('*') {
            self.check_strict(key, name, value)?;
        }
        Ok(())
    }

    /// Warns about a file that `dynamicConfigFile` names as about zoo.cfg itself.
    pub(super) fn check_dynamic(&mut self, file: &Properties) {
        self.warnings.extend(lint_warnings(file).into_iter().map(Problem::from));
        self.warnings.extend(repeated_key_warnings(file).into_iter().map(Problem::from));
        for property in file.iter() {
            let meant = intended_key(property).filter(|key| keys::find(key).is_some());
            if let Some(key) = meant {
                let source = file.source();
                let line = property.line;
                let what = invisible_key_warning(property, &key);
                self.warn(format!("{source}, line {line}: {what}."));
            }
        }
    }

    /// Java takes a value that is neither on nor off for one of the two, without a warning.
    fn warn_of_bad_switch(&mut self, key: &Key, name: &str, value: &Value) {
        let words = match key.default {
            "true" | "false" => ["true", "false"],
            "yes" | "no" => ["yes", "no"],
            _ => return,
        };
        let text = &value.text;
        let (known, fallback) = match key.kind {
            Kind::Bool => (parse_strict_bool(text).is_some(), "false"),
            _ => (words.contains(&text.as_str()), key.default),
        };

        if !known {
            let [on, off] = words;
            self.warn(format!(
                "{}: {name}={text} is neither {on} nor {off}{}; as in Java, {fallback} applies.",
                value.place,
                stray_character_hint(text)
            ));
        }
    }

    /// Keys of zoo.cfg itself must read as what they are, as in Java.
    fn check_strict(&self, key: &Key, name: &str, value: &Value) -> Result<(), ConfigError> {
        let text = &value.text;
        let problem = match key.kind {
            Kind::Int if text.parse::<i32>().is_err() => "write a whole number",
            Kind::Long if text.parse::<i64>().is_err() => "write a whole number",
            Kind::Hours if parse_interval_ms(text).is_none() => {
                "write a number of hours, or one with its unit, like 30m or 7d"
            }
            Kind::Float if text.parse::<f64>().is_err() => "write a number",
            // a metrics provider reads its own switches, and takes all but true for false
            Kind::Bool if name.starts_with("metricsProvider.") => return Ok(()),
            Kind::Bool if parse_strict_bool(text).is_none() => {
                return Err(ConfigError::invalid(format!(
                    "{}: Invalid option {text} for {name}. Choose 'true' or 'false.'{}",
                    value.place,
                    stray_character_hint(text)
                )));
            }
            _ => return Ok(()),
        };

        // to Java it is part of the value too
        let comment =
            if text.contains('#') { ", and the comment on a line of its own" } else { "" };
        Err(ConfigError::invalid(format!(
            "{}: {name}={text}: {problem}{}{comment}{}.",
            value.place,
            number_hint(name, text),
            stray_character_hint(text)
        )))
    }

    fn warn_of_unknown(&mut self, name: &str) {
        let property = self.cfg.iter().find(|p| trim(&p.key) == name);
        let meant = property.and_then(|p| Some((p, intended_key(p)?)));
        if let Some((property, key)) = meant.filter(|(_, key)| keys::find(key).is_some()) {
            let source = self.cfg.source();
            let line = property.line;
            let what = invisible_key_warning(property, &key);
            self.warn(format!("{source}, line {line}: {what}."));
            return;
        }

        let place = self
            .cfg
            .location_of(name)
            .map_or_else(|| self.cfg.source().to_string(), |place| place.to_string());
        let bare = name.strip_prefix("zookeeper.").unwrap_or(name);
        let intended = keys::all().find(|key| key.name.eq_ignore_ascii_case(bare));
        let names = keys::all().map(|key| key.name);

        match intended {
            Some(key) => self.warn(ProblemKind::Typo.in_file(format!(
                "{place}: {name} is not a key of zoo.cfg and has no effect: write {}.",
                key.name
            ))),
            None if is_number_after(name, "server") => self.warn(format!(
                "{place}: {name} names no server of an ensemble: write {}, with a dot.",
                name.replacen("server", "server.", 1)
            )),
            None => match nearest_key(bare, names) {
                Some(key) => self.warn(ProblemKind::Typo.in_file(format!(
                    "{place}: {name} is not a key of ZooKeeper and has no effect: did you mean {key}?"
                ))),
                None if secrets::may_be_slipped(&self.cfg, name) => self.warn(format!("{place}: this line has no key of ZooKeeper, and has no effect.")),
                None if keys::is_about_security(bare) => {
                    self.warn(format!("{place}: {name}: {UNKNOWN_OF_SECURITY}."));
                }
                None => self.notes.push(format!(
                    "{place}: {name} is not a key of ZooKeeper; it is kept as the property \
                     zookeeper.{name}."
                )),
            },
        }
    }
}

/// Typed readings. A number in a property that cannot be read falls back to the default, as
/// `Integer.getInteger` does, with a warning.
impl Settings {
    pub fn text(&self, name: &str) -> String {
        match self.value(name) {
            Some(value) => value.text,
            None => default(name).to_owned(),
        }
    }

    pub fn long(&mut self, name: &str) -> i64 {
        let fallback = default(name).parse().unwrap_or_default();
        let Some(value) = self.value(name) else {
            return fallback;
        };

        let read = if keys::find(name).is_some_and(|key| key.place.in_cfg()) {
            value.text.parse().ok()
        } else {
            decode_long(&value.text)
        };
        read.unwrap_or_else(|| {
            self.warn(format!(
                "{}: {name}={} is not a number{}{}; the default {fallback} applies.",
                value.place,
                value.text,
                number_hint(name, &value.text),
                stray_character_hint(&value.text)
            ));
            fallback
        })
    }

    /// A key of [`Kind::Hours`].
    pub fn milliseconds(&self, name: &str) -> i64 {
        // what cannot be read was refused
        parse_interval_ms(&self.text(name)).unwrap_or_default()
    }

    pub fn int(&mut self, name: &str) -> i32 {
        let wide = self.long(name);
        i32::try_from(wide).unwrap_or_else(|_| {
            let fallback = default(name).parse().unwrap_or_default();
            self.warn(
                Problem::from(format!(
                    "{name}={wide} is out of range; the default {fallback} applies."
                ))
                .with_key(name),
            );
            fallback
        })
    }

    /// A property that cannot be read stops Java's server; here its default applies.
    pub fn float(&mut self, name: &str) -> f64 {
        let fallback = default(name).parse().unwrap_or_default();
        let Some(value) = self.value(name) else {
            return fallback;
        };
        value.text.parse().unwrap_or_else(|_| {
            self.warn(format!(
                "{}: {name}={} is not a number; the default {fallback} applies.",
                value.place, value.text
            ));
            fallback
        })
    }

    /// The values of all properties that begin with `prefix`.
    pub fn values_with_prefix(&self, prefix: &str) -> Vec<String> {
        let all = self.system_properties().into_iter();
        all.filter_map(|(name, value)| {
            let name = name.strip_prefix("zookeeper.")?;
            name.starts_with(prefix).then_some(value)
        })
        .collect()
    }

    /// `Boolean.getBoolean`: anything but "true" is false.
    pub fn bool(&self, name: &str) -> bool {
        is_word(&self.text(name), "true")
    }
}

/// Warnings about texts of a file that are not what an editor shows. Numbers and switches that are none get their own
/// message.
pub(super) fn lint_warnings(file: &Properties) -> Vec<String> {
    let mut warnings = Vec::new();
    for property in file.iter() {
        let name = trim(&property.key);
        let is_text = |key: &&Key| key.kind == Kind::Text && key.status == Status::Effective;
        if is_secret(name) || keys::find(name).filter(is_text).is_none() {
            continue;
        }
        let shape = if LISTS.contains(&name) { Shape::Words } else { Shape::One };
        let source = file.source();
        let line = property.line;
        let found = lint_value(property, shape).into_iter();
        warnings.extend(found.map(|what| format!("{source}, line {line}: {what}.")));
    }
    warnings
}

fn repeated_key_warnings(file: &Properties) -> Vec<String> {
    let warning = |repeated: &Repeated| {
        format!(
            "{}, line {}: {} is set again in line {}, which applies: take one of them out.",
            file.source(),
            repeated.ignored,
            repeated.key,
            repeated.used
        )
    };

    let is_named = |one: &&Repeated| {
        keys::find(&one.key).is_some() || !secrets::may_be_slipped(file, &one.key)
    };
    file.repeated().iter().filter(is_named).map(warning).collect()
}

/// Names an invisible character that makes a number or a switch unreadable.
fn stray_character_hint(text: &str) -> String {
    let stray = Stray::find(text);
    stray.map_or_else(String::new, |stray| format!(" (it has {stray})"))
}

/// The number to write, where one is meant.
fn number_hint(name: &str, text: &str) -> String {
    let number = intended_number(text, Unit::from_key(name));
    number.map_or_else(String::new, |number| format!(", {number}"))
}

fn default(name: &str) -> &'static str {
    keys::find(name).map_or("", |key| key.default)
}

fn parse_strict_bool(text: &str) -> Option<bool> {
    if is_word(text, "true") {
        Some(true)
    } else if is_word(text, "false") {
        Some(false)
    } else {
        None
    }
}

fn is_among(text: &str, values: &[&str]) -> bool {
    values.iter().any(|value| text.eq_ignore_ascii_case(value))
}

/// `server1` for `server`
fn is_number_after(name: &str, word: &str) -> bool {
    name.strip_prefix(word)
        .is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit()))
}
