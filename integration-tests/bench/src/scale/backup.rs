//! The jobs of `kafka-backup.sh`. Apache has no such tool.

#![allow(clippy::disallowed_methods, reason = "runs a tool")]

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::jobs;
use super::meter::{Deadline, Meter};
use super::site::Site;
use super::topics::await_service;

pub(super) fn back_up_and_restore(meter: &mut Meter, site: &mut Site) -> Result<()> {
    if meter.program.is_java() {
        return Ok(());
    }

    let tools = meter.plan.binaries_of(meter.program).join("kafka-tools");
    let backup = site.dir().join("backup");
    let log = site.dir().join("tool.log");

    meter.measure(jobs::BACKUP, |deadline| {
        let mut tool = Command::new(&tools);
        tool.args(["kafka-backup", "--bootstrap-server", &site.addr(1)?.to_string()]);
        tool.arg("--to").arg(&backup);
        run_tool(tool, &log, deadline)
    })?;

    let ids = site.kill_all()?;
    for &id in &ids {
        site.wipe(id)?;
    }

    meter.measure(jobs::RESTORE, |deadline| {
        for &id in &ids {
            let mut tool = Command::new(&tools);
            tool.args(["kafka-backup", "--execute", "--broker-id", &id.to_string()]);
            tool.arg("--from").arg(&backup).arg("--restore-logs").arg(site.logs(id));
            run_tool(tool, &log, deadline)?;
        }

        site.start(&ids, deadline)?;
        await_service(site, deadline)
    })
}

fn run_tool(mut tool: Command, log: &Path, deadline: Deadline) -> Result<()> {
    let output = File::create(log)?;
    let mut child = tool.stdout(output.try_clone()?).stderr(output).spawn()?;

    let status = deadline.retry(|| child.try_wait()?.context("the tool has not ended"));
    if status.is_err() {
        child.kill()?;
        child.wait()?;
    }

    ensure!(status?.success(), "{tool:?}: {}", fs::read_to_string(log)?);
    Ok(())
}
