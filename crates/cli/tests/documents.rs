//! The tests on `docs/internals/guarantee-tests.md` exist, and `docs/operate/troubleshooting.md` has advice for
//! every problem that the health check reports.

use std::path::Path;

use chronik_state::health::CODES;

fn read(path: &str) -> String {
    let whole = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    std::fs::read_to_string(&whole).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Words in backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('`').skip(1).step_by(2))
}

/// The file of a test: `crates/…` is its path, anything else a module of end-to-end cases.
fn file_of(test: &str) -> String {
    if test.starts_with("crates/") { test.to_owned() } else { format!("tests/e2e/cases/{test}.py") }
}

#[test]
fn every_test_of_a_guarantee_exists() {
    let page = read("docs/internals/guarantee-tests.md");
    let named: Vec<(&str, &str)> = quoted(&page).filter_map(|word| word.split_once("::")).collect();
    assert!(named.len() > 100, "the tables name tests");
    for (file, name) in named {
        let path = file_of(file);
        let function = if path.ends_with(".py") { format!("def {name}(") } else { format!("fn {name}(") };
        assert!(read(&path).contains(&function), "there is no {name} in {path}");
    }
}

#[test]
fn every_guarantee_has_a_test() {
    let page = read("docs/internals/guarantee-tests.md");
    let lines: Vec<&str> = page.lines().collect();
    let is_row = |pair: &&[&str]| pair[0].starts_with("| ") && !pair[1].starts_with("|---");
    for row in lines.windows(2).filter(is_row).map(|pair| pair[0]) {
        let test = row.trim_end_matches(" |").rsplit(" | ").next().unwrap_or_default();
        assert!(test.contains("::") || test.contains("`cargo "), "{row}");
    }
}

#[test]
fn every_problem_of_the_status_has_its_line_of_advice() {
    let page = read("docs/operate/troubleshooting.md");
    for &code in CODES {
        assert!(page.contains(&format!("| `{code}` |")), "{code} is not on the page");
    }
}
