//! Requests that create, renew, expire and describe delegation tokens. Mirrors KafkaApis.handleCreateTokenRequest and its
//! neighbours.

use broker_common::security::{DelegationToken, Operation, Principal, ResourceType, TokenChange};
use proto::kafka::messages::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use proto::kafka::messages::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};
use proto::kafka::messages::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};
use proto::kafka::messages::renew_delegation_token::{
    RenewDelegationTokenRequest, RenewDelegationTokenResponse,
};
use proto::kafka::{ErrorCode, Str};
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::process::clock::now_ms;
use tracing::{info, warn};

use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics::zk_refusal;
use crate::handlers::{Call, Handled};
use crate::service::access::{StoredToken, TokenStore};

/// `DelegationTokenManager.ErrorTimestamp`
const NO_TIME: i64 = -1;
/// Bytes of a token's znode. ZooKeeper closes the broker's connection for a request of a megabyte.
const MAX_TOKEN_BYTES: usize = 64 << 10;
/// The first version with the requester of a token.
const REQUESTER_SINCE: i16 = 3;

fn type_and_name(principal: &Principal) -> (Str, Str) {
    (principal.kind().into(), principal.name().into())
}

fn check_connection(call: &Call) -> Result<(), ErrorCode> {
    if call.peer.may_request_tokens() {
        Ok(())
    } else {
        Err(ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
    }
}

fn token_store(call: &Call) -> Result<&TokenStore, ErrorCode> {
    check_connection(call)?;
    let store = call.broker.access.tokens.as_ref();
    store.ok_or(ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED)
}

/// Repeats a write in each session of the broker while the client is connected. The answers have no field for a message, so
/// the log has it.
async fn repeat_write<T, F>(call: &Call, write: impl Fn(ZkClient) -> F) -> Result<T, ErrorCode>
where
    F: Future<Output = Result<T, Error>>,
{
    let attempt = || async {
        let client = call.broker.zk.client().map_err(|error| zk_refusal(&error))?;
        write(client).await.map_err(|error| zk_refusal(&error.into()))
    };
    StallTimer::new(&call.peer).repeat(attempt).await.map_err(|refusal| {
        warn!("{} of {}: {}", call.api_key, call.peer.address, refusal.text());
        refusal.code
    })
}

pub(in crate::handlers) fn create(call: Call, request: CreateDelegationTokenRequest) -> Handled {
    Handled::pending(async move {
        let name = request.owner_principal_name.as_deref();
        let kind = request.owner_principal_type.as_deref().unwrap_or_default();
        let owner = match name {
            Some(name) if !name.is_empty() => Principal::new(kind, name),
            _ => call.peer.principal.clone(),
        };
        let (principal_type, principal_name) = type_and_name(&owner);

        let mut response = CreateDelegationTokenResponse {
            principal_type,
            principal_name,
            issue_timestamp_ms: NO_TIME,
            expiry_timestamp_ms: NO_TIME,
            max_timestamp_ms: NO_TIME,
            ..CreateDelegationTokenResponse::default()
        };

        if call.api_version >= REQUESTER_SINCE {
            let (principal_type, name) = type_and_name(&call.peer.principal);
            response.token_requester_principal_type = principal_type;
            response.token_requester_principal_name = name;
        }

        match issue_token(&call, owner, &request).await {
            Ok((token, hmac)) => {
                response.issue_timestamp_ms = token.issued_ms;
                response.expiry_timestamp_ms = token.expires_ms;
                response.max_timestamp_ms = token.max_ms;
                response.token_id = token.id.into();
                response.hmac = hmac.into();
            }
            Err(code) => response.error_code = code,
        }
        call.answer(&response)
    })
}

/// Returns the new token and its HMAC.
async fn issue_token(
    call: &Call,
    owner: Principal,
    request: &CreateDelegationTokenRequest,
) -> Result<(DelegationToken, Vec<u8>), ErrorCode> {
    check_connection(call)?;
    let requester = call.peer.principal.clone();
    if owner != requester
        && !call.authorize(Operation::CreateTokens, ResourceType::User, owner.as_str())
    {
        return Err(ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED);
    }

    if request.renewers.iter().any(|one| one.principal_type != "User") {
        return Err(ErrorCode::INVALID_PRINCIPAL_TYPE);
    }

    let store = token_store(call)?;
    let renewers =
        request.renewers.iter().map(|one| Principal::user(&one.principal_name)).collect();
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)?;

    let lifetime = request.max_lifetime_ms;
    let token = store.rules.issue(&random, owner, requester, renewers, lifetime, now_ms());
    if token.encode().len() > MAX_TOKEN_BYTES {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    repeat_write(call, |client| store.create(client, &token)).await?;
    info!("Created a delegation token: {} for owner: {:?}", token.id, token.owner.as_str());
    let hmac = store.rules.hmac(&token.id);
    Ok((token, hmac))
}

pub(in crate::handlers) fn renew(call: Call, request: RenewDelegationTokenRequest) -> Handled {
    Handled::pending(async move {
        let change = TokenChange::Renew(request.renew_period_ms);
        let expiry = apply(&call, &request.hmac, change).await;
        call.answer(&RenewDelegationTokenResponse {
            error_code: expiry.err().unwrap_or(ErrorCode::NONE),
            expiry_timestamp_ms: expiry.unwrap_or(NO_TIME),
            ..RenewDelegationTokenResponse::default()
        })
    })
}

pub(in crate::handlers) fn expire(call: Call, request: ExpireDelegationTokenRequest) -> Handled {
    Handled::pending(async move {
        let change = TokenChange::Expire(request.expiry_time_period_ms);
        let expiry = apply(&call, &request.hmac, change).await;
        call.answer(&ExpireDelegationTokenResponse {
            error_code: expiry.err().unwrap_or(ErrorCode::NONE),
            expiry_timestamp_ms: expiry.unwrap_or(NO_TIME),
            ..ExpireDelegationTokenResponse::default()
        })
    })
}

/// Returns the token's new expiry time.
async fn apply(call: &Call, hmac: &[u8], change: TokenChange) -> Result<i64, ErrorCode> {
    let store = token_store(call)?;
    let principal = &call.peer.principal;
    // repeated if another broker has changed the token meanwhile
    loop {
        let stored = store.find_by_hmac(hmac);
        let stored = stored.ok_or(ErrorCode::DELEGATION_TOKEN_NOT_FOUND)?;
        let token = &stored.token;
        let now = now_ms();
        let expiry = store.rules.new_expiry(token, principal, change, now)?;
        if repeat_write(call, |client| store.update(client, &stored, expiry)).await? {
            let expiry = expiry.unwrap_or(now);
            info!(
                "{} of {principal}: token {} expires in {} ms",
                call.api_key,
                token.id,
                expiry - now
            );
            return Ok(expiry);
        }
    }
}

pub(in crate::handlers) fn describe(
    call: Call,
    request: DescribeDelegationTokenRequest,
) -> Handled {
    let owners: Option<Vec<Principal>> = request.owners.map(|owners| {
        owners.iter().map(|one| Principal::new(&one.principal_type, &one.principal_name)).collect()
    });

    // The answer has each token's password. So only an authorizer's grant shows that of another user, also in a dry run.
    let is_granted = |operation, resource_type, name: &str| {
        call.broker.access.acls.is_some() && call.is_allowed(operation, resource_type, name)
    };
    let is_shown = |token: &DelegationToken| {
        let is_wanted = |owners: &Vec<Principal>| owners.iter().any(|one| token.involves(one));
        owners.as_ref().is_none_or(is_wanted)
            && (token.involves(&call.peer.principal)
                || is_granted(Operation::Describe, ResourceType::DelegationToken, &token.id)
                || is_granted(Operation::DescribeTokens, ResourceType::User, token.owner.as_str()))
    };

    let mut response = DescribeDelegationTokenResponse::default();
    match token_store(&call) {
        Ok(store) => {
            let shown = store.all().into_iter().filter(|one| is_shown(&one.token));
            response.tokens = shown.map(|one| describe_token(&one, call.api_version)).collect();
        }
        Err(code) => response.error_code = code,
    }
    call.answer_now(&response)
}

fn describe_token(stored: &StoredToken, version: i16) -> DescribedDelegationToken {
    let token = &stored.token;
    let renewer = |renewer: &Principal| DescribedDelegationTokenRenewer {
        principal_type: renewer.kind().into(),
        principal_name: renewer.name().into(),
        ..DescribedDelegationTokenRenewer::default()
    };

    let (principal_type, principal_name) = type_and_name(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) = match version {
        REQUESTER_SINCE.. => type_and_name(&token.requester),
        _ => Default::default(),
    };
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type,
        token_requester_principal_name,
        issue_timestamp: token.issued_ms,
        expiry_timestamp: token.expires_ms,
        max_timestamp: token.max_ms,
        token_id: token.id.as_str().into(),
        hmac: stored.hmac.clone().into(),
        renewers: token.renewers.iter().map(renewer).collect(),
        ..DescribedDelegationToken::default()
    }
}
