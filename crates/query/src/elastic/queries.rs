//! Translates the query DSL.

use super::dates::Dates;
use super::error::Error;
use super::names;
use super::node::Node;
use crate::glob::{Glob, Part};
use crate::limits::{CLAUSES_MAX, DEPTH_MAX};
use crate::parse::{Lucene, Name};
use crate::query::clause::{self, Joining, Refusal};
use crate::query::{ClauseCount, Expr, Limit, Phrase, Range, Target, Test};
use crate::words::Words;

const QUERIES: &str = "match_all, match_none, match, match_phrase, multi_match, term, terms, range, prefix, wildcard, exists, \
                       bool, constant_score, query_string";
/// Keys that change only the score.
const SCORING: &str = "boost _name";
/// Those, keys that are checked for their neutral values, and keys that matter only with fuzziness or a mapping.
const TEXT_OPTIONS: &str = "boost _name fuzziness slop phrase_slop zero_terms_query minimum_should_match lenient \
                            prefix_length max_expansions fuzzy_transpositions fuzzy_prefix_length fuzzy_max_expansions \
                            auto_generate_synonyms_phrase_query tie_breaker analyze_wildcard allow_leading_wildcard \
                            enable_position_increments max_determinized_states escape rewrite";

pub(super) struct Translator {
    now_ms: i64,
    count: ClauseCount,
}

impl Translator {
    pub(super) fn translate(query: &Node<'_>, now_ms: i64) -> Result<Expr, Error> {
        Self { now_ms, count: ClauseCount::default() }.query(query, 0)
    }

    fn query(&mut self, query: &Node<'_>, depth: usize) -> Result<Expr, Error> {
        if depth > DEPTH_MAX {
            return Err(query.error(format!("the query has more than {DEPTH_MAX} levels")));
        }
        let (kind, body) = query.only_member(&[])?;
        let clause = match kind {
            "bool" => return self.boolean(&body, depth + 1),
            "constant_score" => {
                body.check_keys("filter", SCORING)?;
                return self.query(&body.required("filter")?, depth + 1);
            }
            "match_all" => body.check_keys("boost", SCORING).map(|()| Expr::EVERYTHING),
            "match_none" => body.check_keys("boost", SCORING).map(|()| Expr::NOTHING),
            "match" | "match_phrase" => self.single_match(&body, kind == "match_phrase"),
            "multi_match" => self.multi_match(&body),
            "query_string" => self.query_string(&body),
            "term" | "prefix" | "wildcard" => self.term(&body, kind),
            "terms" => self.terms(&body),
            "range" => self.range(&body),
            "exists" => {
                body.check_keys("field", SCORING).and_then(|()| Ok(clause::exists(&names::field_of(&body)?.target)))
            }
            _ => Err(body.error(format!("is not supported; the queries are: {QUERIES}"))),
        }?;
        self.count.add(&clause).map_err(|message| body.error(message))?;
        Ok(clause)
    }

    fn boolean(&mut self, body: &Node<'_>, depth: usize) -> Result<Expr, Error> {
        body.check_keys("must filter should must_not minimum_should_match", "boost _name adjust_pure_negative")?;
        body.check_neutral("adjust_pure_negative", &["true"])?;
        let mut list = |key: &str| -> Result<Vec<Expr>, Error> {
            body.get(key).iter().flat_map(Node::elements).map(|query| self.query(&query, depth)).collect()
        };
        let (mut parts, should, prohibited) =
            ([list("must")?, list("filter")?].concat(), list("should")?, list("must_not")?);
        let minimum = body.read("minimum_should_match", |node| match node.text()?.as_str() {
            "100%" => Ok(should.len()),
            _ => node
                .count()
                .ok()
                .filter(|&count| count <= 1 || count >= should.len())
                .ok_or_else(|| node.error("is supported only as 0, 1 or all")),
        })?;
        // Without a required clause, one of the optional ones must match.
        match minimum.unwrap_or(0).max(usize::from(parts.is_empty() && !should.is_empty())) {
            0 => {}
            1 => parts.push(Expr::any(should)),
            count => parts.push(if count == should.len() { Expr::all(should) } else { Expr::NOTHING }),
        }
        parts.extend(prohibited.into_iter().map(Expr::negated));
        if parts.is_empty() {
            self.count.add(&Expr::EVERYTHING).map_err(|message| body.error(message))?;
        }
        Ok(Expr::all(parts))
    }

    fn single_match(&self, body: &Node<'_>, is_phrase: bool) -> Result<Expr, Error> {
        let (name, options) = named_options(body)?;
        if !options.value.is_object() {
            return options.refused(self.text(&name, &options.text()?, is_phrase, false));
        }
        check_text_options(&options, if is_phrase { "query" } else { "query operator" })?;
        let text = options.required("query")?.text()?;
        options.refused(self.text(&name, &text, is_phrase, needs_all(&options, "operator")?))
    }

    fn multi_match(&self, body: &Node<'_>) -> Result<Expr, Error> {
        check_text_options(body, "query fields operator type")?;
        let is_phrase = body.read("type", |node| match node.text()?.as_str() {
            kind @ ("best_fields" | "most_fields" | "phrase") => Ok(kind == "phrase"),
            _ => Err(node.error("is supported only as best_fields, most_fields or phrase")),
        })?;
        let (text, needs_all) = (body.required("query")?.text()?, needs_all(body, "operator")?);
        let mut count = ClauseCount::default();
        let in_field = |name: &Name| {
            let clause = body.refused(self.text(name, &text, is_phrase == Some(true), needs_all))?;
            count.add(&clause).map(|()| clause).map_err(|message| body.error(message))
        };
        names::fields_of(body.get("fields"))?.iter().map(in_field).collect::<Result<_, _>>().map(Expr::any)
    }

    fn text(&self, name: &Name, text: &str, is_phrase: bool, needs_all: bool) -> Result<Expr, Refusal> {
        let text = Glob::literal(text.as_bytes());
        match &name.target {
            Target::Content(field) if !name.is_whole => {
                clause::tokens(field, text, Joining::of(is_phrase, needs_all), &self.time_of())
            }
            target => self.whole(target, text, false),
        }
    }

    fn whole(&self, target: &Target, text: Glob, ignores_case: bool) -> Result<Expr, Refusal> {
        clause::whole(target, text, ignores_case, &self.time_of())
    }

    /// Compares the whole value; without `.keyword`, also as a date.
    fn equals(&self, name: &Name, text: Glob, ignores_case: bool) -> Result<Expr, Refusal> {
        let date = match &name.target {
            Target::Content(field) if !name.is_whole => clause::date(field, &text, &self.time_of()),
            _ => None,
        };
        Ok(Expr::any([self.whole(&name.target, text, ignores_case)?].into_iter().chain(date).collect()))
    }

    fn time_of(&self) -> impl Fn(&Limit<Vec<u8>>, bool) -> Option<i64> + use<> {
        let dates = Dates::plain(self.now_ms);
        move |limit, is_upper| dates.limit(limit, is_upper)
    }

    fn query_string(&self, body: &Node<'_>) -> Result<Expr, Error> {
        check_text_options(body, "query default_field fields default_operator time_zone type")?;
        body.check_neutral("type", &["best_fields", "most_fields"])?;
        let dates = Dates::of(body, self.now_ms)?;
        let lucene = Lucene {
            needs_all: needs_all(body, "default_operator")?,
            default_names: &names::fields_of(body.get("default_field").or_else(|| body.get("fields")))?,
            name_of: &names::resolve,
            time_of: &|limit, is_upper| dates.limit(limit, is_upper),
        };
        let query = body.required("query")?;
        lucene.parse(&query.text()?).map_err(|error| query.error(error.to_string()))
    }

    /// Translates `term`, `prefix` and `wildcard`.
    fn term(&self, body: &Node<'_>, kind: &str) -> Result<Expr, Error> {
        let (name, options) = named_options(body)?;
        let mut value = options.clone();
        if options.value.is_object() {
            options.check_keys("value case_insensitive", "boost _name rewrite wildcard")?;
            value = options.get("wildcard").map_or_else(|| options.required("value"), Ok)?;
        }
        let text = value.text()?;
        let mut glob = if kind == "wildcard" { wildcards(&text) } else { Glob::literal(text.as_bytes()) };
        if kind == "prefix" {
            glob.push(Part::Many);
        }
        let ignores_case = options.read("case_insensitive", Node::boolean)? == Some(true);
        let whole = options.refused(self.equals(&name, glob.clone(), ignores_case))?;
        // On a text field, Elasticsearch applies a prefix or a wildcard to each token.
        let is_in_word =
            |part: &Part| !matches!(part, Part::Bytes(bytes) if Words::of(bytes).next() != Some(0..bytes.len()));
        let is_in_token = Phrase::fits_token(&glob) || glob.parts().iter().all(is_in_word);
        match &name.target {
            Target::Content(field) if kind != "term" && !name.is_whole && is_in_token => {
                match options.refused(clause::tokens(field, glob, Joining::Phrase, &self.time_of()))? {
                    Expr::Any(parts) if parts.is_empty() => Ok(whole),
                    tokens => Ok(tokens),
                }
            }
            _ => Ok(whole),
        }
    }

    fn terms(&self, body: &Node<'_>) -> Result<Expr, Error> {
        let (name, values) = named_options(body)?;
        if !values.value.is_array() {
            return Err(values.error("must be an array; a lookup of terms is not supported"));
        }
        let equals =
            |value: &Node<'_>| value.refused(self.equals(&name, Glob::literal(value.text()?.as_bytes()), false));
        values.elements().iter().take(CLAUSES_MAX + 1).map(equals).collect::<Result<_, _>>().map(Expr::any)
    }

    fn range(&self, body: &Node<'_>) -> Result<Expr, Error> {
        let (name, options) = named_options(body)?;
        options.check_keys("gt gte lt lte from to include_lower include_upper format time_zone", SCORING)?;
        let end = |[excluding, including, plain, flag]: [&str; 4]| -> Result<Option<Limit<Vec<u8>>>, Error> {
            let keys =
                [(excluding, false), (including, true), (plain, options.read(flag, Node::boolean)?.unwrap_or(true))];
            let mut given = keys.into_iter().filter_map(|(key, is_included)| Some((options.get(key)?, is_included)));
            match (given.next(), given.next()) {
                (_, Some((second, _))) => Err(second.error("is a second limit on the same side")),
                (Some((node, is_included)), _) => Ok(Some(Limit { value: node.text()?.into_bytes(), is_included })),
                (None, _) => Ok(None),
            }
        };
        let (low, high) = (end(["gt", "gte", "from", "include_lower"])?, end(["lt", "lte", "to", "include_upper"])?);
        let dates = Dates::of(&options, self.now_ms)?;
        match &name.target {
            // A format says that the field has dates, also if the limits are numbers.
            Target::Content(field) if options.get("format").is_some() && (low.is_some() || high.is_some()) => {
                let time = |limit: Option<Limit<Vec<u8>>>, is_upper| {
                    let time = limit.map(|limit| {
                        dates.limit(&limit, is_upper).map(|value| Limit { value, is_included: limit.is_included })
                    });
                    time.map(|time| time.ok_or_else(|| options.error("has a limit that is not a date"))).transpose()
                };
                Ok(Expr::Content(field.clone(), Test::Range(Range::Times(time(low, false)?, time(high, true)?))))
            }
            target => options.refused(clause::range(
                target,
                low,
                high,
                &|limit, is_upper| dates.limit(limit, is_upper),
                Range::elastic,
            )),
        }
    }
}

/// Reads `{"field": options}`.
fn named_options<'a>(body: &Node<'a>) -> Result<(Name, Node<'a>), Error> {
    let has_several = body.members()?.len() > 1;
    let (field, options) = body.only_member(if has_several { &["boost", "_name"] } else { &[] })?;
    Ok((options.refused(names::resolve(field))?, options))
}

fn check_text_options(options: &Node<'_>, supported: &str) -> Result<(), Error> {
    options.check_keys(supported, TEXT_OPTIONS)?;
    let neutral =
        [("fuzziness", "0"), ("slop", "0"), ("phrase_slop", "0"), ("zero_terms_query", "none"), ("escape", "false")];
    neutral.iter().try_for_each(|(key, value)| options.check_neutral(key, &[value]))?;
    options.check_neutral("minimum_should_match", &["1"])
}

fn needs_all(options: &Node<'_>, key: &str) -> Result<bool, Error> {
    Ok(options.read(key, |node| node.choice("and", "or"))? == Some(true))
}

fn wildcards(text: &str) -> Glob {
    let (mut glob, mut bytes) = (Glob::default(), text.bytes());
    while let Some(byte) = bytes.next() {
        match byte {
            b'*' => glob.push(Part::Many),
            b'?' => glob.push(Part::One),
            b'\\' => glob.push_bytes(&[bytes.next().unwrap_or(byte)]),
            _ => glob.push_bytes(&[byte]),
        }
    }
    glob
}
