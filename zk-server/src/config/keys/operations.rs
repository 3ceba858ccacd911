//! Keys about operations: four-letter words, AdminServer, metrics, audit, the JVM.

use crate::config::key::Key;
use crate::config::key::Kind::{Bool, Int, Long, Text};

const NO_JVM: &str = "there is no JVM here whose pauses could be watched";
const JMX: &str = "there is no JMX here";
const ADMIN_TLS: &str = "admin_server_serves_https";
const METRICS_TLS: &str = "metrics_are_served_over_https";
const STORE_TYPE: &str = "the content of the file shows its format";

pub(super) const KEYS: &[Key] = &[
    Key::prop(
        "4lw.commands.whitelist",
        Text,
        "srvr",
        "3.4.10",
        "four-letter words that are answered, with commas between them; *: all",
    )
    .tested_by("words_outside_the_whitelist_are_refused_as_java"),
    Key::prop(
        "admin.enableServer",
        Text,
        "true",
        "3.5",
        "false: no AdminServer",
    )
    .tested_by("the_admin_server_follows_its_keys"),
    Key::prop(
        "admin.serverAddress",
        Text,
        "0.0.0.0",
        "3.5",
        "address of the AdminServer",
    )
    .tested_by("admin_server_has_the_fields_of_java"),
    Key::prop(
        "admin.serverPort",
        Int,
        "8080",
        "3.5",
        "port of the AdminServer",
    )
    .tested_by("admin_server_has_the_fields_of_java"),
    Key::prop(
        "admin.idleTimeout",
        Int,
        "30000",
        "3.5",
        "milliseconds after which an idle connection to the AdminServer is closed",
    )
    .tested_by("the_admin_server_follows_its_keys"),
    Key::prop(
        "admin.commandURL",
        Text,
        "/commands",
        "3.5",
        "where the AdminServer's commands begin",
    )
    .tested_by("the_admin_server_follows_its_keys"),
    Key::prop(
        "admin.status",
        Text,
        "local",
        "none",
        "clients that get the status page: local, all or off",
    )
    .tested_by("page_of_zk_server_guards_access_and_znodes"),
    Key::prop(
        "admin.httpVersion",
        Int,
        "11",
        "3.5.6",
        "HTTP version of the AdminServer's answers in Jetty's numbering",
    )
    .with_note("the AdminServer answers in the version that the client speaks"),
    Key::prop(
        "admin.portUnification",
        Bool,
        "false",
        "3.6",
        "TLS and plain text on the AdminServer's port",
    )
    .tested_by(ADMIN_TLS),
    Key::prop(
        "admin.forceHttps",
        Bool,
        "false",
        "3.7.1",
        "TLS only on the AdminServer's port",
    )
    .tested_by(ADMIN_TLS),
    Key::prop(
        "admin.needClientAuth",
        Bool,
        "false",
        "3.9",
        "clients of the AdminServer with TLS must show a certificate",
    )
    .tested_by(ADMIN_TLS),
    Key::prop(
        "admin.snapshot.enabled",
        Bool,
        "true",
        "3.9",
        "the AdminServer's snapshot command",
    )
    .tested_by("commands_that_are_off_say_so_as_java"),
    Key::prop(
        "admin.restore.enabled",
        Bool,
        "true",
        "3.9",
        "the AdminServer's restore command",
    )
    .tested_by("commands_that_are_off_say_so_as_java"),
    Key::prop(
        "admin.rateLimiterIntervalInMS",
        Int,
        "300000",
        "3.9",
        "milliseconds between restores by the AdminServer; microseconds between snapshots, as in Java",
    )
    .tested_by("snapshots_and_restores_are_limited_as_java"),
    Key::cfg(
        "metricsProvider.className",
        Text,
        "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider",
        "3.6",
        "DefaultMetricsProvider, NullMetricsProvider or PrometheusMetricsProvider",
    )
    .tested_by("prometheus_has_the_names_of_java"),
    Key::cfg(
        "metricsProvider.httpHost",
        Text,
        "0.0.0.0",
        "3.8",
        "address of the metrics endpoint",
    )
    .tested_by("prometheus_has_the_names_of_java"),
    Key::cfg(
        "metricsProvider.httpPort",
        Int,
        "7000",
        "3.6",
        "port of the metrics endpoint",
    )
    .tested_by("prometheus_has_the_names_of_java"),
    Key::cfg(
        "metricsProvider.httpsPort",
        Int,
        "-1",
        "3.10",
        "port of the metrics endpoint with TLS",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.ssl.keyStore.location",
        Text,
        "",
        "3.10",
        "file with the private key and certificate of the metrics endpoint",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.ssl.keyStore.password",
        Text,
        "",
        "3.10",
        "its password",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.ssl.keyStore.type",
        Text,
        "",
        "3.10",
        "its format",
    )
    .with_note(STORE_TYPE),
    Key::cfg(
        "metricsProvider.ssl.trustStore.location",
        Text,
        "",
        "3.10",
        "file with the certificates by which clients of the metrics endpoint are trusted",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.ssl.trustStore.password",
        Text,
        "",
        "3.10",
        "its password",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.ssl.trustStore.type",
        Text,
        "",
        "3.10",
        "its format",
    )
    .with_note(STORE_TYPE),
    Key::cfg(
        "metricsProvider.ssl.need.client.auth",
        Bool,
        "true",
        "3.10",
        "clients must show a certificate",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.ssl.want.client.auth",
        Bool,
        "true",
        "3.10",
        "clients that need no certificate are asked for one",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.ssl.enabledProtocols",
        Text,
        "",
        "3.10",
        "TLSv1.2, TLSv1.3 or both, with a comma; both when unset",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.ssl.ciphersuites",
        Text,
        "",
        "3.10",
        "cipher suites, with commas; all that are safe when unset",
    )
    .tested_by(METRICS_TLS),
    Key::cfg(
        "metricsProvider.exportJvmInfo",
        Bool,
        "true",
        "3.6",
        "export metrics of the process as well",
    )
    .tested_by("metrics_of_the_process_are_left_out_when_asked"),
    Key::cfg(
        "metricsProvider.numWorkerThreads",
        Int,
        "1",
        "3.7.1",
        "threads that report summaries",
    )
    .with_note("summaries are kept where they are measured"),
    Key::cfg(
        "metricsProvider.maxQueueSize",
        Int,
        "1000000",
        "3.7.1",
        "reports in the queue",
    )
    .with_note("summaries are kept where they are measured"),
    Key::cfg(
        "metricsProvider.workerShutdownTimeoutMs",
        Long,
        "1000",
        "3.7.1",
        "milliseconds given to the reporting threads at the end",
    )
    .with_note("summaries are kept where they are measured"),
    Key::cfg(
        "metricsProvider.*",
        Text,
        "",
        "3.6",
        "options of a metrics provider",
    )
    .with_note("the metrics providers here do not know this option"),
    Key::prop(
        "audit.enable",
        Bool,
        "false",
        "3.6",
        "log who changed which znode",
    )
    .tested_by("each_change_is_a_line_of_the_audit_log"),
    Key::prop(
        "audit.impl.class",
        Text,
        "",
        "3.6",
        "class of the audit log",
    )
    .with_note("a Java class cannot be loaded: the audit log has the lines of Slf4jAuditLogger"),
    Key::cfg(
        "jvm.pause.monitor",
        Bool,
        "false",
        "3.5.5",
        "watch pauses of the JVM",
    )
    .with_note(NO_JVM),
    Key::cfg(
        "jvm.pause.warn-threshold.ms",
        Long,
        "10000",
        "3.5.5",
        "pause to warn about",
    )
    .with_note(NO_JVM),
    Key::cfg(
        "jvm.pause.info-threshold.ms",
        Long,
        "1000",
        "3.5.5",
        "pause to mention",
    )
    .with_note(NO_JVM),
    Key::cfg(
        "jvm.pause.sleep.time.ms",
        Long,
        "500",
        "3.5.5",
        "milliseconds between checks",
    )
    .with_note(NO_JVM),
    Key::prop(
        "jmx.log4j.disable",
        Bool,
        "false",
        "3.4",
        "no log4j beans in JMX",
    )
    .with_note(JMX),
    Key::prop("jmx.log4j.mbean", Text, "", "3.5", "name of the log4j bean").with_note(JMX),
    Key::prop(
        "controllerPort",
        Int,
        "",
        "3.7",
        "port of Java's fault-injection server",
    )
    .with_note("it belongs to Java's own tests"),
];
