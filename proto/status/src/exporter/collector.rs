//! Attributes in, Prometheus' text out. The result of the rules is kept for each attribute until a scrape no longer has it.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use proto_runtime::logging::without_hidden;
use proto_runtime::metrics::telemetry::{MetricType, write_header, write_label, write_number};

use super::agent::AgentVersion;
use super::bean::{BeanName, Value};
use super::rates::Rates;
use super::rules::{Outcome, Rules, Series};

/// Memory of the kept results, enough for about 30,000 partitions. Further attributes pass the rules at each scrape.
const MAX_CACHE_BYTES: usize = 128 << 20;
/// Memory of a kept result without its texts.
const ENTRY_BYTES: usize = 250;

/// An attribute that has passed the rules.
struct Attribute {
    /// bean and attribute, as patterns see them
    key: Arc<str>,
    /// the value that the rules saw
    value: Value,
    outcome: Outcome,
}

impl Attribute {
    fn holds_for(&self, value: &Value) -> bool {
        self.value == *value || !self.outcome.depends_on_digits && self.value.has_form_of(value)
    }

    fn size(&self) -> usize {
        let texts =
            |s: &Series| s.name.len() + s.labels.len() + s.help.as_deref().map_or(0, str::len);
        ENTRY_BYTES + self.key.len() + self.outcome.series.as_ref().map_or(0, texts)
    }
}

type Samples = Vec<(Arc<Attribute>, f64)>;

/// The state of one exporter. A scrape calls [`Self::begin`], [`Self::bean`] for each bean, and [`Self::finish`].
pub struct Collector {
    rules: Rules,
    /// with the number of the last scrape that had the attribute
    cache: HashMap<Arc<str>, (Arc<Attribute>, u64)>,
    free_bytes: usize,
    rates: HashMap<String, (Rates, u64)>,
    scrape: u64,
    /// times of this scrape and of the last complete one, since the start
    now: Duration,
    previous: Duration,
    families: HashMap<String, Samples>,
    key: String,
}

/// A bean to which a server adds attributes.
pub struct Bean<'a> {
    collector: &'a mut Collector,
    name: BeanName<'a>,
    /// bytes of the collector's key that name the bean
    prefix: usize,
}

impl Collector {
    pub fn new(rules: Rules) -> Self {
        Self {
            rules,
            cache: HashMap::new(),
            free_bytes: MAX_CACHE_BYTES,
            rates: HashMap::new(),
            scrape: 0,
            now: Duration::ZERO,
            previous: Duration::ZERO,
            families: HashMap::new(),
            key: String::new(),
        }
    }

    pub(super) fn rules(&self) -> &Rules {
        &self.rules
    }

    pub(super) fn set_rules(&mut self, rules: Rules) {
        self.rules = rules;
        self.cache = HashMap::new();
        self.free_bytes = MAX_CACHE_BYTES;
    }

    pub(super) fn cached_count(&self) -> usize {
        self.cache.len()
    }

    pub fn begin(&mut self, now: Duration) {
        self.families.clear();
        self.scrape += 1;
        self.now = now;
    }

    pub fn bean<'a>(&'a mut self, domain: &'a str, properties: &'a [(&str, &str)]) -> Bean<'a> {
        domain.clone_into(&mut self.key);
        for (at, (key, value)) in properties.iter().enumerate() {
            self.key.extend([if at == 0 { "<" } else { ", " }, key, "=", value]);
        }
        self.key.push_str("><>");
        Bean { prefix: self.key.len(), collector: self, name: BeanName { domain, properties } }
    }

    /// Returns the text of the scrape. If there are `names`, it has only those.
    pub fn finish(&mut self, names: &[&str]) -> String {
        self.previous = self.now;
        self.rates.retain(|_, (_, seen)| *seen == self.scrape);
        for (_, (gone, _)) in self.cache.extract_if(|_, (_, seen)| *seen != self.scrape) {
            self.free_bytes += gone.size();
        }

        let mut families: Vec<_> = self.families.drain().collect();
        families.sort_by(|a, b| a.0.cmp(&b.0));
        let mut text = String::new();
        for (_, samples) in families {
            write_family(&samples, self.rules.version, names, &mut text);
        }
        text
    }
}

impl Bean<'_> {
    pub fn add(&mut self, attribute: &str, value: impl Into<Value>) -> &mut Self {
        self.add_value(attribute, &value.into());
        self
    }

    fn add_value(&mut self, attribute: &str, value: &Value) {
        let found = self.look_up(attribute, value);
        if let Some(series) = &found.outcome.series
            && let Some(number) = series.number_for(value)
        {
            let samples = self.collector.families.entry_ref(&*series.name).or_default();
            samples.push((found.clone(), number));
        }
    }

    fn look_up(&mut self, attribute: &str, value: &Value) -> Arc<Attribute> {
        self.set_key(attribute);
        let Collector { rules, cache, free_bytes, scrape, key, .. } = &mut *self.collector;
        if let Some((known, seen)) = cache.get_mut(key.as_str()) {
            if known.holds_for(value) {
                *seen = *scrape;
                return known.clone();
            }
            *free_bytes += known.size();
            cache.remove(key.as_str());
        }

        let outcome = rules.apply(self.name, &key[..self.prefix], attribute, value);
        let new = Arc::new(Attribute { key: key.as_str().into(), value: value.clone(), outcome });
        if let Some(left) = free_bytes.checked_sub(new.size()) {
            *free_bytes = left;
            cache.insert(new.key.clone(), (new.clone(), *scrape));
        }
        new
    }

    /// Returns the rates of a counter. A new one has counted for `age`, or else since the previous scrape.
    pub fn track_rates(&mut self, attribute: &str, count: u64, age: Option<Duration>) -> Rates {
        self.set_key(attribute);
        let Collector { rates, scrape, now, previous, key, .. } = &mut *self.collector;
        let new = || (Rates::new(count, age.unwrap_or(now.saturating_sub(*previous)), *now), 0);
        let (rates, seen) = rates.entry_ref(key.as_str()).or_insert_with(new);
        rates.advance(count, *now);
        *seen = *scrape;
        *rates
    }

    fn set_key(&mut self, attribute: &str) {
        self.collector.key.truncate(self.prefix);
        self.collector.key.push_str(attribute);
    }
}

/// Writes the samples of one name. Of those with equal labels, agents before 1.0 keep the first. Later ones keep all, and
/// add the label `_objectname` to the whole family.
fn write_family(samples: &Samples, version: AgentVersion, names: &[&str], out: &mut String) {
    let all = || {
        samples
            .iter()
            .filter_map(|(one, number)| Some((&one.key, one.outcome.series.as_ref()?, *number)))
    };
    let Some((first_key, first, _)) = all().next() else {
        return;
    };

    let is_v1 = version == AgentVersion::V1;
    let is_mixed = is_v1 && all().any(|(_, series, _)| series.kind != first.kind);
    let kind = if is_mixed { MetricType::Untyped } else { first.kind };
    let suffix = if is_v1 && kind == MetricType::Counter { "_total" } else { "" };
    let name = format!("{}{suffix}", first.name);
    if !names.is_empty() && !names.contains(&name.as_str()) {
        return;
    }

    write_header(&name, first.help.as_deref().unwrap_or(&without_hidden(first_key)), kind, out);
    let mut seen = HashSet::with_capacity(samples.len());
    let names_beans = is_v1 && !all().all(|(_, series, _)| seen.insert(&*series.labels));
    for (key, series, number) in all().filter(|(_, s, _)| is_v1 || seen.insert(&*s.labels)) {
        out.push_str(&name);
        if names_beans || !series.labels.is_empty() {
            out.push('{');
            if names_beans {
                write_label("_objectname", &without_hidden(key), out);
            }
            out.push_str(&series.labels);
            if is_v1 {
                out.pop();
            }
            out.push('}');
        }

        out.push(' ');
        write_number(number, out);
        out.push('\n');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scrape(collector: &mut Collector, clients: &[&str]) -> String {
        collector.begin(Duration::ZERO);
        for client in clients {
            let properties = [("type", "T"), ("id", client)];
            collector.bean("d", &properties).add("Count", 1).track_rates("Count", 1, None);
        }
        collector.finish(&[])
    }

    #[test]
    fn cache_is_bounded_and_forgets_beans_that_are_gone() {
        let mut collector = Collector::new(Rules::parse(b"", AgentVersion::V0).unwrap());
        collector.free_bytes = 3 * ENTRY_BYTES;
        let text = scrape(&mut collector, &["a", "b", "c", "d"]);
        assert_eq!((text.matches("d_T_Count{").count(), collector.cached_count()), (4, 2));
        assert_eq!(scrape(&mut collector, &["a", "b", "c", "d"]), text);
        scrape(&mut collector, &[]);
        assert!(collector.cache.is_empty() && collector.rates.is_empty());
        assert_eq!(collector.free_bytes, 3 * ENTRY_BYTES);
    }

    #[test]
    fn client_id_cannot_spoil_the_text() {
        let file = b"rules: [{pattern: 'id=(.+), (.+)=(.+)><', name: m, labels: {id: $1, $2: $3}}]";
        let mut collector = Collector::new(Rules::parse(file, AgentVersion::V1).unwrap());
        let text = scrape(&mut collector, &["a, id=b", "\", x:y=\\"]);
        let samples: Vec<_> = text.lines().skip(2).collect();
        assert_eq!(samples, [r#"m{id="a"} 1.0"#, r#"m{id="\"",x_y="\\"} 1.0"#]);
    }
}
