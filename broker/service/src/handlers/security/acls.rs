//! DescribeAcls, CreateAcls and DeleteAcls. Each broker answers from the ACLs that it applies, and writes changes to ZooKeeper.
//! Mirrors kafka.server.AclApis, and AclAuthorizer.createAcls and deleteAcls.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use broker_common::security::{
    AclEntry, AclFilter, FilterIndex, LITERAL_CHANGES, Operation, PatternType, Permission,
    Principal, Resource, ResourceType,
};
use broker_common::zk::access;
use broker_common::zk::acls::AclError;
use proto::kafka::messages::create_acls::{
    AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse,
};
use proto::kafka::messages::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest,
    DeleteAclsResponse,
};
use proto::kafka::messages::describe_acls::{
    AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse,
};
use proto::kafka::{ErrorCode, Refusal, Str};
use proto_runtime::sync::Mutex;

use crate::handlers::request::side_by_side::join_each;
use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics::{code_and_message, zk_refusal};
use crate::handlers::{Call, Handled};
use crate::service::access::AccessControl;

fn invalid_request(why: &str) -> Refusal {
    Refusal::new(ErrorCode::INVALID_REQUEST, why)
}

/// The answer of a broker that applies no ACLs.
fn security_disabled(why: &str) -> Refusal {
    Refusal::new(ErrorCode::SECURITY_DISABLED, why)
}

pub(in crate::handlers) fn describe(call: Call, request: DescribeAclsRequest) -> Handled {
    let found = match &call.broker.access.acls {
        None => Err(security_disabled("No Authorizer is configured on the broker")),
        Some(control) => {
            parse_filter(&request).map(|filter| control.authorizer().acls.find(&filter))
        }
    };
    call.answer_now(&match found {
        Ok(found) => DescribeAclsResponse {
            resources: found
                .iter()
                .map(|(resource, entries)| describe_resource(resource, entries))
                .collect(),
            ..DescribeAclsResponse::default()
        },
        Err(refusal) => DescribeAclsResponse {
            error_code: refusal.code,
            error_message: refusal.message,
            ..DescribeAclsResponse::default()
        },
    })
}

fn describe_resource(resource: &Resource, entries: &[AclEntry]) -> DescribeAclsResource {
    let acls = entries.iter().map(|entry| AclDescription {
        principal: entry.principal.as_str().into(),
        host: (&*entry.host).into(),
        operation: entry.operation.code(),
        permission_type: entry.permission.code(),
        ..AclDescription::default()
    });

    DescribeAclsResource {
        resource_type: resource.resource_type.code(),
        resource_name: (&*resource.name).into(),
        pattern_type: resource.pattern_type.code(),
        acls: acls.collect(),
        ..DescribeAclsResource::default()
    }
}

fn parse_filter(request: &DescribeAclsRequest) -> Result<AclFilter, Refusal> {
    let text = |text: &Option<Str>| text.as_ref().map(Str::to_string);
    check_filter(AclFilter {
        resource_type: ResourceType::by_code(request.resource_type_filter),
        pattern_type: PatternType::by_code(request.pattern_type_filter),
        name: text(&request.resource_name_filter),
        principal: text(&request.principal_filter),
        host: text(&request.host_filter),
        operation: Operation::by_code(request.operation),
        permission: Permission::by_code(request.permission_type),
    })
}

fn check_filter(filter: AclFilter) -> Result<AclFilter, Refusal> {
    let is_unknown = filter.resource_type == ResourceType::Unknown
        || filter.pattern_type == PatternType::Unknown
        || filter.operation == Operation::Unknown
        || filter.permission == Permission::Unknown;
    if is_unknown {
        Err(invalid_request("The filter has elements that this version does not know."))
    } else {
        Ok(filter)
    }
}

pub(in crate::handlers) fn create(call: Call, request: CreateAclsRequest) -> Handled {
    if call.broker.access.acls.is_none() {
        let refused = security_disabled("No Authorizer is configured.");
        let results = request.creations.iter().map(|_| creation_result(Err(refused.clone())));
        return call.answer_now(&CreateAclsResponse {
            results: results.collect(),
            ..CreateAclsResponse::default()
        });
    }

    Handled::pending(async move {
        let mut results: Vec<Result<(), Refusal>> = Vec::with_capacity(request.creations.len());
        let mut added: BTreeMap<Resource, Vec<(usize, AclEntry)>> = BTreeMap::new();
        for (at, creation) in request.creations.iter().enumerate() {
            results.push(parse_creation(creation).map(|(resource, entry)| {
                added.entry(resource).or_default().push((at, entry));
            }));
        }

        let timer = StallTimer::new(&call.peer);
        let additions = join_each(added.iter(), |(resource, entries)| {
            timer.repeat(|| add_acls(&call, resource, entries))
        })
        .await;

        for (entries, done) in added.values().zip(additions) {
            for (at, _) in entries {
                results[*at].clone_from(&done);
            }
        }
        call.answer(&CreateAclsResponse {
            results: results.into_iter().map(creation_result).collect(),
            ..CreateAclsResponse::default()
        })
    })
}

async fn add_acls(
    call: &Call,
    resource: &Resource,
    entries: &[(usize, AclEntry)],
) -> Result<(), Refusal> {
    let new: Vec<AclEntry> = entries.iter().map(|(_, entry)| entry.clone()).collect();
    update_acls(call, resource, |all| all.extend_from_slice(&new)).await
}

fn creation_result(result: Result<(), Refusal>) -> AclCreationResult {
    let (error_code, error_message) = code_and_message(result);
    AclCreationResult { error_code, error_message, ..AclCreationResult::default() }
}

/// The ACL that a request asks for.
fn parse_creation(creation: &AclCreation) -> Result<(Resource, AclEntry), Refusal> {
    let resource = Resource::new(
        ResourceType::by_code(creation.resource_type),
        PatternType::by_code(creation.resource_pattern_type),
        &creation.resource_name,
    );
    let entry = AclEntry {
        principal: Principal::parse(&creation.principal).ok_or_else(|| {
            invalid_request("Failed to create ACL: a principal is TYPE:NAME, such as User:alice.")
        })?,
        host: (&*creation.host).into(),
        operation: Operation::by_code(creation.operation),
        permission: Permission::by_code(creation.permission_type),
    };

    let is_specific = !matches!(resource.resource_type, ResourceType::Unknown | ResourceType::Any)
        && matches!(resource.pattern_type, PatternType::Literal | PatternType::Prefixed)
        && !matches!(entry.operation, Operation::Unknown | Operation::Any)
        && matches!(entry.permission, Permission::Allow | Permission::Deny);
    let is_cluster = resource.resource_type == ResourceType::Cluster;
    if !is_specific {
        Err(invalid_request(
            "Failed to create ACL: it has elements that are unknown or mean several.",
        ))
    } else if is_cluster && *resource.name != *Resource::CLUSTER {
        Err(invalid_request("The only valid name for the CLUSTER resource is kafka-cluster"))
    } else if resource.name.is_empty() {
        Err(invalid_request("Invalid empty resource name"))
    } else if resource.name.contains('/') {
        Err(invalid_request("Failed to create ACL: a name with / has no place in ZooKeeper."))
    } else {
        entry.check_new()?;
        Ok((resource, entry))
    }
}

async fn update_acls(
    call: &Call,
    resource: &Resource,
    edit: impl FnMut(&mut Vec<AclEntry>),
) -> Result<(), Refusal> {
    let Some(control) = &call.broker.access.acls else {
        return Ok(());
    };
    let client = call.broker.zk.client().map_err(|e| zk_refusal(&e))?;
    let changed = control.update_acls(&client, resource, edit).await;
    changed.map_err(|error| match error {
        AclError::Client(error) => zk_refusal(&error.into()),
        AclError::Unreadable(_) => Refusal::new(ErrorCode::UNKNOWN_SERVER_ERROR, error.to_string()),
        AclError::TooLong(_) => Refusal::new(ErrorCode::INVALID_REQUEST, error.to_string()),
    })
}

pub(in crate::handlers) fn delete(call: Call, request: DeleteAclsRequest) -> Handled {
    Handled::pending(async move {
        let results = match &call.broker.access.acls {
            None => {
                let refused = security_disabled("No Authorizer is configured.");
                vec![deletion_result(Err(refused)); request.filters.len()]
            }
            Some(control) => delete_all(&call, control, &request.filters).await,
        };
        call.answer(&DeleteAclsResponse {
            filter_results: results,
            ..DeleteAclsResponse::default()
        })
    })
}

fn deletion_result(result: Result<(), Refusal>) -> DeleteAclsFilterResult {
    let (error_code, error_message) = code_and_message(result);
    DeleteAclsFilterResult { error_code, error_message, ..DeleteAclsFilterResult::default() }
}

/// A filter with its index in the request.
type IndexedFilter<'a> = (usize, &'a AclFilter);

/// Deletes what the filters find. An ACL that several find is in the result of the first. A filter that may have left an
/// ACL has an error, on that ACL or on itself.
async fn delete_all(
    call: &Call,
    control: &AccessControl,
    asked: &[DeleteAclsFilter],
) -> Vec<DeleteAclsFilterResult> {
    let mut filters = Vec::new();
    let mut results = Vec::with_capacity(asked.len());
    for (at, one) in asked.iter().enumerate() {
        results.push(deletion_result(delete_filter(one).map(|filter| filters.push((at, filter)))));
    }
    let timer = StallTimer::new(&call.peer);
    let search = || candidate_resources(call, control, &filters);
    let candidates = match timer.repeat(search).await {
        Ok(candidates) => candidates,
        Err(refused) => {
            for (at, _) in &filters {
                results[*at] = deletion_result(Err(refused.clone()));
            }
            return results;
        }
    };

    let deletions = join_each(candidates.iter(), |(resource, filters)| {
        delete_matching(call, &timer, resource, filters)
    })
    .await;

    for ((resource, filters), (found, done)) in candidates.iter().zip(deletions) {
        for (at, entry) in &found {
            results[*at].matching_acls.push(matching_acl(resource, entry, &done));
        }
        let Err(refusal) = done else { continue };
        let finders: BTreeSet<usize> = found.iter().map(|(finder, _)| *finder).collect();
        for (at, _) in filters {
            if !finders.contains(at) {
                results[*at].error_code = refusal.code;
                results[*at].error_message.clone_from(&refusal.message);
            }
        }
    }
    results
}

/// Deletes the ACLs of one resource that the filters find. Returns them with the index of their filter, also after a failure.
async fn delete_matching(
    call: &Call,
    timer: &StallTimer,
    resource: &Resource,
    filters: &[IndexedFilter<'_>],
) -> (BTreeSet<(usize, AclEntry)>, Result<(), Refusal>) {
    // The ACLs of all attempts count, because an attempt may have deleted them without an answer.
    let found = Mutex::new(BTreeSet::new());
    let index = FilterIndex::new(filters.iter().copied());
    let remove = |entries: &mut Vec<AclEntry>| {
        let mut found = found.lock();
        entries.retain(|entry| {
            let finder = index.find(resource, entry).min();
            found.extend(finder.map(|at| (at, entry.clone())));
            finder.is_none()
        });
    };

    let done = timer.repeat(|| update_acls(call, resource, remove)).await;
    (found.into_inner(), done)
}

fn delete_filter(asked: &DeleteAclsFilter) -> Result<AclFilter, Refusal> {
    parse_filter(&DescribeAclsRequest {
        resource_type_filter: asked.resource_type_filter,
        resource_name_filter: asked.resource_name_filter.clone(),
        pattern_type_filter: asked.pattern_type_filter,
        principal_filter: asked.principal_filter.clone(),
        host_filter: asked.host_filter.clone(),
        operation: asked.operation,
        permission_type: asked.permission_type,
        ..DescribeAclsRequest::default()
    })
}

/// The resources that may have ACLs to delete, each with the filters that may find some.
/// Changes that another broker has acknowledged count, even if they are not in force here yet.
async fn candidate_resources<'a>(
    call: &Call,
    control: &AccessControl,
    filters: &'a [(usize, AclFilter)],
) -> Result<BTreeMap<Resource, Vec<IndexedFilter<'a>>>, Refusal> {
    let client = call.broker.zk.client().map_err(|e| zk_refusal(&e))?;
    let synced = access::retry(|| client.sync(LITERAL_CHANGES)).await;
    synced.map_err(|e| zk_refusal(&e.into()))?;
    if filters.iter().any(|(_, filter)| named_resources(filter).is_none()) {
        let applied = control.catch_up(&client, &call.broker.settings.applied_notifications).await;
        applied.map_err(|e| zk_refusal(&e.into()))?;
    }

    let mut candidates: BTreeMap<Resource, Vec<IndexedFilter<'a>>> = BTreeMap::new();
    // Filters for the same resources share one search.
    let mut searches: HashMap<AclFilter, Vec<IndexedFilter<'a>>> = HashMap::new();
    for (at, filter) in filters {
        let Some(resources) = named_resources(filter) else {
            searches.entry(filter.for_all_entries()).or_default().push((*at, filter));
            continue;
        };
        for resource in resources {
            candidates.entry(resource).or_default().push((*at, filter));
        }
    }

    let authorizer = control.authorizer();
    for (search, searching) in searches {
        let index = FilterIndex::new(searching.iter().map(|(_, filter)| *filter).enumerate());
        for (resource, entries) in authorizer.acls.find(&search) {
            let finders = entries.iter().flat_map(|entry| index.find(&resource, entry));
            let finders: BTreeSet<usize> = finders.collect();
            if !finders.is_empty() {
                let finders = finders.into_iter().map(|number| searching[number]);
                candidates.entry(resource).or_default().extend(finders);
            }
        }
    }
    Ok(candidates)
}

/// The resources that a filter names by their type and name. `None`: it takes a search to find them.
fn named_resources(filter: &AclFilter) -> Option<BTreeSet<Resource>> {
    let name = filter.name.as_deref()?;
    let has_znode = !name.is_empty() && !name.contains('/');
    if filter.resource_type == ResourceType::Any
        || filter.pattern_type == PatternType::Match
        || !has_znode
    {
        return None;
    }
    let patterns = [PatternType::Literal, PatternType::Prefixed].into_iter();
    let named = patterns.map(|pattern| Resource::new(filter.resource_type, pattern, name));
    Some(named.filter(|one| filter.matches_resource(one)).collect())
}

fn matching_acl(
    resource: &Resource,
    entry: &AclEntry,
    done: &Result<(), Refusal>,
) -> DeleteAclsMatchingAcl {
    let (error_code, error_message) = code_and_message(done.clone());
    DeleteAclsMatchingAcl {
        error_code,
        error_message,
        resource_type: resource.resource_type.code(),
        resource_name: (&*resource.name).into(),
        pattern_type: resource.pattern_type.code(),
        principal: entry.principal.as_str().into(),
        host: (&*entry.host).into(),
        operation: entry.operation.code(),
        permission_type: entry.permission.code(),
        ..DeleteAclsMatchingAcl::default()
    }
}
