//! Finds the schema of a topic's value for a reader that does not know the context of its producer.

use chronik_schema::SchemaId;

use crate::resolve::alias_target;
use crate::state::{Entry, State, Wanted};
use crate::subject::Subject;

/// The subjects of a topic's values.
#[derive(Debug, Default)]
pub struct TopicSubjects {
    /// The topic's own one comes first. They count in every context.
    pub named: Vec<Subject>,
    /// Those of them whose context an operator has chosen.
    pub chosen: Vec<Subject>,
    /// Without it, only subjects with the ACLs of a named one are used.
    pub may_read_all: bool,
}

/// The relation of a subject to a topic, the closest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    /// With its index in [`TopicSubjects::named`].
    Named(usize, Naming),
    /// `TOPIC-RECORD`.
    SameTopic,
    /// The name of a record, or `TOPIC-key`.
    NoTopic,
    OtherTopic,
}

/// The way in which a named subject stands for one of a context, the most certain first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Naming {
    Chosen,
    Alias,
    Name,
}

impl TopicSubjects {
    /// Returns the closest version with an id; `None` if equally close ones in two contexts differ.
    pub(crate) fn closest<'a>(&self, state: &'a State, id: SchemaId) -> Option<(Entry<'a>, Relation)> {
        let holders = match id {
            SchemaId::Id(number) => {
                Vec::from_iter(state.all_contexts().flat_map(|context| state.with_id(context, number)))
            }
            SchemaId::Guid(guid) => Vec::from_iter(state.with_guid(guid)),
        };
        let mut holders = Vec::from_iter(holders.into_iter().map(|entry| (entry, self.relation(state, entry.subject))));
        holders.sort_by_key(|(_, relation)| *relation);
        let (best, relation) = *holders.first()?;
        let is_same =
            |entry: &Entry| entry.subject.context == best.subject.context || entry.version.guid == best.version.guid;
        // Neither the name of a record nor another topic tells the context.
        let is_certain =
            holders.iter().all(|(entry, other)| is_same(entry) || Relation::NoTopic.min(*other) > relation);
        let (entry, _) =
            holders.iter().find(|(entry, _)| is_certain && is_same(entry) && self.may_read(entry.subject))?;
        Some((*entry, relation))
    }

    /// Returns the latest version of the first subject that has one.
    pub(crate) fn latest<'a>(&self, state: &'a State) -> Option<Entry<'a>> {
        self.named.iter().find_map(|named| {
            let subject = self.chosen.iter().find(|chosen| chosen.name == named.name).unwrap_or(named);
            let target = alias_target(state, subject).filter(|target| self.may_read(target));
            target.iter().chain([subject]).find_map(|subject| state.find(subject, Wanted::Latest, false).ok())
        })
    }

    fn may_read(&self, subject: &Subject) -> bool {
        self.may_read_all || self.named.iter().any(|named| named.topic() == subject.topic())
    }

    fn relation(&self, state: &State, subject: &Subject) -> Relation {
        let naming = |named: &Subject| match () {
            () if named.name == subject.name && self.chosen.contains(subject) => Some(Naming::Chosen),
            () if alias_target(state, named).as_ref() == Some(subject) => Some(Naming::Alias),
            () => (named.name == subject.name).then_some(Naming::Name),
        };
        let named =
            self.named.iter().enumerate().find_map(|(index, named)| Some(Relation::Named(index, naming(named)?)));
        // The name of a record has no hyphen, so `TOPIC-eu-value` belongs to another topic.
        named.unwrap_or_else(|| match subject.name.rsplit_once('-') {
            Some((topic, _)) if self.named.iter().all(|named| named.topic() != topic) => Relation::OtherTopic,
            None | Some((_, "key")) => Relation::NoTopic,
            Some(_) => Relation::SameTopic,
        })
    }
}
