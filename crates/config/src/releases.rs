//! The released versions, and the highest level of `chronik.version` that each can read.

use chronik_state::metadata::LevelRange;

/// Without its patch number.
const THIS_VERSION: &str = concat!(env!("CARGO_PKG_VERSION_MAJOR"), ".", env!("CARGO_PKG_VERSION_MINOR"));
/// When the version of the program is raised, the released one needs an entry of its own.
const RELEASES: &[(&str, i16)] = &[
    ("0.1", 0),
    ("0.7", 5),
    ("0.8", 6),
    ("0.9", 7),
    ("0.10", 8),
    ("0.11", 9),
    ("0.12", 10),
    ("0.13", 11),
    ("0.14", 12),
    ("0.15", 13),
    ("0.16", 13),
    ("0.17", 13),
    ("0.18", 13),
    ("0.19", 13),
    ("0.20", 13),
    (THIS_VERSION, LevelRange::OURS.max),
];

/// Returns the level of a version such as `0.7`, `0.7.0` or `v0.7.x`.
///
/// # Errors
/// A text that lists the released versions.
pub(crate) fn level_of(version: &str) -> Result<i16, String> {
    let number = version.trim().trim_start_matches(['v', 'V']);
    let is_patch = |rest: &str| rest == "x" || rest.parse::<u16>().is_ok();
    let matches = |release: &str| match number.strip_prefix(release) {
        Some(rest) => rest.is_empty() || rest.strip_prefix('.').is_some_and(is_patch),
        None => false,
    };
    RELEASES.iter().find(|(release, _)| matches(release)).map(|(_, level)| *level).ok_or_else(|| {
        let known: Vec<_> = RELEASES.iter().map(|(release, level)| format!("{release} (level {level})")).collect();
        format!("`{version}` is not a released version; these are {}", known.join(", "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_version_is_listed_with_its_highest_level() {
        assert_eq!(level_of(env!("CARGO_PKG_VERSION")), Ok(LevelRange::OURS.max));
    }

    #[test]
    fn earlier_releases_keep_their_levels() {
        assert_eq!(level_of("0.1"), Ok(0));
        assert_eq!(level_of("0.8"), Ok(6));
        assert_eq!(level_of("0.9"), Ok(7));
        assert_eq!(level_of("0.10"), Ok(8));
        assert_eq!(level_of("0.11"), Ok(9));
        assert_eq!(level_of("0.12"), Ok(10));
        assert_eq!(level_of("0.13"), Ok(11));
        assert_eq!(level_of("0.14"), Ok(12));
        assert_eq!(level_of("0.15"), Ok(13));
        assert_eq!(level_of("0.16"), Ok(13));
        assert_eq!(level_of("0.17"), Ok(13));
        assert_eq!(level_of("0.18"), Ok(13));
        assert_eq!(level_of("0.19"), Ok(13));
        assert_eq!(level_of("0.20"), Ok(13));
    }

    #[test]
    fn a_patch_number_and_a_prefix_are_optional() {
        for version in ["0.7", "0.7.0", "v0.7", "v0.7.x", "0.7.12"] {
            assert_eq!(level_of(version), Ok(5), "{version}");
        }
        for version in ["0.70", "0.7.", "0.100", "0.6", "5", "v1.x", ""] {
            assert!(level_of(version).is_err(), "{version}");
        }
    }
}
