use bytes::Bytes;
use chronik_state::ids::TopicId;
use chronik_state::metadata::{CreatableTopic, CreateTopics};

use super::*;
use crate::control::testing::on_metadata_leader;
use crate::testing::MetadataFixture;

fn client(fixture: &MetadataFixture, cluster: Option<Arc<Cluster>>) -> ClusterClient {
    ClusterClient::new(Arc::clone(&fixture.config), Arc::clone(&fixture.metadata), cluster, Arc::default())
}

#[test]
fn a_single_node_creates_topics_itself_and_reaches_no_other_node() {
    let data_dir = tempfile::tempdir().unwrap();
    let fixture = MetadataFixture::open(data_dir.path());
    let client = client(&fixture, None);
    let command = |id, replication_factor| {
        let topic = CreatableTopic {
            name: "t".to_owned(),
            topic_id: TopicId([id; 16]),
            partitions: 1,
            replication_factor,
            assignments: Vec::new(),
            configs: Vec::new(),
        };
        CreateTopics { topics: vec![topic], validate_only: false }
    };
    fixture.run(async |reactor| {
        let create = async |command| client.create_topics(reactor, &command).await.unwrap().remove(0);
        assert!(!create(command(1, 2)).await.unwrap_err().already_exists(), "one node cannot hold two replicas");
        create(command(2, 1)).await.unwrap();
        assert!(create(command(3, 1)).await.unwrap_err().already_exists());
        assert_eq!(client.exchange_with_other(2, Bytes::new()).await, None);
    });
    assert_eq!(fixture.metadata.image().topic("t").unwrap().id, TopicId([2; 16]));
}

#[test]
fn a_request_to_another_node_reaches_the_handler_of_that_node() {
    on_metadata_leader(async |fixture, cluster, _| {
        let (client, other) = (client(fixture, Some(Arc::clone(cluster))), 3 - fixture.config.node_id);
        let response = client.exchange_with_other(other, Bytes::from_static(&[7, 8])).await;
        assert_eq!(response.unwrap(), [other as u8, 7, 8][..]);
    });
}
