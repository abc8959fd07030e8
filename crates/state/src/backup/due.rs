//! The base that a journal still needs. Each entry carries it, so that it outlasts the writer that has found the reason (ADR 0082).

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DueBase {
    /// A base has to begin after this entry; 0 if none is due.
    pub number: u64,
    /// A log may differ from its copy before its last batch, so that base compares all reused chunks with the logs.
    pub compares_chunks: bool,
}

impl DueBase {
    pub fn is_none(&self) -> bool {
        self.number == 0
    }

    /// Returns the state for entry `number`, whose base has begun after entry `base_number`.
    pub fn next(self, number: u64, base_number: u64, has_gap: bool, has_doubt: bool) -> DueBase {
        let left = if base_number >= self.number { DueBase::default() } else { self };
        match has_gap || has_doubt {
            true => DueBase { number, compares_chunks: left.compares_chunks || has_doubt },
            false => left,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_base_that_begins_after_the_reason_ends_it() {
        let due = DueBase::default().next(5, 1, false, true);
        assert_eq!(due.next(6, 4, false, false), DueBase { number: 5, compares_chunks: true });
        assert_eq!(due.next(6, 4, true, false), DueBase { number: 6, compares_chunks: true });
        assert_eq!(due.next(6, 5, true, false), DueBase { number: 6, compares_chunks: false });
        assert!(due.next(6, 5, false, false).is_none());
    }
}
