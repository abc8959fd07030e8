//! `backup delete`: deletes manifests, and then the chunks that no other manifest names.

use chronik_command::confirm::confirm_in;
use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_command::text::listed;
use chronik_state::backup::expired_backups;
use chronik_tier::Operation;
use chronik_tier::backup::{Purpose, Repository};

use super::arguments::DeleteArguments;
use super::catalogue::{Catalogue, no_backup};
use super::lease::with_lease;
use super::report::Report;

pub(super) async fn run(arguments: &DeleteArguments, repository: &Repository) -> Result<Exit, Failure> {
    let ids = choose(arguments, repository).await?;
    let (report, chunks) = if arguments.dry_run {
        let chunks = repository.unused_without(&ids).await?;
        let requests = repository.store.deletion_requests(ids.len()) + repository.store.deletion_requests(chunks.len());
        (Report::new("would be deleted").planning_lease().planning(Operation::Delete, requests as u64, 0), chunks)
    } else {
        if !arguments.yes && !ids.is_empty() {
            let names: Vec<&str> = ids.iter().map(String::as_str).collect();
            confirm_in(&format!("store {}", repository.store.url()), &format!("delete {}", listed("backup", &names)))?;
        }
        let deletion = async { Ok(repository.delete(&ids).await?) };
        (Report::new("deleted"), with_lease(repository, Purpose::Delete, Box::pin(deletion)).await?)
    };
    let report =
        report.with("backups", ids).with("chunks", chunks.len()).with("freed_bytes", chunks.values().sum::<u64>());
    report.print(arguments.offline.common.output.output);
    Ok(Exit::Done)
}

async fn choose(arguments: &DeleteArguments, repository: &Repository) -> Result<Vec<String>, Failure> {
    if !arguments.backups.is_empty() {
        let ids = repository.ids().await?;
        let unknown = arguments.backups.iter().find(|id| !ids.contains(id));
        return unknown.map_or(Ok(arguments.backups.clone()), |id| Err(no_backup(repository, id)));
    }
    let summaries = Catalogue::load(repository).await?.complete()?;
    let backups: Vec<_> = summaries.iter().map(|summary| (summary.series(), summary.point_ms)).collect();
    let expired = expired_backups(&backups, arguments.keep.unwrap_or(1).into(), arguments.before.unwrap_or(i64::MAX));
    Ok(expired.into_iter().map(|index| summaries[index].id.clone()).collect())
}
