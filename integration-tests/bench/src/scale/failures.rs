//! Jobs in which brokers stop, die and return.

#![allow(clippy::disallowed_methods, reason = "removes files of stopped brokers")]

use std::fs;

use anyhow::Result;
use proto::kafka::messages::elect_leaders::ElectLeadersRequest;

use super::jobs::{self, Job};
use super::meter::{Deadline, Meter};
use super::site::{Site, check_codes};
use super::topics::{await_partitions, await_service};

pub(super) fn stop_two_brokers(meter: &mut Meter, site: &mut Site) -> Result<()> {
    let ids = ids_without_controller(site)?;
    for (job, &id) in [jobs::SHUTDOWN, jobs::LAST_IN_SYNC].into_iter().zip(&ids) {
        meter.measure(job, |deadline| {
            site.stop(id, deadline)?;
            await_service(site, deadline)
        })?;
    }

    measure_start(meter, jobs::RESTART, site, &ids)?;
    meter.measure(jobs::ELECT, |deadline| elect_preferred_leaders(site, deadline))
}

pub(super) fn replace_broker(meter: &mut Meter, site: &mut Site) -> Result<()> {
    let id = ids_without_controller(site)?[0];
    measure_kill(meter, jobs::KILL_LEADER, site, id)?;

    site.wipe(id)?;
    measure_start(meter, jobs::WIPED, site, &[id])
}

pub(super) fn kill_controller(meter: &mut Meter, site: &mut Site) -> Result<()> {
    let id = site.controller_id()?;
    measure_kill(meter, jobs::KILL_CONTROLLER, site, id)?;
    measure_start(meter, jobs::RECOVER, site, &[id])
}

pub(super) fn cut_power(meter: &mut Meter, site: &mut Site) -> Result<()> {
    let ids = site.kill_all()?;

    // Without this file our broker assumes that the machine has restarted. Apache's treats every kill like that.
    if !meter.program.is_java() {
        for &id in &ids {
            fs::remove_file(site.logs(id).join(".boot-id"))?;
        }
    }
    measure_start(meter, jobs::POWER_CUT, site, &ids)
}

fn ids_without_controller(site: &Site) -> Result<Vec<i32>> {
    let controller = site.controller_id()?;
    Ok(site.running_ids().into_iter().filter(|&id| id != controller).collect())
}

fn measure_kill(meter: &mut Meter, job: Job, site: &mut Site, id: i32) -> Result<()> {
    meter.measure(job, |deadline| {
        site.kill(&[id])?;
        await_service(site, deadline)
    })?;
    site.unregister(id)
}

fn measure_start(meter: &mut Meter, job: Job, site: &mut Site, ids: &[i32]) -> Result<()> {
    meter.measure(job, |deadline| {
        site.start(ids, deadline)?;
        await_service(site, deadline)
    })
}

fn elect_preferred_leaders(site: &Site, deadline: Deadline) -> Result<()> {
    let request = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
    check_codes(1, [site.connect_controller(deadline)?.call(1, &request)?.error_code])?;

    await_partitions(site, &site.topics, deadline, |partition| {
        partition.replica_nodes.first() == Some(&partition.leader_id)
    })?;
    await_service(site, deadline)
}
