//! While every change of a leader is planned, a record that was acknowledged with acks=1 stays at its offset.

use super::{View, acked_is_kept};

pub(super) fn check(view: &View) -> Result<(), String> {
    acked_is_kept::check_records(view, &view.history.acked_by_leader)
}
