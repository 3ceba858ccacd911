//! Reads `server.properties` for a start or a check.
#![allow(clippy::disallowed_methods, reason = "reads the configuration")]

use std::path::Path;

use broker_common::config::{KafkaConfig, Settings};
use proto::java::properties::Properties;
use proto_security::secrets;

use crate::start_error::{StartError, to_start_error};

/// Reads and checks the file; the error names the line to change.
pub fn read_config(file: &Path, overrides: &[String]) -> Result<KafkaConfig, StartError> {
    let name = file.display().to_string();
    let text =
        std::fs::read(file).map_err(|e| StartError(format!("{name} cannot be read: {e}")))?;
    let properties = Properties::parse(&name, &text).map_err(to_start_error)?;
    secrets::hide_in_logs(secrets::harmless_values(&properties));
    let settings = Settings::new(properties, overrides).map_err(to_start_error)?;
    let settings = settings.expand_variables().map_err(to_start_error)?;
    let settings = settings.with_zookeeper_properties().map_err(to_start_error)?;
    KafkaConfig::new(settings).map_err(to_start_error)
}
