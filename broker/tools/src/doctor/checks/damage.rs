//! Reports the damaged ranges of each log directory, its repairs, and the date of its last scrub.

use proto_runtime::process::clock::now_ms;
use proto_status::doctor::facts::Facts;
use proto_status::findings::Finding;
use proto_status::findings::damage::describe_dir;

pub(super) fn check_damage(facts: &Facts) -> Vec<Finding> {
    let servers = facts.broker_address();
    let mut findings = Vec::new();
    for dir in facts.kafka().into_iter().flat_map(|kafka| &kafka.log_dirs) {
        let Some(status) = &dir.scrub else {
            continue;
        };
        findings.extend(status.findings(dir.broker, &dir.path, servers, now_ms()));

        if let Some(mut note) = status.report.note(&describe_dir(dir.broker, &dir.path), now_ms()) {
            note.command = format!(
                "to check again now: kafka-log-dirs.sh --bootstrap-server {servers} --scrub"
            );
            findings.push(note);
        }
    }

    findings
}
