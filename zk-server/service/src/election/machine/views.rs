//! Voters, weights and quorums of the active configuration, and of a proposed one.

use std::collections::BTreeSet;

use proto::quorum::Notification;

use super::Election;
use crate::ids::{ServerId, Zxid};
use crate::mutants::{self, Mutant};
use crate::quorum::View;

impl Election {
    pub(super) fn is_candidate(&self) -> bool {
        self.can_lead && self.view.is_voter(self.me)
    }

    pub(super) fn voters(&self) -> BTreeSet<ServerId> {
        let mut voters = self.view.voters().clone();
        voters.extend(self.next.iter().flat_map(View::voters));
        voters
    }

    pub(super) fn is_voter(&self, id: ServerId) -> bool {
        self.view.is_voter(id) || self.next.as_ref().is_some_and(|next| next.is_voter(id))
    }

    /// Whether an oracle decides which of the two servers continues when they are separated.
    pub(super) fn has_oracle(&self) -> bool {
        self.oracle.is_some() && self.next.is_none() && self.view.voters().len() == 2
    }

    /// A newer configuration that is proposed.
    fn proposed_view(&self) -> Option<&View> {
        let next = self.next.as_ref();
        next.filter(|next| next.version() > self.view.version())
    }

    /// A quorum of the active configuration, and of a newer one that is proposed.
    pub(super) fn is_quorum(&self, ids: &BTreeSet<ServerId>) -> bool {
        let next = self.proposed_view();
        self.view.is_quorum(ids) && next.is_none_or(|next| next.is_quorum(ids))
    }

    /// Weight of a server, which lets it lead if one of the configurations gives it any: both need a quorum, and its
    /// history may be the longest. (In Java a server that is to get its first weight waits for others to vote for it,
    /// and they for it, for ever.)
    pub(super) fn weight(&self, id: ServerId) -> i64 {
        let proposed = self.proposed_view().map_or(0, |next| next.weight(id));
        self.view.weight(id).max(proposed)
    }

    pub(super) fn newer_view(&self, from: ServerId, notification: &Notification) -> Option<View> {
        let text = &notification.config;
        if !self.settings.reconfig || self.looking.is_none() || text.is_empty() {
            return None;
        }
        if text == self.view.text() {
            return None;
        }
        let source = format!("notification of server {from}");
        let view = View::parse(&source, text, self.settings.multi_address).ok()?;
        let is_newer = view.version() > self.view.version() && !self.is_replaced(&view);
        is_newer.then(|| view.with_hosts_of(&self.view))
    }

    /// Whether this server's history has replaced a configuration, although its list has no version that shows this.
    ///
    /// A removed server joins again with such a list. If it adopted the configuration of a member that has missed the removal,
    /// the two would be a quorum of that configuration, next to the real one.
    fn is_replaced(&self, view: &View) -> bool {
        if mutants::is_active(Mutant::AdoptReplacedConfig) {
            return false;
        }
        self.view.version() == Zxid(0) && view.version() < self.logged_version
    }
}
