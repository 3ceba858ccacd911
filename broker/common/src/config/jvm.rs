//! Options meant for a Java machine, in the variables that Kafka's scripts read: nothing here runs on
//! one, so each gets a note with what to do instead.

use proto_runtime::process::java_options;
use proto_status::exporter::Agent;

/// The variables of Kafka's scripts that get a note.
pub fn variables() -> impl Iterator<Item = &'static str> {
    java_options::OF_KAFKA.into_iter().chain(["JMX_PORT"])
}

/// JVM options and variables, each with the setting that replaces it here.
const INSTEAD: &[(&str, &str)] = &[
    ("JMX_PORT", "for Prometheus set metrics.http.port in server.properties"),
    ("-javaagent:", "for Prometheus set metrics.http.port in server.properties"),
    ("-Dcom.sun.management.jmxremote", "for Prometheus set metrics.http.port in server.properties"),
    ("-Dlog4j", "log levels are in logging.yaml beside server.properties"),
    ("-Dkafka.logs.dir", "set LOG_DIR"),
    ("-Djute.maxbuffer", "replies of ZooKeeper are read up to 64 MB"),
];

/// Beginnings of the options that count here as well.
const APPLIED: [&str; 21] = [
    "-Dcom.sun.net.ssl.checkRevocation=",
    "-Dcom.sun.security.enableCRLDP=",
    "-Dhttp.nonProxyHosts=",
    "-Dhttp.proxyHost=",
    "-Dhttp.proxyPort=",
    "-Dhttps.proxyHost=",
    "-Dhttps.proxyPort=",
    "-DproxyHost=",
    "-DproxyPort=",
    "-Djava.net.preferIPv4Stack=",
    "-Doauth.",
    "-Dorg.apache.kafka.allowed.login.modules=",
    "-Dorg.apache.kafka.disallowed.login.modules=",
    "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=",
    "-Dzookeeper.client.secure=",
    "-Dzookeeper.ssl.",
    "-Djava.security.auth.login.config=",
    "-Djava.security.krb5.conf=",
    "-Dzookeeper.sasl.client",
    "-Dzookeeper.server.principal=",
    "-Dzookeeper.server.realm=",
];

/// A note for each variable that is set to options without a meaning here. `of_jaas` are the properties that the JAAS
/// file names.
pub fn ignored_option_notes(
    variables: impl IntoIterator<Item = (&'static str, String)>,
    of_jaas: &[String],
) -> Vec<String> {
    let mut notes = Vec::new();
    for (name, options) in variables {
        // docker --env-file leaves quotes around a value
        let options = options.split_whitespace();
        let options = options.map(|option| option.trim_matches(['"', '\'']));
        let is_applied = |option: &str| {
            APPLIED.iter().any(|begin| option.starts_with(begin))
                || of_jaas.iter().any(|name| java_options::property(option, name).is_some())
                || Agent::parse(option).is_some()
        };
        let is_ignored = |option: &&str| !option.is_empty() && !is_applied(option);
        let options: Vec<&str> = options.filter(is_ignored).collect();
        if options.is_empty() {
            continue;
        }

        let shown = match name {
            "JMX_PORT" => options.join(" "),
            _ => java_options::without_values(options.iter().copied()),
        };
        let mut note =
            format!("{name}: options for a JVM have no meaning here and are ignored: {shown}");
        for (begin, instead) in INSTEAD {
            let mut names = options.iter().chain([&name]);
            if names.any(|name| name.starts_with(begin)) && !note.contains(instead) {
                note.push_str("; ");
                note.push_str(instead);
            }
        }
        notes.push(note);
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_variable_gets_one_note_with_what_to_do_instead() {
        let agent = "-javaagent:/opt/jmx_prometheus_javaagent.jar=7071:/opt/kafka.yml";
        let variables = [
            ("KAFKA_HEAP_OPTS", " \"-Xmx1G  -Xms1G\" ".to_owned()),
            (
                "KAFKA_OPTS",
                format!(
                    "{agent} -Djava.security.auth.login.config=/j -Dpin=1 -Dhttps.proxyHost=p -Djute.maxbuffer=4194304"
                ),
            ),
            ("KAFKA_JMX_OPTS", String::new()),
            ("JMX_PORT", "9999".to_owned()),
        ];
        let notes = ignored_option_notes(variables, &["pin".to_owned()]);
        assert_eq!(notes.len(), 3);
        assert!(notes[0].ends_with("are ignored: -Xmx1G -Xms1G"), "{notes:?}");
        assert!(!notes[1].contains("javaagent") && notes[1].contains("64 MB"));
        assert!(!notes[1].contains("login.config"), "that one applies");
        assert!(notes[2].starts_with("JMX_PORT: ") && notes[2].contains("metrics.http.port"));
    }
}
