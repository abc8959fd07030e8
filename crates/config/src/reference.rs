//! The reference pages of `docs/operate/configuration.md`, made from the schema and held against it.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use crate::foreign::{Fate, OLD_FLAGS, OLD_VARIABLES};
use crate::problem::Code;
use crate::schema::links::LINK_KEYS;
use crate::schema::{KEYS, Key};

#[test]
fn the_reference_page_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate/configuration.md");
    let page = std::fs::read_to_string(&path).expect("the page is there");
    let mut current = page.clone();
    for (name, content) in [("live keys", live_keys()), ("keys", keys()), ("link keys", link_keys()), ("old names", old_names())] {
        current = with_section(&current, name, &content);
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(&path, &current).expect("the page can be written");
    }
    assert!(
        page == current,
        "docs/operate/configuration.md is behind the schema: UPDATE_DOCS=1 cargo test -p chronik-config reference"
    );
}

#[test]
fn error_codes_are_listed_in_order_each_with_its_own_cause() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate/troubleshooting.md");
    let page = std::fs::read_to_string(&path).expect("the page is there");
    let rows: Vec<(&str, &str)> = page.lines().filter_map(|line| line.strip_prefix("| CHK")?.split_once(" | ")).collect();
    let declared: Vec<String> = Code::ALL.iter().map(|code| format!("{:04}", *code as u16)).collect();
    assert!(declared.windows(2).all(|pair| pair[0] < pair[1]), "the codes are not in ascending order: {declared:?}");
    assert_eq!(rows.iter().map(|(number, _)| *number).collect::<Vec<_>>(), declared, "the page lists other codes");
    let causes: BTreeSet<&str> = rows.iter().filter_map(|(_, rest)| rest.split(" | ").next()).collect();
    assert_eq!(causes.len(), rows.len(), "two codes have the same cause");
}

/// `page` with what stands between the marks of `name` replaced.
fn with_section(page: &str, name: &str, content: &str) -> String {
    let (begin, end) = (format!("<!-- {name}: generated -->\n"), format!("<!-- {name}: end -->\n"));
    let (before, rest) = page.split_once(&begin).unwrap_or_else(|| panic!("no mark for {name}"));
    let (_, after) = rest.split_once(&end).unwrap_or_else(|| panic!("no end mark for {name}"));
    format!("{before}{begin}\n{content}\n{end}{after}")
}

fn keys() -> String {
    let mut page = String::new();
    let mut table = None;
    for key in KEYS {
        if table != Some(key.table) {
            table = Some(key.table);
            let heading = if key.table.is_empty() { "Top level".to_owned() } else { format!("`[{}]`", key.table) };
            let _ = writeln!(page, "{}### {heading}\n", if page.is_empty() { "" } else { "\n" });
            page.push_str("| key | value | default | description | flag, variable |\n|---|---|---|---|---|\n");
        }
        let _ = writeln!(page, "{}", row(key));
    }
    page
}

fn link_keys() -> String {
    let row = |key: &&Key| format!("| `{}` | {} | {} |\n", key.name, value_and_default(key), key.about);
    format!("| key | value | default | description |\n|---|---|---|---|\n{}", LINK_KEYS.iter().map(row).collect::<String>())
}

fn live_keys() -> String {
    KEYS.iter().filter(|key| key.is_reloadable()).map(|key| format!("- `{}`\n", key.toml_path())).collect()
}

fn value_and_default(key: &Key) -> String {
    let bounds = match key.kind.bounds() {
        bounds if bounds.is_empty() => String::new(),
        bounds => format!(", {bounds}"),
    };
    let default = key.default.map_or_else(|| key.unset.to_owned(), |default| format!("`{default}`"));
    format!("{}{bounds} | {default}", key.kind.describe())
}

fn row(key: &Key) -> String {
    let name = if key.is_kafka() { format!("\"{}\"", key.name) } else { key.name.to_owned() };
    let names = [key.flag.map(str::to_owned), key.short_variable.map(str::to_owned), Some(key.variable())];
    let names = names.into_iter().flatten().map(|name| format!("`{name}`")).collect::<Vec<_>>().join("<br>");
    let former = match (key.former_name, key.former_variable()) {
        (Some(name), Some(variable)) => format!(" The names of version 0.1, `{name}` and `{variable}`, remain valid."),
        _ => String::new(),
    };
    format!("| `{name}` | {} | {}{former} | {names} |", value_and_default(key), key.about)
}

fn old_names() -> String {
    let mut page = "| name | effect |\n|---|---|\n".to_owned();
    for old in OLD_FLAGS.iter().chain(OLD_VARIABLES) {
        let fate = match old.fate {
            Fate::Sets(_, _, replacement) => format!("works, with a warning: use {}", as_code(replacement)),
            Fate::SetsQuietly(_, _, replacement) => format!("works like {}, which also sets the host", as_code(replacement)),
            Fate::NamesFile(replacement) => format!("works, with a warning: use {}", as_code(replacement)),
            Fate::RaftPeers(replacement) => format!("works, with a warning: use {replacement}"),
            Fate::Needless(why) => format!("has no effect, with a warning: {why}"),
            Fate::Switch(why) => format!("has no effect, with a warning: {why}; `false` together with a list of peers stops the start"),
            Fate::Removed(why) => format!("stops the start: {why}"),
            Fate::Refused(fix) => format!("stops the start: {}", fix.replace('\n', " ")),
        };
        let _ = writeln!(page, "| `{}` | {fate} |", old.name);
    }
    page
}

/// In backticks, unless parts of the text are.
fn as_code(text: &str) -> String {
    if text.contains('`') { text.to_owned() } else { format!("`{text}`") }
}
