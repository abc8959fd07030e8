//! The schema registry. A node that has not used it declares these metrics, and has no series of them.

use chronik_schema_store::SchemaStore;

use super::catalogue::{
    SCHEMA_CHANGES, SCHEMA_CONFLICTS, SCHEMA_OFFSET, SCHEMA_REQUESTS, SCHEMA_STALE, SCHEMA_VERSIONS,
};
use super::text::Text;

pub(super) fn write(text: &mut Text, schemas: &SchemaStore) {
    let statistics = schemas.statistics();
    let mut requests = text.family(&SCHEMA_REQUESTS);
    for (result, count) in ["success", "refused", "failed"].into_iter().zip(statistics.requests) {
        if statistics.is_used {
            requests.sample(&[result], count as f64);
        }
    }
    for (metric, value) in [
        (&SCHEMA_CHANGES, statistics.changes as f64),
        (&SCHEMA_CONFLICTS, statistics.conflicts as f64),
        (&SCHEMA_VERSIONS, statistics.versions as f64),
        (&SCHEMA_OFFSET, statistics.end_offset as f64),
        (&SCHEMA_STALE, f64::from(u8::from(statistics.is_stale))),
    ] {
        let mut family = text.family(metric);
        if statistics.is_used {
            family.sample(&[], value);
        }
    }
}
