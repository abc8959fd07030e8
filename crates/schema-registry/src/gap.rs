//! Leaves a gap in the ids, for those that were given in records that the topic has lost (ADR 0061).

use std::sync::Arc;

use crate::record::Change;
use crate::state::State;
use crate::subject::GLOBAL_CONTEXT;

/// More ids than a registry gives between two backups.
const GAP_MIN: i32 = 100_000;
/// The random part separates two registries that continue the same records. The ids last for about 1,000 gaps.
const GAP_SPREAD: u32 = 4_000_000;

/// Returns the changes that raise the highest id of each context, also of those that the topic does not know.
pub(crate) fn skip_ids(state: &State, random: u32) -> Vec<Change> {
    let gap = GAP_MIN + (random % GAP_SPREAD) as i32;
    let raise = |context: Arc<str>| {
        let highest = last_taken_id(state, &context);
        Change::HighestId(context, Some(highest + gap.min((i32::MAX - highest) / 2)))
    };
    let mut contexts = state.contexts_with_ids();
    contexts.insert(GLOBAL_CONTEXT.into());
    contexts.into_iter().map(raise).collect()
}

/// Only a gap gives the global context a highest id.
pub(crate) fn has_gap(state: &State) -> bool {
    state.highest_id(&GLOBAL_CONTEXT.into()) > 0
}

/// Returns the id after which a context continues. The global context has no schemas; its highest id applies to all.
pub(crate) fn last_taken_id(state: &State, context: &Arc<str>) -> i32 {
    state.highest_id(context).max(state.highest_id(&GLOBAL_CONTEXT.into()))
}
