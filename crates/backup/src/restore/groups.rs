//! Restores the offsets of groups.

use chronik_client::{Cluster, Topics};
use chronik_operations::groups::catalogue::Catalogue;
use chronik_operations::settings::{self, Resource};
use chronik_operations::{OperationError, groups};
use chronik_tier::backup::Group;
use chronik_units::text::harmless;
use futures_util::{StreamExt, TryStreamExt, stream};

use crate::error::Error;
use crate::options::{Part, RestoreOptions};
use crate::progress::Observer;
use crate::requests::patiently;

const PARALLEL_GROUPS: usize = 8;
const NAME_BYTES_MAX: usize = i16::MAX as usize;
const METADATA_MAX: &str = "offset.metadata.max.bytes";

/// Returns what [`restore`] would return now, and changes nothing.
pub(super) async fn check(
    cluster: &Cluster,
    saved: &[Group],
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<Vec<String>, Error> {
    check_names(saved).map_err(|error| Error::InPart(Part::Groups, Box::new(error)))?;
    check_metadata(cluster, saved).await.map_err(|error| Error::InPart(Part::Groups, Box::new(error)))?;
    // No client joins a group before an automatic restore has ended.
    if saved.is_empty() || options.automatic_number.is_some() {
        return Ok(Vec::new());
    }
    let live = patiently(cluster, async || Ok(Catalogue::load(cluster).await?)).await?;
    if !live.is_complete() {
        observer.remark("warning: a coordinator of groups is offline, so the restore may stop at their offsets");
    }
    let (in_part, mut lines) = (|error: Error| Error::InPart(Part::Groups, Box::new(error)), Vec::new());
    for group in saved {
        let Some(found) = live.groups.get(&group.name) else { continue };
        if (found.kind == "share") != group.is_share_group {
            return Err(in_part(Error::NeedsChoice {
                what: format!(
                    "group `{}` is a {} group here, and of another type in the backup",
                    group.name, found.kind
                ),
                fix: "delete that group, or restore the groups under other names with --group-prefix".to_owned(),
            }));
        }
        match found.state.as_str() {
            "Empty" | "Dead" => {}
            _ if options.is_whole() => return Err(in_part(OperationError::HasMembers(group.name.clone()).into())),
            _ => lines.push(left_out(group)),
        }
    }
    Ok(lines)
}

/// Fails if the prefix has made a name longer than Kafka's protocol allows.
fn check_names(saved: &[Group]) -> Result<(), Error> {
    let Some(Group { name, .. }) = saved.iter().find(|group| group.name.len() > NAME_BYTES_MAX) else { return Ok(()) };
    Err(Error::NeedsChoice {
        what: harmless(&format!("the name of group `{name:.60}…` would have more than {NAME_BYTES_MAX} bytes")),
        fix: "choose a shorter --group-prefix".to_owned(),
    })
}

/// Fails if a node would refuse the metadata of an offset. One that does not tell its limit refuses it later.
async fn check_metadata(cluster: &Cluster, saved: &[Group]) -> Result<(), Error> {
    let lengths = saved.iter().flat_map(|group| {
        group.offsets.iter().map(move |offset| (offset.metadata.encode_utf16().count(), &group.name))
    });
    let Some((length @ 1.., name)) = lengths.max() else { return Ok(()) };
    for node in patiently(cluster, async || Ok(cluster.metadata(Topics::None).await?)).await?.brokers.into_keys() {
        let described = settings::describe(cluster, &[Resource::Broker(node)], Some(METADATA_MAX)).await;
        let limit = described
            .unwrap_or_default()
            .into_values()
            .flatten()
            .find_map(|config| config.value?.parse::<usize>().ok());
        if let Some(limit) = limit.filter(|limit| *limit < length) {
            return Err(Error::NeedsChoice {
                what: format!(
                    "group `{name}` has offset metadata of {length} characters, and node {node} takes {limit}"
                ),
                fix: format!("raise {METADATA_MAX} in [kafka] of all nodes, and restart them"),
            });
        }
    }
    Ok(())
}

/// Returns a line for each group that keeps its offsets because it has members.
///
/// In the restore of a whole cluster such a group is an error: its clients have started too early. Beside other topics, the
/// application may have to go on running, and its members could not close the restored topics for ever.
pub(super) async fn restore(cluster: &Cluster, saved: &[Group], is_whole: bool) -> Result<Vec<String>, Error> {
    let results = stream::iter(saved).map(|group| async move {
        match groups::restore(cluster, std::slice::from_ref(group)).await {
            Err(OperationError::HasMembers(_)) if !is_whole => Ok(Some(left_out(group))),
            restored => restored.map(|()| None),
        }
    });
    let lines: Result<Vec<_>, _> = results.buffered(PARALLEL_GROUPS).try_collect().await;
    Ok(lines.map_err(|error| Error::InPart(Part::Groups, Box::new(error.into())))?.into_iter().flatten().collect())
}

fn left_out(group: &Group) -> String {
    let offsets = Vec::from_iter(
        group.offsets.iter().map(|saved| format!("{}-{} at {}", saved.topic, saved.partition, saved.offset)),
    );
    format!(
        "the offsets of group `{}`, which has members. They begin by their auto.offset.reset, and may repeat or skip records. To \
         go back, stop them and use `chronik-server group reset`: {}",
        group.name,
        offsets.join(", ")
    )
}
