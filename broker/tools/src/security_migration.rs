//! `zookeeper-security-migration`: gives the znodes of a cluster the ACLs that `zookeeper.set.acl=true` gives new ones, or
//! opens them again (Java: `ZkSecurityMigrator` of 2.7 and 3.9).

use broker_common::flags::{flag, options, takes_value};
use broker_common::zk::protection::acl_for_path;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{ALWAYS, Parser, ZK_TLS_CONFIG_FILE, run_tool};
use kafka_record_tools::shared::znodes;
use proto::zk::ErrorCode;
use proto_client::zk_client::{OwnedAcl, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;

const ABOUT: &str =
    "This tool protects the znodes of a Kafka cluster by ACLs, or opens them again.";

/// Folders of a cluster in ZooKeeper (ZkData.SecureRootPaths). Consumers before 0.9 write their own below /consumers.
const ROOTS: [&str; 15] = [
    "/admin",
    "/brokers",
    "/cluster",
    "/config",
    "/controller",
    "/controller_epoch",
    "/delegation_token",
    "/feature",
    "/isr_change_notification",
    "/kafka-acl",
    "/kafka-acl-changes",
    "/kafka-acl-extended",
    "/kafka-acl-extended-changes",
    "/latest_producer_id_block",
    "/log_dir_event_notification",
];

options! {
    Options {
        acl: Option<String> = takes_value(
            "secure|unsecure",
            "secure protects the znodes, and unsecure opens them to all clients",
        ).named("zookeeper.acl")
            .needed_with(ALWAYS),
        connect: Option<String> = takes_value(
            "SERVERS",
            "ZooKeeper servers to connect to: host:port[/chroot], separated by commas (default: localhost:2181)",
        ).named("zookeeper.connect"),
        enable_path_check: bool = flag("Change nothing if the path has no cluster")
            .named("enable.path.check"),
        zk_tls_config_file: Option<String> = ZK_TLS_CONFIG_FILE,
    }
    ignored {
        "zookeeper.session.timeout" = takes_value("ms", ""),
        "zookeeper.connection.timeout" = takes_value("ms", ""),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| execute(&options).await)
        .await
}

async fn execute(options: &Options) -> Result<i32, Failure> {
    let acl_of = match options.acl.as_deref().unwrap_or_default() {
        "secure" => acl_for_path,
        "unsecure" => |_: &str| vec![OwnedAcl::OPEN],
        other => {
            return Err(Failure(format!("--zookeeper.acl={other}: write secure or unsecure")));
        }
    };

    let hosts = options.connect.as_deref().unwrap_or("localhost:2181");
    let refusal = "Timed out waiting for connection while in state: CONNECTING";
    let tls_file = options.zk_tls_config_file.as_deref();
    let timeout = znodes::CONNECT_TIMEOUT;
    let (client, _events) = znodes::connect_with(tls_file, hosts, timeout, refusal).await?;
    let done = migrate(&client, hosts, options.enable_path_check, acl_of).await;
    client.close().await;
    done
}

async fn migrate(
    client: &ZkClient,
    hosts: &str,
    needs_cluster: bool,
    acl_of: fn(&str) -> Vec<OwnedAcl>,
) -> Result<i32, Failure> {
    let there = znodes::children(client, "/", false).await?;
    if !there.iter().any(|name| name == "brokers") {
        println!("Warning: there is no /brokers at {hosts}: is its chroot right?");
        if needs_cluster || client.exists("/", false).await?.is_none() {
            return Ok(1);
        }
    }

    let mut level = vec!["/".to_owned()];
    set_acls(client, &level, acl_of).await?;
    level.clear();
    level.extend(ROOTS.map(str::to_owned));
    level.retain(|root| there.contains(&root[1..].to_owned()));

    let mut count = 1;
    while !level.is_empty() {
        set_acls(client, &level, acl_of).await?;
        count += level.len();
        let below = level.iter().map(|path| async move {
            let names = znodes::children(client, path, false).await?;
            let paths = names.into_iter().map(|name| format!("{path}/{name}"));
            Ok::<_, Failure>(paths.collect::<Vec<_>>())
        });
        level = try_join_bounded(below.collect()).await?.concat();
    }

    println!("{count} znodes at {hosts} have new ACLs.");
    Ok(0)
}

async fn set_acls(
    client: &ZkClient,
    paths: &[String],
    acl_of: fn(&str) -> Vec<OwnedAcl>,
) -> Result<(), Failure> {
    let set = paths.iter().map(|path| async move {
        match client.set_acl(path, &acl_of(path), -1).await {
            // Brokers delete znodes meanwhile.
            Err(error) if znodes::has_code(&error, ErrorCode::NoNode) => Ok(()),
            Err(error) if znodes::has_code(&error, ErrorCode::InvalidAcl) => Err(Failure(
                "ZooKeeper does not know this tool as a user: name the JAAS file of the brokers by \
                 -Djava.security.auth.login.config=FILE in KAFKA_OPTS, or their certificate in --zk-tls-config-file"
                    .to_owned(),
            )),
            Err(error) if znodes::has_code(&error, ErrorCode::NoAuth) => Err(Failure(format!(
                "{path} belongs to another user: log in as that one, or as a superuser of ZooKeeper"
            ))),
            Err(error) => Err(error.into()),
            Ok(_) => Ok(()),
        }
    });
    try_join_bounded(set.collect()).await.map(|_| ())
}
