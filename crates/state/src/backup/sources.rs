//! The points and backups from which unfinished restores read. They do not expire, because they may have the last copy of a topic.

use alloc::collections::BTreeSet;
use alloc::string::String;

use super::journal::Head;
use crate::rule::{Rule, upheld};

/// In the value of [`RESTORE_CONFIG`](super::RESTORE_CONFIG), the number of the entry and the name of the command follow this.
pub const ENTRY_MARK: &str = " # entry ";

/// The sources that the labels of topics name, or the pins in a store.
#[derive(Debug, Default)]
pub struct RestoreSources {
    numbers: BTreeSet<u64>,
    backup_ids: BTreeSet<String>,
}

impl RestoreSources {
    /// Adds the source in a value of [`RESTORE_CONFIG`](super::RESTORE_CONFIG).
    pub fn add(&mut self, label: &str) {
        let word_after =
            |mark| label.split_once(mark)?.1.split(' ').next().filter(|_| upheld(Rule::RestoresHoldTheirSources));
        self.numbers.extend(word_after(ENTRY_MARK).and_then(|number| number.parse::<u64>().ok()));
        self.backup_ids.extend(word_after(" --backup ").map(String::from));
    }

    /// Adds the point of an entry, which a restore into another cluster has pinned.
    pub fn add_point(&mut self, number: u64) {
        self.numbers.extend(upheld(Rule::RestoresHoldTheirSources).then_some(number));
    }

    /// Returns whether a point was pinned after the decision to expire it. Its objects then stay, although `head` has given it up.
    pub fn hold_deletion(&self, head: &Head) -> bool {
        self.numbers.first().is_some_and(|number| *number < head.first_point_number)
    }

    /// Returns whether a source would go if the journal of `head` expired up to the `oldest` point, with these bases.
    pub fn hold_expiry(&self, head: &Head, oldest: Option<&Head>, expired_ids: &[String]) -> bool {
        let expired = head.first_point_number..oldest.map_or(0, |oldest| oldest.adoption_number);
        self.numbers.iter().any(|number| expired.contains(number))
            || expired_ids.iter().any(|id| self.backup_ids.contains(id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rule::without;

    #[test]
    fn only_a_source_that_would_go_holds_the_expiry() {
        let is_held = |adoption_number, base: &str| {
            let mut sources = RestoreSources::default();
            for label in
                ["a --until T # entry 2 c", "b --until T # entry 7 c incomplete", "c --backup B --until T", "d"]
            {
                sources.add(label);
            }
            let head = Head { first_point_number: 5, ..Head::default() };
            sources.hold_expiry(&head, Some(&Head { adoption_number, ..Head::default() }), &[base.into()])
        };
        assert_eq!([is_held(7, "A"), is_held(8, "A"), is_held(7, "B")], [false, true, true]);
        assert!(!without(Rule::RestoresHoldTheirSources, || is_held(8, "B")));
    }

    #[test]
    fn a_late_pin_holds_the_deletion_of_its_point() {
        let is_held = |number| {
            let mut sources = RestoreSources::default();
            [number, 9].into_iter().for_each(|number| sources.add_point(number));
            sources.hold_deletion(&Head { first_point_number: 5, ..Head::default() })
        };
        assert_eq!([is_held(4), is_held(5)], [true, false]);
        assert!(!without(Rule::RestoresHoldTheirSources, || is_held(4)));
    }
}
