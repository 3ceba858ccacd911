//! The delegation tokens of the cluster: a copy of their znodes, and the writes that change them. Mirrors
//! DelegationTokenCache and the ZooKeeper side of DelegationTokenManagerZk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use broker_common::security::{DelegationToken, TOKEN_CHANGES, TOKENS, TokenRules};
use broker_common::zk::access::{children, create_op, get, retry, unless_refused};
use bytes::Bytes;
use proto::sasl::constant_time_eq;
use proto::sasl::scram::{Mechanism, ScramCredential};
use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use proto_runtime::sync::Mutex;
use tracing::error;

pub struct TokenStore {
    pub rules: TokenRules,
    known: Mutex<BTreeMap<String, Arc<StoredToken>>>,
    /// The ids of the tokens whose znodes may not be read.
    refused: Mutex<BTreeSet<String>>,
    /// Held from a read until its result is in `known`, so that no older result replaces a newer one.
    reading: tokio::sync::Mutex<()>,
}

pub struct StoredToken {
    pub token: DelegationToken,
    pub(crate) hmac: Vec<u8>,
    /// of the znode
    version: i32,
    /// derived at the first login with each mechanism
    credentials: [OnceLock<ScramCredential>; 2],
}

impl TokenStore {
    pub(super) fn new(rules: TokenRules) -> Self {
        Self {
            rules,
            known: Mutex::default(),
            refused: Mutex::default(),
            reading: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn get(&self, id: &str) -> Option<Arc<StoredToken>> {
        self.known.lock().get(id).cloned()
    }

    pub fn all(&self) -> Vec<Arc<StoredToken>> {
        self.known.lock().values().cloned().collect()
    }

    pub(crate) fn find_by_hmac(&self, hmac: &[u8]) -> Option<Arc<StoredToken>> {
        let known = self.known.lock();
        known.values().find(|one| constant_time_eq(&one.hmac, hmac)).cloned()
    }

    /// Returns the credential of logins with the token. `None`: the runtime is shutting down.
    pub(crate) async fn credential(
        &self,
        stored: &StoredToken,
        mechanism: Mechanism,
    ) -> Option<ScramCredential> {
        let slot = &stored.credentials[usize::from(mechanism == Mechanism::Sha512)];
        if slot.get().is_none() {
            let rules = self.rules.clone();
            let id = stored.token.id.clone();
            let derived = tokio::task::spawn_blocking(move || rules.credential(&id, mechanism));
            let _ = slot.set(derived.await.ok()?);
        }
        slot.get().cloned()
    }

    pub(crate) fn unreadable_paths(&self) -> Vec<String> {
        self.refused.lock().iter().map(|id| DelegationToken::path(id)).collect()
    }

    pub async fn retry_unreadable(&self, client: &ZkClient) -> Result<(), Error> {
        let ids = self.refused.lock().iter().cloned().collect();
        self.reload(client, ids).await
    }

    /// Reads the changed tokens, or all tokens if a notification is unknown.
    pub async fn apply_changes(
        &self,
        client: &ZkClient,
        notifications: Option<Vec<Bytes>>,
    ) -> Result<(), Error> {
        let Some(notifications) = notifications else { return self.load(client).await };
        let ids = notifications.iter().map(|id| String::from_utf8_lossy(id).into_owned()).collect();
        self.reload(client, ids).await
    }

    /// Reads all tokens, and forgets those that are deleted.
    pub async fn load(&self, client: &ZkClient) -> Result<(), Error> {
        // A deleted token must end even if the folder may not be listed.
        let listed = children(client, TOKENS, false).await;
        let mut ids: Vec<String> = self.known.lock().keys().cloned().collect();
        ids.extend(listed.iter().flatten().cloned());
        self.reload(client, ids).await?;
        listed.map(drop)
    }

    /// Reads these tokens again.
    async fn reload(&self, client: &ZkClient, mut ids: Vec<String>) -> Result<(), Error> {
        ids.sort_unstable();
        ids.dedup();
        let reads = ids.iter().map(|id| async move {
            unless_refused(get(client, &DelegationToken::path(id), false).await)
        });
        let reads: Vec<_> = reads.collect();
        let _reading = self.reading.lock().await;
        let nodes = try_join_bounded(reads).await?;
        let mut known = self.known.lock();
        for (id, node) in ids.into_iter().zip(nodes) {
            known.remove(&id);
            if node.is_some() {
                self.refused.lock().remove(&id);
            } else if self.refused.lock().insert(id.clone()) {
                error!(
                    "{TOKENS}/{id} may not be read by this broker, so no client can log in with it: correct its ACL"
                );
            }
            let Some((data, stat)) = node.flatten() else {
                continue;
            };

            let Some(token) = DelegationToken::decode(&data).filter(|token| token.id == id) else {
                error!(
                    "{TOKENS}/{id} is not a delegation token that this version reads: no client can log in with it"
                );
                continue;
            };

            let stored = StoredToken {
                token,
                hmac: self.rules.hmac(&id),
                version: stat.version,
                credentials: Default::default(),
            };
            known.insert(id, Arc::new(stored));
        }
        Ok(())
    }

    pub(crate) async fn create(
        &self,
        client: ZkClient,
        token: &DelegationToken,
    ) -> Result<(), Error> {
        let create = create_op(DelegationToken::path(&token.id), token.encode());
        match self.write(&client, &token.id, create).await {
            // the id is random: the first attempt has succeeded without an answer
            Err(error) if error.code() == Some(ErrorCode::NodeExists) => Ok(()),
            done => done,
        }
    }

    /// Sets a token's expiry time, or deletes it. Returns false if the token has changed in another way since it was read.
    pub async fn update(
        &self,
        client: ZkClient,
        stored: &StoredToken,
        expires_ms: Option<i64>,
    ) -> Result<bool, Error> {
        let path = DelegationToken::path(&stored.token.id);
        let version = stored.version;
        let change = match expires_ms {
            None => Op::Delete { path, version },
            Some(expires_ms) => {
                let mut token = stored.token.clone();
                token.expires_ms = expires_ms;
                let data = Some(token.encode().into());
                Op::SetData { path, data, version }
            }
        };

        match self.write(&client, &stored.token.id, change).await {
            Ok(()) => Ok(true),
            Err(Error::Multi { index: 0, code: ErrorCode::NoNode }) => Ok(expires_ms.is_none()),
            Err(Error::Multi { index: 0, code: ErrorCode::BadVersion }) => {
                // An earlier attempt may have succeeded without an answer.
                let present = self.get(&stored.token.id);
                Ok(present.is_some_and(|one| Some(one.token.expires_ms) == expires_ms))
            }
            Err(error) => Err(error),
        }
    }

    /// Writes a change with its notification in one step, and reads the token again whatever the result is.
    async fn write(&self, client: &ZkClient, id: &str, change: Op) -> Result<(), Error> {
        let notification = Op::Create {
            path: format!("{TOKEN_CHANGES}/token_change_"),
            data: Some(id.to_owned().into()),
            acl: vec![OwnedAcl::OPEN],
            mode: CreateMode::PersistentSequential,
            ttl: -1,
        };
        let both = [change, notification];
        let written = retry(|| client.multi(&both)).await;
        self.reload(client, vec![id.to_owned()]).await?;
        written.map(drop)
    }
}
