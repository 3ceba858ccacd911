//! Export of metrics for Prometheus: `export` puts counters, and what their owners have at that moment, under the
//! names of Kafka's beans. `serve` is the broker's own HTTP port, and `exporter` that of the JMX exporter. `lag` asks
//! leaders for the lag of consumer groups. `overview` is for SIGQUIT. `status` is the status page, and `sampler`
//! records its curves.

mod export;
pub(crate) mod exporter;
mod lag;
pub(crate) mod overview;
mod sampler;
pub(crate) mod serve;
mod status;
