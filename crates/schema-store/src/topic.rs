//! Finds the topic in the metadata, and describes the one that the first change creates.

use chronik_runtime::ids::random_id;
use chronik_schema_registry::BATCH_BYTES_MAX;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::link::READ_ONLY_CONFIG;
use chronik_state::metadata::configs::is_true;
use chronik_state::metadata::schemas::{FIXED_CONFIGS, SCHEMAS_TOPIC};
use chronik_state::metadata::{CreatableTopic, Image};

use crate::error::StoreError;

/// The newest segment is never compacted, and each node reads it when it loads the topic.
const SEGMENT_BYTES: usize = 32 << 20;
/// The keys and values of a batch, and their framing.
pub(crate) const MESSAGE_BYTES_MAX: usize = 2 * BATCH_BYTES_MAX;

/// Returns the id of the topic, or `None` if it does not exist.
pub(crate) fn find(image: &Image) -> Result<Option<TopicId>, StoreError> {
    let Some(topic) = image.topic(SCHEMAS_TOPIC) else { return Ok(None) };
    let cause = match () {
        () if !topic.stores_schemas() => {
            "an ordinary topic has the name __schemas; copy its records to another topic, and delete it"
        }
        () if topic.configs.contains_key(RESTORE_CONFIG) => {
            "its topic __schemas is being restored; wait for chronik-server backup restore, or repeat that command"
        }
        () => return Ok(Some(topic.id)),
    };
    Err(StoreError::Unusable(cause.to_owned()))
}

/// Checks that the registry accepts changes.
pub(crate) fn check_writable(image: &Image) -> Result<(), StoreError> {
    let Some(topic) = image.topic(SCHEMAS_TOPIC) else { return Ok(()) };

    Err(StoreError::ReadOnly(match topic.mirror_link() {
        Some(link) => format!(
            "it is a read-only mirror of link {link}; register at its source, or run chronik-server link promote __schemas"
        ),
        None if is_true(&topic.configs, READ_ONLY_CONFIG) => {
            format!("its topic __schemas has {READ_ONLY_CONFIG}; a link may have moved it to another cluster")
        }
        None => return Ok(()),
    }))
}

/// Returns whether the cluster has a registry, even one that cannot be used at present.
pub(crate) fn exists(image: &Image) -> bool {
    image.topic(SCHEMAS_TOPIC).is_some_and(|topic| topic.stores_schemas())
}

pub(crate) fn log_of(topic: TopicId) -> LogId {
    LogId { topic, partition: 0 }
}

pub(crate) fn creatable() -> CreatableTopic {
    let sizes = [("max.message.bytes", MESSAGE_BYTES_MAX), ("segment.bytes", SEGMENT_BYTES)];
    let sizes = sizes.into_iter().map(|(name, bytes)| (name, bytes.to_string()));
    let configs = FIXED_CONFIGS.into_iter().map(|(name, value)| (name, value.to_owned())).chain(sizes);
    CreatableTopic {
        name: SCHEMAS_TOPIC.to_owned(),
        topic_id: TopicId(random_id()),
        partitions: 1,
        // The default of the cluster.
        replication_factor: -1,
        assignments: Vec::new(),
        configs: configs.map(|(name, value)| (name.to_owned(), Some(value))).collect(),
    }
}
