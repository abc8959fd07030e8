//! One page of a search.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use chronik_query::{Cursor, Fields, Query, ReadingKind, Reason, Suggestion, Tally, Types, legible};
use chronik_search::{Answered, PageOptions, Question};
use hyper::StatusCode;
use serde_json::{Value, json};

use super::parameters::{Coverage, Parameters, refuse};
use super::pasted::Pasted;
use super::record::{self, RecordWriter};
use super::searcher::{self, Searcher};
use crate::api::{Answer, Problem, Request, response};

pub(super) async fn answer(request: &Request, mut parameters: Parameters) -> Result<Answer, Problem> {
    let began = Instant::now();
    refuse(&[("rate_max", parameters.rate_max.is_some()), ("format", parameters.format.is_some())], "a page")?;
    let cursor = parameters.decoded_cursor()?;
    let now_ms = cursor.as_ref().map_or_else(searcher::now_ms, Cursor::now_ms);
    let text = parameters.query.clone();
    let pasted = Pasted::replace(&mut parameters.query, now_ms);
    let native = parameters.native(now_ms)?;
    let question = Question::Native(native.clone());
    let compiled = searcher::compile(&question, now_ms)?;
    let searcher = Searcher::of(request);
    let topics = searcher.topics(&parameters.topics)?;
    let cursor = match cursor {
        Some(cursor) => cursor,
        None => Cursor::start(&compiled, now_ms, searcher::extents(&topics, &parameters)?),
    };
    let mut answer = searcher.page(&question, cursor.clone(), parameters.options()).await?;
    check_at_least(&answer, &parameters)?;
    let suggestion = match options_of_suggestion(&parameters, &answer, began.elapsed()) {
        Some(options) => {
            let search = Answered { text: &text, native: &native, cursor: &cursor, answer: &answer, options };
            searcher.search.suggest(&searcher.origin, search).await
        }
        None => None,
    };
    if let Some(pasted) = &pasted {
        let is_displayed =
            suggestion.as_ref().is_some_and(|found| found.count > 0 && found.reading.kind == ReadingKind::Text);
        pasted.check(answer.count == 0 && answer.is_count_exact && !is_displayed)?;
        answer.warnings.push(pasted.warning());
    }
    let suggestion = suggestion.map(|suggestion| add_suggestion(&suggestion, &mut answer));
    let highlighted = (parameters.highlights != Some(false)).then_some(&compiled.query);
    let writer = RecordWriter::new(request, highlighted, parameters.value_bytes_max);
    let hits = std::mem::take(&mut answer.hits);
    let body = writer.write(hits, move |hits| {
        // One hit at a time, because its JSON values are many times larger than its text.
        let mut body = String::from(r#"{"hits":["#);
        hits.enumerate().for_each(|(index, hit)| body.extend([if index == 0 { "" } else { "," }, &hit.to_string()]));
        let mut rest = document(&answer, &parameters, &compiled.query, began.elapsed());
        rest["suggestion"] = suggestion.into();
        rest["searched_as"] = pasted.map(|_| parameters.query).into();
        body + "]," + &rest.to_string()[1..] + "\n"
    });
    Ok(response::with(StatusCode::OK, "application/json", body.await?))
}

/// Returns `None` if the page gets no suggestion. Only a first page has all offsets, so a later one counts no reading, and only
/// names one if it ends the search without a hit.
fn options_of_suggestion(
    parameters: &Parameters,
    answer: &chronik_query::Answer,
    took: Duration,
) -> Option<PageOptions> {
    let options = parameters.options();
    let budget = match parameters.cursor {
        _ if parameters.suggest == Some(false) => return None,
        None => options.budget.saturating_sub(took),
        Some(_) => (answer.count == 0 && answer.cursor.is_none()).then_some(Duration::ZERO)?,
    };
    Some(PageOptions { budget, ..options })
}

/// Returns the document of a suggestion. It becomes a warning if it has records, or if a zero would otherwise look certain.
fn add_suggestion(suggestion: &Suggestion, answer: &mut chronik_query::Answer) -> Value {
    let (Suggestion { reading, count, is_count_exact }, message) = (suggestion, suggestion.message(answer.count > 0));
    if *count > 0 || (answer.count == 0 && answer.missing.iter().all(|missing| missing.reason.is_retried())) {
        answer.warnings.push(message.clone());
    }
    json!({"query": reading.query, "kind": reading.kind.name(), "count": count, "is_count_exact": is_count_exact, "message": message})
}

/// A producer that names its acknowledged offsets must not take an answer without them for a "no".
pub(super) fn check_at_least(answer: &chronik_query::Answer, parameters: &Parameters) -> Result<(), Problem> {
    let named: BTreeSet<_> =
        parameters.at_least.iter().map(|position| (&*position.topic, position.partition)).collect();
    let uncovered = answer.missing.iter().filter(|missing| {
        matches!(missing.reason, Reason::NotStable | Reason::Unavailable)
            && named.contains(&(&*missing.partition.topic, missing.partition.partition))
    });
    let uncovered: Vec<_> = uncovered.collect();
    let Some(first) = uncovered.first() else { return Ok(()) };
    let (code, why) = match first.reason {
        Reason::NotStable => ("NOT_STABLE", "it is not committed, or a transaction is open before it"),
        _ => ("UNAVAILABLE", "its leader does not answer"),
    };
    let (topic, partition) = (&first.partition.topic, first.partition.partition);
    let detail = format!("the offset of `at_least` in partition {partition} of `{topic}` cannot be searched: {why}");
    let missing: Value = uncovered.into_iter().map(record::missing).collect();
    Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, code, detail).fix("try again later").with("missing", missing))
}

pub(super) fn fields(fields: &Fields) -> Value {
    let names =
        [(Types::TEXT, "text"), (Types::INTEGER, "integer"), (Types::FLOAT, "float"), (Types::BOOLEAN, "boolean")];
    let field = |(name, types): (&str, Types)| {
        let types: Value = names.iter().filter(|(kind, _)| types.contains(*kind)).map(|(_, name)| *name).collect();
        json!({"name": name, "types": types})
    };
    fields.iter().map(field).collect()
}

/// Returns all but the hits.
fn document(answer: &chronik_query::Answer, parameters: &Parameters, query: &Query, took: Duration) -> Value {
    let cost = &answer.cost;
    let mut document = json!({
        "count": answer.count,
        "is_count_exact": answer.is_count_exact,
        "complete": answer.is_complete(),
        "cursor": answer.cursor.as_ref().map(Cursor::encode),
        "warnings": answer.warnings,
        "cost": {
            "took_ms": took.as_millis() as u64,
            "scanned_bytes": cost.scanned_bytes,
            "unindexed_bytes": cost.unindexed_bytes,
            "examined_records": cost.examined_records,
            "runs": cost.runs,
            "index_bytes": cost.index_bytes,
            "blocks": cost.blocks,
            "selected_blocks": cost.selected_blocks,
        },
    });
    document["coverage"] = coverage(answer, parameters.coverage == Coverage::Partitions);
    if !parameters.facets.is_empty() {
        let tallies = parameters.facets.iter().zip(&answer.tallies);
        document["facets"] = tallies.map(|(field, tally)| facet(field, tally, parameters.facet_size())).collect();
    }
    if let Some((interval_ms, tally)) = parameters.histogram_ms().zip(answer.tallies.last()) {
        document["histogram"] = histogram(interval_ms, tally);
    }
    if parameters.fields {
        document["fields"] = fields(&answer.fields);
    }
    if parameters.explain {
        let plan = query.explain();
        document["explain"] =
            json!({"query": plan.query, "index": plan.index, "prefilter": plan.prefilter, "unindexed": plan.unindexed});
    }
    document
}

fn coverage(answer: &chronik_query::Answer, lists_partitions: bool) -> Value {
    let mut coverage = json!({
        "topics": answer.extents.chunk_by(|left, right| left.0.topic == right.0.topic).count(),
        "partition_count": answer.extents.len(),
        "missing_count": answer.missing.len(),
    });
    coverage["missing"] = answer.missing.iter().map(record::missing).collect();
    if lists_partitions {
        let logs = answer.extents.iter().map(|(partition, offsets)| {
            json!({
                "topic": *partition.topic,
                "partition": partition.partition,
                "start_offset": record::number(offsets.start),
                "end_offset": record::end_offset(offsets.end),
            })
        });
        coverage["partitions"] = logs.collect();
    }
    coverage
}

fn facet(field: &str, tally: &Tally, size: usize) -> Value {
    let top = tally.top(size);
    let other_count =
        tally.counts().map(|(_, count)| count).sum::<u64>() - top.iter().map(|(_, count)| count).sum::<u64>();
    let value = |(value, count): (&chronik_query::Value, u64)| {
        let query = Query::of_facet(field, value).to_string();
        let mut entry = json!({"value": value.to_string(), "count": count, "query": query});
        if let Some(integer) = facet_integer(field, value) {
            entry["integer"] = integer.to_string().into();
        }
        entry
    };
    let values: Value = top.into_iter().map(value).collect();
    json!({"field": field, "values": values, "other_count": other_count, "left_out": tally.left_out()})
}

fn facet_integer(field: &str, value: &chronik_query::Value) -> Option<i64> {
    let chronik_query::Value::Text(bytes) = value else { return None };
    // A facet does not decode keys, so one that may begin with the id of a schema stays as it is stored.
    let may_have_schema = matches!(bytes[..], [0, 0, _, _, _, _, _, _]) && bytes[2..5] != [0; 3];
    let is_header = field == "headers" || field.starts_with("headers.");
    legible::integer(bytes).filter(|_| is_header || (field == "key" && !may_have_schema))
}

fn histogram(interval_ms: i64, tally: &Tally) -> Value {
    let bars = tally.counts().filter_map(|(start, count)| match start {
        chronik_query::Value::Time(start_ms) => Some(json!({"start_ms": record::number(*start_ms), "count": count})),
        _ => None,
    });
    let interval_ms = if interval_ms == 0 { tally.automatic_interval_ms() } else { Some(interval_ms) };
    json!({"interval_ms": interval_ms, "bars": bars.collect::<Value>(), "left_out": tally.left_out()})
}
