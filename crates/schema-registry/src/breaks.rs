//! Finds the versions of a subject that may not follow the one before them, so that a reader cannot tell what has changed in between.

use std::collections::BTreeMap;

use crate::parsed::reach;
use crate::state::{Entry, State};
use crate::subject::Subject;

/// Returns their ids, each with whether only its imported types are in doubt, because it skips a version of an import. The others
/// come after a permanently deleted version, or lie beside one that a producer may have registered again after its deletion.
pub(crate) fn of(state: &State, subject: &Subject) -> Vec<(i32, bool)> {
    let (mut breaks, mut before, mut highest_id) = (Vec::new(), None::<Entry<'_>>, 0);
    let (mut has_gap, mut follows_return) = (false, false);
    for entry in state.versions(subject) {
        let follows_gap = entry.number.saturating_sub(1) != before.map_or(0, |before| before.number);
        has_gap |= follows_gap;
        let may_have_returned = has_gap && entry.version.id < highest_id;
        let is_whole = follows_gap || may_have_returned || follows_return;
        if before.is_some_and(|before| is_whole || skips_import(state, before, entry)) {
            breaks.push((entry.version.id, !is_whole));
        }
        (before, highest_id, follows_return) = (Some(entry), highest_id.max(entry.version.id), may_have_returned);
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
