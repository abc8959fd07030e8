//! Reads a crate's sources as tokens, and collects its modules, imports and lines. Test code is left out.
//!
//! Tokens are used instead of a syntax tree so that paths inside macros are seen too.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use proc_macro2::{Delimiter, Group, Spacing, TokenStream, TokenTree};

/// Returns the text of a file, or `None` if it does not exist.
pub(super) type Files<'a> = &'a dyn Fn(&Path) -> Option<String>;

/// The structure of one crate, without its tests.
#[derive(Debug, Default)]
pub(super) struct Outline {
    /// `lib.rs`, or `main.rs` if the crate has no library.
    pub(super) root_file: PathBuf,
    pub(super) root_text: String,
    /// The top-level modules.
    pub(super) modules: BTreeSet<String>,
    /// The top-level modules that only tests compile.
    pub(super) test_modules: BTreeSet<String>,
    /// Each name that the root imports or re-exports, and each exported macro, with the first segment of its origin.
    pub(super) root_aliases: BTreeMap<String, String>,
    /// The names that the root's own items mention, and the first segments of its glob imports.
    pub(super) root_mentions: BTreeSet<String>,
    pub(super) imports: Vec<Import>,
    /// Includes comments and empty lines.
    pub(super) lines: usize,
}

/// A path inside a top-level module that passes through the crate root.
#[derive(Debug)]
pub(super) struct Import {
    /// The top-level module that contains the path.
    pub(super) module: String,
    /// The path's first segment below the root, or `*`.
    pub(super) name: String,
    pub(super) file: PathBuf,
    pub(super) line: usize,
}

/// The position of a list of tokens in the crate.
#[derive(Clone)]
struct Scope {
    file: PathBuf,
    /// The folder with the files of this module's children.
    folder: PathBuf,
    /// The module's path; empty in the root.
    module: Vec<String>,
}

/// One path of a `use` tree, and the name that it binds.
struct UsePath {
    segments: Vec<String>,
    name: String,
    line: usize,
}

impl Outline {
    /// Reads the crate in `folder`.
    pub(super) fn read(folder: &Path, files: Files) -> Result<Outline> {
        let sources = folder.join("src");
        let (root_file, root_text) = first_existing([sources.join("lib.rs"), sources.join("main.rs")], files)
            .with_context(|| format!("{} has neither lib.rs nor main.rs", sources.display()))?;
        let scope = Scope { file: root_file.clone(), folder: sources, module: Vec::new() };
        let mut outline = Outline { root_file, root_text: root_text.clone(), ..Outline::default() };
        outline.add_file(&root_text, &scope, files)?;
        Ok(outline)
    }

    /// Returns whether the file has code other than tests.
    fn add_file(&mut self, text: &str, scope: &Scope, files: Files) -> Result<bool> {
        let stream: TokenStream = text.parse().map_err(|error| anyhow!("{}: {error}", scope.file.display()))?;
        let tokens: Vec<TokenTree> = stream.into_iter().collect();
        if is_test_file(&tokens) {
            return Ok(false);
        }
        self.lines += text.lines().count();
        self.add_tokens(&tokens, scope, files)?;
        Ok(true)
    }

    fn add_tokens(&mut self, mut tokens: &[TokenTree], scope: &Scope, files: Files) -> Result<()> {
        while !tokens.is_empty() {
            let (attributes, item) = split_attributes(tokens);
            if attributes.iter().any(|attribute| is_test_only(attribute)) {
                let (test, rest) = tokens.split_at(tokens.len() - item.len() + item_length(item));
                self.skip_test_item(test, scope);
                tokens = rest;
                continue;
            }
            tokens = match without_visibility(item) {
                [keyword, TokenTree::Ident(name), body, rest @ ..] if is_word(keyword, "mod") => {
                    self.add_module(&name.to_string(), body, &attributes, scope, files)?;
                    rest
                }
                // `use<'a>` is a bound, not an import.
                [keyword, rest @ ..] if is_word(keyword, "use") && !rest.first().is_some_and(|t| is_sign(t, '<')) => {
                    let end = rest.iter().position(|token| is_sign(token, ';')).unwrap_or(rest.len());
                    self.add_use(&rest[..end], scope);
                    &rest[end..]
                }
                [keyword, _, TokenTree::Ident(name), rest @ ..] if is_word(keyword, "macro_rules") => {
                    let is_exported = attributes.iter().any(|attribute| attribute == "macro_export");
                    if let Some(module) = scope.module.first().filter(|_| is_exported) {
                        self.root_aliases.insert(name.to_string(), module.clone());
                    }
                    rest
                }
                [TokenTree::Group(group), rest @ ..] => {
                    self.add_tokens(&contents(group), scope, files)?;
                    rest
                }
                path @ [TokenTree::Ident(first), ..] => {
                    let (segments, rest) = split_path(path);
                    self.add_path(&segments, first.span().start().line, scope);
                    rest
                }
                // A field or a method is not a path.
                [dot, TokenTree::Ident(_), rest @ ..] if is_sign(dot, '.') && !starts_with_separator(rest) => rest,
                [_, rest @ ..] => rest,
                [] => &[],
            };
        }
        Ok(())
    }

    fn skip_test_item(&mut self, tokens: &[TokenTree], scope: &Scope) {
        if let [keyword, name, ..] = without_visibility(split_attributes(tokens).1)
            && is_word(keyword, "mod")
            && scope.module.is_empty()
        {
            self.test_modules.insert(name.to_string());
        }
        let lines = tokens[tokens.len() - 1].span().end().line + 1 - tokens[0].span().start().line;
        self.lines = self.lines.saturating_sub(lines);
    }

    fn add_module(
        &mut self,
        name: &str,
        body: &TokenTree,
        attributes: &[String],
        parent: &Scope,
        files: Files,
    ) -> Result<()> {
        let mut scope = parent.clone();
        scope.module.push(name.to_owned());
        scope.folder.push(name);
        let has_code = if let TokenTree::Group(body) = body {
            self.add_tokens(&contents(body), &scope, files)?;
            true
        } else {
            let explicit = attributes.iter().find_map(|attribute| attribute.strip_prefix("path=\"")?.strip_suffix('"'));
            let candidates = match explicit {
                Some(path) => vec![parent.file.with_file_name(path)],
                None => vec![scope.folder.with_extension("rs"), scope.folder.join("mod.rs")],
            };
            let (file, text) = first_existing(candidates, files)
                .with_context(|| format!("{}: module `{name}` has no file", parent.file.display()))?;
            if explicit.is_some() {
                scope.folder = file.with_file_name("");
            }
            scope.file = file;
            self.add_file(&text, &scope, files)?
        };
        if parent.module.is_empty() {
            let modules = if has_code { &mut self.modules } else { &mut self.test_modules };
            modules.insert(name.to_owned());
        }
        Ok(())
    }

    fn add_use(&mut self, tree: &[TokenTree], scope: &Scope) {
        for UsePath { segments, name, line } in use_paths(&[], tree) {
            if !scope.module.is_empty() || name == "*" {
                self.add_path(&segments, line, scope);
            } else if let Some(origin) = name_below_root(&segments, 0) {
                self.root_aliases.insert(name, origin.clone());
            }
        }
    }

    fn add_path(&mut self, segments: &[String], line: usize, scope: &Scope) {
        let Some(name) = name_below_root(segments, scope.module.len()).cloned() else { return };
        match scope.module.first() {
            Some(module) => self.imports.push(Import { module: module.clone(), name, file: scope.file.clone(), line }),
            // A single word with the name of a module is a variable or a function.
            None if segments.len() == 1 && self.modules.contains(&name) => {}
            None => self.root_mentions.extend([name]),
        }
    }
}

fn first_existing(candidates: impl IntoIterator<Item = PathBuf>, files: Files) -> Option<(PathBuf, String)> {
    candidates.into_iter().find_map(|file| files(&file).map(|text| (file, text)))
}

/// Returns the segment that is looked up in the crate root, if a path at module depth `depth` gets there.
fn name_below_root(segments: &[String], mut depth: usize) -> Option<&String> {
    for segment in segments {
        match segment.as_str() {
            "crate" => depth = 0,
            "super" => depth = depth.checked_sub(1)?,
            "self" => {}
            _ => return (depth == 0).then_some(segment),
        }
    }
    None
}

/// Flattens a `use` tree, or a list of them, below `prefix`.
fn use_paths(prefix: &[String], trees: &[TokenTree]) -> Vec<UsePath> {
    let mut paths = Vec::new();
    for tree in trees.split(|token| is_sign(token, ',')).filter(|tree| !tree.is_empty()) {
        let (own, rest) = split_path(tree);
        let mut segments = [prefix, &own].concat();
        let name = match rest {
            [.., TokenTree::Group(group)] => {
                paths.extend(use_paths(&segments, &contents(group)));
                continue;
            }
            [.., glob] if is_sign(glob, '*') => {
                segments.push("*".to_owned());
                "*".to_owned()
            }
            [.., alias] => alias.to_string(),
            [] => segments.iter().rfind(|segment| *segment != "self").cloned().unwrap_or_default(),
        };
        paths.push(UsePath { segments, name, line: tree[0].span().start().line });
    }
    paths
}

/// Splits a leading `a::b::c` off.
fn split_path(mut tokens: &[TokenTree]) -> (Vec<String>, &[TokenTree]) {
    let mut segments = Vec::new();
    while let [TokenTree::Ident(segment), rest @ ..] = tokens {
        segments.push(segment.to_string());
        if !starts_with_separator(rest) {
            return (segments, rest);
        }
        tokens = &rest[2..];
    }
    (segments, tokens)
}

/// Splits the leading attributes off, and returns each as its text without brackets and spaces.
fn split_attributes(mut tokens: &[TokenTree]) -> (Vec<String>, &[TokenTree]) {
    let mut attributes = Vec::new();
    while let [hash, TokenTree::Group(attribute), rest @ ..] = tokens
        && is_sign(hash, '#')
    {
        attributes.push(compact(attribute));
        tokens = rest;
    }
    (attributes, tokens)
}

fn without_visibility(tokens: &[TokenTree]) -> &[TokenTree] {
    match tokens {
        [word, TokenTree::Group(group), rest @ ..] if is_word(word, "pub") && is_restriction(group) => rest,
        [word, rest @ ..] if is_word(word, "pub") => rest,
        _ => tokens,
    }
}

/// Tells `pub(crate)` from a public field whose type is a tuple.
fn is_restriction(group: &Group) -> bool {
    match contents(group).as_slice() {
        [_] => group.delimiter() == Delimiter::Parenthesis,
        tokens => tokens.first().is_some_and(|token| is_word(token, "in")),
    }
}

/// Counts the tokens of the item, statement, field or match arm at the start of `tokens`.
fn item_length(tokens: &[TokenTree]) -> usize {
    let begins_with = |words: &[&str]| {
        without_visibility(tokens).first().is_some_and(|first| words.iter().any(|word| is_word(first, word)))
    };
    let is_const_fn = without_visibility(tokens).get(1).is_some_and(|second| is_word(second, "fn"));
    let needs_semicolon = begins_with(&["use", "let", "static", "const", "type"]) && !is_const_fn;
    // The head of these items may contain commas.
    let has_head = is_const_fn || begins_with(&["fn", "async", "unsafe", "impl", "struct", "enum", "trait"]);
    let is_last = |token: &TokenTree| match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace && !needs_semicolon,
        _ => is_sign(token, ';') || (is_sign(token, ',') && !needs_semicolon && !has_head),
    };
    tokens.iter().position(is_last).map_or(tokens.len(), |last| last + 1)
}

/// The feature `harness` exports test helpers to other crates, so its code counts as test code where tests share it.
fn is_test_only(attribute: &str) -> bool {
    matches!(attribute, "cfg(test)" | "cfg(any(test,feature=\"harness\"))") || attribute.starts_with("cfg(all(test,")
}

fn is_test_file(mut tokens: &[TokenTree]) -> bool {
    while let [hash, bang, TokenTree::Group(attribute), rest @ ..] = tokens
        && is_sign(hash, '#')
        && is_sign(bang, '!')
    {
        if is_test_only(&compact(attribute)) {
            return true;
        }
        tokens = rest;
    }
    false
}

fn contents(group: &Group) -> Vec<TokenTree> {
    group.stream().into_iter().collect()
}

fn compact(group: &Group) -> String {
    group.stream().to_string().replace(' ', "")
}

fn starts_with_separator(tokens: &[TokenTree]) -> bool {
    let is_joint = |token: &TokenTree| matches!(token, TokenTree::Punct(sign) if sign.spacing() == Spacing::Joint);
    matches!(tokens, [first, second, ..] if is_sign(first, ':') && is_joint(first) && is_sign(second, ':'))
}

fn is_word(token: &TokenTree, word: &str) -> bool {
    matches!(token, TokenTree::Ident(ident) if ident == word)
}

fn is_sign(token: &TokenTree, sign: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == sign)
}

#[cfg(test)]
impl Outline {
    /// Reads a crate in the folder `c`, given the names of its files below `src` and their texts.
    pub(super) fn of(sources: &[(&str, &str)]) -> Outline {
        let files = |path: &Path| {
            let source = sources.iter().find(|(name, _)| Path::new("c/src").join(name) == path);
            source.map(|(_, text)| (*text).to_owned())
        };
        Outline::read(Path::new("c"), &files).unwrap()
    }
}
