//! Searches and their index. A node that has neither declares these metrics, and has no series of them.

use chronik_search::{Reason, Search};

use super::catalogue::{SEARCH_DURATION, SEARCH_INCOMPLETE, SEARCH_LAG_RECORDS, SEARCH_LAG_SECONDS, SEARCH_TAIL_BYTES};
use super::text::Text;

pub(super) fn write(text: &mut Text, search: &Search) {
    let (lags, metrics) = (search.index_lags(), search.metrics());
    let durations = metrics.duration.snapshot();
    let is_searched = durations.count() > 0;
    let values = [
        (&SEARCH_LAG_RECORDS, lags.iter().map(|lag| lag.offsets as f64).reduce(|sum, lag| sum + lag)),
        (&SEARCH_LAG_SECONDS, lags.iter().map(|lag| lag.time.as_secs_f64()).reduce(f64::max)),
        (&SEARCH_TAIL_BYTES, is_searched.then(|| metrics.unindexed_bytes.value() as f64)),
    ];
    for (metric, value) in values {
        let mut family = text.family(metric);
        if let Some(value) = value {
            family.sample(&[], value);
        }
    }
    let mut family = text.family(&SEARCH_DURATION);
    if is_searched {
        family.histogram(&[], &durations);
    }
    let mut family = text.family(&SEARCH_INCOMPLETE);
    for (reason, pages) in Reason::ALL.iter().zip(&metrics.incomplete).filter(|_| is_searched) {
        family.sample(&[reason.name()], pages.value() as f64);
    }
}
