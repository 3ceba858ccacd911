//! Quotas in /config/users, /config/clients and /config/ips: which there are, and how they are written. Mirrors
//! AdminZkClient.fetchAllEntityConfigs, fetchAllChildEntityConfigs and changeEntityConfig.

use std::collections::BTreeMap;

use proto::kafka::extensions::znodes::GROUP_ENTITY_TYPE;
use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, Op, ZkClient};

use super::access::{self, ZkAccess, ZkError, retry};
use super::{json, paths};
use proto_runtime::join_bounded::try_join_bounded;

type Config = BTreeMap<String, String>;

/// Which names of a kind are meant, as znodes have them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Names {
    Nobody,
    One(String),
    All,
}

impl Names {
    async fn resolve_below(&self, client: &ZkClient, path: &str) -> Result<Vec<String>, Error> {
        match self {
            Self::Nobody => Ok(Vec::new()),
            Self::One(name) => Ok(vec![name.clone()]),
            Self::All => access::children(client, path, false).await,
        }
    }
}

/// The paths of the entities below `users`, `clients` or `ips` that match `names`.
pub async fn list_entity_paths(
    client: &ZkClient,
    kind: &str,
    names: &Names,
) -> Result<Vec<String>, Error> {
    let names = names.resolve_below(client, &format!("/config/{kind}")).await?;
    let paths = names.into_iter().map(|name| format!("{kind}/{name}"));
    Ok(paths.collect())
}

/// The clients that users have limits for, by path.
pub async fn list_user_client_paths(
    client: &ZkClient,
    users: &Names,
    clients: &Names,
) -> Result<Vec<String>, Error> {
    let users = list_entity_paths(client, "users", users).await?;
    let of_user = move |user: String| async move {
        let path = format!("/config/{user}/clients");
        let names = clients.resolve_below(client, &path).await?;
        let paths = names.into_iter().map(|name| format!("{user}/clients/{name}"));
        Ok::<_, Error>(paths.collect::<Vec<_>>())
    };
    let all = try_join_bounded(users.into_iter().map(of_user).collect()).await?;
    Ok(all.concat())
}

/// Reads the quotas of these entities, without those that have none.
pub async fn read(
    client: &ZkClient,
    entities: Vec<String>,
) -> Result<Vec<(String, Config)>, Error> {
    let paths = entities.iter().map(|entity| format!("/config/{entity}"));
    let nodes = access::get_all(client, paths.collect(), false).await?;
    let configs = entities.into_iter().zip(nodes).filter_map(|(entity, node)| {
        let config = json::decode_config(&node?.0);
        (!config.is_empty()).then_some((entity, config))
    });
    Ok(configs.collect())
}

/// Lists all users with their clients, and all clients, addresses and groups. A folder that may not be read stands for its children.
pub async fn list_all(client: &ZkClient) -> Result<Vec<String>, Error> {
    let list = |folder: String| async move {
        let listed = list_entity_paths(client, &folder, &Names::All).await;
        Ok::<_, Error>(access::unless_refused(listed)?.unwrap_or(vec![folder]))
    };

    let users = list("users".to_owned()).await?;
    let of_users = users.iter().map(|user| format!("{user}/clients"));
    let folders =
        ["clients", "ips", GROUP_ENTITY_TYPE].map(str::to_owned).into_iter().chain(of_users);
    let others = try_join_bounded(folders.map(list).collect()).await?;
    Ok([users, others.concat()].concat())
}

impl ZkAccess {
    /// As [`Self::set_config`]. A znode in which nothing is left goes, with those above it that only led to it.
    pub async fn set_quotas(
        &self,
        entity: &str,
        before: Option<&Config>,
        config: &Config,
    ) -> Result<(), ZkError> {
        if !config.is_empty() {
            return self.set_config(entity, before, config).await;
        }

        let client = self.client()?;
        loop {
            let Some(gone) = find_empty_znodes(&client, entity).await? else {
                return self.set_config(entity, before, config).await;
            };

            // The versions were read before this check, so a later change fails the deletion.
            let path = format!("/config/{entity}");
            let version = access::find_config_version(&client, &path, before, config).await?;
            if gone.is_empty() && version.is_some_and(|version| version >= 0) {
                continue;
            }

            let delete = |(path, version)| Op::Delete { path, version };
            let mut steps: Vec<Op> = gone.into_iter().map(delete).collect();
            steps.push(access::config_change_op(entity));

            match retry(|| client.multi(&steps)).await {
                // another client has changed something there meanwhile, or no broker has run yet
                Err(Error::Multi {
                    code: ErrorCode::NoNode | ErrorCode::NotEmpty | ErrorCode::BadVersion,
                    ..
                }) => access::create_all(&client, paths::CONFIG_CHANGES, None).await?,
                done => return Ok(done.map(drop)?),
            }
        }
    }
}

/// The znodes that go with an entity for which nothing is set any more, lowest first, with their versions.
/// `None`: there are others below it.
async fn find_empty_znodes(
    client: &ZkClient,
    entity: &str,
) -> Result<Option<Vec<(String, i32)>>, Error> {
    let mut gone: Vec<(String, i32)> = Vec::new();
    let mut path = format!("/config/{entity}");
    // not the kinds themselves, such as /config/users
    while path.matches('/').count() > 2 {
        let is_own = gone.is_empty();
        let Some((data, stat)) = access::get(client, &path, false).await? else {
            break;
        };

        let below = access::children(client, &path, false).await?;
        if is_own {
            if !below.is_empty() {
                return Ok(None);
            }
        } else if below.len() > 1 || !json::decode_config(&data).is_empty() {
            break;
        }

        let above = path.rsplit_once('/').map(|(above, _)| above.to_owned());
        gone.push((path, stat.version));
        path = above.unwrap_or_default();
    }
    Ok(Some(gone))
}

/// `users/U/clients/C` as its names, each where it is one.
pub fn split_entity_path(entity: &str) -> Vec<(&str, &str)> {
    let parts: Vec<&str> = entity.split('/').collect();
    let pairs = parts.as_chunks::<2>().0.iter().map(|&[kind, name]| (kind, name));
    pairs.collect()
}
