//! Filters, sorts and pages a list by the query parameters `q`, `sort`, `limit` and `cursor`.

use std::cmp::Ordering;

use serde::Serialize;

use super::{Problem, Request};

const LIMIT_DEFAULT: usize = 50;
const LIMIT_MAX: usize = 1000;

/// The part of a list that a request asks for.
pub(super) struct Listing {
    /// In lower case.
    search: String,
    /// The sort key, without its sign.
    pub(super) key: &'static str,
    descends: bool,
    start: usize,
    limit: usize,
}

/// One page of a list.
#[derive(Serialize)]
pub(super) struct Page<T> {
    pub(super) items: Vec<T>,
    total: usize,
    next_cursor: Option<String>,
    /// The reasons why items or figures may be missing.
    pub(super) warnings: Vec<String>,
}

impl Listing {
    /// Reads the parameters. `keys` are the sort keys, the default first; a `-` before the default makes it descend.
    pub(super) fn of(request: &Request, keys: &[&'static str]) -> Result<Listing, Problem> {
        let given = |name| request.query(name).filter(|text| !text.is_empty());
        let sort = given("sort").unwrap_or(keys[0]);
        let names = || keys.iter().map(|key| key.trim_start_matches('-'));
        let Some(key) = names().find(|key| *key == sort.strip_prefix('-').unwrap_or(sort)) else {
            let fix = format!("sort by one of {}; a - before the key descends", Vec::from_iter(names()).join(", "));
            return Err(Problem::bad_request(format!("this list cannot be sorted by `{sort}`")).fix(fix));
        };
        let limit = given("limit").map_or(Some(LIMIT_DEFAULT), |text| text.parse().ok());
        let Some(limit) = limit.filter(|limit| (1..=LIMIT_MAX).contains(limit)) else {
            let problem = Problem::bad_request(format!("`limit` is not a number from 1 to {LIMIT_MAX}"));
            return Err(problem.fix("ask for the other items with `cursor`"));
        };
        let Ok(start) = given("cursor").map_or(Ok(0), str::parse) else {
            let problem = Problem::bad_request("`cursor` is not a position in the list");
            return Err(problem.fix("send the `next_cursor` of the previous page"));
        };
        let search = given("q").unwrap_or_default().to_lowercase();
        Ok(Listing { search, key, descends: sort.starts_with('-'), start, limit })
    }

    /// Tells whether `name` contains the text of `q`, in any case.
    pub(super) fn matches(&self, name: &str) -> bool {
        self.search.is_empty() || name.to_lowercase().contains(&self.search)
    }

    /// Sorts by a figure. Rows without one come last, and equal rows keep their order.
    pub(super) fn sort<T, K: Ord>(&self, rows: &mut [T], key: impl Fn(&T) -> Option<K>) {
        rows.sort_by_cached_key(|row| {
            let key = key(row);
            (key.is_none(), Directed { key, descends: self.descends })
        });
    }

    /// Sorts rows that are in the ascending order of the key.
    pub(super) fn direct<T>(&self, rows: &mut [T]) {
        if self.descends {
            rows.reverse();
        }
    }

    /// Returns the wanted page of the sorted rows.
    pub(super) fn page<T>(&self, rows: Vec<T>) -> Page<T> {
        let (total, end) = (rows.len(), self.start.saturating_add(self.limit));
        let items = rows.into_iter().skip(self.start).take(self.limit).collect();
        Page { items, total, next_cursor: (end < total).then(|| end.to_string()), warnings: Vec::new() }
    }
}

impl<T> Page<T> {
    /// Returns the same page with other items.
    pub(super) fn with<U>(&self, items: impl IntoIterator<Item = U>) -> Page<U> {
        let Page { total, next_cursor, warnings, .. } = self;
        let items = items.into_iter().collect();
        Page { items, total: *total, next_cursor: next_cursor.clone(), warnings: warnings.clone() }
    }

    /// Returns the page with a document for each item.
    pub(super) fn map<U>(&self, document: impl FnMut(&T) -> U) -> Page<U> {
        self.with(self.items.iter().map(document))
    }
}

/// Returns the value of a query parameter that has to be one of `known`, in any case.
pub(super) fn choice(request: &Request, name: &str, known: &[&'static str]) -> Result<Option<&'static str>, Problem> {
    let Some(given) = request.query(name).filter(|text| !text.is_empty()) else { return Ok(None) };
    let found = known.iter().copied().find(|known| known.eq_ignore_ascii_case(given));
    let unknown = || Problem::bad_request(format!("`{name}` cannot be `{given}`"));
    found.map(Some).ok_or_else(|| unknown().fix(format!("use one of {}", known.join(", "))))
}

/// A key in the direction of its list.
#[derive(PartialEq, Eq)]
struct Directed<K> {
    key: K,
    descends: bool,
}

impl<K: Ord> Ord for Directed<K> {
    fn cmp(&self, other: &Self) -> Ordering {
        let order = self.key.cmp(&other.key);
        if self.descends { order.reverse() } else { order }
    }
}

impl<K: Ord> PartialOrd for Directed<K> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
