//! `backup verify`: reads every chunk, and compares it with the checksum in the manifest.

use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_command::text::escaped;
use chronik_config::Place;
use chronik_tier::Operation;
use chronik_tier::backup::{BackupError, Repository};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::arguments::VerifyArguments;
use super::budget::Budget;
use super::catalogue;
use super::progress::Progress;
use super::report::Report;

pub(super) async fn run(arguments: &VerifyArguments, repository: &Repository) -> Result<Exit, Failure> {
    let manifest = catalogue::manifest(repository, arguments.backup.as_deref()).await?;
    let (summary, output) = (&manifest.summary, arguments.offline.common.output.output);
    let chunks = manifest.contents.topics.iter().flat_map(|topic| topic.chunks().map(move |chunk| (topic, chunk)));
    let report =
        |result| Report::new(result).with("backup", &*summary.id).with_scope(summary).with_contents(&manifest.contents);
    if arguments.dry_run {
        report("would be verified").planning(Operation::Get, chunks.count() as u64, summary.size_bytes).print(output);
        return Ok(Exit::Done);
    }
    let (progress, budget) = (&Progress::default(), &Budget::new(repository, None));
    progress.revise(0, summary.size_bytes);
    let reads = stream::iter(chunks).map(|(topic, (partition, chunk))| async move {
        let key = chunk.key(&topic.id, partition);
        let _memory = budget.for_chunk(chunk.size_bytes).await;
        let result = repository.read_chunk(&key, chunk).await;
        progress.advance(chunk.size_bytes);
        let mut failure = match result {
            Ok(_) => return Ok(None),
            Err(BackupError::Store(error)) => return Err(error),
            Err(error) => Failure::from(error),
        };
        let place =
            format!("{}-{partition}, offsets {} to {}", escaped(&topic.name), chunk.start_offset, chunk.end_offset - 1);
        failure.problem.places.push(Place::Given(place));
        Ok(Some((key, failure)))
    });
    let faults: Vec<_> = progress.during(Box::pin(reads.buffered(budget.parallel).try_collect())).await?;
    let (keys, failures): (Vec<String>, Vec<Failure>) = faults.into_iter().flatten().unzip();
    let exit = report(if keys.is_empty() { "intact" } else { "damaged" }).with("damaged", keys).conclude(output);
    Ok(failures.into_iter().fold(exit, |_, failure| failure.print()))
}
