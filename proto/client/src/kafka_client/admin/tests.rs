//! The admin client against a broker whose answers have no entries.
#![allow(clippy::disallowed_methods, reason = "starts the tasks of a false broker")]

use std::assert_matches;

use proto::kafka::messages::api_versions::{ApiVersion, ApiVersionsResponse};
use proto::kafka::messages::create_topics::{CreatableTopic, CreateTopicsResponse};
use proto::kafka::messages::describe_configs::DescribeConfigsResponse;
use proto::kafka::messages::describe_groups::DescribeGroupsResponse;
use proto::kafka::messages::find_coordinator::FindCoordinatorResponse;
use proto::kafka::messages::incremental_alter_configs::IncrementalAlterConfigsResponse;
use proto::kafka::messages::metadata::{MetadataResponse, MetadataResponseBroker};
use proto::kafka::types::Tags;
use proto::kafka::{ApiKey, Str, frame};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::{AdminError, Keys, Resource, UNANSWERED};
use crate::kafka_client::{Cluster, Options};

const SERVED: [(ApiKey, i16); 7] = [
    (ApiKey::ApiVersions, 3),
    (ApiKey::Metadata, 9),
    (ApiKey::FindCoordinator, 3),
    (ApiKey::CreateTopics, 4),
    (ApiKey::DescribeGroups, 4),
    (ApiKey::DescribeConfigs, 2),
    (ApiKey::IncrementalAlterConfigs, 1),
];

async fn serve(mut stream: TcpStream, port: i32) -> std::io::Result<()> {
    loop {
        let size = stream.read_u32().await? as usize;
        let (code, version) = (stream.read_i16().await?, stream.read_i16().await?);
        let id = stream.read_i32().await?;
        stream.read_exact(&mut vec![0; size - 8]).await?;
        let (key, _) = SERVED.into_iter().find(|(key, _)| *key as i16 == code).unwrap();
        let host = Str::from_static("127.0.0.1");
        macro_rules! encode {
            ($body:expr) => {
                frame::encode_response(key, version, id, &$body)
            };
        }
        let answer = match key {
            ApiKey::ApiVersions => {
                let range = |(key, max_version): (ApiKey, i16)| ApiVersion {
                    api_key: key as i16,
                    max_version,
                    ..Default::default()
                };
                let api_keys = SERVED.map(range).into();
                encode!(ApiVersionsResponse { api_keys, ..Default::default() })
            }
            ApiKey::Metadata => {
                let brokers = vec![MetadataResponseBroker { host, port, ..Default::default() }];
                encode!(MetadataResponse { brokers, controller_id: 0, ..Default::default() })
            }
            ApiKey::FindCoordinator => {
                encode!(FindCoordinatorResponse { host, port, ..Default::default() })
            }
            ApiKey::CreateTopics => encode!(CreateTopicsResponse::default()),
            ApiKey::DescribeGroups => encode!(DescribeGroupsResponse::default()),
            ApiKey::DescribeConfigs => encode!(DescribeConfigsResponse::default()),
            _ => encode!(IncrementalAlterConfigsResponse::default()),
        };
        stream.write_all(&answer.unwrap().into_bytes().unwrap()).await?;
    }
}

#[tokio::test]
async fn answer_without_the_requested_entry_is_an_error() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, port.into()));
        }
    });
    let cluster = Cluster::new(vec![("127.0.0.1".into(), port)], Options::default());

    let created = cluster.create_topic(CreatableTopic::default(), 1000, false).await.unwrap();
    assert_eq!(created.error_code, UNANSWERED);
    let group = cluster.describe_group("g").await;
    assert_matches!(group, Err(AdminError::Refused(refusal)) if refusal.code == UNANSWERED);
    let described = cluster.describe_configs(Resource::Topic, &["t"], Keys::All).await.unwrap();
    assert_eq!(described[0].error_code, UNANSWERED);
    let altered = cluster.alter_configs(Resource::Topic, "t", [("key", None)], Tags::default());
    assert_eq!(altered.await.unwrap().responses[0].error_code, UNANSWERED);
}
