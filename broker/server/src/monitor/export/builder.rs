//! The two forms of a metric. Each is defined once, by its bean in Apache's broker. The JMX exporter's port gets the bean's
//! attributes, and the broker's own port a name that is derived from the bean.

use std::borrow::Cow;
use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use broker_storage::metrics::requests::{Distribution, RANKS};
use proto_runtime::metrics::Latency;
use proto_runtime::metrics::telemetry::{Metric, MetricFamily, MetricType};
use proto_status::exporter::{Bean, Collector, Rates, Value, quote_if_needed};

use super::to_f64;

/// Domain and `type` of beans.
#[derive(Clone, Copy)]
pub(super) struct Group(pub(super) &'static str, pub(super) &'static str);

/// Properties of a bean behind `type` and `name`.
pub(super) type Tags<'a> = &'a [(&'a str, &'a str)];

/// One bean, with the help text for the broker's own port.
#[derive(Clone, Copy)]
pub(super) struct Name<'a> {
    group: Group,
    name: &'a str,
    help: &'a str,
    tags: Tags<'a>,
}

impl Group {
    pub(super) fn named<'a>(self, name: &'a str, help: &'a str) -> Name<'a> {
        Name { group: self, name, help, tags: &[] }
    }
}

impl<'a> Name<'a> {
    pub(super) fn tagged(self, tags: Tags<'a>) -> Self {
        Self { tags, ..self }
    }
}

/// Quotes a log directory, as the name of its bean does.
pub(super) fn quote_dir(dir: &Path) -> String {
    format!("\"{}\"", dir.display())
}

/// The metrics of one scrape, of either port.
#[derive(Default)]
pub(super) struct MetricsBuilder<'a> {
    /// `None` for the broker's own port
    beans: Option<&'a mut Collector>,
    pub(super) families: Vec<MetricFamily>,
    /// places in `families`, by the parts of their names
    places: HashMap<String, usize>,
}

impl<'a> MetricsBuilder<'a> {
    pub(super) fn for_exporter(beans: &'a mut Collector) -> Self {
        Self { beans: Some(beans), ..Self::default() }
    }

    pub(super) fn is_for_own_port(&self) -> bool {
        self.beans.is_none()
    }

    /// Adds a gauge. Only the exporter's rules can use one with a text.
    pub(super) fn add_value(&mut self, name: Name<'_>, value: impl Into<Value>) {
        let value = value.into();
        if let Some(number) = value.to_number() {
            self.add_sample(name, "", MetricType::Gauge, number);
        }
        self.with_named_bean(name, &|bean| {
            bean.add("Value", value.clone());
        });
    }

    pub(super) fn add_meter(&mut self, name: Name<'_>, count: u64) {
        let (own, suffix) = match name.name.strip_suffix("PerSec") {
            Some(stem) => (Name { name: stem, ..name }, "_total"),
            None => (name, "_count"),
        };
        self.add_sample(own, suffix, MetricType::Counter, to_f64(count));
        self.with_named_bean(name, &|bean| {
            let rates = bean.track_rates("Count", count, None);
            add_rates(bean.add("Count", count), rates, |rate| rate);
        });
    }

    /// Adds a meter of nanoseconds, whose rates are shares of the time.
    pub(super) fn add_time_share(&mut self, name: Name<'_>, ns: u64, age: Option<Duration>) {
        self.add_sample(name, "_count", MetricType::Counter, to_f64(ns));
        self.with_named_bean(name, &|bean| {
            let rates = bean.track_rates("Count", ns, age);
            add_rates(bean.add("Count", ns), rates, |rate| (rate / 1e9).min(1.0));
        });
    }

    /// On the own port percentiles are gauges whose label is text (`0.50`), so that it is the same in every format.
    pub(super) fn add_histogram(&mut self, name: Name<'_>, count: u64, values: &Distribution) {
        let help = format!("{}; percentiles of the last minutes", name.help);
        for ((rank, _), value) in RANKS.iter().zip(values.quantiles) {
            let tags = [name.tags, &[("quantile", rank)]].concat();
            self.add_sample(
                Name { help: &help, tags: &tags, ..name },
                "",
                MetricType::Gauge,
                value,
            );
        }

        self.add_sample(name, "_count", MetricType::Counter, to_f64(count));
        self.add_sample(name, "_sum", MetricType::Counter, values.sum);
        self.with_named_bean(name, &|bean| {
            bean.add("Count", count)
                .add("Min", values.min)
                .add("Max", values.max)
                .add("Mean", values.sum / to_f64(count.max(1)))
                .add("StdDev", values.deviation);
            for ((rank, _), value) in RANKS.iter().zip(values.quantiles) {
                bean.add(&format!("{}thPercentile", rank.trim_start_matches("0.")), value);
            }
        });
    }

    pub(super) fn add_latency(&mut self, name: Name<'_>, latency: &Latency) {
        let values = Distribution::new(latency.sum(), &latency.recent(), 1.0);
        self.add_histogram(name, latency.count(), &values);
    }

    /// Adds a histogram that also has rates.
    pub(super) fn add_timer(&mut self, name: Name<'_>, latency: &Latency) {
        self.add_latency(name, latency);
        self.with_named_bean(name, &|bean| {
            let rates = bean.track_rates("Count", latency.count(), None);
            add_rates(bean, rates, |rate| rate);
        });
    }

    fn with_named_bean(&mut self, name: Name<'_>, add: &dyn Fn(&mut Bean<'_>)) {
        if let Some(beans) = &mut self.beans {
            let properties = [&[("type", name.group.1), ("name", name.name)], name.tags].concat();
            add(&mut beans.bean(name.group.0, &properties));
        }
    }

    /// Adds attributes, for the exporter alone, to a bean without a `name`. Tags are quoted, and empty ones are left out.
    pub(super) fn with_bean(&mut self, kind: &str, tags: Tags<'_>, add: &dyn Fn(&mut Bean<'_>)) {
        if let Some(beans) = &mut self.beans {
            let tags = tags.iter().filter(|(_, value)| !value.is_empty());
            let tags: Vec<(_, Cow<'_, str>)> =
                tags.map(|(k, v)| (*k, quote_if_needed(v))).collect();
            let tags = tags.iter().map(|(key, value)| (*key, &**value));
            let properties: Vec<_> = [("type", kind)].into_iter().chain(tags).collect();
            add(&mut beans.bean("kafka.server", &properties));
        }
    }

    /// Adds a sample to the own port alone.
    pub(super) fn add_sample(
        &mut self,
        name: Name<'_>,
        suffix: &str,
        kind: MetricType,
        value: f64,
    ) {
        if !self.is_for_own_port() {
            return;
        }

        let parts = [name.group.0, "_", name.group.1, "_", name.name, suffix].concat();
        let place = *self.places.entry(parts).or_insert_with_key(|parts| {
            let own = parts.to_lowercase().replace(['.', '-'], "_");
            self.families.push(MetricFamily::with_metrics(&own, name.help, kind, Vec::new()));
            self.families.len() - 1
        });

        let mut metric = match kind {
            MetricType::Counter => Metric::counter(value),
            _ => Metric::gauge(value),
        };
        for (key, value) in name.tags {
            metric = metric.with_label(&key.replace('-', "_"), value);
        }
        self.families[place].metric.push(metric);
    }

    /// Adds a gauge that has no bean in Apache's broker.
    pub(super) fn add_gauge(&mut self, name: &str, help: &str, value: f64) {
        self.add_gauges(name, help, vec![Metric::gauge(value)]);
    }

    /// Adds gauges that have no bean in Apache's broker.
    pub(super) fn add_gauges(&mut self, name: &str, help: &str, metrics: Vec<Metric>) {
        if self.is_for_own_port() && !metrics.is_empty() {
            self.families.push(MetricFamily::with_metrics(name, help, MetricType::Gauge, metrics));
        }
    }
}

fn add_rates(bean: &mut Bean<'_>, rates: Rates, to_unit: fn(f64) -> f64) {
    let [one, five, fifteen] = rates.moving.map(to_unit);
    bean.add("MeanRate", to_unit(rates.mean))
        .add("OneMinuteRate", one)
        .add("FiveMinuteRate", five)
        .add("FifteenMinuteRate", fifteen);
}
