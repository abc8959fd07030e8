//! Finds the schema that a record or a request names by an id.

use chronik_schema::SchemaId;

use crate::state::{Entry, State};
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
