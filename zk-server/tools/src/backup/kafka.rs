//! The znodes of Kafka clusters in a restore: those that only the brokers may write, and the notifications without which the
//! brokers do not read a changed znode (Java: `kafka.zk.ZkData`).
//!
//! A cluster may be below any chroot, and the restored subtree may be above or below that.

use std::collections::HashMap;

use bytes::Bytes;
use proto::zk::ErrorCode;
use proto::zk::acl::perms;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};
use serde_json::{Value, json};

use crate::backup::files::{Past, Znode};

/// Cause for which a znode that differs is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    Running,
    Ahead,
    Request,
    UnknownTopic,
    OtherTopic,
}

impl Reason {
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Running => "it belongs to the running brokers",
            Self::Ahead => "the logs of Kafka's brokers depend on its present data",
            Self::Request => "Kafka's controller would carry out this old request again",
            Self::UnknownTopic => "the running brokers do not have this topic",
            Self::OtherTopic => "the topic has been deleted and created again since",
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Notification {
    pub(super) folder: String,
    /// name of the sequential znode without its number
    name: &'static str,
    data: String,
}

#[derive(Debug)]
pub(super) enum Verdict {
    Restore,
    RestoreWithoutCounter,
    RestoreAndNotify(Notification),
    /// without a reason, if the operator loses nothing by that
    LeaveOut(Option<Reason>),
}

/// State that the brokers keep in a znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    ControllerEpoch,
    ProducerIds,
    Assignment,
    Leadership,
    /// the number that a broker of ours has also written to its log directories
    Run,
    Other,
}

impl State {
    /// Returns the number that must never decrease, or `None` for data that the brokers cannot read.
    fn generation(self, data: &[u8]) -> Option<i64> {
        let json: Value = serde_json::from_slice(data).ok()?;
        match self {
            Self::ControllerEpoch => json.as_i64(),
            Self::ProducerIds => json["block_end"].as_str()?.parse().ok(),
            Self::Leadership => json["leader_epoch"].as_i64(),
            Self::Run => json["run"].as_i64(),
            // A broker deletes the replicas that an older assignment does not give it.
            Self::Assignment => json["partitions"].is_object().then_some(0),
            Self::Other => None,
        }
    }
}

/// Meaning of a znode to a Kafka cluster.
#[derive(Debug, PartialEq, Eq)]
enum Role<'a> {
    Owned(State),
    /// an order for the controller
    Request,
    /// the parent of events for the controller, which does not compare their numbers
    EventFolder,
    /// a notification or an event
    Message,
    /// read by the brokers after a notification
    Setting {
        notification: Notification,
        topic: Option<&'a str>,
    },
}

/// Returns the role that the znode with the path `chroot/names` has, if `chroot` has a cluster.
fn find_role<'a>(chroot: &str, names: &[&'a str]) -> Option<Role<'a>> {
    let setting = |folder: &str, name, data, topic| Role::Setting {
        notification: Notification { folder: format!("{chroot}/{folder}"), name, data },
        topic,
    };
    let config = |topic| {
        let data = json!({ "version": 2, "entity_path": names[1..].join("/") });
        setting("config/changes", "config_change_", data.to_string(), topic)
    };

    Some(match *names {
        ["controller_epoch"] => Role::Owned(State::ControllerEpoch),
        ["latest_producer_id_block"] => Role::Owned(State::ProducerIds),
        ["brokers", "log_dirs", _] => Role::Owned(State::Run),
        ["brokers", "topics", _] => Role::Owned(State::Assignment),
        ["brokers", "topics", _, "partitions", _, "state"] => Role::Owned(State::Leadership),
        ["brokers", "topics", _, _, ..]
        | ["brokers", "seqid"]
        | ["cluster", "id"]
        | ["controller" | "feature" | "migration"] => Role::Owned(State::Other),
        ["admin", "delete_topics", _]
        | ["admin", "reassign_partitions" | "preferred_replica_election"] => Role::Request,
        ["isr_change_notification" | "log_dir_event_notification"]
        | ["brokers", "ids"]
        | ["admin", "delete_topics"] => Role::EventFolder,
        ["isr_change_notification" | "log_dir_event_notification", _]
        | ["kafka-acl-changes" | "kafka-acl-extended-changes", _]
        | ["config", "changes", _]
        | ["delegation_token", "token_changes", _] => Role::Message,
        ["config", "topics", topic] => config(Some(topic)),
        ["config", "clients" | "users" | "brokers" | "ips" | "groups" | "client-metrics", _]
        | ["config", "users", _, "clients", _] => config(None),
        ["kafka-acl", kind, _, ..] => {
            let data = format!("{}:{}", constant_name(kind), names[2..].join("/"));
            setting("kafka-acl-changes", "acl_changes_", data, None)
        }
        ["kafka-acl-extended", "prefixed", kind, _, ..] => {
            let data = json!({
                "version": 1,
                "resourceType": constant_name(kind),
                "name": names[3..].join("/"),
                "patternType": "PREFIXED",
            });
            setting("kafka-acl-extended-changes", "acl_changes_", data.to_string(), None)
        }
        ["delegation_token", "tokens", id] => {
            setting("delegation_token/token_changes", "token_change_", id.to_owned(), None)
        }
        _ => return None,
    })
}

/// Returns the id in a topic's assignment. Kafka writes one since 2.8.
fn topic_id(assignment: &[u8]) -> Option<String> {
    let json: Value = serde_json::from_slice(assignment).ok()?;
    json["topic_id"].as_str().map(str::to_owned)
}

/// Turns `TransactionalId` into `TRANSACTIONAL_ID`.
fn constant_name(resource_type: &str) -> String {
    let mut name = String::new();
    for letter in resource_type.chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Presence {
    /// in the past, and not in the ensemble
    Lost,
    Stopped,
    Running,
}

/// Finds the clusters of an ensemble, and remembers them.
pub(super) struct Clusters<'a> {
    zk: &'a ZkClient,
    past: &'a Past,
    by_chroot: HashMap<String, Option<Presence>>,
    /// ACLs for notifications, by their folder. `None` for a missing folder.
    acls: HashMap<String, Option<Vec<OwnedAcl>>>,
}

impl<'a> Clusters<'a> {
    pub(super) fn new(zk: &'a ZkClient, past: &'a Past) -> Self {
        Self { zk, past, by_chroot: HashMap::new(), acls: HashMap::new() }
    }

    async fn presence(&mut self, chroot: &str) -> Result<Option<Presence>, Error> {
        if let Some(known) = self.by_chroot.get(chroot) {
            return Ok(*known);
        }

        let marks = ["brokers/ids", "controller_epoch"].map(|name| format!("{chroot}/{name}"));
        let ids = self.zk.exists(&marks[0], false).await?;
        let is_present = ids.is_some() || self.zk.exists(&marks[1], false).await?.is_some();
        let mut presence = None;
        if is_present || marks.iter().any(|path| self.past.get(path).is_some()) {
            let controller = self.zk.exists(&format!("{chroot}/controller"), false).await?;
            let is_running = controller.is_some() || ids.is_some_and(|ids| ids.num_children > 0);
            presence = Some(if is_running {
                Presence::Running
            } else if is_present {
                Presence::Stopped
            } else {
                Presence::Lost
            });
        }

        self.by_chroot.insert(chroot.to_owned(), presence);
        Ok(presence)
    }

    /// Returns the chroot, the presence and the role, if the znode has a role in a cluster.
    async fn locate<'p>(
        &mut self,
        path: &'p str,
    ) -> Result<Option<(&'p str, Presence, Role<'p>)>, Error> {
        let names: Vec<&str> = path.split('/').skip(1).collect();
        for (depth, (end, _)) in path.match_indices('/').enumerate() {
            let chroot = &path[..end];
            let Some(role) = find_role(chroot, &names[depth..]) else {
                continue;
            };
            if let Some(presence) = self.presence(chroot).await? {
                return Ok(Some((chroot, presence, role)));
            }
        }
        Ok(None)
    }

    /// Whether all data at and below `root` belongs to the brokers.
    pub(super) async fn is_owned_subtree(&mut self, root: &str) -> Result<bool, Error> {
        let above = root.strip_suffix("/brokers/topics");
        if let Some(chroot) = above.or(root.strip_suffix("/brokers")) {
            return Ok(self.presence(chroot).await?.is_some());
        }
        Ok(matches!(self.locate(root).await?, Some((_, _, Role::Owned(_)))))
    }

    /// Decides on a znode of the past. `exists` says whether the ensemble has it.
    pub(super) async fn judge(
        &mut self,
        path: &str,
        node: &Znode<'_>,
        exists: bool,
    ) -> Result<Verdict, Error> {
        let Some((chroot, presence, role)) = self.locate(path).await? else {
            return Ok(Verdict::Restore);
        };

        let is_running = presence == Presence::Running;
        if presence == Presence::Stopped && self.is_of_other_topic(chroot, path, exists).await? {
            let is_same = exists && {
                let live = self.zk.get_data(path, false).await?.0.unwrap_or_default();
                live == node.data.unwrap_or_default()
            };
            return Ok(Verdict::LeaveOut((!is_same).then_some(Reason::OtherTopic)));
        }

        Ok(match role {
            Role::Request => Verdict::LeaveOut((!exists).then_some(Reason::Request)),
            Role::EventFolder => Verdict::RestoreWithoutCounter,
            _ if presence == Presence::Lost => Verdict::Restore,
            Role::Message => Verdict::LeaveOut(None),
            Role::Owned(_) if !exists && is_running => Verdict::LeaveOut(Some(Reason::Running)),
            Role::Owned(_) if !exists => Verdict::Restore,
            Role::Owned(state) => {
                let live = self.zk.get_data(path, false).await?.0.unwrap_or_default();
                let former = node.data.unwrap_or_default();
                let generation = state.generation(&live);
                let is_ahead = generation.is_some() && generation >= state.generation(former);
                let differs = live != former;
                if is_running {
                    Verdict::LeaveOut(differs.then_some(Reason::Running))
                } else if differs && is_ahead {
                    Verdict::LeaveOut(Some(Reason::Ahead))
                } else {
                    Verdict::Restore
                }
            }
            Role::Setting { notification, topic } => {
                // A deleted topic does not get its configuration back while the brokers run.
                let topic_to_check = if is_running && !exists { topic } else { None };
                if let Some(topic) = topic_to_check {
                    let assignment = format!("{chroot}/brokers/topics/{topic}");
                    if self.zk.exists(&assignment, false).await?.is_none() {
                        return Ok(Verdict::LeaveOut(Some(Reason::UnknownTopic)));
                    }
                }

                // Stopped brokers read all settings at their start. One that is only disconnected reads the notification.
                if is_running || self.folder_acl(&notification.folder).await?.is_some() {
                    Verdict::RestoreAndNotify(notification)
                } else {
                    Verdict::Restore
                }
            }
        })
    }

    /// Whether `path` is at or below a topic's znode that belongs to a later topic of the same name by now.
    async fn is_of_other_topic(
        &self,
        chroot: &str,
        path: &str,
        exists: bool,
    ) -> Result<bool, Error> {
        let folder = format!("{chroot}/brokers/topics/");
        let Some(name) = path.strip_prefix(&folder).and_then(|it| it.split('/').next()) else {
            return Ok(false);
        };

        let topic = format!("{folder}{name}");
        let Some(former) = self.past.get(&topic) else {
            return Ok(false);
        };

        let (live, stat) = match self.zk.get_data(&topic, false).await {
            Err(error) if error.code() == Some(ErrorCode::NoNode) => return Ok(false),
            found => found?,
        };
        let live = live.unwrap_or_default();
        let data = former.data.unwrap_or_default();
        Ok(match (topic_id(&live), topic_id(data)) {
            (Some(live), Some(former)) => live != former,
            _ if State::Assignment.generation(&live).is_none() => false,
            // An interrupted restore leaves the same assignment with another czxid, and children that are still missing.
            _ => stat.czxid != former.stat.czxid && (exists || live != data),
        })
    }

    /// Returns the creation of a notification, or `None` if its folder is missing.
    pub(super) async fn prepare(
        &mut self,
        notification: &Notification,
    ) -> Result<Option<Op>, Error> {
        let Notification { folder, name, data } = notification;
        Ok(self.folder_acl(folder).await?.map(|acl| Op::Create {
            path: format!("{folder}/{name}"),
            data: Some(Bytes::copy_from_slice(data.as_bytes())),
            acl,
            mode: CreateMode::PersistentSequential,
            ttl: 0,
        }))
    }

    /// Returns the ACL for the notifications in a folder, which is that of the folder.
    async fn folder_acl(&mut self, folder: &str) -> Result<Option<Vec<OwnedAcl>>, Error> {
        if let Some(known) = self.acls.get(folder) {
            return Ok(known.clone());
        }

        let mut found = None;
        if self.zk.exists(folder, false).await?.is_some() {
            let (acl, _) = self.zk.get_acl(folder).await?;
            // A hidden hash cannot be copied. Kafka's own notifications are readable by all.
            let is_hidden = |entry: &OwnedAcl| entry.scheme == "digest" && entry.id.ends_with(":x");
            found = Some(if acl.iter().any(is_hidden) {
                vec![OwnedAcl::new(perms::READ, "world", "anyone")]
            } else {
                acl
            });
        }

        self.acls.insert(folder.to_owned(), found.clone());
        Ok(found)
    }
}
