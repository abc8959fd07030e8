//! Gives the columns of a rebuilt table the names that they had. Where several fields want one name, the order of their records
//! would choose again, and a query could get another column.

use std::collections::{BTreeMap, BTreeSet};

use chronik_iceberg::Field as Column;

use crate::identity::suffix;
use crate::mapping::{Mapping, Origin};

impl Mapping {
    /// Returns the empty mapping for a table that replaces this one.
    #[must_use]
    pub fn successor(&self) -> Mapping {
        let (mut pending, mut columns) = (Vec::from_iter(&self.fields), Vec::new());
        while let Some(column) = pending.pop() {
            pending.extend(column.kind.children());
            columns.extend(self.origins.get(&column.id).map(|origin| (column, origin)));
        }
        let renamed = columns.iter().filter(|(column, origin)| column.name != origin.name);
        let disputed = BTreeSet::from_iter(renamed.map(|(_, origin)| origin.name.to_lowercase()));
        let mut names = BTreeMap::<_, BTreeSet<_>>::new();
        for (column, origin) in columns.iter().filter(|(_, origin)| disputed.contains(&origin.name.to_lowercase())) {
            names.entry(key(column, origin)).or_default().insert(&column.name);
        }
        names.retain(|_, names| names.len() == 1);
        let inherited = names.into_iter().filter_map(|(key, mut names)| Some((key, names.pop_first()?.clone())));
        Mapping { inherited: inherited.collect(), ..Mapping::default() }
    }
}

/// Returns the key of [`Mapping::inherited`]: the name of the field, and a type that widening does not change.
pub(crate) fn key(column: &Column, origin: &Origin) -> String {
    format!(
        "{} {}",
        origin.name,
        suffix(&column.kind, origin.is_json).replace("int", "long").replace("float", "double")
    )
}
