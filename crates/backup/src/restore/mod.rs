//! Restores a backup: creates the topics closed to clients, fills them, and opens all of them in its last step.
//!
//! The cluster holds all progress: [`RESTORE_CONFIG`] names the restore of a topic, and the ends of its logs tell how far it is.

mod plan;
mod records;
mod retired;
mod topics;

use chronik_client::Cluster;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_tier::backup::{Contents, Manifest, Repository};
use chronik_units::text::harmless;

use super::budget::Budget;
use super::lease::until_interrupted;
use super::options::{Part, RestoreOptions};
use super::requests::patiently;
use super::{access, configs};
use crate::error::Error;
use crate::progress::Observer;

/// Returns the manifest, reduced to the restored contents under their new names. A dry run only validates them.
pub async fn run(
    options: &RestoreOptions,
    cluster: &Cluster,
    repository: &Repository,
    observer: &dyn Observer,
) -> Result<Manifest, Error> {
    let Manifest { summary, contents } = plan::make(options, cluster, repository, observer).await?;
    let missing = topics::missing(cluster, &contents.topics).await?;
    topics::create(cluster, &missing, true).await?;
    if options.transfer.dry_run {
        return Ok(Manifest { summary, contents });
    }
    observer.remark(&harmless(&format!("restoring backup {} of cluster {}", summary.id, summary.cluster_id)));
    let work = async {
        restore_parts(cluster, &contents, &[Part::Settings, Part::Acls, Part::Users], observer).await?;
        topics::create(cluster, &missing, false).await?;
        let created = topics::prepare(cluster, &contents.topics).await?;
        let budget = Budget::new(repository, options.transfer.parallel);
        records::restore(cluster, repository, &contents.topics, &created, &budget, observer).await?;
        // Quotas come late, because they would throttle the restore.
        restore_parts(cluster, &contents, &[Part::Groups, Part::Quotas], observer).await?;
        let changes: Vec<_> =
            contents.topics.iter().map(|topic| (&*topic.name, vec![(RESTORE_CONFIG, None)])).collect();
        configs::alter(cluster, configs::TOPIC, &changes).await
    };
    until_interrupted(Box::pin(work), observer).await.inspect_err(|_| {
        observer.remark(
            "note: the restore is not complete. Its topics stay closed to clients until the command is repeated",
        );
    })?;
    Ok(Manifest { summary, contents })
}

async fn restore_parts(
    cluster: &Cluster,
    contents: &Contents,
    parts: &[Part],
    observer: &dyn Observer,
) -> Result<(), Error> {
    for part in parts {
        let attempt = async || match part {
            // Their topic is restored with the others.
            Part::Schemas => Ok(()),
            Part::Settings if contents.settings.is_empty() => Ok(()),
            Part::Quotas if contents.quotas.is_empty() => Ok(()),
            Part::Settings => configs::restore_settings(cluster, &contents.settings, observer).await,
            Part::Quotas => access::restore_quotas(cluster, &contents.quotas).await,
            Part::Groups => Ok(chronik_operations::groups::restore(cluster, &contents.groups).await?),
            Part::Users => access::restore_users(cluster, &contents.users).await,
            Part::Acls => access::restore_acls(cluster, &contents.acls).await,
        };
        patiently(cluster, attempt).await.map_err(|error| Error::InPart(*part, Box::new(error)))?;
    }
    Ok(())
}
