//! Orders the steps of the two commands that remove the package.

use super::Rollout;
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Runs, SERVICES, Service};
use crate::plan::Step;
use crate::plan::security::add_lines_for_apache;

impl Rollout<'_> {
    pub(super) fn go_back(&mut self) {
        self.begin("Going back to Apache's servers, one machine at a time");
        let is_complete = |n: &usize| SERVICES.iter().all(|service| self.runs(*n, *service));
        let (complete, stopped): (Vec<usize>, Vec<usize>) =
            self.present().into_iter().partition(is_complete);

        // Stopped servers start first, with the programs that their machine has.
        for service in SERVICES {
            for &n in &stopped {
                self.machines[n].offered = None;
                match self.machines[n].installed {
                    Some(_) => self.start(n, service),
                    None => self.start_apache(n, service),
                }
            }
            self.wait_for_quorum(&self.present());
        }

        for n in stopped
            .into_iter()
            .chain(complete)
            .filter(|n| self.layout.machines[*n].installed.is_some())
        {
            let edit = self.edit(n, |_, settings| {
                if settings.get("secureClientPort").is_some() {
                    add_lines_for_apache(settings);
                }
            });
            self.configure(n, edit);
            self.settle();
            [Kafka, ZooKeeper].into_iter().for_each(|service| self.stop(n, service));
            self.push(n, Step::Uninstall);
            self.start_apache(n, ZooKeeper);
            self.wait_for_quorum(&[n]);
            self.start_apache(n, Kafka);
        }
        self.settle();
    }

    fn start_apache(&mut self, n: usize, service: Service) {
        let server = self.server(n, service);
        if let (None, Some(way)) = (server.runs, server.way_back.clone()) {
            server.runs = Some(Runs::Apache);
            self.push(n, Step::StartApache(service, way));
        }
    }

    pub(super) fn uninstall(&mut self) {
        let installed = self.layout.select(|n| self.machines[n].installed.is_some());
        self.begin("Removing the package");
        // A broker needs ZooKeeper for a clean shutdown.
        for service in [Kafka, ZooKeeper] {
            installed.iter().for_each(|n| self.stop(*n, service));
        }
        installed.iter().for_each(|n| self.push(*n, Step::Uninstall));
    }
}
