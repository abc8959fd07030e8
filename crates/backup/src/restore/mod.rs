//! `backup restore`: creates the topics closed to clients, fills them, and opens all of them in its last step.
//!
//! The cluster holds all progress: [`RESTORE_CONFIG`] names the restore of a topic, and the ends of its logs tell how far it is.

mod plan;
mod records;
mod topics;

use chronik_client::Cluster;
use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_command::print;
use chronik_lines::timestamp::rfc3339;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_tier::Operation;
use chronik_tier::backup::{Contents, Manifest, Repository};

use super::arguments::{Part, RestoreArguments, skippable};
use super::budget::Budget;
use super::lease::until_interrupted;
use super::report::Report;
use super::requests::patiently;
use super::{access, configs};

pub(super) async fn run(
    arguments: &RestoreArguments,
    cluster: &Cluster,
    repository: &Repository,
) -> Result<Exit, Failure> {
    let Manifest { summary, contents } = plan::make(arguments, cluster, repository).await?;
    let missing = topics::missing(cluster, &contents.topics).await?;
    topics::create(cluster, &missing, true).await?;
    let report = if arguments.transfer.dry_run {
        let chunks = contents.topics.iter().flat_map(|topic| topic.chunks());
        let (requests, bytes) = chunks.fold((0, 0), |sum, (_, chunk)| (sum.0 + 1, sum.1 + chunk.size_bytes));
        Report::new("would be restored").planning(Operation::Get, requests, bytes)
    } else {
        print::remark(&print::harmless(&format!("restoring backup {} of cluster {}", summary.id, summary.cluster_id)));
        let work = async {
            restore_parts(cluster, &contents, &[Part::Settings, Part::Acls, Part::Users]).await?;
            topics::create(cluster, &missing, false).await?;
            let created = topics::prepare(cluster, &contents.topics).await?;
            let budget = Budget::new(repository, arguments.transfer.parallel);
            records::restore(cluster, repository, &contents.topics, &created, &budget).await?;
            // Quotas come late, because they would throttle the restore.
            restore_parts(cluster, &contents, &[Part::Groups, Part::Quotas]).await?;
            let changes: Vec<_> =
                contents.topics.iter().map(|topic| (&*topic.name, vec![(RESTORE_CONFIG, None)])).collect();
            configs::alter(cluster, configs::TOPIC, &changes).await
        };
        until_interrupted(Box::pin(work)).await.inspect_err(|_| {
            print::remark(
                "note: the restore is not complete. Its topics stay closed to clients until the command is repeated",
            );
        })?;
        Report::new("restored")
    };
    let point = rfc3339(summary.point_ms.min(arguments.until.unwrap_or(i64::MAX)));
    let report = report.with("backup", &*summary.id).with("point", point).with_scope(&summary);
    Ok(report.with_contents(&contents).conclude(arguments.transfer.common.output.output))
}

async fn restore_parts(cluster: &Cluster, contents: &Contents, parts: &[Part]) -> Result<(), Failure> {
    for part in parts {
        let attempt = async || match part {
            // Their topic is restored with the others.
            Part::Schemas => Ok(()),
            Part::Settings if contents.settings.is_empty() => Ok(()),
            Part::Quotas if contents.quotas.is_empty() => Ok(()),
            Part::Settings => configs::restore_settings(cluster, &contents.settings).await,
            Part::Quotas => access::restore_quotas(cluster, &contents.quotas).await,
            Part::Groups => Ok(chronik_transfer::groups::restore(cluster, &contents.groups).await?),
            Part::Users => access::restore_users(cluster, &contents.users).await,
            Part::Acls => access::restore_acls(cluster, &contents.acls).await,
        };
        patiently(cluster, attempt).await.map_err(|failure| skippable(*part, failure))?;
    }
    Ok(())
}
