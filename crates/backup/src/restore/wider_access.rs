//! Collects the refusals that one option waives together, so that the operator sees them all before giving it.

use crate::error::Error;

/// The refusals so far, each with its fix.
#[derive(Default)]
pub(super) struct WiderAccess {
    reasons: Vec<String>,
    fixes: Vec<String>,
}

impl WiderAccess {
    /// Returns only errors of another kind.
    pub(super) fn note(&mut self, checked: Result<(), Error>) -> Result<(), Error> {
        let Err(Error::WiderAccess { what, fix }) = checked else { return checked };
        self.reasons.push(what);
        if !self.fixes.contains(&fix) {
            self.fixes.push(fix);
        }
        Ok(())
    }

    /// Returns the refusals, or else the result of all checks. A failed check comes first, because the list may lack its refusal.
    pub(super) fn or<T>(mut self, checked: Result<T, Error>) -> Result<T, Error> {
        match checked {
            _ if self.reasons.is_empty() => return checked,
            Ok(_) => {}
            Err(Error::Cluster(error)) if error.is_denied() => {
                self.reasons.push(format!("further checks of access could not run: {}", error.summary()));
            }
            Err(error) => return Err(error),
        }
        Err(Error::WiderAccess { what: self.reasons.join("; also, "), fix: self.fixes.join("\nalso, ") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(reasons: &[&str]) -> WiderAccess {
        let mut refusals = WiderAccess::default();
        for what in reasons {
            refusals.note(Err(Error::WiderAccess { what: (*what).into(), fix: format!("mend {what}") })).unwrap();
        }
        refusals
    }

    #[test]
    fn each_refusal_keeps_its_fix() {
        let Err(Error::WiderAccess { what, fix }) = refused(&["a", "b"]).or(Ok(())) else { panic!() };
        assert_eq!((what.as_str(), fix.as_str()), ("a; also, b", "mend a\nalso, mend b"));
    }

    #[test]
    fn a_failed_check_leaves_no_list_that_looks_complete() {
        assert!(matches!(refused(&["a"]).or::<()>(Err(Error::Interrupted)), Err(Error::Interrupted)));
    }
}
