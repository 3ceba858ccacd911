//! Export of metrics for Prometheus: `export` puts counters, and what their owners have at that moment, under the
//! names that Kafka's MBeans have behind the JMX exporter; `serve` is the HTTP endpoint. `lag` asks
//! leaders for the lag of consumer groups. `overview` is for SIGQUIT. `status` is the status page, and `sampler`
//! records its curves.

mod export;
mod lag;
pub(crate) mod overview;
mod sampler;
pub(crate) mod serve;
mod status;
