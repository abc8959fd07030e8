//! Uploads that are behind, and failures of the object store.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::problems::{EXAMPLES_MAX, bytes_text, time_text};
use super::{Examination, Problem, Severity};
use crate::tier::copies::COPY_HAS_RUN;
use crate::tier::{KEEPS_OLD_COPY, LACKS_SEGMENT_OF, MAY_BE_UPLOADED, MAY_HAVE_LAST_COPY};

/// A shorter wait for an upload is ordinary work.
const REPORTED_LAG_MS: u64 = 60_000;
/// Stands beside the partitions for the search for the objects of deleted topics, which also fails if there are none.
const CLEANUP: &str = "the cleanup of the store";

/// The state of tiering for one replica.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TierStatus {
    /// The size of the sealed segments that wait for their upload.
    pub lag_bytes: u64,
    /// For how long the oldest of them has waited.
    pub lag_ms: u64,
    /// The last failure, unless the same work has succeeded since.
    pub error: Option<String>,
}

impl Examination {
    /// A node reports on its replica of a tiered partition.
    pub fn tiered(&mut self, topic: &str, partition: i32, status: &TierStatus) {
        if *status != TierStatus::default() {
            let known = self.tiered.entry(format!("{topic}-{partition}")).or_default();
            (known.lag_bytes, known.lag_ms) = (known.lag_bytes.max(status.lag_bytes), known.lag_ms.max(status.lag_ms));
            known.error = known.error.take().into_iter().chain(status.error.clone()).min_by_key(|error| rank(error));
        }
    }

    /// A node holds its deletions, misses the segment of another, keeps an old log, or cannot delete the objects of topics that are no longer tiered.
    pub fn tier_deletion_fails(&mut self, error: &str) {
        match error.find(COPY_HAS_RUN) {
            // Only the metadata leader adds the advice for a takeover.
            Some(start) => self.tier_copy = self.tier_copy.take().max(Some(error[start..].into())),
            None if error.contains(LACKS_SEGMENT_OF) => _ = self.tier_misses.insert(error.into()),
            None => {
                let name = if error.contains(KEEPS_OLD_COPY) { "old copies" } else { CLEANUP };
                let known = &mut self.tiered.entry(name.into()).or_default().error;
                *known = known.take().into_iter().chain([error.into()]).min_by_key(|error| rank(error));
            }
        }
    }
}

/// The advice to give records up comes last, because a replica with another error may still save them.
fn rank(error: &str) -> (bool, bool) {
    (!error.contains(MAY_HAVE_LAST_COPY), error.contains(MAY_BE_UPLOADED))
}

pub(super) fn shared(examination: &Examination) -> Option<Problem> {
    let fix = "stop the clone or the former cluster for good, or give it a copy of the store. Then delete the object that \
               holds the deletions: the cluster that remains deletes the segments that its metadata lacks. A disk that was \
               set back to a snapshot counts as a copy too";
    let (title, examples) = (examination.tier_copy.clone()?, Default::default());
    Some(Problem { severity: Severity::Degraded, code: "TIER_SHARED", title, fix: fix.into(), count: 1, examples })
}

pub(super) fn stores_differ(examination: &Examination) -> Option<Problem> {
    let fix = "give all nodes the same [tier] url and endpoint, and a directory as one shared file system. Copy into it the objects \
               below `tiered/` that only another store has, and give up no records before that. If the nodes do share their \
               store, it has lost that segment";
    let misses = &examination.tier_misses;
    let title = format!("the nodes may have different tiered stores: {}", misses.first()?);
    let (code, examples) = ("TIER_STORES_DIFFER", Default::default());
    Some(Problem { severity: Severity::Degraded, code, title, fix: fix.into(), count: misses.len(), examples })
}

pub(super) fn problem(examination: &Examination) -> Option<Problem> {
    let all = &examination.tiered;
    let lag_ms = all.values().map(|status| status.lag_ms).max()?;
    let lag = match all.values().map(|status| status.lag_bytes).fold(0, u64::saturating_add) {
        0 => "no upload waits".into(),
        bytes => format!("uploads are {} and {} behind", bytes_text(bytes), time_text(lag_ms)),
    };
    let failing = || all.iter().filter_map(|(name, status)| Some((name, status.error.as_ref()?)));
    let (severity, code, title, fix) = match failing().min_by_key(|(name, error)| (rank(error).0, *name == CLEANUP)) {
        // The error may advise to delete records, so it needs its partition.
        Some((name, error)) => {
            let others = failing().filter(|(other, _)| *other != name).take(EXAMPLES_MAX);
            let others = Vec::from_iter(others.map(|(other, _)| other.as_str())).join(", ");
            let further = if others.is_empty() { others } else { format!("; further failures: {others}") };
            (
                Severity::Degraded,
                "TIER_FAILING",
                format!("tiering fails ({lag}{further}) for {name}: {error}"),
                "run `chronik-server config check --online` on the node. Segments stay on the disks until they are uploaded",
            )
        }
        None if lag_ms >= REPORTED_LAG_MS => (
            Severity::Note,
            "TIER_BEHIND",
            lag,
            "if the lag grows, look for open transactions, a low remote.log.manager.copy.max.bytes.per.second, or a slow store",
        ),
        None => return None,
    };
    let examples = all.keys().take(EXAMPLES_MAX).cloned().collect();
    Some(Problem { severity, code, title, fix: fix.into(), count: all.len(), examples })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_its_partition_and_the_others_that_fail() {
        let mut examination = Examination::new(Some(1), []);
        for topic in ["orders", "payments"] {
            examination.tiered(topic, 0, &TierStatus { error: Some("lost".into()), ..TierStatus::default() });
        }
        let title = problem(&examination).unwrap().title;
        assert_eq!(title, "tiering fails (no upload waits; further failures: payments-0) for orders-0: lost");
    }

    #[test]
    fn an_outage_is_shown_for_a_partition_first() {
        let mut examination = Examination::new(Some(1), []);
        examination.tier_deletion_fails("503");
        examination.tiered("users", 0, &TierStatus { error: Some("503".into()), ..TierStatus::default() });
        assert!(problem(&examination).unwrap().title.ends_with("the cleanup of the store) for users-0: 503"));
    }

    #[test]
    fn a_last_copy_in_an_old_log_comes_before_an_unchecked_one() {
        let (last, unchecked) = (format!("{KEEPS_OLD_COPY} a: {MAY_HAVE_LAST_COPY}"), format!("{KEEPS_OLD_COPY} b"));
        let mut examination = Examination::new(Some(1), []);
        [&unchecked, &last, &unchecked].into_iter().for_each(|error| examination.tier_deletion_fails(error));
        let problem = problem(&examination).unwrap();
        assert!(problem.title.ends_with(&last));
        assert_eq!(problem.examples, ["old copies"]);
    }
}
