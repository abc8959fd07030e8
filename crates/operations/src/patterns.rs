//! Names of topics and groups as arguments: whole names, and patterns with `*` and `?`.

use std::collections::BTreeSet;

use chronik_state::pattern::matches;

/// Missing names that get a suggestion. Each is compared with all existing names.
pub const SUGGESTIONS_MAX: usize = 10;

/// Names and patterns that were given.
#[derive(Clone, Debug)]
pub struct Patterns<'a>(&'a [String]);

/// The names that were chosen, and the arguments that chose none.
#[derive(Debug, PartialEq, Eq)]
pub struct Chosen<'a> {
    pub names: Vec<String>,
    pub without_match: Vec<&'a str>,
}

impl<'a> Patterns<'a> {
    pub fn new(given: &'a [String]) -> Patterns<'a> {
        Patterns(given)
    }

    /// Whether all arguments are whole names, so that nothing has to be listed.
    pub fn are_names(&self) -> bool {
        !self.0.is_empty() && !self.0.iter().any(|argument| is_pattern(argument))
    }

    /// Whether the arguments certainly choose every name that `pattern` matches.
    pub fn covers(&self, pattern: &str) -> bool {
        // A `?` would match the `*` of the pattern, which stands for any number of letters.
        let is_wider = |given: &String| {
            given == pattern || (!(given.contains('?') && pattern.contains('*')) && matches(given, pattern))
        };
        self.0.is_empty() || self.0.iter().any(is_wider)
    }

    /// Returns whether these choose all that `others` do.
    pub fn covers_all(&self, others: &[String]) -> bool {
        if others.is_empty() { self.covers("*") } else { others.iter().all(|other| self.covers(other)) }
    }

    /// Returns whether these and `others` may choose the same name. Two patterns may unless they differ before a wildcard.
    pub fn may_overlap(&self, others: &[String]) -> bool {
        let overlap = |own: &str, other: &str| {
            let [left, right] = [own, other].map(|pattern| pattern.split(['*', '?']).next().unwrap_or_default());
            let begin_alike = left.starts_with(right) || right.starts_with(left);
            (is_pattern(own) && is_pattern(other) && begin_alike) || matches(own, other) || matches(other, own)
        };
        self.0.is_empty()
            || others.is_empty()
            || self.0.iter().any(|own| others.iter().any(|other| overlap(own, other)))
    }

    /// Chooses from `names`, in their order: all where no argument was given. `is_hidden` names are chosen only by a
    /// whole name.
    pub fn choose(&self, names: impl Iterator<Item = String>, is_hidden: impl Fn(&str) -> bool) -> Chosen<'a> {
        let mut unmatched: BTreeSet<&str> = self.0.iter().map(String::as_str).collect();
        let patterns: Vec<&str> = unmatched.iter().copied().filter(|argument| is_pattern(argument)).collect();
        let arguments = unmatched.clone();
        let mut chosen = Vec::new();
        for name in names {
            let is_visible = !is_hidden(&name);
            let mut is_chosen = self.0.is_empty() && is_visible;
            let matching = patterns.iter().filter(|pattern| is_visible && matches(pattern, &name));
            for argument in matching.chain(arguments.get(name.as_str())) {
                unmatched.remove(argument);
                is_chosen = true;
            }
            if is_chosen {
                chosen.push(name);
            }
        }
        let without_match = self.0.iter().map(String::as_str).filter(|argument| unmatched.contains(argument));
        Chosen { names: chosen, without_match: without_match.collect() }
    }
}

pub fn is_pattern(argument: &str) -> bool {
    argument.contains(['*', '?'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wider_pattern_covers_a_pattern() {
        let covers = |given: &str| Patterns::new(&[given.to_owned()]).covers("orders.*");
        assert_eq!(["*", "ord*", "orders.*"].map(covers), [true; 3]);
        assert_eq!(["orders.eu", "orders.e*", "orders.?"].map(covers), [false; 3]);
        assert!(Patterns::new(&["orders.?".to_owned()]).covers("orders.a"));
        let overlaps = |given: &str| Patterns::new(&[given.to_owned()]).may_overlap(&["orders.*".to_owned()]);
        assert_eq!(["orders.eu", "*.eu", "logs", "logs.*"].map(overlaps), [true, true, false, false]);
    }

    #[test]
    fn hidden_names_need_their_whole_name() {
        let names = || ["__consumer_offsets", "a", "b*"].map(str::to_owned).into_iter();
        let hidden = |name: &str| name.starts_with("__");
        let choose = |given: &[&str]| {
            let given: Vec<String> = given.iter().map(|name| (*name).to_owned()).collect();
            let chosen = Patterns::new(&given).choose(names(), hidden);
            (chosen.names.join(" "), chosen.without_match.join(" "))
        };
        assert_eq!(choose(&[]), ("a b*".to_owned(), String::new()));
        assert_eq!(choose(&["*"]), ("a b*".to_owned(), String::new()));
        assert_eq!(
            choose(&["__consumer_offsets", "b*", "c*", "d"]),
            ("__consumer_offsets b*".to_owned(), "c* d".to_owned())
        );
    }
}
