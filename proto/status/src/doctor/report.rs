//! Findings as the doctor prints them: for people, and as JSON.

use std::fmt::Write as _;

use proto::escape;
use serde_json::{Value, json};

use super::facts::{ConfigFile, Machine};
use crate::findings::{Finding, Level};

impl Finding {
    #[must_use]
    pub fn on_machine(self, machine: &Machine) -> Self {
        self.about(&machine.name)
    }

    #[must_use]
    pub fn at_key(mut self, machine: &Machine, file: &ConfigFile, key: &str) -> Self {
        self.file = Some(file.path.clone());
        self.line = file.line(key).filter(|line| *line > 0);
        self.on_machine(machine)
    }

    /// Two lines: what is wrong and where, and the command.
    pub fn text(&self) -> String {
        let mut text = format!("{:8}", self.level.name());
        if !self.about.is_empty() {
            let _ = write!(text, "{}: ", self.about);
        }
        if let Some(file) = &self.file {
            text.push_str(file);
            if let Some(line) = self.line {
                let _ = write!(text, ", line {line}");
            }
            text.push_str(": ");
        }
        let id = self.rule.doctor_id().unwrap_or_default();
        let _ = write!(text, "{} [{id}]", self.sentence);
        let (text, command) = (escape::line(&text), escape::line(&self.command));
        format!("{text}\n        {command}")
    }
}

pub(super) fn to_json(findings: &[Finding]) -> Value {
    let each = findings.iter().map(|finding| {
        json!({
            "id": finding.rule.doctor_id(),
            "level": finding.level.name(),
            "machine": Some(&finding.about).filter(|name| !name.is_empty()),
            "file": finding.file,
            "line": finding.line,
            "sentence": finding.sentence,
            "command": finding.command,
        })
    });
    each.collect()
}

pub(super) fn print(findings: &[Finding], as_json: bool) {
    if as_json {
        let report = json!({ "version": 1, "findings": to_json(findings) });
        println!("{}", escape::json(&report.to_string()));
        return;
    }
    for finding in findings {
        println!("{}", finding.text());
    }
    let count = |level| findings.iter().filter(|one| one.level == level).count();
    match findings.len() {
        0 => println!("Nothing found."),
        _ => println!(
            "{} errors, {} warnings",
            count(Level::Error),
            count(Level::Warning)
        ),
    }
}
