//! Recognises a data directory of Apache Kafka, in which a node must not begin an empty cluster.

use std::path::Path;

use crate::problem::{Code, Problem};

/// Names that Kafka creates in each of its `log.dirs`, and a node never does.
const MARKS: [&str; 4] =
    ["meta.properties", "__cluster_metadata-0", "recovery-point-offset-checkpoint", "replication-offset-checkpoint"];

/// Returns the error for a directory of Kafka. One in which an earlier release has already run stays in use.
pub(crate) fn check(directory: &Path) -> Option<Problem> {
    let mark = MARKS.into_iter().find(|name| directory.join(name).exists())?;
    (!directory.join("node.properties").exists()).then(|| {
        let what = format!("{} is a data directory of Apache Kafka: it has {mark}", directory.display());
        Problem::error(Code::KafkaDirectory, what)
            .why("the node cannot read Kafka's files, so it has none of those topics. The directory was not changed")
            .fix(
                "give the node an empty directory (--data-dir) or a new volume;\n\
                  to keep the records, copy them from the running Kafka (docs/operate/migrate.md)",
            )
    })
}
