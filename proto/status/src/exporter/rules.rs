//! The rules that turn an attribute of a bean into a series (Java: `io.prometheus.jmx.JmxCollector`).

use proto_runtime::format::java_regex::{Groups, JavaRegex};
use proto_runtime::logging::without_hidden;
use proto_runtime::metrics::telemetry::{MetricType, write_label};

use super::agent::AgentVersion;
use super::bean::{BeanName, NamePattern, Value};
use super::file::{FileError, Node};

/// Suffixes that agents since 1.0 remove from a name.
const RESERVED_SUFFIXES: [&str; 4] = ["_total", "_created", "_bucket", "_info"];

/// The part of the exporter's file that selects and names metrics.
pub struct Rules {
    pub(super) version: AgentVersion,
    pub(super) excludes_process: bool,
    has_lowercase_names: bool,
    has_lowercase_labels: bool,
    infers_counters: bool,
    /// `None`: all beans
    included: Option<Vec<NamePattern>>,
    excluded: Vec<NamePattern>,
    /// empty: all attributes
    included_attributes: Vec<(NamePattern, String)>,
    excluded_attributes: Vec<(NamePattern, String)>,
    rules: Vec<Rule>,
}

#[derive(Default)]
struct Rule {
    pattern: Option<JavaRegex>,
    /// the rule may treat 1 and 2 differently, although no group has the value
    reads_digits: bool,
    /// `cache: true`, with which the pattern sees `<cache>` in the place of the value
    hides_value: bool,
    has_snake_case: bool,
    name: Option<String>,
    help: Option<String>,
    labels: Vec<(String, String)>,
    value: Option<String>,
    factor: Option<f64>,
    kind: Option<MetricType>,
}

/// The series that a rule makes of an attribute.
pub(super) struct Series {
    pub(super) name: Box<str>,
    /// in the text format, each with a comma
    pub(super) labels: Box<str>,
    pub(super) help: Option<Box<str>>,
    pub(super) kind: MetricType,
    value: Option<f64>,
    factor: f64,
}

impl Series {
    /// Returns `None` for a text, unless the rule sets a value.
    pub(super) fn number_for(&self, value: &Value) -> Option<f64> {
        match (self.value, value) {
            (None, Value::Bool(_)) => value.to_number(),
            (set, _) => Some(set.or(value.to_number())? * self.factor),
        }
    }
}

/// The result of all rules for one attribute.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) series: Option<Series>,
    /// another number of the same form may have another result
    pub(super) depends_on_digits: bool,
}

impl Rules {
    pub fn parse(file: &[u8], version: AgentVersion) -> Result<Self, FileError> {
        let root = Node::parse(file)?;
        let names = |key, former| root.get(key).or(root.get(former)).map(read_names).transpose();
        Ok(Self {
            version,
            excludes_process: root.is_set("excludeJvmMetrics")?,
            has_lowercase_names: root.is_set("lowercaseOutputName")?,
            has_lowercase_labels: root.is_set("lowercaseOutputLabelNames")?,
            infers_counters: root.is_set("inferCounterTypeFromName")?,
            included: names("includeObjectNames", "whitelistObjectNames")?,
            excluded: names("excludeObjectNames", "blacklistObjectNames")?.unwrap_or_default(),
            included_attributes: read_attributes(root.get("includeObjectNameAttributes"))?,
            excluded_attributes: read_attributes(root.get("excludeObjectNameAttributes"))?,
            rules: match root.get("rules") {
                Some(rules) => rules.items()?.iter().map(Rule::read).collect::<Result<_, _>>()?,
                None => vec![Rule::default()],
            },
        })
    }

    fn selects(&self, bean: BeanName<'_>, attribute: &str) -> bool {
        let has_bean = |names: &[NamePattern]| names.iter().any(|name| name.matches(bean));
        let has_attribute = |list: &[(NamePattern, String)]| {
            list.iter().any(|(name, listed)| listed == attribute && name.equals(bean))
        };
        self.included.as_deref().is_none_or(has_bean)
            && !has_bean(&self.excluded)
            && (self.included_attributes.is_empty() || has_attribute(&self.included_attributes))
            && !has_attribute(&self.excluded_attributes)
    }

    /// Applies the first rule that matches. `prefix` is the bean's name as patterns see it.
    pub(super) fn apply(
        &self,
        (bean, prefix): (BeanName<'_>, &str),
        attribute: &str,
        value: &Value,
    ) -> Outcome {
        let mut outcome = Outcome::default();
        if !self.selects(bean, attribute) {
            return outcome;
        }

        let prefix = without_hidden(prefix);
        let value = value.to_string();
        let snake_case = to_snake_case(attribute);
        for rule in &self.rules {
            let attribute = if rule.has_snake_case { &snake_case } else { attribute };
            let value = if rule.hides_value { "<cache>" } else { &value };
            let text = [&prefix, attribute, ": ", value].concat();
            outcome.depends_on_digits |= rule.reads_digits && !rule.hides_value;

            let groups = rule.pattern.as_ref().and_then(|pattern| pattern.find_groups(&text));
            if rule.pattern.is_some() && groups.is_none() {
                continue;
            }

            let has_value = groups.as_ref().is_some_and(|g| g.end() > text.len() - value.len());
            outcome.depends_on_digits |= has_value && !rule.hides_value;
            outcome.series = self.build_series(rule, groups.as_ref(), bean, attribute);
            break;
        }
        outcome
    }

    fn build_series(
        &self,
        rule: &Rule,
        groups: Option<&Groups<'_>>,
        bean: BeanName<'_>,
        attribute: &str,
    ) -> Option<Series> {
        let expand = |text: &str| groups.map_or_else(|| text.to_owned(), |g| g.expand(text));
        let value = rule.value.as_ref().map(|value| expand(value).trim().parse());
        let (name, labels) = match &rule.name {
            Some(name) => {
                (expand(name), rule.labels.iter().map(|(k, v)| (expand(k), expand(v))).collect())
            }
            None => {
                let ((_, first), others) = bean.properties.split_first()?;
                let labels = others.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
                (format!("{}_{first}_{attribute}", bean.domain), labels.collect())
            }
        };

        let name = to_safe_name(&name, self.has_lowercase_names);
        let kind = if self.infers_counters && name.ends_with("_total") {
            MetricType::Counter
        } else {
            rule.kind.unwrap_or(MetricType::Untyped)
        };

        let name = match self.version {
            AgentVersion::V0 => &name,
            AgentVersion::V1 => strip_reserved_suffixes(&name),
        };
        (!name.is_empty()).then_some(Series {
            name: name.into(),
            labels: self.format_labels(labels).into(),
            help: rule.help.as_ref().map(|help| expand(help).into()),
            kind,
            value: value.transpose().ok()?,
            factor: rule.factor.unwrap_or(1.0),
        })
    }

    /// Formats labels. A client's id can become a label's name, and Prometheus refuses a whole scrape for a name that is
    /// repeated or has a colon.
    fn format_labels(&self, mut labels: Vec<(String, String)>) -> String {
        labels.retain(|(name, value)| !name.is_empty() && !value.is_empty());
        for (name, _) in &mut labels {
            *name = to_safe_name(&name.replace(':', "_"), self.has_lowercase_labels);
        }

        if self.version == AgentVersion::V1 {
            labels.sort();
        }

        let mut text = String::new();
        for (at, (name, value)) in labels.iter().enumerate() {
            if name != "_objectname" && labels[..at].iter().all(|(earlier, _)| earlier != name) {
                write_label(name, &without_hidden(value), &mut text);
            }
        }
        text
    }
}

impl Rule {
    fn read(node: &Node) -> Result<Self, FileError> {
        node.entries()?;
        let pattern = node.text_of("pattern")?;
        let regex = pattern.as_ref().map(|pattern| JavaRegex::new(&format!("^.*(?:{pattern}).*$")));
        let mut labels = Vec::new();
        for (name, value) in node.get("labels").map_or(Ok(Vec::new()), |map| map.entries())? {
            labels.push((name, value.text()?));
        }

        labels.sort();
        let rule = Self {
            pattern: regex
                .transpose()
                .map_err(|why| node.error(format!("has an invalid pattern: {why}")))?,
            reads_digits: pattern.as_deref().is_some_and(has_digits_in_value)
                || labels.iter().any(|(_, value)| value.contains("$0")),
            hides_value: node.is_set("cache")?,
            has_snake_case: node.is_set("attrNameSnakeCase")?,
            name: node.text_of("name")?,
            help: node.text_of("help")?,
            labels,
            value: node.text_of("value")?.filter(|value| !value.is_empty()),
            factor: node.text_of("valueFactor")?.and_then(|factor| factor.parse().ok()),
            kind: match node.text_of("type")?.as_deref() {
                Some("COUNTER") => Some(MetricType::Counter),
                Some("GAUGE") => Some(MetricType::Gauge),
                _ => None,
            },
        };

        match &rule.name {
            None if rule.help.is_some() || !rule.labels.is_empty() => {
                Err(node.error("has help or labels, but no name"))
            }
            Some(_) if pattern.is_none() => Err(node.error("has a name, but no pattern")),
            _ => Ok(rule),
        }
    }
}

/// Whether a pattern names digits, or counts them, behind the colon that precedes the value.
fn has_digits_in_value(pattern: &str) -> bool {
    let pattern = pattern.replace("(?:", "(");
    let attribute = pattern.split_once("<>").map_or(&*pattern, |(_, attribute)| attribute);
    let value = attribute.split_once([':', ' ']).map_or("", |(_, value)| value);
    value.contains(|c: char| c.is_ascii_digit() || c == '$' || c == '.' && value.contains("\\d"))
}

fn read_name(text: &str, node: &Node) -> Result<NamePattern, FileError> {
    NamePattern::parse(text).ok_or_else(|| node.error("is not the name of a bean"))
}

fn read_names(list: Node) -> Result<Vec<NamePattern>, FileError> {
    list.items()?.iter().map(|item| read_name(&item.text()?, item)).collect()
}

fn read_attributes(map: Option<Node>) -> Result<Vec<(NamePattern, String)>, FileError> {
    let mut all = Vec::new();
    for (bean, list) in map.map_or(Ok(Vec::new()), |map| map.entries())? {
        for attribute in list.items()? {
            all.push((read_name(&bean, &list)?, attribute.text()?));
        }
    }
    Ok(all)
}

fn strip_reserved_suffixes(mut name: &str) -> &str {
    while let Some(rest) = RESERVED_SUFFIXES.iter().find_map(|suffix| name.strip_suffix(suffix)) {
        name = rest;
    }
    name
}

/// Replaces each run of characters that Prometheus does not allow by one underscore.
fn to_safe_name(name: &str, is_lowercase: bool) -> String {
    let mut safe = String::with_capacity(name.len());
    if name.starts_with(|c: char| c.is_ascii_digit()) {
        safe.push('_');
    }

    for c in name.chars() {
        if c.is_ascii_alphanumeric() || c == ':' {
            safe.push(if is_lowercase { c.to_ascii_lowercase() } else { c });
        } else if !safe.ends_with('_') {
            safe.push('_');
        }
    }
    safe
}

fn to_snake_case(name: &str) -> String {
    let mut text = String::new();
    let mut is_in_word = false;
    for c in name.chars() {
        if is_in_word && c.is_ascii_uppercase() {
            text.push('_');
        }
        text.push(c.to_ascii_lowercase());
        is_in_word = !c.is_ascii_uppercase() && c != '_';
    }
    text
}
