//! `link check`: lists what a source uses that a link does not copy, or that works differently here.

mod cluster;
mod defaults;
mod findings;
mod records;
mod topics;

use std::time::Duration;

use chronik_client::{Cluster, Metadata, Topics};
use chronik_config::{Code, Problem};
use chronik_operations::links::LinksStatus;
use clap::Args;

use super::source::{SourceArguments, at_source, has_node_file, invalid};
use crate::arguments::{OldFlags, OutputArgument};
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::text::counted;
use findings::{Findings, Level};

/// The longest wait for this cluster, which need not exist yet.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// Topics of the source: names, or patterns with * and ? [default: those that the link copies, else all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Read all records, and not only the first of each partition
    #[arg(long)]
    all_records: bool,
    #[command(flatten)]
    source: SourceArguments,
    #[command(flatten)]
    output: OutputArgument,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}

/// The cluster that would have the mirrors.
struct Here {
    cluster: Cluster,
    metadata: Metadata,
    status: LinksStatus,
}

pub(crate) fn run(arguments: &CheckArguments, old: &OldFlags) -> Exit {
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(check(arguments, old)).unwrap_or_else(Failure::print),
        Err(error) => Failure::machine(&error).print(),
    }
}

async fn check(arguments: &CheckArguments, old: &OldFlags) -> Result<Exit, Failure> {
    let (connection, mut findings) = (&arguments.connection, Findings::default());
    let has_file = has_node_file(connection);
    let here = match look_here(connection, old).await {
        Ok(here) => Some(here),
        // Only this cluster could have named the source.
        Err(failure) if failure.exit == Exit::Configuration || (arguments.source.source.is_empty() && !has_file) => {
            return Err(failure);
        }
        Err(failure) => {
            let detail = format!("names that are taken here were not checked: {}", failure.problem.what);
            findings.add(Level::Note, "this cluster", detail, "name it with --bootstrap-server when it runs");
            // A cluster that does not run yet has no names.
            findings.is_incomplete |= failure.exit != Exit::Unreachable;
            None
        }
    };
    let running = here.as_ref().map_or(&[][..], |here| &here.status.links);
    let mut source = arguments.source.connect(connection, old, running).await?;
    if !arguments.topics.is_empty() {
        source.link.selection.topics.clone_from(&arguments.topics);
        source.link.selection.has_schemas &= arguments.topics.iter().any(|given| given == "*" || given == "__schemas");
    }
    let is_same = here.as_ref().is_some_and(|here| here.metadata.cluster_id.as_ref() == Some(&source.id));
    if is_same {
        // The default address of this cluster may well be that of the source.
        let level =
            if has_file || !connection.brokers.bootstrap_server.is_empty() { Level::Blocker } else { Level::Note };
        let fix = "name the source with --source, and the cluster for the mirrors with --bootstrap-server";
        findings.add(level, "this cluster", "the source and this cluster are the same", fix);
    }
    let metadata = source.cluster.metadata(Topics::All).await.map_err(at_source)?;
    cluster::check(&source, &metadata, &mut findings).await;
    let selected = topics::check(&source, &metadata, here.as_ref().filter(|_| !is_same), &mut findings).await;
    defaults::check(&source, &metadata, here.as_ref().filter(|_| !is_same), &mut findings).await;
    records::check(&source.cluster, &selected, arguments.all_records, &mut findings).await;
    findings.print(&source.id, &selected, arguments.output.output);
    match findings.count(Level::Blocker) {
        0 if findings.is_incomplete => {
            let problem = Problem::error(Code::SafetyCheck, "the check is incomplete")
                .fix("follow the advice for each part that was not checked, and repeat the command");
            Err(Failure::new(problem, Exit::Incomplete))
        }
        0 => Ok(Exit::Done),
        count => {
            let problem =
                Problem::error(Code::SafetyCheck, format!("the check has found {}", counted(count, "blocker")))
                    .fix("follow the advice for each, and repeat the command");
            Err(Failure::new(problem, Exit::Refused))
        }
    }
}

async fn look_here(connection: &ConnectionArguments, old: &OldFlags) -> Result<Here, Failure> {
    let (mut settings, _) = connection.brokers.settings(connection.config.as_ref(), old).map_err(invalid)?;
    settings.connect_timeout = settings.connect_timeout.min(LOCAL_TIMEOUT);
    let cluster = Cluster::connect(settings).await?;
    let metadata = cluster.metadata(Topics::All).await?;
    Ok(Here { status: chronik_operations::links::gather(&cluster).await?, cluster, metadata })
}
