//! Finds the requests that switch on a table. They need the right Read, because a table copies records to a place without ACLs.

use chronik_state::table::{Mode, TABLE_CONFIG};

/// Returns whether this config switches on a table.
pub(crate) fn enables_table(name: &str, value: Option<&str>) -> bool {
    name == TABLE_CONFIG && value.and_then(Mode::of_config).is_some()
}
