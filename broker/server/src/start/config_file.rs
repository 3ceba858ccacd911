//! Reads `server.properties` for a start or a check.
#![allow(clippy::disallowed_methods, reason = "reads the configuration")]

use std::path::Path;

use broker_common::config::{ConfigError, KafkaConfig, Settings};
use proto::java::properties::Properties;
use proto_runtime::process::folders::is_tmpfs;
use proto_security::secrets;
use proto_status::check::{Problem, ProblemKind};
use proto_status::tool::sample;

use crate::start_error::{StartError, to_start_error};

/// Reads and checks the file; the error names the line to change.
pub fn read_config(file: &Path, overrides: &[String]) -> Result<KafkaConfig, StartError> {
    read(file, overrides).map_err(to_start_error)
}

pub(super) fn read(file: &Path, overrides: &[String]) -> Result<KafkaConfig, Problem> {
    let name = file.display().to_string();
    let text = std::fs::read(file)
        .map_err(|e| ProblemKind::File.on_machine(format!("{name} cannot be read: {e}")))?;
    let properties = Properties::parse(&name, &text).map_err(|e| ProblemKind::File.in_file(e))?;
    let properties = sample::resolve(properties, overrides);
    secrets::hide_in_logs(secrets::harmless_values(&properties));
    let settings = Settings::new(properties, overrides)?.expand_variables()?;
    let settings =
        settings.with_zookeeper_properties().map_err(|e| ProblemKind::Setting.on_machine(e))?;
    Ok(skip_syncs_in_memory(KafkaConfig::new(settings)?)?)
}

/// No sync lets a folder in memory survive a power cut, and a journal would only take more of that memory.
fn skip_syncs_in_memory(config: KafkaConfig) -> Result<KafkaConfig, ConfigError> {
    const KEY: &str = "log.flush.before.ack";

    let is_in_memory = config.log_dirs.iter().all(|dir| is_tmpfs(Path::new(dir)));
    if config.settings.is_set(KEY) || !is_in_memory {
        return Ok(config);
    }
    KafkaConfig::new(config.settings.with_machine_default(KEY, "false"))
}
