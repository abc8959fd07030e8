//! Finds the versions of a subject that may not follow the one before them, so that a reader cannot tell what has changed in between.

use std::collections::BTreeMap;

use crate::parsed::reach;
use crate::state::{Entry, State};
use crate::subject::Subject;

/// Returns their ids. Such a version comes after a permanently deleted one, skips a version of an import, or may be an earlier one
/// that a producer has registered again after its deletion.
pub(crate) fn of(state: &State, subject: &Subject) -> Vec<i32> {
    let (mut breaks, mut before, mut has_gap, mut highest_id) = (Vec::new(), None::<Entry<'_>>, false, 0);
    for entry in state.versions(subject) {
        let follows_gap = entry.number.saturating_sub(1) != before.map_or(0, |before| before.number);
        has_gap |= follows_gap;
        let may_have_returned = has_gap && entry.version.id < highest_id;
        if before.is_some_and(|before| follows_gap || may_have_returned || skips_import(state, before, entry)) {
            breaks.push(entry.version.id);
        }
        (before, highest_id) = (Some(entry), highest_id.max(entry.version.id));
    }
    breaks
}

fn skips_import<'a>(state: &'a State, before: Entry<'a>, after: Entry<'a>) -> bool {
    let imports = |entry: Entry<'a>| {
        let content = &entry.version.content;
        let reached = reach(state, &entry.subject.context, content.format, &content.references).unwrap_or_default();
        BTreeMap::from_iter(reached.into_iter().map(|(_, import)| (import.subject, import.number)))
    };
    if before.version.content.references == after.version.content.references {
        return false;
    }
    let earlier = imports(before);
    imports(after).iter().any(|(subject, number)| earlier.get(subject).is_some_and(|old| old.abs_diff(*number) > 1))
}
