//! Metrics of the delivery to share groups. Their members and their lag are among the metrics of all groups.

use chronik_coordinator::share::SharePartitionManager;

use super::catalogue::{Detail, SHARE_LOCKED_RECORDS, SHARE_RECORDS, SHARE_SESSIONS};
use super::text::Text;

pub(super) fn shares(text: &mut Text, share_partitions: &SharePartitionManager) {
    let counts = share_partitions.counts();
    let mut records = text.family(&SHARE_RECORDS);
    for (event, count) in [
        ("delivered", counts.delivered),
        ("accepted", counts.accepted),
        ("released", counts.released),
        ("rejected", counts.rejected),
        ("renewed", counts.renewed),
        ("expired", counts.expired),
        ("exhausted", counts.exhausted),
    ] {
        records.sample(&[event], count as f64);
    }
    if text.tells(Detail::Topic) {
        let groups = share_partitions.usage();
        let mut sessions = text.family(&SHARE_SESSIONS);
        groups.iter().for_each(|group| sessions.sample(&[&group.group_id], group.sessions as f64));
        let mut locked = text.family(&SHARE_LOCKED_RECORDS);
        groups.iter().for_each(|group| locked.sample(&[&group.group_id], group.locked_records as f64));
    }
}
