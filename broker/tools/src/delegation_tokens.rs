//! `kafka-delegation-tokens`: creates, renews, expires and describes delegation tokens (Java: `DelegationTokenCommand`).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use broker_common::flags::{Table, flag, options, takes_value};
use broker_common::security::Principal;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::date_format::DateFormat;
use kafka_record_tools::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, connect, run_tool,
};
use proto::java::text::trim;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_delegation_token::{
    CreatableRenewers, CreateDelegationTokenRequest,
};
use proto::kafka::messages::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};
use proto::kafka::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use proto::kafka::messages::renew_delegation_token::RenewDelegationTokenRequest;
use proto_client::kafka_client::{Cluster, Target};

const ABOUT: &str = "This tool helps to create, renew, expire, or describe delegation tokens.";
const ACTIONS: &[&str] = &["create", "renew", "expire", "describe"];

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ACTIONS),
        command_config: Option<String> = COMMAND_CONFIG.needed_with(ACTIONS),
        create: bool = flag("Create a token"),
        renew: bool = flag("Give a token a later expiry time"),
        expire: bool = flag("Delete a token, or set its expiry time"),
        describe: bool = flag("List the tokens that the user may see"),
        owner_principal: Vec<String> = takes_value(
            "PRINCIPAL",
            "Owner of the new token, or owner or renewer of those to list: User:NAME",
        ).only_with(&["create", "describe"]),
        renewer_principal: Vec<String> = takes_value("PRINCIPAL", "User that may renew the new token: User:NAME")
            .only_with(&["create", "expire", "describe"]),
        max_life_time_period: Option<i64> = takes_value(
            "MS",
            "Time after which the token cannot be renewed. -1 uses the broker's delegation.token.max.lifetime.ms",
        ).needed_with(&["create"]),
        hmac: Option<String> = takes_value("HMAC", "HMAC of the token").needed_with(&["renew", "expire"]),
        renew_time_period: Option<i64> = takes_value(
            "MS",
            "Time until the renewed token expires. -1 uses the broker's delegation.token.expiry.time.ms",
        ).needed_with(&["renew"]),
        expiry_time_period: Option<i64> = takes_value("MS", "Time until the token expires. -1 deletes it")
            .needed_with(&["expire"]),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| execute(&options).await)
        .await
}

async fn execute(options: &Options) -> Result<i32, Failure> {
    let actions: Vec<_> = ACTIONS.iter().map(|name| (*name, ())).collect();
    let Some((action, ())) = options.action(&actions) else {
        return Err(Failure::new(
            "Command must include exactly one action: --create, --renew, --expire or --describe",
        ));
    };

    if let Some(missing) = options.missing_with(action) {
        return Err(Failure(format!("Missing required argument \"[{missing}]\"")));
    }

    if let Some(unfit) = options.unfit_with(action) {
        return Err(Failure(format!(
            "Option \"[{action}]\" can't be used with option \"[{unfit}]\""
        )));
    }

    let owners = parse_principals(&options.owner_principal)?;
    let renewers = parse_principals(&options.renewer_principal)?;
    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    let cluster = connect(servers.as_deref(), config.as_deref()).await?;
    match action {
        "create" => create(&cluster, options, owners.first(), &renewers).await?,
        "describe" => describe(&cluster, &owners).await?,
        _ => renew_or_expire(&cluster, options, action).await?,
    }
    Ok(0)
}

fn parse_principals(texts: &[String]) -> Result<Vec<Principal>, Failure> {
    let parse = |text: &String| {
        Principal::parse(trim(text)).ok_or_else(|| {
            Failure(format!(
                "expected a string in format principalType:principalName but got {text}"
            ))
        })
    };
    texts.iter().map(parse).collect()
}

/// As Java prints a list.
fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(", "))
}

fn format_date(millis: i64) -> Result<String, Failure> {
    Ok(DateFormat::new("yyyy-MM-dd'T'HH:mm")?.format_millis(millis))
}

fn check(code: ErrorCode) -> Result<(), Failure> {
    let why = match code {
        ErrorCode::NONE => return Ok(()),
        ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED => {
            "the broker has no delegation.token.secret.key"
        }
        ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED => {
            "the client needs a login or a certificate, and must not log in with a delegation token"
        }
        ErrorCode::DELEGATION_TOKEN_NOT_FOUND => "no token has this HMAC",
        ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH => {
            "only its owner and its renewers may change a token"
        }
        ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED => {
            "a token for another user needs the operation CreateTokens on that user"
        }
        ErrorCode::DELEGATION_TOKEN_EXPIRED => "the token has expired: create a new one",
        ErrorCode::INVALID_PRINCIPAL_TYPE => "write each renewer as User:NAME",
        _ => return Err(Failure::from_code(code, None)),
    };
    Err(Failure(format!("{}: {why}", Failure::from_code(code, None))))
}

async fn create(
    cluster: &Cluster,
    options: &Options,
    owner: Option<&Principal>,
    renewers: &[Principal],
) -> Result<(), Failure> {
    let max_lifetime_ms = options.max_life_time_period.unwrap_or(-1);
    println!(
        "Calling create token operation with renewers :{} , max-life-time-period :{max_lifetime_ms}",
        list(renewers.iter().map(Principal::to_string))
    );

    let renewer = |renewer: &Principal| CreatableRenewers {
        principal_type: renewer.kind().into(),
        principal_name: renewer.name().into(),
        ..Default::default()
    };
    let mut request = CreateDelegationTokenRequest {
        renewers: renewers.iter().map(renewer).collect(),
        max_lifetime_ms,
        ..Default::default()
    };
    if let Some(owner) = owner {
        request.owner_principal_type = Some(owner.kind().into());
        request.owner_principal_name = Some(owner.name().into());
    }

    let created = cluster.call(Target::Any, &request).await?;
    check(created.error_code)?;
    println!("Created delegation token with tokenId : {}", created.token_id);
    let renewer = |renewer: CreatableRenewers| DescribedDelegationTokenRenewer {
        principal_type: renewer.principal_type,
        principal_name: renewer.principal_name,
        ..Default::default()
    };

    print_tokens(&[DescribedDelegationToken {
        principal_type: created.principal_type,
        principal_name: created.principal_name,
        token_requester_principal_type: created.token_requester_principal_type,
        token_requester_principal_name: created.token_requester_principal_name,
        issue_timestamp: created.issue_timestamp_ms,
        expiry_timestamp: created.expiry_timestamp_ms,
        max_timestamp: created.max_timestamp_ms,
        token_id: created.token_id,
        hmac: created.hmac,
        renewers: request.renewers.into_iter().map(renewer).collect(),
        ..Default::default()
    }])
}

/// Renews or expires a token.
async fn renew_or_expire(
    cluster: &Cluster,
    options: &Options,
    action: &str,
) -> Result<(), Failure> {
    let text = trim(options.hmac.as_deref().unwrap_or_default());
    let hmac = STANDARD.decode(text);
    let hmac = hmac.map_err(|_| Failure::new("--hmac is not base64: copy it from --describe"))?;
    let period = options.renew_time_period.or(options.expiry_time_period);
    let hmac = hmac.into();
    let period = period.unwrap_or(-1);
    println!("Calling {action} token operation with hmac :{text} , {action}-time-period :{period}");

    let (code, expiry) = if options.renew {
        let request =
            RenewDelegationTokenRequest { hmac, renew_period_ms: period, ..Default::default() };
        let answer = cluster.call(Target::Any, &request).await?;
        (answer.error_code, answer.expiry_timestamp_ms)
    } else {
        let request = ExpireDelegationTokenRequest {
            hmac,
            expiry_time_period_ms: period,
            ..Default::default()
        };
        let answer = cluster.call(Target::Any, &request).await?;
        (answer.error_code, answer.expiry_timestamp_ms)
    };
    check(code)?;
    println!("Completed {action} operation. New expiry date : {}", format_date(expiry)?);
    Ok(())
}

async fn describe(cluster: &Cluster, owners: &[Principal]) -> Result<(), Failure> {
    match owners {
        [] => println!("Calling describe token operation for current user."),
        _ => println!(
            "Calling describe token operation for owners: {}",
            list(owners.iter().map(Principal::to_string))
        ),
    }

    let owner = |owner: &Principal| DescribeDelegationTokenOwner {
        principal_type: owner.kind().into(),
        principal_name: owner.name().into(),
        ..Default::default()
    };
    let request = DescribeDelegationTokenRequest {
        owners: (!owners.is_empty()).then(|| owners.iter().map(owner).collect()),
        ..Default::default()
    };
    let answer = cluster.call(Target::Any, &request).await?;
    check(answer.error_code)?;
    print!("Total number of tokens : {}", answer.tokens.len());
    print_tokens(&answer.tokens)
}

fn print_tokens(tokens: &[DescribedDelegationToken]) -> Result<(), Failure> {
    let row = |[id, hmac, owner, requester, renewers, issued, expires, max]: [&str; 8]| {
        println!(
            "\n{id:15} {hmac:30} {owner:15} {requester:15} {renewers:25} {issued:15} {expires:15} {max:15}"
        );
    };
    row([
        "TOKENID",
        "HMAC",
        "OWNER",
        "REQUESTER",
        "RENEWERS",
        "ISSUEDATE",
        "EXPIRYDATE",
        "MAXDATE",
    ]);

    for token in tokens {
        let owner = Principal::new(&token.principal_type, &token.principal_name);
        // brokers before 3.3 name no requester
        let requester = match &*token.token_requester_principal_type {
            "" => owner.clone(),
            kind => Principal::new(kind, &token.token_requester_principal_name),
        };

        let renewers = token
            .renewers
            .iter()
            .map(|one| format!("{}:{}", one.principal_type, one.principal_name));
        row([
            token.token_id.as_str(),
            &STANDARD.encode(&token.hmac),
            owner.as_str(),
            requester.as_str(),
            &list(renewers),
            &format_date(token.issue_timestamp)?,
            &format_date(token.expiry_timestamp)?,
            &format_date(token.max_timestamp)?,
        ]);
    }
    Ok(())
}
