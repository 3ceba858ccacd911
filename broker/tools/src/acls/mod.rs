//! `kafka-acls`: lists, adds and removes access control lists, through brokers or in ZooKeeper (Java: `AclCommand`).

pub(super) mod options;
mod zookeeper;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use broker_common::security::{
    AclEntry, AclFilter, Operation, PatternType, Permission, Principal, Resource, ResourceType,
    acl_warning,
};
use broker_common::zk::protection::{acl_for_path, apply_login_and_tls};
use kafka_record_tools::errors;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::controllers::{self, Controllers, NEEDS_BROKER};
use kafka_record_tools::shared::options::{Tool, connect, on_standard_error, parse};
use kafka_record_tools::shared::status::note_failure;
use kafka_record_tools::shared::znodes;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::{Cluster, Target};
use proto_client::zk_client::{ClientConfig, ZkClient};

use self::options::{Options, Wanted};

const ABOUT: &str = "This tool helps to manage acls on kafka.";

const DEPRECATED: &str = "Warning: support for ACL configuration directly through the authorizer is deprecated and will be \
                          removed in a future release. Please use --bootstrap-server instead to set ACLs through the admin \
                          client.";

const TOOL: Tool = Tool { about: ABOUT, alone: Some(ABOUT), bad_value: on_standard_error };

pub(super) async fn run(mut args: Vec<String>) -> i32 {
    let asks_controllers = controllers::rewrite_option(&mut args);
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    if options.bootstrap_server.is_none() && !options.authorizer_properties.is_empty() {
        eprintln!("{DEPRECATED}");
    }

    if let Err(mistake) = options.check() {
        return on_standard_error(&mistake);
    }

    // Java finds out later what is no principal, and reports it as a failure.
    let names = [&options.allow_principal, &options.deny_principal, &options.principal];
    if let Err(text) = Options::parse_principals(names.into_iter().flatten()) {
        return print_failure(&text);
    }

    let mistake = match () {
        () if options.add => options.acls_to_add().err(),
        () if options.remove => options.requested_acls().err(),
        () => options.resources().err(),
    };
    if let Some(mistake) = mistake {
        return on_standard_error(&mistake);
    }

    if asks_controllers && (options.add || options.remove) {
        return on_standard_error(NEEDS_BROKER);
    }
    match execute(&options, asks_controllers).await {
        Ok(()) => 0,
        Err(failure) => print_failure(&failure.0),
    }
}

fn print_failure(why: &str) -> i32 {
    println!("Error while executing ACL command: {why}");
    1
}

async fn execute(options: &Options, asks_controllers: bool) -> Result<(), Failure> {
    if let Some(servers) = &options.bootstrap_server {
        let config = options.command_config.as_deref();
        if asks_controllers {
            let question = async |quorum: &Controllers| {
                Store::ZooKeeper(quorum.client.clone()).execute(options).await
            };
            return controllers::ask(servers, config, question).await;
        }

        let mut store = Store::Brokers(connect(Some(servers), config).await?);
        return store.execute(options).await;
    }

    let property = |key: &str| {
        let mut all = options.authorizer_properties.iter().filter_map(|one| one.split_once('='));
        all.rfind(|(name, _)| name.trim() == key).map(|(_, value)| value.trim())
    };
    let Some(hosts) = property("zookeeper.connect") else {
        return Err(Failure::new("--authorizer-properties needs zookeeper.connect=host:port"));
    };

    let mut config = ClientConfig::new(hosts, znodes::CONNECT_TIMEOUT);
    let tls_file = options.zk_tls_config_file.as_deref();
    apply_login_and_tls(&mut config, tls_file).map_err(|error| Failure(error.to_string()))?;

    // A certificate may only serve to connect, and the brokers could not change the znodes that are reserved for it.
    let reserves_znodes = match property("zookeeper.set.acl") {
        Some(text) => text
            .to_lowercase()
            .parse()
            .map_err(|_| Failure::new("zookeeper.set.acl must be true or false"))?,
        None => config.has_login(),
    };
    if !reserves_znodes {
        config.acls = None;
    } else if config.tls.is_some() {
        config.acls = Some(acl_for_path);
    }

    let refusal = "Timed out waiting for connection while in state: CONNECTING";
    let (client, _events) = znodes::open(config, refusal).await?;
    let done = Store::ZooKeeper(client.clone()).execute(options).await;
    client.close().await;
    done
}

/// Access to the ACLs.
enum Store {
    Brokers(Cluster),
    ZooKeeper(ZkClient),
}

type Found = BTreeMap<Resource, Vec<AclEntry>>;

impl Store {
    async fn execute(&mut self, options: &Options) -> Result<(), Failure> {
        if options.add {
            let wanted = options.acls_to_add().map_err(Failure)?;
            let warnings = wanted.values().flatten().filter_map(acl_warning);
            for warning in warnings.collect::<BTreeSet<_>>() {
                eprintln!("Warning: {warning}");
            }

            for (resource, entries) in wanted {
                println!(
                    "Adding ACLs for resource `{}`: {}",
                    format_resource(&resource),
                    format_entries(&entries)
                );

                // An ALLOW must not be stored without the DENY for a network that limits it.
                let (of_networks, others): (Vec<_>, Vec<_>) =
                    entries.into_iter().partition(AclEntry::is_for_network);
                if !of_networks.is_empty() {
                    self.add(&resource, &of_networks).await?;
                }
                self.add(&resource, &others).await?;
            }
            return Ok(());
        }

        if options.remove {
            return self.remove(options.requested_acls().map_err(Failure)?, options.force).await;
        }

        let resources = options.resources().map_err(Failure)?;
        let mut filters: Vec<AclFilter> =
            resources.iter().map(|one| acl_filter(one, None)).collect();
        if filters.is_empty() {
            filters.push(AclFilter { name: None, ..acl_filter(&any_resource(), None) });
        }

        let mut found = Found::new();
        for filter in &filters {
            found.extend(self.find(filter).await?);
        }

        let principals = Options::parse_principals(&options.principal).map_err(Failure)?;
        if principals.is_empty() {
            print_found(&found, None);
        }

        for principal in principals {
            println!("ACLs for principal `{principal}`");
            print_found(&found, Some(&principal));
        }
        Ok(())
    }

    async fn remove(&mut self, wanted: Wanted, is_forced: bool) -> Result<(), Failure> {
        for (resource, entries) in wanted {
            let name = format_resource(&resource);
            let question = if entries.is_empty() {
                format!(
                    "Are you sure you want to delete all ACLs for resource filter `{name}`? (y/n)"
                )
            } else {
                let entries = format_entries(&entries);
                format!(
                    "Are you sure you want to remove ACLs: {entries} from resource filter `{name}`? (y/n)"
                )
            };

            if !is_forced && !ask_confirmation(&question) {
                note_failure();
                eprintln!("The ACLs of `{name}` stay. Answer y, or add --force.");
                continue;
            }

            let mut filters: Vec<AclFilter> =
                entries.iter().map(|entry| acl_filter(&resource, Some(entry))).collect();
            if filters.is_empty() {
                filters.push(acl_filter(&resource, None));
            }
            self.delete(&filters).await?;
        }
        Ok(())
    }

    async fn add(&mut self, resource: &Resource, entries: &[AclEntry]) -> Result<(), Failure> {
        let cluster = match self {
            Self::ZooKeeper(client) => return zookeeper::add(client, resource, entries).await,
            Self::Brokers(cluster) => cluster,
        };
        let creation = |entry: &AclEntry| AclCreation {
            resource_type: resource.resource_type.code(),
            resource_name: Str::from(&*resource.name),
            resource_pattern_type: resource.pattern_type.code(),
            principal: Str::from(entry.principal.as_str()),
            host: Str::from(&*entry.host),
            operation: entry.operation.code(),
            permission_type: entry.permission.code(),
            ..AclCreation::default()
        };

        let creations = entries.iter().map(creation).collect();
        let answer = cluster
            .call(Target::Any, &CreateAclsRequest { creations, ..CreateAclsRequest::default() })
            .await?;
        check(
            answer.results.iter().map(|result| (result.error_code, result.error_message.as_ref())),
        )
    }

    async fn delete(&mut self, filters: &[AclFilter]) -> Result<(), Failure> {
        let cluster = match self {
            Self::ZooKeeper(client) => return zookeeper::remove(client, filters).await,
            Self::Brokers(cluster) => cluster,
        };
        let text = |text: &Option<String>| text.as_deref().map(Str::from);
        let filter = |filter: &AclFilter| DeleteAclsFilter {
            resource_type_filter: filter.resource_type.code(),
            resource_name_filter: text(&filter.name),
            pattern_type_filter: filter.pattern_type.code(),
            principal_filter: text(&filter.principal),
            host_filter: text(&filter.host),
            operation: filter.operation.code(),
            permission_type: filter.permission.code(),
            ..DeleteAclsFilter::default()
        };

        let filters = filters.iter().map(filter).collect();
        let answer = cluster
            .call(Target::Any, &DeleteAclsRequest { filters, ..DeleteAclsRequest::default() })
            .await?;
        let results = &answer.filter_results;
        check(results.iter().map(|result| (result.error_code, result.error_message.as_ref())))?;
        let removed = results.iter().flat_map(|result| &result.matching_acls);
        check(removed.map(|result| (result.error_code, result.error_message.as_ref())))
    }

    async fn find(&mut self, filter: &AclFilter) -> Result<Found, Failure> {
        let cluster = match self {
            Self::ZooKeeper(client) => {
                let all = zookeeper::read_all(client).await?.into_iter();
                return Ok(all.filter(|(resource, _)| filter.matches_resource(resource)).collect());
            }
            Self::Brokers(cluster) => cluster,
        };

        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type.code(),
            resource_name_filter: filter.name.as_deref().map(Str::from),
            pattern_type_filter: filter.pattern_type.code(),
            principal_filter: None,
            host_filter: None,
            operation: filter.operation.code(),
            permission_type: filter.permission.code(),
            ..DescribeAclsRequest::default()
        };

        let answer = cluster.call(Target::Any, &request).await?;
        check([(answer.error_code, answer.error_message.as_ref())].into_iter())?;
        let mut found = Found::new();
        for one in &answer.resources {
            let resource_type = ResourceType::by_code(one.resource_type);
            let pattern_type = PatternType::by_code(one.pattern_type);
            let resource = Resource::new(resource_type, pattern_type, &one.resource_name);
            let entries = one.acls.iter().filter_map(|acl| {
                Some(AclEntry {
                    principal: Principal::parse(&acl.principal)?,
                    host: (&*acl.host).into(),
                    operation: Operation::by_code(acl.operation),
                    permission: Permission::by_code(acl.permission_type),
                })
            });
            found.entry(resource).or_default().extend(entries);
        }
        Ok(found)
    }
}

/// The first error.
fn check<'a>(results: impl Iterator<Item = (ErrorCode, Option<&'a Str>)>) -> Result<(), Failure> {
    let mut failed = results.filter(|(code, _)| code.is_some());
    match failed.next() {
        None => Ok(()),
        Some((code, why)) => Err(to_failure(code, why)),
    }
}

/// Names Java's exception, also that for a network, which the table of all tools lacks.
fn to_failure(code: ErrorCode, why: Option<&Str>) -> Failure {
    let text = errors::exception_with_reason(code, why);
    if code == ErrorCode::UNSUPPORTED_VERSION {
        return Failure(format!(
            "org.apache.kafka.common.errors.UnsupportedVersionException: {text}"
        ));
    }
    Failure(text)
}

fn any_resource() -> Resource {
    Resource::new(ResourceType::Any, PatternType::Any, "")
}

/// Finds one entry of the resources, or all.
fn acl_filter(resource: &Resource, entry: Option<&AclEntry>) -> AclFilter {
    AclFilter {
        resource_type: resource.resource_type,
        pattern_type: resource.pattern_type,
        name: Some(resource.name.to_string()),
        principal: entry.map(|entry| entry.principal.to_string()),
        host: entry.map(|entry| entry.host.to_string()),
        operation: entry.map_or(Operation::Any, |entry| entry.operation),
        permission: entry.map_or(Permission::Any, |entry| entry.permission),
    }
}

fn ask_confirmation(question: &str) -> bool {
    println!("{question}");
    let mut answer = String::new();
    let read = std::io::stdin().read_line(&mut answer);
    read.is_ok() && answer.trim().eq_ignore_ascii_case("y")
}

/// `ResourcePattern.toString`
fn format_resource(resource: &Resource) -> impl Display + use<> {
    format!(
        "ResourcePattern(resourceType={}, name={}, patternType={})",
        resource.resource_type.constant_name(),
        resource.name,
        resource.pattern_type.constant_name()
    )
}

/// `AccessControlEntry.toString`, a line each between Java's blanks.
fn format_entries<'a>(entries: impl IntoIterator<Item = &'a AclEntry>) -> String {
    let line = |entry: &AclEntry| {
        format!(
            "\t(principal={}, host={}, operation={}, permissionType={})",
            entry.principal,
            entry.host,
            entry.operation.constant_name(),
            entry.permission.constant_name()
        )
    };
    let lines: Vec<String> = entries.into_iter().map(line).collect();
    format!("\n {} \n", lines.join("\n"))
}

fn print_found(found: &Found, principal: Option<&Principal>) {
    for (resource, entries) in found {
        let is_meant = |entry: &&AclEntry| principal.is_none_or(|one| *one == entry.principal);
        let entries: Vec<&AclEntry> = entries.iter().filter(is_meant).collect();
        if !entries.is_empty() {
            println!(
                "Current ACLs for resource `{}`: {}",
                format_resource(resource),
                format_entries(entries)
            );
        }
    }
}
