//! The pages of ACLs and of users. The broker decides whether the login may see them.

use std::collections::BTreeMap;

use broker_common::security::{Operation, PatternType, Permission, ResourceType};
use proto::kafka::messages::describe_acls::{DescribeAclsRequest, DescribeAclsResource};
use proto::kafka::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResult,
};
use proto::kafka::{ErrorCode, Request};
use proto_client::kafka_client::{Cluster, Target};
use proto_page::{Cell, Page, Query, Table};
use proto_status::findings::Level;
use tokio::time::timeout;

use super::ANSWER_TIMEOUT;

/// The error is a part of a sentence.
async fn ask<R: Request>(cluster: &Cluster, request: &R) -> Result<R::Response, String> {
    let call = async {
        let broker = cluster.connect(Target::Any).await?;
        broker.call(request).await
    };
    let answer =
        timeout(ANSWER_TIMEOUT, call).await.map_err(|_| "no broker has answered in time")?;
    answer.map_err(|error| error.to_string())
}

fn check(code: ErrorCode) -> Result<(), String> {
    Err(match code {
        ErrorCode::NONE => return Ok(()),
        ErrorCode::SECURITY_DISABLED => {
            "the broker has no authorizer, so it allows everything".to_owned()
        }
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            "your login needs the permission Describe on the cluster".to_owned()
        }
        code => format!("the broker answers {code:?}"),
    })
}

/// Adds a note to the page if the ACLs are unknown.
async fn fetch_acls(cluster: &Cluster, page: &mut Page) -> Option<Vec<DescribeAclsResource>> {
    let request = DescribeAclsRequest {
        resource_type_filter: ResourceType::Any.code(),
        resource_name_filter: None,
        pattern_type_filter: PatternType::Any.code(),
        principal_filter: None,
        host_filter: None,
        operation: Operation::Any.code(),
        permission_type: Permission::Any.code(),
        ..DescribeAclsRequest::default()
    };
    let answer = ask(cluster, &request).await;
    let found = answer.and_then(|answer| check(answer.error_code).map(|()| answer.resources));
    found.map_err(|why| page.notes.push(format!("The page cannot list ACLs: {why}."))).ok()
}

/// Adds a note to the page if the users of SCRAM are unknown.
async fn fetch_scram_users(
    cluster: &Cluster,
    page: &mut Page,
) -> Option<Vec<DescribeUserScramCredentialsResult>> {
    let request = DescribeUserScramCredentialsRequest { users: None, ..Default::default() };
    let answer = ask(cluster, &request).await;
    let found = answer.and_then(|answer| check(answer.error_code).map(|()| answer.results));
    found
        .map_err(|why| page.notes.push(format!("The page cannot list the users of SCRAM: {why}.")))
        .ok()
}

pub(super) async fn acls_page(query: &Query, cluster: &Cluster) -> Page {
    let mut page = Page::titled("ACLs".to_owned());
    let Some(resources) = fetch_acls(cluster, &mut page).await else {
        return page;
    };

    let mut all: Vec<_> =
        resources.iter().flat_map(|on| on.acls.iter().map(move |acl| (on, acl))).collect();
    all.sort_by_key(|&(on, acl)| {
        (
            &acl.principal,
            on.resource_type,
            &on.resource_name,
            on.pattern_type,
            acl.operation,
            &acl.host,
        )
    });

    let row = |at: usize| {
        let (on, acl) = all[at];
        vec![
            Cell::text(&acl.principal),
            match Permission::by_code(acl.permission_type) {
                Permission::Allow => Cell::State(Level::Ok, "allow"),
                Permission::Deny => Cell::State(Level::Error, "deny"),
                Permission::Any | Permission::Unknown => Cell::Unknown,
            },
            Cell::text(Operation::by_code(acl.operation).name()),
            Cell::text(ResourceType::by_code(on.resource_type).name()),
            Cell::text(&on.resource_name),
            Cell::text(PatternType::by_code(on.pattern_type).name()),
            Cell::text(&acl.host),
        ]
    };

    let columns = &["User", "Permission", "Operation", "Resource", "Name", "Pattern", "Host"];
    page.add(Table::new(query, "acls", "ACLs", columns, all.len(), &row));
    if all.is_empty() {
        page.notes.push("The cluster has no ACLs.".to_owned());
    }
    page
}

pub(super) async fn users_page(query: &Query, cluster: &Cluster) -> Page {
    let mut page = Page::titled("Users".to_owned());
    let scram = fetch_scram_users(cluster, &mut page).await;
    let acls = fetch_acls(cluster, &mut page).await;
    let mut users: BTreeMap<String, (Vec<String>, usize)> = BTreeMap::new();
    for one in scram.iter().flatten() {
        let mechanisms = one.credential_infos.iter().map(|info| match info.mechanism {
            1 => "SCRAM-SHA-256".to_owned(),
            2 => "SCRAM-SHA-512".to_owned(),
            code => format!("mechanism {code}"),
        });
        users.entry(format!("User:{}", one.user)).or_default().0.extend(mechanisms);
    }

    for acl in acls.iter().flatten().flat_map(|resource| &resource.acls) {
        users.entry(acl.principal.to_string()).or_default().1 += 1;
    }

    let users = Vec::from_iter(users);
    let row = |at: usize| {
        let (name, (mechanisms, count)) = &users[at];
        vec![
            Cell::text(name),
            scram.as_ref().map_or(Cell::Unknown, |_| Cell::Names(mechanisms.clone())),
            acls.as_ref().map_or(Cell::Unknown, |_| Cell::count(*count)),
        ]
    };

    page.add(Table::new(
        query,
        "users",
        "Users",
        &["User", "Mechanisms", "ACLs"],
        users.len(),
        &row,
    ));

    let note = "Brokers list only the users that have a password for SCRAM or an ACL. The page of clients shows all \
        users of the last day.";
    page.notes.push(note.to_owned());
    page
}
