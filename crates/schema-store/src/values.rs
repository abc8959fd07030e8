//! Gives a table the schemas of its topic's values. A row is written once, so "unknown" has to be certain.

use std::sync::Arc;

use chronik_schema::{Schema, SchemaId};
use chronik_schema_registry::{Registry, Relation, Subject, TopicSubjects};
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_state::table::{SUBJECTS_CONFIG, subjects};
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::records::LOAD_TIMEOUT;
use crate::store::SchemaStore;

type Numbered = (i32, Arc<Schema>);

/// The schemas of the values that a topic had when this was created. Use it on a blocking thread of an event loop.
pub struct ValueSchemas {
    store: SchemaStore,
    topic: Arc<str>,
    may_read_all: bool,
    is_current: bool,
}

impl SchemaStore {
    /// Without `may_read_all`, only the subjects of `topic` are used, and those that its configs name.
    pub fn value_schemas(&self, topic: Arc<str>, may_read_all: bool) -> ValueSchemas {
        ValueSchemas { store: self.clone(), topic, may_read_all, is_current: false }
    }
}

impl ValueSchemas {
    /// Returns a schema with its numeric id. The error says why the registry cannot be read to its end.
    pub fn by_id(&mut self, id: SchemaId) -> Result<Option<Numbered>, String> {
        // A version that this node has not read yet could be closer than any other.
        let own = |registry: &Registry, subjects: &TopicSubjects| {
            let (found, relation) = registry.closest_schema(id, subjects)?;
            (subjects.chosen.is_empty() && matches!(relation, Relation::Named(0, _))).then_some(found)
        };
        match self.find(&own) {
            Ok(Some(known)) => Ok(Some(known)),
            _ => self.find_current(&|registry, subjects| Some(registry.closest_schema(id, subjects)?.0)),
        }
    }

    /// Returns the ids of the versions of a known schema's subject. It may leave out later ones.
    pub fn versions(&self, id: i32) -> Result<Vec<i32>, String> {
        self.find(&|registry, subjects| registry.closest_versions(SchemaId::Id(id), subjects))
            .map(Option::unwrap_or_default)
    }

    /// Returns those of [`ValueSchemas::versions`] that are not deleted.
    pub fn live_versions(&self, id: i32) -> Result<Vec<i32>, String> {
        self.find(&|registry, subjects| registry.closest_live_versions(SchemaId::Id(id), subjects))
            .map(Option::unwrap_or_default)
    }

    /// See [`Registry::closest_breaks`].
    pub fn breaks(&self, id: i32) -> Result<Vec<(i32, bool)>, String> {
        self.find(&|registry, subjects| registry.closest_breaks(SchemaId::Id(id), subjects))
            .map(Option::unwrap_or_default)
    }

    /// Returns the latest version of the subject `TOPIC-value`.
    pub fn latest(&mut self) -> Result<Option<Numbered>, String> {
        self.find_current(&Registry::latest_schema)
    }

    /// Returns the schema that the id at the start of a key names. Any subject may have it, as the serializer chooses the name.
    /// If the key may be a plain number, only a subject `TOPIC-NAME` counts, other than `TOPIC-value`.
    pub fn of_keys(&mut self, id: SchemaId, may_be_number: bool) -> Result<Option<Arc<Schema>>, String> {
        let look_up = |registry: &Registry, of_values: &Subject| {
            let subject = Subject::parse(&format!("{}-key", of_values.topic())).ok()?;
            let prefix = format!("{}-", of_values.topic());
            // The name of a record has no hyphen, so `TOPIC-eu-key` belongs to another topic.
            let is_own = |name: &str| {
                name.strip_prefix(prefix.as_str()).is_some_and(|rest| !rest.ends_with("value") && !rest.contains('-'))
            };
            let is_known = registry.subject_names(id, &subject).iter().any(|name| !may_be_number || is_own(name));
            is_known.then(|| registry.numbered_schema(id, &subject, &|_| true).ok())?
        };
        let found =
            self.find_current(&|registry, subjects| subjects.named.iter().find_map(|named| look_up(registry, named)))?;
        Ok(found.map(|(_, schema)| schema))
    }

    /// Returns the relation of a schema's closest subject to the topic. One that the topic cannot use counts as another's.
    pub fn relation(&mut self, id: SchemaId) -> Result<Option<Relation>, String> {
        self.find_current(&|registry, subjects| match registry.closest_schema(id, subjects) {
            Some((_, relation)) => Some(relation),
            None => registry.subject_names(id, subjects.named.first()?).first().map(|_| Relation::OtherTopic),
        })
    }

    fn find_current<T>(
        &mut self,
        look_up: &dyn Fn(&Registry, &TopicSubjects) -> Option<T>,
    ) -> Result<Option<T>, String> {
        if !self.is_current {
            let handles = &self.store.0.handles;
            let has_registry = handles.metadata.image().topic(SCHEMAS_TOPIC).map(|topic| topic.stores_schemas());
            if !has_registry.unwrap_or(handles.config.schema_registry.is_enabled) {
                return Ok(None);
            }
            Handle::current()
                .block_on(self.store.catch_up(Instant::now() + LOAD_TIMEOUT))
                .map_err(|error| error.to_string())?;
            self.is_current = true;
        }
        self.find(look_up)
    }

    fn find<T>(&self, look_up: &dyn Fn(&Registry, &TopicSubjects) -> Option<T>) -> Result<Option<T>, String> {
        let (image, copy) = (self.store.0.handles.metadata.image(), self.store.0.follower.copy.read());
        let registry = &copy.as_ref().ok_or("__schemas was replaced")?.registry;
        // A mirror with a prefix also has the schemas of its source.
        let topics = [&*self.topic].into_iter().chain(image.subject_alias(&self.topic));
        let named = image.topic(&self.topic).and_then(|topic| topic.configs.get(SUBJECTS_CONFIG));
        let named = named.into_iter().flat_map(|value| subjects(value)).map(str::to_owned);
        let mut all = TopicSubjects { may_read_all: self.may_read_all, ..TopicSubjects::default() };
        for name in topics.map(|topic| format!("{topic}-value")).chain(named) {
            let Ok(subject) = Subject::parse(&name) else { continue };
            all.chosen.extend(name.starts_with(':').then(|| subject.clone()));
            all.named.push(subject);
        }
        Ok(look_up(registry, &all))
    }
}
