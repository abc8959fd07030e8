//! `--count`, `--histogram` and `--facet`: adds up the pages of a search that reads every hit.

use std::collections::BTreeMap;

use chronik_units::quantity::duration_text;
use chronik_units::time::rfc3339;
use serde_json::{Value as Json, json};

use super::arguments::SearchArguments;
use super::pages::{Pages, integer, list};
use crate::arguments::Output;
use crate::connection::Failure;
use crate::consume::arguments::RecordOutput;
use crate::print::{self, Column};
use crate::text::{counted, escaped};

/// The values of a facet that are printed.
const VALUES_MAX: usize = 20;
/// Those that each page returns, so that their sum finds the most frequent ones.
const PAGE_VALUES: usize = 1000;
const BAR_COLUMNS: u64 = 50;

#[derive(Default)]
struct Summary {
    count: u64,
    interval_ms: i64,
    /// By their start.
    bars: BTreeMap<i64, u64>,
    bars_left_out: u64,
    facets: Vec<Facet>,
}

#[derive(Clone, Default)]
struct Facet {
    counts: BTreeMap<String, u64>,
    /// The hits of values that a page has not listed.
    other_count: u64,
}

/// Prints the summary, and returns the words for the result.
pub(super) async fn run(arguments: &SearchArguments, pages: &mut Pages) -> Result<String, Failure> {
    let mut request = arguments.request();
    (request["limit"], request["count"]) = (0.into(), "exact".into());
    (request["facets"], request["facet_size"]) = (json!(arguments.facet), PAGE_VALUES.into());
    request["histogram"] = match arguments.histogram {
        Some(Some(interval_ms)) => json!({"interval_ms": interval_ms}),
        automatic => automatic.is_some().into(),
    };
    let mut summary = Summary { facets: vec![Facet::default(); arguments.facet.len()], ..Summary::default() };
    loop {
        let page = pages.next(&request).await?;
        summary.add(&page.body, arguments.output);
        if page.is_last {
            break;
        }
    }
    match arguments.output {
        _ if arguments.explain => {}
        RecordOutput::Json => print::document(&summary.document(arguments, pages), Output::Json),
        RecordOutput::Text => print::out(&summary.text(arguments)),
    }
    if summary.bars_left_out > 0 {
        let hits = counted(summary.bars_left_out as usize, "hit");
        print::remark(&format!("warning: the histogram has too many bars, and lacks {hits}; choose longer bars"));
    }
    Ok(counted(summary.count as usize, "hit"))
}

impl Summary {
    fn add(&mut self, page: &Json, output: RecordOutput) {
        let number = |value: &Json| value.as_u64().unwrap_or_default();
        self.count = number(&page["count"]);
        let histogram = &page["histogram"];
        self.bars_left_out += number(&histogram["left_out"]);
        // Each page chooses its own interval, and a shorter one divides a longer one.
        self.interval_ms = self.interval_ms.max(histogram["interval_ms"].as_i64().unwrap_or(1));
        let added =
            list(&histogram["bars"]).iter().filter_map(|bar| Some((integer(&bar["start_ms"])?, number(&bar["count"]))));
        for (start_ms, count) in std::mem::take(&mut self.bars).into_iter().chain(added) {
            *self.bars.entry(start_ms.saturating_sub(start_ms.rem_euclid(self.interval_ms))).or_default() += count;
        }
        for (facet, added) in self.facets.iter_mut().zip(list(&page["facets"])) {
            facet.other_count += number(&added["other_count"]) + number(&added["left_out"]);
            for value in list(&added["values"]) {
                let digits = value["integer"].as_str().filter(|_| output == RecordOutput::Text);
                let text = digits.or(value["value"].as_str()).unwrap_or_default().to_owned();
                *facet.counts.entry(text).or_default() += number(&value["count"]);
            }
        }
    }

    fn document(&self, arguments: &SearchArguments, pages: &Pages) -> Json {
        let mut document = json!({"count": self.count, "complete": pages.is_complete()});
        if !pages.suggestion.is_null() {
            document["suggestion"] = pages.suggestion.clone();
        }
        if arguments.histogram.is_some() {
            let bars = self.bars.iter().map(|(start_ms, count)| json!({"start": rfc3339(*start_ms), "count": count}));
            let interval_ms = (!self.bars.is_empty()).then_some(self.interval_ms);
            document["histogram"] = json!({"interval_ms": interval_ms, "bars": bars.collect::<Json>()});
        }
        if !self.facets.is_empty() {
            let facet = |(field, facet): (&String, &Facet)| {
                let (top, other_count) = facet.top();
                let values: Json = top.iter().map(|(value, count)| json!({"value": value, "count": count})).collect();
                json!({"field": field, "values": values, "other_count": other_count})
            };
            document["facets"] = arguments.facet.iter().zip(&self.facets).map(facet).collect();
        }
        document
    }

    fn text(&self, arguments: &SearchArguments) -> String {
        let mut parts = Vec::from_iter(arguments.count.then(|| format!("{}\n", self.count)));
        parts.extend(self.histogram());
        for (field, facet) in arguments.facet.iter().zip(&self.facets) {
            let (top, other_count) = facet.top();
            let other = (other_count > 0).then_some(("(other values)", other_count));
            let rows = top
                .into_iter()
                .chain(other)
                .map(|(value, count)| vec![escaped(field), escaped(value), count.to_string()]);
            let columns = [Column::left("FIELD"), Column::left("VALUE"), Column::right("HITS")];
            parts.push(print::aligned(&columns, &rows.collect::<Vec<_>>()));
        }
        parts.join("\n")
    }

    /// Empty bars in a row become one longer bar.
    fn histogram(&self) -> Option<String> {
        let highest = *self.bars.values().max()?;
        let row = |start_ms: i64, length_ms: u64, count: u64| {
            let bar = "#".repeat((count * BAR_COLUMNS).div_ceil(highest.max(1)) as usize);
            vec![rfc3339(start_ms), duration_text(length_ms), count.to_string(), bar]
        };
        let (mut rows, mut end_ms) = (Vec::new(), i64::MAX);
        for (&start_ms, &count) in &self.bars {
            rows.extend((end_ms < start_ms).then(|| row(end_ms, start_ms.abs_diff(end_ms), 0)));
            rows.push(row(start_ms, self.interval_ms as u64, count));
            end_ms = start_ms.saturating_add(self.interval_ms);
        }
        let columns = [Column::left("FROM"), Column::left("FOR"), Column::right("HITS"), Column::left("")];
        Some(print::aligned(&columns, &rows))
    }
}

impl Facet {
    /// Returns the most frequent values, and the hits of all others.
    fn top(&self) -> (Vec<(&str, u64)>, u64) {
        let mut all: Vec<_> = self.counts.iter().map(|(value, count)| (value.as_str(), *count)).collect();
        all.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let rest = all.split_off(all.len().min(VALUES_MAX));
        (all, self.other_count + rest.iter().map(|(_, count)| count).sum::<u64>())
    }
}
