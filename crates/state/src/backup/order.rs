//! Decides whether a backup is later than a point of the journal. Two machines have made them, so their times prove nothing (ADR 0083).

use alloc::collections::BTreeMap;

use super::writer::LogKey;
use crate::ids::Offset;

/// The later of the two states of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Journal,
    /// Only the journal has a topic. A restore prefers it, but the backup may be later.
    PerhapsJournal,
    /// The backup has later records of a log that both have.
    Backup,
    /// Each state has records that the other lacks, so neither stands for the other.
    Diverged,
    /// The offsets are equal.
    Unknown,
}

impl Order {
    /// Takes the end offsets of the logs in the scope of the backup. `knows_deletion` says that the journal has seen the deletion of a
    /// topic which only the backup has.
    pub fn of(journal: &BTreeMap<LogKey, Offset>, backup: &BTreeMap<LogKey, Offset>, knows_deletion: bool) -> Order {
        type Ends = BTreeMap<LogKey, Offset>;
        let is_ahead =
            |one: &Ends, other: &Ends| one.iter().any(|(log, end)| other.get(log).is_some_and(|known| known < end));
        let has_more_logs =
            |one: &Ends, other: &Ends| one.iter().any(|(log, end)| *end > 0 && !other.contains_key(log));
        match (is_ahead(journal, backup), is_ahead(backup, journal)) {
            (true, false) => Order::Journal,
            (false, true) => Order::Backup,
            (true, true) => Order::Diverged,
            (false, false) if knows_deletion => Order::Journal,
            // The topic may also have been deleted after the journal's end. To bring it back is the lesser harm.
            (false, false) if has_more_logs(journal, backup) && !has_more_logs(backup, journal) => {
                Order::PerhapsJournal
            }
            _ => Order::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn order(journal: &[(u128, Offset)], backup: &[(u128, Offset)], knows_deletion: bool) -> Order {
        let ends = |logs: &[(u128, Offset)]| BTreeMap::from_iter(logs.iter().map(|(id, end)| ((*id, 0), *end)));
        Order::of(&ends(journal), &ends(backup), knows_deletion)
    }

    #[test]
    fn common_logs_decide_before_topics() {
        assert_eq!(order(&[(1, 30)], &[(1, 20), (2, 5)], false), Order::Journal);
        assert_eq!(order(&[(1, 20), (2, 5)], &[(1, 30)], true), Order::Backup);
        assert_eq!(order(&[(1, 20), (2, 5)], &[(1, 20)], false), Order::PerhapsJournal);
        assert_eq!(order(&[(1, 20)], &[(1, 20), (2, 5)], true), Order::Journal);
    }

    #[test]
    fn equal_and_diverged_logs_decide_nothing() {
        assert_eq!(order(&[(1, 20)], &[(1, 20), (2, 5)], false), Order::Unknown);
        assert_eq!(order(&[(1, 20), (2, 5)], &[(1, 10), (2, 6)], false), Order::Diverged);
    }
}
