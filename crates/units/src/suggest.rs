//! Did you mean: the known name that is nearest to what was written.

pub use strsim::{levenshtein, osa_distance as distance};

/// The candidate nearest to `written`, if one is near enough to be worth naming.
pub fn closest<'a>(written: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let written = written.to_lowercase();
    let tolerated = (written.chars().count() / 3).max(1);
    candidates
        .map(|candidate| (distance(&written, &candidate.to_lowercase()), candidate))
        .filter(|(steps, _)| *steps <= tolerated)
        .min_by_key(|(steps, _)| *steps)
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn near_names_are_found_and_far_ones_are_not() {
        let names = ["advertise", "addresses", "data_dir"];
        assert_eq!(closest("advertize", names.into_iter()), Some("advertise"));
        assert_eq!(closest("adresses", names.into_iter()), Some("addresses"));
        assert_eq!(closest("datadir", names.into_iter()), Some("data_dir"));
        assert_eq!(closest("replicas", names.into_iter()), None);
    }
}
