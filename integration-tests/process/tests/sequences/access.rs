//! Calls that change a user's ACLs, quotas and credentials.

use proto::kafka::messages::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestEntityData, RequestEntryData,
};
use proto::kafka::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto::kafka::messages::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};
use proto::kafka::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, UserName,
};

use crate::call::{Call, Draw, Facts};
use crate::side::Side;

/// The number that matches all values in each field of a filter.
const ANY: i8 = 1;
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const READ: i8 = 3;
const WRITE: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

const RESOURCES: &[&str] = &["orders", "ord", "*"];

pub(crate) fn create_acl(draw: &mut Draw) -> Call {
    let user = draw.name("user");
    let creation = AclCreation {
        resource_type: draw.mostly(&[TOPIC, GROUP], &[CLUSTER]),
        resource_name: draw.mostly(RESOURCES, &["", "kafka-cluster"]).into(),
        resource_pattern_type: draw.pick(&[LITERAL, PREFIXED]),
        principal: format!("User:{user}").into(),
        host: "*".into(),
        operation: draw.pick(&[READ, WRITE]),
        permission_type: draw.pick(&[ALLOW, DENY]),
        ..Default::default()
    };

    let title = format!("{creation:?}");
    let request = CreateAclsRequest { creations: vec![creation], ..Default::default() };
    let call = Call::new(&user, title, move |side, _, facts| {
        facts.note("CreateAcls", side.ask(3, &request).results[0].error_code)
    });
    call.shows(view(&user))
}

pub(crate) fn delete_acls(draw: &mut Draw) -> Call {
    let user = draw.name("user");
    let filter = DeleteAclsFilter {
        resource_type_filter: draw.pick(&[ANY, TOPIC, GROUP]),
        resource_name_filter: draw.rng.chance(70).then(|| draw.pick(RESOURCES).into()),
        pattern_type_filter: draw.pick(&[ANY, MATCH, LITERAL, PREFIXED]),
        principal_filter: Some(format!("User:{user}").into()),
        operation: draw.pick(&[ANY, READ]),
        permission_type: draw.pick(&[ANY, ALLOW]),
        ..Default::default()
    };

    let title = format!("{filter:?}");
    let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
    let call = Call::new(&user, title, move |side, _, facts| {
        let result = side.ask(3, &request).filter_results.remove(0);
        facts.note("DeleteAcls", result.error_code);
        facts.note("DeleteAcls count", result.matching_acls.len());
    });
    call.shows(view(&user))
}

pub(crate) fn change_quota(draw: &mut Draw) -> Call {
    let user = draw.name("user");
    let key = draw.mostly(
        &["producer_byte_rate", "consumer_byte_rate", "request_percentage"],
        &["no_such_rate", "connection_creation_rate"],
    );
    let value = draw.mostly(&[50.0, 1e6], &[0.0, -1.0, 1.5]);
    let remove = draw.rng.chance(30);

    let entry = RequestEntryData {
        entity: vec![RequestEntityData {
            entity_type: "user".into(),
            entity_name: Some((&user).into()),
            ..Default::default()
        }],
        ops: vec![OpData { key: key.into(), value, remove, ..Default::default() }],
        ..Default::default()
    };
    let request = AlterClientQuotasRequest {
        entries: vec![entry],
        validate_only: draw.rng.chance(10),
        ..Default::default()
    };

    let subject = if remove {
        format!("AlterClientQuotas remove {key}")
    } else {
        format!("AlterClientQuotas {key}={value}")
    };
    let call = Call::new(&user, subject.clone(), move |side, _, facts| {
        facts.note(&subject, side.ask(1, &request).entries[0].error_code)
    });
    call.shows(view(&user))
}

pub(crate) fn change_credential(draw: &mut Draw) -> Call {
    let user = draw.name("login");
    let name = (&user).into();
    let mechanism = draw.mostly(&[1, 2], &[0]);
    let iterations = draw.mostly(&[4_096, 8_192], &[100, 20_000]);
    let is_deletion = draw.rng.chance(40);

    let mut request = AlterUserScramCredentialsRequest::default();
    if is_deletion {
        request.deletions.push(ScramCredentialDeletion { name, mechanism, ..Default::default() });
    } else {
        let (salt, salted_password) = (draw.rng.bytes(16).into(), draw.rng.bytes(32).into());
        request.upsertions.push(ScramCredentialUpsertion {
            name,
            mechanism,
            iterations,
            salt,
            salted_password,
            ..Default::default()
        });
    }

    let title =
        format!("mechanism {mechanism} with {iterations} iterations, delete: {is_deletion}");
    let call = Call::new(&user, title, move |side, _, facts| {
        facts.note(
            "AlterUserScramCredentials",
            side.ask_controller(0, &request).results[0].error_code,
        );
    });
    call.shows(view(&user))
}

pub(crate) fn view(user: &str) -> Call {
    Call::new(user, "describe", |side, user, facts| {
        describe_acls(side, user, facts);
        describe_quotas(side, user, facts);
        describe_credentials(side, user, facts);
    })
}

fn describe_acls(side: &mut Side, user: &str, facts: &mut Facts) {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        principal_filter: Some(format!("User:{user}").into()),
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    let answer = side.ask(3, &request);
    facts.note("DescribeAcls", answer.error_code);

    let mut acls = Vec::new();
    for resource in &answer.resources {
        let pattern = (resource.resource_type, &*resource.resource_name, resource.pattern_type);
        acls.extend(resource.acls.iter().map(|acl| (pattern, acl.operation, acl.permission_type)));
    }
    facts.note_set("DescribeAcls entries", acls);
}

fn describe_quotas(side: &mut Side, user: &str, facts: &mut Facts) {
    let component = ComponentData {
        entity_type: "user".into(),
        r#match: Some(user.into()),
        ..Default::default()
    };
    let answer = side
        .ask(1, &DescribeClientQuotasRequest { components: vec![component], ..Default::default() });
    facts.note("DescribeClientQuotas", answer.error_code);
    for quota in answer.entries.iter().flatten().flat_map(|entry| &entry.values) {
        facts.note(format!("DescribeClientQuotas {}", quota.key), quota.value);
    }
}

fn describe_credentials(side: &mut Side, user: &str, facts: &mut Facts) {
    let users = Some(vec![UserName { name: user.into(), ..Default::default() }]);
    let result = side
        .ask(0, &DescribeUserScramCredentialsRequest { users, ..Default::default() })
        .results
        .remove(0);
    facts.note("DescribeUserScramCredentials", result.error_code);
    facts.note_set(
        "DescribeUserScramCredentials mechanisms",
        result.credential_infos.iter().map(|info| (info.mechanism, info.iterations)),
    );
}
