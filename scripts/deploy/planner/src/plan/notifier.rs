//! Plans `--notify`. Later runs give the address to new cards and new machines, and take it from those that leave.

use super::Step;
use super::layout::Layout;
use crate::facts::{Goal, Part};
use crate::notify::NotifierConfig;
use crate::notify::request::Webhook;

const OFF: &str = "off";

impl<'a> Layout<'a> {
    fn wanted_address(&self) -> Option<&'a str> {
        let mut staying = self.machines.iter().filter(|machine| machine.part == Part::Stays);
        match self.options.notified_address.as_deref() {
            _ if self.options.goal != Goal::Run => None,
            Some(OFF) => None,
            Some(address) => Some(address),
            None => staying.find_map(|one| Some(one.facts.notifier.as_ref()?.address.as_str())),
        }
    }

    pub(super) fn check_notifier(&mut self) {
        let Some(address) = self.wanted_address() else { return };
        if Webhook::parse(address).is_none() {
            let problem = "--notify needs \"off\", or an address such as https://ntfy.sh/TOPIC";
            self.problems.push(problem.into());
        }

        for n in self.remaining() {
            if !self.machines[n].facts.has_curl {
                self.refuse(n, "notifications need curl. Run there: sudo apt install curl");
            }
        }
    }

    /// A notifier stops before its servers do, and starts when the cluster serves.
    pub(super) fn add_notifiers(&self, steps: &mut Vec<(usize, Step)>) {
        if self.options.goal == Goal::Backup {
            return;
        }

        let wanted = |n| {
            Some(NotifierConfig {
                address: self.wanted_address()?.to_owned(),
                machine: self.name(n).to_owned(),
                brokers: self.remaining().into_iter().filter_map(|m| self.broker_ids[m]).collect(),
            })
        };

        // A wrong address must not replace one that works.
        let is_asked = self.options.notified_address.is_some();
        if is_asked {
            for n in self.remaining() {
                steps.extend(wanted(n).map(|config| (n, Step::SendTestMessage(config))));
            }
        }

        for n in self.reachable() {
            let machine = &self.machines[n];
            let present = machine.facts.notifier.as_ref();
            match wanted(n) {
                Some(config) if machine.part != Part::Leaves => {
                    let is_outdated = machine.offered.is_some() || present != Some(&config);
                    if is_asked || is_outdated {
                        steps.push((n, Step::InstallNotifier(config)));
                    }
                }
                _ if present.is_some() => steps.insert(0, (n, Step::RemoveNotifier)),
                _ => {}
            }
        }
    }
}
