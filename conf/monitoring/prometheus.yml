# Prometheus for both services: prometheus --config.file=prometheus.yml
#
# The servers export metrics with
#   metrics.http.port=7071                    in server.properties
#   metrics.http.host=0.0.0.0                 there too, unless Prometheus runs on that machine
#   metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
#                                             in zoo.cfg
# The alerts want these names of the jobs.
global:
  scrape_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: zookeeper
    static_configs:
      - targets: ["localhost:7000"]
  - job_name: kafka
    static_configs:
      - targets: ["localhost:7071"]
