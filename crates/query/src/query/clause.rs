//! Builds single clauses from a field and text, for the parser and for the Elasticsearch subset.

use super::{Coordinate, Expr, Field, Limit, Phrase, Range, Target, Test};
use crate::glob::{Glob, Part};
use crate::limits::PATTERN_BYTES_MAX;
use crate::time::{self, DAY_MS};

/// Why a clause cannot be built.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) message: String,
    pub(crate) hint: &'static str,
}

/// Reads an end of a range as a time. The second argument says whether it is the upper end.
pub(crate) type TimeOf<'a> = &'a dyn Fn(&Limit<Vec<u8>>, bool) -> Option<i64>;

/// Reads the times of the query language.
pub(crate) fn plain_time(target: &Target, text: &[u8], now_ms: i64) -> Option<i64> {
    let text = str::from_utf8(text).ok()?;
    match target {
        Target::Position(_) => time::parse(text, now_ms),
        // A field that holds `20261220T1015` or `250ms` is compared as text.
        Target::Content(_) => time::absolute(text).or_else(|| time::relative(text, now_ms)),
    }
}

/// Searches for a phrase. Returns `None` if the text has no word.
pub(crate) fn phrase(field: &Field, text: Glob) -> Result<Option<Expr>, Refusal> {
    check_wildcards(&text)?;
    let phrase = Phrase::new(text).map_err(|message| Refusal { message, hint: "search for a part of it" })?;
    Ok(phrase.map(|phrase| Expr::Content(field.clone(), Test::Phrase(phrase))))
}

/// How the tokens of a text are combined.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Joining {
    Phrase,
    All,
    Any,
}

impl Joining {
    pub(crate) fn of(is_phrase: bool, needs_all: bool) -> Self {
        match (is_phrase, needs_all) {
            (true, _) => Self::Phrase,
            (false, true) => Self::All,
            (false, false) => Self::Any,
        }
    }
}

/// Searches for the tokens of a text, as Elasticsearch does. A number or a date stays one value.
pub(crate) fn tokens(field: &Field, text: Glob, joining: Joining, time_of: TimeOf<'_>) -> Result<Expr, Refusal> {
    let date = date(field, &text, time_of);
    let Some(Expr::Content(_, Test::Phrase(whole))) = phrase(field, text)? else { return Ok(Expr::NOTHING) };
    let whole = whole.by_tokens();
    if joining == Joining::Phrase || date.is_some() || whole.number.is_some() || whole.has_wildcards {
        return Ok(Expr::any([Expr::Content(field.clone(), Test::Phrase(whole))].into_iter().chain(date).collect()));
    }
    let parts = whole.tokens.into_iter().map(|token| tokens(field, token, Joining::Phrase, time_of));
    parts
        .collect::<Result<Vec<_>, _>>()
        .map(|parts| if joining == Joining::All { Expr::all(parts) } else { Expr::any(parts) })
}

/// Searches for the times that Elasticsearch reads `text` as: a day stands for all of its times. `None` if it is no date.
pub(crate) fn date(field: &Field, text: &Glob, time_of: TimeOf<'_>) -> Option<Expr> {
    let limit = Limit { value: text.as_literal()?.to_vec(), is_included: true };
    // Other numbers, and the word `now`, are far more often meant as themselves, and then use the index.
    let is_milliseconds = limit.value.len() == 13 && limit.value[0] == b'1' && *field != Field::Any;
    if !is_milliseconds && !limit.value.iter().skip(1).any(|byte| b"-+/".contains(byte)) {
        return None;
    }
    let end = |is_upper| time_of(&limit, is_upper).map(|value| Some(Limit { value, is_included: true }));
    Some(Expr::Content(field.clone(), Test::Range(Range::Times(end(false)?, end(true)?))))
}

/// Compares the whole value.
pub(crate) fn whole(target: &Target, text: Glob, ignores_case: bool, time_of: TimeOf<'_>) -> Result<Expr, Refusal> {
    check_wildcards(&text)?;
    match (target, text.as_literal()) {
        (Target::Content(field), _) => Ok(Expr::Content(field.clone(), Test::whole(text, ignores_case))),
        (Target::Position(coordinate), Some(bytes)) => {
            let limit = Limit { value: bytes.to_vec(), is_included: true };
            let (first, _) = position(*coordinate, &limit, false, time_of)?;
            let is_date = *coordinate == Coordinate::Timestamp
                && matches!(bytes.strip_prefix(b"@").unwrap_or(bytes), [_, _, _, _, b'-', _, _, b'-', _, _]);
            let last = if is_date { first + DAY_MS - 1 } else { position(*coordinate, &limit, true, time_of)?.0 };
            Ok(Expr::position(*coordinate, Some((first, true)), Some((last, true))))
        }
        (Target::Position(coordinate), None) => Err(only_values(*coordinate)),
    }
}

/// `dialect` is [`Range::native`] or [`Range::elastic`].
pub(crate) fn range(
    target: &Target,
    low: Option<Limit<Vec<u8>>>,
    high: Option<Limit<Vec<u8>>>,
    time_of: TimeOf<'_>,
    dialect: fn(Range) -> Range,
) -> Result<Expr, Refusal> {
    match target {
        _ if low.is_none() && high.is_none() => Ok(exists(target)),
        Target::Content(field) => {
            Ok(Expr::Content(field.clone(), Test::Range(dialect(Range::new(low, high, time_of)))))
        }
        Target::Position(coordinate) => {
            let end = |limit: Option<_>, is_upper| limit.map(|limit| position(*coordinate, &limit, is_upper, time_of));
            Ok(Expr::position(*coordinate, end(low, false).transpose()?, end(high, true).transpose()?))
        }
    }
}

pub(crate) fn exists(target: &Target) -> Expr {
    match target {
        Target::Content(field) => Expr::exists(field.clone()),
        Target::Position(_) => Expr::EVERYTHING,
    }
}

/// The refusal of a pattern, a wildcard or `null` for a coordinate.
pub(crate) fn only_values(coordinate: Coordinate) -> Refusal {
    Refusal { message: format!("`{coordinate}` takes only a value or a range"), hint: hint_for(coordinate) }
}

fn position(
    coordinate: Coordinate,
    limit: &Limit<Vec<u8>>,
    is_upper: bool,
    time_of: TimeOf<'_>,
) -> Result<(i64, bool), Refusal> {
    let text = String::from_utf8_lossy(&limit.value);
    let is_time = coordinate == Coordinate::Timestamp;
    let value = is_time.then(|| time_of(limit, is_upper)).flatten().or_else(|| text.parse().ok());
    value.map(|value| (value, limit.is_included)).ok_or_else(|| Refusal {
        message: format!("`{text}` is not {}", if is_time { "a time" } else { "a whole number" }),
        hint: hint_for(coordinate),
    })
}

fn hint_for(coordinate: Coordinate) -> &'static str {
    match coordinate {
        Coordinate::Partition => "write `partition:3`; a field of the value with this name is `value.partition`",
        Coordinate::Offset => "write `offset:[100 TO 200]`; a field of the value with this name is `value.offset`",
        Coordinate::Timestamp => {
            "write `-15m`, `2026-12-20`, `2026-12-20T10:00:00Z` or milliseconds since 1970; a field of the value with \
             this name is `value.timestamp`"
        }
    }
}

fn check_wildcards(text: &Glob) -> Result<(), Refusal> {
    let length = |part: &Part| if let Part::Bytes(bytes) = part { bytes.len() } else { 1 };
    if text.as_literal().is_none() && text.parts().iter().map(length).sum::<usize>() > PATTERN_BYTES_MAX {
        let message = format!("the text with wildcards is longer than {PATTERN_BYTES_MAX} bytes");
        return Err(Refusal { message, hint: "shorten it, or put it in quotes to search for it as it is" });
    }
    Ok(())
}
