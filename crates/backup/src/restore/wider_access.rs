//! Collects the refusals that one option waives together, so that the operator sees them all before giving it.

use crate::error::Error;

/// The refusals so far, with the fix of the first.
#[derive(Default)]
pub(super) struct WiderAccess(Option<(String, String)>);

impl WiderAccess {
    /// Returns only errors of another kind.
    pub(super) fn note(&mut self, checked: Result<(), Error>) -> Result<(), Error> {
        match (checked, &mut self.0) {
            (Err(Error::WiderAccess { what, fix }), None) => self.0 = Some((what, fix)),
            (Err(Error::WiderAccess { what, .. }), Some((known, _))) => *known = format!("{known}; also, {what}"),
            (other, _) => return other,
        }
        Ok(())
    }

    /// Returns the refusals, or else the result of all checks. A check after a refusal may fail for lack of rights.
    pub(super) fn or<T>(self, checked: Result<T, Error>) -> Result<T, Error> {
        self.0.map_or(checked, |(what, fix)| Err(Error::WiderAccess { what, fix }))
    }
}
