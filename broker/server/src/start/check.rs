//! `--check`: the result of a start with a file. Opens no port and writes nothing.

use std::path::Path;

use broker_common::config::{KafkaConfig, keys, strip_listener_prefix};
use broker_common::zk::protection::{certificate_warnings, client_config};
use broker_net::check_protection;
use proto::escape;
use proto_runtime::logging::{LogConfig, without_hidden};
use proto_status::check::{Problem, ProblemKind, Report};

use super::{config_file, stored, warnings};
use crate::addresses::find_unknown_names;

/// Returns the report, and the lines that people get if it has no error.
pub fn check(file: &Path, overrides: &[String]) -> (Report, Vec<String>) {
    let mut report = Report::default();
    let levels = LogConfig::read(&file.with_file_name("logging.yaml"));
    report.errors.extend(levels.err().map(|why| ProblemKind::File.on_machine(why)));
    let checked = config_file::read(file, overrides).and_then(|config| {
        report.warnings = warnings(&config).concat();
        let unknown = find_unknown_names(&config).into_iter();
        report.warnings.extend(unknown.map(|line| ProblemKind::Advertised.on_machine(line)));
        report.values = config.settings.effective_values();
        let users = check_security(&config, &mut report.warnings);
        let hide = |text: &str| config.settings.hide_secrets(text);
        for warning in &mut report.warnings {
            warning.message = hide(&warning.message);
        }

        let warnings = report.warnings.iter().map(|warning| format!("warning: {warning}"));
        let verdict = format!("{}: right, for a broker.", file.display());
        let rest = report.values.iter().map(ToString::to_string).chain(users?).chain([verdict]);
        let lines = warnings.chain(rest.map(|line| hide(&line)));
        Ok(lines.map(|line| escape::line(&line).into_owned()).collect())
    });

    let lines = checked.unwrap_or_else(|error| {
        let message = without_hidden(&error.message).into_owned();
        report.errors.push(Problem { message, ..error });
        Vec::new()
    });
    (report, lines)
}

/// Reads key stores and logins, and returns the lines about certificates and users.
fn check_security(
    config: &KafkaConfig,
    warnings: &mut Vec<Problem>,
) -> Result<Vec<String>, Problem> {
    let kind = ProblemKind::Security;
    if let Some(node) = &config.node {
        let checked = broker_common::node::voter_config::check_with_files(config, node);
        checked.map_err(|why| kind.in_scope(why.scope(), why))?;
    }

    let protection = check_protection(config).map_err(|why| stored::explain_check(config, why))?;
    config.check_java_restrictions().map_err(|why| kind.on_machine(why))?;
    let zookeeper = client_config(config).map_err(|why| kind.on_machine(why))?;
    warnings.extend(certificate_warnings(&zookeeper).iter().map(|line| kind.on_machine(line)));
    warnings.extend(protection.warnings);
    Ok(protection.users)
}

pub fn is_known_key(key: &str) -> bool {
    let key = strip_listener_prefix(key).unwrap_or(key);
    keys::broker_key(key).is_some() || keys::unbuilt_reason(key).is_some()
}
