//! Limits the size of a crate, so that it can be read, and compiles quickly after an edit.

use super::outline::Outline;

/// Counts comments and empty lines, but no tests.
const LINES_MAX: usize = 20_000;

/// The state machines, and their simulator, may be larger.
const UNLIMITED: &[&str] = &["state", "sim"];

pub(super) fn check(name: &str, outline: &Outline) -> Option<String> {
    let lines = outline.lines;
    (lines > LINES_MAX && !UNLIMITED.contains(&name))
        .then(|| format!("crates/{name} has {lines} lines without its tests, and the limit is {LINES_MAX}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crate_above_the_limit_is_found_unless_it_is_exempt() {
        let with_lines = |count| Outline::of(&[("lib.rs", &"\n".repeat(count))]);
        assert_eq!(check("log", &with_lines(20_000)), None);
        assert_eq!(
            check("log", &with_lines(20_001)).unwrap(),
            "crates/log has 20001 lines without its tests, and the limit is 20000"
        );
        assert_eq!(check("state", &with_lines(20_001)), None);
    }

    #[test]
    fn lines_of_tests_are_not_counted() {
        let outline = Outline::of(&[
            ("lib.rs", "//! One.\nmod a;\n#[cfg(test)]\nmod tests;\n"),
            ("a.rs", "fn three() {}\n/// A helper.\n#[cfg(test)]\nfn helper() {\n}\nfn four() {}\n"),
            ("tests.rs", "fn test() {}\n"),
        ]);
        assert_eq!(outline.lines, 4);
    }
}
