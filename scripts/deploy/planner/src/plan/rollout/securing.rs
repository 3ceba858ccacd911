//! Orders the steps of `--secure` and `--remove-client`.

use super::Rollout;
use crate::facts::SERVICES;
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::plan::security::{REVOCATIONS_KEY, STAGES, Stage, Trust, principal};
use crate::plan::{Keys, Step};

impl Rollout<'_> {
    /// Each phase works with the one before. The restarts end the connections that former certificates have opened.
    pub(super) fn rotate_authority(&mut self) {
        let drops = self.layout.options.drops_authority;
        let phases = [
            (
                Keys::Trust,
                "Trusting the new authority too",
                self.layout.least_trust() == Trust::Missing,
            ),
            (Keys::Certificate, "Using the new certificates", drops),
            (Keys::All, "Trusting only the new authority", drops),
        ];

        for (keys, heading, _) in phases.into_iter().filter(|(.., is_due)| *is_due) {
            self.begin(heading);
            for n in self.present() {
                self.settle();
                self.wait_for_repairs(n);
                self.push(n, Step::CopyKeys(keys));
                self.restart(n, SERVICES.to_vec());
            }
        }
    }

    pub(super) fn close_folders(&mut self) {
        if !self.layout.options.knows_safe_defaults {
            return;
        }

        self.begin("Closing the data folders");
        for n in self.layout.remaining() {
            self.push(n, Step::CloseFolders);
        }
    }

    pub(super) fn move_to_tls(&mut self) {
        let layout = self.layout;
        for (stage, title) in STAGES.into_iter().filter(|(stage, _)| *stage > layout.first_stage())
        {
            if stage == Stage::Closed && !layout.options.closes_plaintext {
                self.heading = None;
                self.settle();
                self.push(0, Step::CheckClients);
            }
            let heading = format!("TLS, stage {} of 3: {title}", stage as u8);
            self.roll(&heading, |n, service, settings| layout.secure(n, service, stage, settings));
        }
    }

    /// A cluster that an earlier release has secured has passed the last stage without this key.
    pub(super) fn protect_znodes(&mut self) {
        let layout = self.layout;
        self.roll("Protecting Kafka's znodes", |_, service, settings| {
            if service == ZooKeeper {
                layout.protect_znodes(settings);
            }
        });
    }

    pub(super) fn remove_client(&mut self, client: &str) {
        self.begin(&format!("Removing the client {client}"));
        self.push(0, Step::RemoveAcls(principal(client)));
        // Only a new connection is checked against the list.
        self.present().into_iter().for_each(|n| self.server(n, Kafka).is_stale = true);
        self.roll_brokers("Closing its connections", |settings| {
            settings.set(REVOCATIONS_KEY, Kafka.tls_file("revoked.pem"))
        });
    }
}
