//! Finds the schema that a record or a request names by an id.

use chronik_schema::SchemaId;

use crate::state::{Entry, State, Wanted};
use crate::subject::{DEFAULT_CONTEXT, Subject};

/// The versions that have an id.
pub(crate) struct Holders<'a> {
    state: &'a State,
    id: SchemaId,
    context: &'a str,
    /// The version of the subject that the caller has named, if that has the id.
    pub(crate) named: Option<Entry<'a>>,
    /// No later record can make another context the better answer.
    pub(crate) is_final: bool,
}

impl<'a> Holders<'a> {
    /// Each context counts its own ids. A caller in the default context also finds those of other contexts: first where
    /// its subject has the id, then in the default context, then in any.
    pub(crate) fn find(state: &'a State, id: SchemaId, hint: &Subject) -> Option<Self> {
        let SchemaId::Id(number) = id else {
            let holders = Self { state, id, context: DEFAULT_CONTEXT, named: None, is_final: true };
            return holders.all().next().is_some().then_some(holders);
        };
        let contexts = || {
            let others = state.contexts.iter().filter(|_| &*hint.context == DEFAULT_CONTEXT);
            [&hint.context].into_iter().chain(others)
        };
        let in_subject = contexts().filter(|_| !hint.is_context()).find_map(|context| {
            state.in_subject(&Subject { context: context.clone(), name: hint.name.clone() }, number)
        });
        let first = in_subject.or_else(|| contexts().find_map(|context| state.with_id(context, number).next()))?;
        let is_final = first.subject.context == hint.context && (hint.is_context() || in_subject.is_some());
        Some(Self { state, id, context: &first.subject.context, named: in_subject, is_final })
    }

    pub(crate) fn all(&self) -> Box<dyn Iterator<Item = Entry<'a>> + 'a> {
        match self.id {
            SchemaId::Id(number) => Box::new(self.state.with_id(self.context, number)),
            SchemaId::Guid(guid) => Box::new(self.state.with_guid(guid)),
        }
    }
}

pub(crate) fn alias_target(state: &State, subject: &Subject) -> Option<Subject> {
    let alias =
        state.configs.get(subject)?.alias.as_deref().filter(|alias| !alias.is_empty() && !subject.is_context())?;
    Subject::parse_in(&subject.context, alias).ok()
}

/// The subjects of a topic's values, for a reader that does not know the context of their producer.
#[derive(Debug, Default)]
pub struct TopicSubjects {
    /// They count in every context.
    pub named: Vec<Subject>,
    /// Those of them whose context an operator has chosen.
    pub chosen: Vec<Subject>,
    /// Without it, only subjects with the ACLs of a named one are used.
    pub may_read_all: bool,
}

/// The relation of a subject to a topic, the closest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    /// By an operator, or as the target of an alias.
    Chosen,
    Named,
    /// `TOPIC-RECORD`, or `TOPIC-key`.
    SameTopic,
    /// The name of a record.
    NoTopic,
    OtherTopic,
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
        let targets = Vec::from_iter(self.named.iter().filter_map(|subject| alias_target(state, subject)));
        let relation = |entry: &Entry| self.relation(entry.subject, &targets);
        let best = *holders.iter().min_by_key(|entry| relation(entry))?;
        let is_same =
            |entry: &Entry| entry.subject.context == best.subject.context || entry.version.guid == best.version.guid;
        let is_certain = holders.iter().all(|entry| is_same(entry) || relation(entry) > relation(&best));
        let readable = holders.iter().filter(|entry| is_certain && is_same(entry) && self.may_read(entry.subject));
        Some((*readable.min_by_key(|entry| relation(entry))?, relation(&best)))
    }

    /// Returns the latest version of the first subject that has one.
    pub(crate) fn latest<'a>(&self, state: &'a State) -> Option<Entry<'a>> {
        self.chosen.iter().chain(&self.named).find_map(|subject| {
            let target = alias_target(state, subject).filter(|target| self.may_read(target));
            state.find(target.as_ref().unwrap_or(subject), Wanted::Latest, false).ok()
        })
    }

    fn may_read(&self, subject: &Subject) -> bool {
        self.may_read_all || self.named.iter().any(|named| named.topic() == subject.topic())
    }

    fn relation(&self, subject: &Subject, targets: &[Subject]) -> Relation {
        // The name of a record has no hyphen, so `TOPIC-eu-value` belongs to another topic.
        let topic = subject.name.rsplit_once('-').map(|(topic, _)| topic);
        match () {
            () if self.chosen.contains(subject) || targets.contains(subject) => Relation::Chosen,
            () if self.named.iter().any(|named| named.name == subject.name) => Relation::Named,
            () if self.named.iter().any(|named| Some(named.topic()) == topic) => Relation::SameTopic,
            () if subject.topic() == &*subject.name => Relation::NoTopic,
            () => Relation::OtherTopic,
        }
    }
}
