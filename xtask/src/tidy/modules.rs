//! Checks that each crate's top-level modules import in the order that is written at the top of its `lib.rs`:
//!
//! ```text
//! //! Modules, lowest first. Each may import only from the lines before its own:
//! //!
//! //! - `clock`, `ids`
//! //! - `commit`: an optional description, which
//! //!   may wrap
//! ```
//!
//! A name that the root re-exports counts as its module. An item of the root itself stands above every module that the
//! root's code uses. Test code and comments are exempt.

use std::collections::{BTreeMap, BTreeSet};

use super::outline::{Import, Outline};

const HEADING: &str = "Modules, lowest first";

/// The crates whose modules have no order. In `state`, the metadata image contains the state of `access`, `group`,
/// `partition` and `tier`, and their rules read the image.
pub(super) const UNORDERED: &[&str] = &["state"];

pub(super) fn check(outline: &Outline) -> Vec<String> {
    let root = outline.root_file.display();
    let Some(order) = written_order(&outline.root_text) else {
        let needs_order = outline.modules.len() > 1;
        return needs_order.then(|| format!("{root}: the list \"{HEADING}\" is missing")).into_iter().collect();
    };
    let mut findings = Vec::new();
    let mut ranks = BTreeMap::new();
    for (rank, line) in order.iter().enumerate() {
        for name in line {
            if ranks.insert(name.as_str(), rank).is_some() {
                findings.push(format!("{root}: `{name}` is listed twice"));
            } else if !outline.modules.contains(name) && !outline.test_modules.contains(name) {
                findings.push(format!("{root}: `{name}` is listed, but is not a module"));
            }
        }
    }
    let unlisted = outline.modules.iter().filter(|module| !ranks.contains_key(module.as_str()));
    findings.extend(unlisted.map(|module| format!("{root}: module `{module}` is not listed")));
    findings.extend(outline.imports.iter().filter_map(|import| check_import(import, outline, &ranks)));
    findings.dedup();
    findings
}

fn check_import(import: &Import, outline: &Outline, ranks: &BTreeMap<&str, usize>) -> Option<String> {
    let Import { module, name, file, line } = import;
    let rank = ranks.get(module.as_str())?;
    let is_earlier = |other: &str| ranks.get(other).is_none_or(|other| other < rank);
    let what = match origin(name, outline) {
        Origin::Module(other) if other == module || is_earlier(other) => return None,
        Origin::Module(other) if other == name => format!("`{other}`, which is not on an earlier line"),
        Origin::Module(other) => format!("`{name}` of `{other}`, which is not on an earlier line"),
        Origin::OtherCrate => return None,
        Origin::Root if name == "*" => "everything from the crate root".to_owned(),
        Origin::Root => {
            let used = modules_used_by_root(outline).into_iter().find(|used| !is_earlier(used))?;
            format!("`{name}` from the crate root, whose code uses `{used}`")
        }
    };
    Some(format!("{}:{line}: `{module}` imports {what}", file.display()))
}

/// Where a name of the crate root is defined.
enum Origin<'a> {
    Module(&'a str),
    OtherCrate,
    Root,
}

fn origin<'a>(name: &str, outline: &'a Outline) -> Origin<'a> {
    let alias = outline.root_aliases.get(name);
    match outline.modules.get(name).or_else(|| outline.modules.get(alias?)) {
        Some(module) => Origin::Module(module),
        None if alias.is_some() => Origin::OtherCrate,
        None => Origin::Root,
    }
}

fn modules_used_by_root(outline: &Outline) -> BTreeSet<&str> {
    let modules = outline.root_mentions.iter().filter_map(|name| match origin(name, outline) {
        Origin::Module(module) => Some(module),
        Origin::OtherCrate | Origin::Root => None,
    });
    modules.collect()
}

/// Returns the module names of each list item below the heading.
fn written_order(root_text: &str) -> Option<Vec<Vec<String>>> {
    let documentation = root_text.lines().map_while(|line| line.strip_prefix("//!"));
    let mut lines = documentation.skip_while(|line| !line.trim_start().starts_with(HEADING)).peekable();
    lines.peek()?;
    let mut items: Vec<String> = Vec::new();
    for line in lines.skip_while(|line| !line.starts_with(" - ")) {
        match (line.strip_prefix(" - "), items.last_mut()) {
            (Some(item), _) => items.push(item.to_owned()),
            (None, Some(item)) if line.starts_with("  ") => item.push_str(line),
            _ => break,
        }
    }
    let names = |item: &String| {
        let before_description = item.split(':').next().unwrap_or_default();
        before_description.split('`').skip(1).step_by(2).map(str::to_owned).collect()
    };
    Some(items.iter().map(names).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = "//! Modules, lowest first:\n//!\n//! - `low`, `side`\n//! - `high`\n\n";
    const UPWARDS: &str = "c/src/low.rs:1: `low` imports `high`, which is not on an earlier line";

    /// Checks a crate with the modules of `ORDER`, further code in its root, and the given text of `low`.
    fn findings(root: &str, low: &str) -> Vec<String> {
        check(&Outline::of(&[
            ("lib.rs", &format!("{ORDER}mod low; mod side; pub mod high;\n{root}")),
            ("low.rs", low),
            ("low/child.rs", "use super::Own;\nuse super::super::high::High;"),
            ("low/marked.rs", "//! Helpers.\n#![cfg(test)]\nuse crate::high::High;"),
            ("side.rs", ""),
            ("high/mod.rs", "use crate::{low, side::Side}; #[macro_export] macro_rules! shout { () => {} }"),
        ]))
    }

    #[test]
    fn imports_from_earlier_lines_and_from_the_module_itself_pass() {
        assert_eq!(findings("", "use crate::low::Own; mod inner { use super::high; }"), [""; 0]);
    }

    #[test]
    fn every_form_of_an_upward_import_is_found() {
        for low in [
            "use crate::high::High;",
            "pub(crate) use crate::{low::Own, high::{self, High as Other}};",
            "use {std::fmt, super::high::*};",
            "fn f() { let _ = crate::high::f::<u8>(); }",
            "fn f() { println!(\"{}\", super::high::NAME); }",
            "fn f() -> Own { Own { ..crate::high::own() } }",
            "struct S(pub (crate::high::High, u8));",
            "struct S { field: crate::high::High }",
            "macro_rules! m { () => { $crate::high::f() } }",
            "mod inner { use super::{super::high::High, Own}; }",
            "#[cfg(not(test))] use crate::high;",
            "#[cfg(any(test, feature = \"other\"))] use crate::high;",
        ] {
            assert_eq!(findings("", low), [UPWARDS], "{low}");
        }
    }

    #[test]
    fn modules_on_one_line_may_not_import_each_other() {
        let expected = "c/src/low.rs:1: `low` imports `side`, which is not on an earlier line";
        assert_eq!(findings("", "use crate::side;"), [expected]);
    }

    #[test]
    fn a_child_file_belongs_to_its_top_level_module() {
        let expected = "c/src/low/child.rs:2: `low` imports `high`, which is not on an earlier line";
        assert_eq!(findings("", "mod child;"), [expected]);
    }

    #[test]
    fn a_name_that_the_root_exports_counts_as_its_module() {
        let root = "pub use high::{High as Renamed}; pub use std::fmt::Debug;";
        let expected =
            |name| format!("c/src/low.rs:1: `low` imports `{name}` of `high`, which is not on an earlier line");
        assert_eq!(findings(root, "use crate::{Debug, Renamed};"), [expected("Renamed")]);
        assert_eq!(findings(root, "fn f() { crate::shout!() }"), [expected("shout")]);
    }

    #[test]
    fn an_item_of_the_root_stands_above_the_modules_that_the_root_uses() {
        let low = "use crate::Error;";
        assert_eq!(findings("pub use high::High; pub struct Error { high: u8 }", low), [""; 0]);
        let expected = "c/src/low.rs:1: `low` imports `Error` from the crate root, whose code uses `high`";
        for root in ["pub struct Error(high::High);", "use high::High; pub struct Error(High);", "pub use high::*;"] {
            assert_eq!(findings(root, low), [expected], "{root}");
        }
    }

    #[test]
    fn a_glob_import_of_the_root_is_found() {
        assert_eq!(findings("", "use super::*;"), ["c/src/low.rs:1: `low` imports everything from the crate root"]);
    }

    #[test]
    fn tests_comments_and_strings_are_exempt() {
        for low in [
            "/// See [`crate::high`].\nconst A: &str = \"crate::high\"; // crate::high",
            "#[cfg(test)] mod tests { use crate::high; }",
            "#[cfg(test)] mod child;",
            "#[cfg(any(test, feature = \"harness\"))] pub mod child;",
            "mod marked;",
            "#[cfg(test)] pub(crate) fn f<A, B>(a: A) -> crate::high::High { crate::high::f() }",
            "struct S { #[cfg(test)] field: crate::high::High, other: u8 }",
        ] {
            assert_eq!(findings("#[cfg(test)] mod testing;", low), [""; 0], "{low}");
        }
    }

    #[test]
    fn code_after_a_test_item_is_checked() {
        for low in [
            "#[cfg(test)] mod tests {} use crate::high;",
            "#[cfg(test)] use std::{fmt, io}; use crate::high;",
            "#[cfg(test)] const fn f() {} use crate::high;",
            "struct S { #[cfg(test)] other: u8, field: crate::high::High }",
        ] {
            assert_eq!(findings("", low), [UPWARDS], "{low}");
        }
    }

    #[test]
    fn the_list_names_each_module_once() {
        let root = "//! Modules, lowest first:\n//! - `a`, `gone`\n//! - `a`\nmod a {} mod b {}";
        assert_eq!(
            check(&Outline::of(&[("lib.rs", root)])),
            [
                "c/src/lib.rs: `gone` is listed, but is not a module",
                "c/src/lib.rs: `a` is listed twice",
                "c/src/lib.rs: module `b` is not listed",
            ]
        );
    }

    #[test]
    fn a_crate_with_several_modules_needs_the_list() {
        let missing = check(&Outline::of(&[("main.rs", "mod a {} mod b {}")]));
        assert_eq!(missing, ["c/src/main.rs: the list \"Modules, lowest first\" is missing"]);
    }

    #[test]
    fn a_list_item_may_wrap_and_have_a_description() {
        let root = "//! - `before`\n//!\n//! Modules, lowest first. Each\n//! may import:\n//!\n//! - `a`,\n//!   `b`: uses\n\
                    //!   no `c`\n//! - `c`\n//!\n//! - `after`";
        assert_eq!(written_order(root).unwrap(), [vec!["a", "b"], vec!["c"]]);
    }
}
