//! Finds versions by one of their attributes.

use std::collections::BTreeSet;

use crate::content::VersionKey;

/// A set of pairs, so that its state does not depend on the order of the changes. `None` sorts before every version,
/// and only begins a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Index<K>(BTreeSet<(K, Option<VersionKey>)>);

impl<K> Default for Index<K> {
    fn default() -> Self {
        Self(BTreeSet::new())
    }
}

impl<K: Ord + Clone> Index<K> {
    pub(crate) fn set(&mut self, attribute: K, version: &VersionKey, is_present: bool) {
        let pair = (attribute, Some(version.clone()));
        if is_present {
            self.0.insert(pair);
        } else {
            self.0.remove(&pair);
        }
    }

    /// Returns the versions with this attribute, sorted by subject and number.
    pub(crate) fn find(&self, attribute: K) -> impl Iterator<Item = &VersionKey> {
        self.find_from(attribute, None)
    }

    /// Returns those of them that do not sort before `start`.
    pub(crate) fn find_from(&self, attribute: K, start: Option<VersionKey>) -> impl Iterator<Item = &VersionKey> {
        let from_attribute = self.0.range((attribute.clone(), start)..);
        from_attribute.take_while(move |(found, _)| *found == attribute).filter_map(|(_, version)| version.as_ref())
    }

    /// Returns the greatest attribute below `limit`.
    pub(crate) fn last_below(&self, limit: K) -> Option<&K> {
        self.0.range(..(limit, None)).next_back().map(|(attribute, _)| attribute)
    }
}
