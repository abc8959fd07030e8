//! The arguments of `backup`.

use std::path::PathBuf;
use std::time::Duration;

use chronik_backup::{Part, RestoreOptions, TransferOptions};
use chronik_tier::Location;
use chronik_units::time;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args, Subcommand};

use crate::arguments::{NodeArguments, OutputArgument};
use crate::connection::ConnectionArguments;

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up topics, group offsets, schemas, settings, users, ACLs and quotas of a running cluster. Only new records are uploaded
    #[command(after_help = "Examples:
  chronik-server backup create -c chronik.toml
  chronik-server backup create 'orders.*' --store /mnt/backups --dry-run")]
    Create(CreateArguments),
    /// List the backups in a store, or the topics in one backup
    List(ListArguments),
    /// Read all objects of a backup or of the journal, and name those that are missing or damaged
    Verify(VerifyArguments),
    /// Restore a backup, or a point of the journal, with its original offsets. After an interruption, the same command continues
    #[command(after_help = "Examples:
  chronik-server backup restore -c chronik.toml
  chronik-server backup restore orders --prefix restored. --until 2026-12-20T10:00:00Z")]
    Restore(RestoreArguments),
    /// Delete backups, and the objects that no other backup needs
    #[command(after_help = "Examples:
  chronik-server backup delete --before -30d --keep 7 --yes")]
    Delete(DeleteArguments),
    /// Write the journal of a continuous backup until interrupted, as `backup.continuous` does in a node. Also reads Apache Kafka
    Follow(FollowArguments),
    /// Let this cluster continue the journal in a store. The cluster that has written it so far stops doing so
    TakeOver(TakeOverArguments),
}

/// The options of all subcommands.
#[derive(Debug, Args)]
pub(crate) struct CommonArguments {
    /// s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX, or a directory on this machine [default: `backup.url` or `tier.url` of the configuration]
    #[arg(short, long, value_name = "URL", value_parser = location)]
    pub(super) store: Option<Location>,
    #[command(flatten)]
    pub(super) output: OutputArgument,
}

/// The options of subcommands that need no cluster.
#[derive(Debug, Args)]
pub(crate) struct OfflineArguments {
    /// Configuration file with a [tier] table [env: CHRONIK_CONFIG]
    #[arg(short, long, value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
    /// Time for which a request is repeated while the store is unavailable [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = crate::connection::settings::time)]
    pub(super) timeout: Option<Duration>,
    #[command(flatten)]
    pub(super) common: CommonArguments,
}

/// The options of `create` and `restore`.
#[derive(Debug, Args)]
pub(crate) struct TransferArguments {
    /// Names of topics, or patterns with * and ? [default: all topics]
    #[arg(value_name = "TOPIC")]
    pub(super) topics: Vec<String>,
    /// Parts to leave out
    #[arg(long, value_name = "PART,…", value_delimiter = ',', value_parser = part_of(&Part::ALL))]
    pub(super) skip: Vec<Part>,
    /// Estimate the requests and bytes, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Partitions to copy at the same time. Each takes up to 25 MiB of memory [default: as many as fit into 100 MiB, up
    /// to `tier.concurrency`]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    pub(super) parallel: Option<u8>,
    #[command(flatten)]
    pub(super) common: CommonArguments,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// Read and upload all records again, which replaces damaged objects
    #[arg(long)]
    pub(super) full: bool,
    /// Read the chunks of earlier backups before reusing them, and replace damaged ones [default: true for a directory]
    ///
    /// If you give it yourself, all reused chunks are also compared with the log, not only the last ones of each partition.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(super) verify_reused: Option<bool>,
    #[command(flatten)]
    pub(super) transfer: TransferArguments,
}

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// List the topics of this backup
    pub(super) backup: Option<String>,
    #[command(flatten)]
    pub(super) offline: OfflineArguments,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArguments {
    /// ID of the backup [default: the journal with all backups, or else the newest backup of each topic]
    pub(super) backup: Option<String>,
    /// Count the requests and bytes, and read no records
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) offline: OfflineArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// ID of the backup [default: the journal, or else the newest that has the topics; with --until the first after that time]
    #[arg(long, value_name = "ID")]
    pub(super) backup: Option<String>,
    /// Restore the last point of the journal up to this time: 2026-12-20T10:00:00Z (UTC without a zone), milliseconds, or -2h.
    /// Without a journal, end each partition before its first later record
    #[arg(long, value_name = "TIME", value_parser = written_time, allow_hyphen_values = true)]
    pub(super) until: Option<(i64, String)>,
    /// Take the last point of the journal even if it may have parts of transactions
    #[arg(long, conflicts_with = "backup")]
    pub(super) newest: bool,
    /// Put this before the names of restored topics and groups
    #[arg(long, value_name = "TEXT")]
    pub(super) prefix: Option<String>,
    /// Put this before the names of groups instead. It may be empty
    #[arg(long, value_name = "TEXT")]
    pub(super) group_prefix: Option<String>,
    /// Restore a topic under another name (repeatable)
    #[arg(long, value_name = "OLD=NEW", value_parser = pair)]
    pub(super) rename: Vec<(String, String)>,
    /// Set a config on all restored topics, such as retention.ms=-1 (repeatable)
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    pub(super) set: Vec<(String, String)>,
    /// Replicas of each partition [default: as in the backup, at most the number of nodes]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub(super) replication_factor: Option<i16>,
    /// Parts to restore although topics are named or renamed. `tables` continues the tables of a lost cluster [default: groups,links]
    #[arg(long, value_name = "PART,…", value_delimiter = ',', value_parser = part_of(&Part::ALL))]
    pub(super) include: Vec<Part>,
    /// Restore although users get more access than they had, revoked ACLs or deleted users come back, or your own password is replaced
    #[arg(long)]
    pub(super) allow_wider_access: bool,
    #[command(flatten)]
    pub(super) transfer: TransferArguments,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).multiple(true).args(["backups", "keep", "before"])))]
pub(crate) struct DeleteArguments {
    /// IDs of backups
    #[arg(value_name = "BACKUP", conflicts_with_all = ["keep", "before"])]
    pub(super) backups: Vec<String>,
    /// Keep the N newest backups of each cluster and choice of topics [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) keep: Option<u16>,
    /// Delete only backups from before this time: 2026-12-20, or -30d
    #[arg(long, value_name = "TIME", value_parser = time_before, allow_hyphen_values = true)]
    pub(super) before: Option<i64>,
    /// Show what would be deleted
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) offline: OfflineArguments,
}

#[derive(Debug, Args)]
pub(crate) struct FollowArguments {
    /// Time between two points
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration_ms)]
    pub(super) interval: i64,
    /// Time between two bases
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration_ms)]
    pub(super) base_interval: i64,
    /// Time for which bases are kept. The points between them are kept for at most a day
    #[arg(long, value_name = "TIME", default_value = "7d", value_parser = duration_ms)]
    pub(super) keep: i64,
    /// Longest time for which a point delays the commit markers of transactions, up to 5s
    #[arg(long, value_name = "TIME", default_value = "100ms", value_parser = duration_ms)]
    pub(super) hold: i64,
    /// Parts to leave out
    #[arg(long, value_name = "PART,…", value_delimiter = ',', value_parser = part_of(&[Part::Settings, Part::Users, Part::Acls, Part::Quotas]))]
    pub(super) skip: Vec<Part>,
    #[command(flatten)]
    pub(super) common: CommonArguments,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct TakeOverArguments {
    /// Also if another cluster still writes the journal, or this cluster has no topics or is not set to continue it
    #[arg(long)]
    pub(super) force: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
    #[command(flatten)]
    pub(super) common: CommonArguments,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

impl BackupCommand {
    /// Takes the configuration file that was given before the command.
    pub(crate) fn complete(&mut self, before: &mut NodeArguments) {
        match self {
            Self::Create(CreateArguments { transfer, .. }) | Self::Restore(RestoreArguments { transfer, .. }) => {
                transfer.connection.complete(before);
            }
            Self::Follow(FollowArguments { connection, .. }) | Self::TakeOver(TakeOverArguments { connection, .. }) => {
                connection.complete(before)
            }
            Self::List(ListArguments { offline, .. })
            | Self::Verify(VerifyArguments { offline, .. })
            | Self::Delete(DeleteArguments { offline, .. }) => {
                offline.config = offline.config.take().or(before.config.take())
            }
        }
    }
}

impl TransferArguments {
    pub(super) fn options(&self) -> TransferOptions {
        TransferOptions {
            topics: self.topics.clone(),
            skip: self.skip.clone(),
            dry_run: self.dry_run,
            parallel: self.parallel,
            memory_bytes: None,
        }
    }
}

impl RestoreArguments {
    pub(super) fn options(&self) -> RestoreOptions {
        RestoreOptions {
            until_ms: self.until.as_ref().map(|(time_ms, _)| *time_ms),
            until_text: self.until.as_ref().map(|(_, text)| text.clone()),
            clock_offset_ms: 0,
            cluster_clock_offset_ms: 0,
            newest: self.newest,
            automatic_number: None,
            replication_factor: self.replication_factor,
            backup: self.backup.clone(),
            prefix: self.prefix.clone(),
            group_prefix: self.group_prefix.clone(),
            rename: self.rename.clone(),
            set: self.set.clone(),
            allow_wider_access: self.allow_wider_access,
            include: self.include.clone(),
            transfer: self.transfer.options(),
        }
    }
}

fn part_of(parts: &'static [Part]) -> impl TypedValueParser<Value = Part> {
    let named = |name: String| Part::ALL.into_iter().find(|part| part.name() == name).ok_or("not a part of a backup");
    PossibleValuesParser::new(parts.iter().map(|part| part.name())).try_map(named)
}

fn written_time(text: &str) -> Result<(i64, String), String> {
    Ok((time::parse_argument(text)?, text.to_owned()))
}

/// `find -mtime +30` means the past, and `+30d` would choose all backups.
fn time_before(text: &str) -> Result<i64, String> {
    match text.trim().strip_prefix('+') {
        Some(age) => Err(format!("that time lies in the future; for the backups older than {age}, write -{age}")),
        None => time::parse_argument(text),
    }
}

fn duration_ms(text: &str) -> Result<i64, &'static str> {
    const CENTURY_MS: i64 = 36_500 * 86_400_000;
    let parsed = chronik_units::quantity::duration_ms(text).filter(|ms| (10..=CENTURY_MS).contains(ms));
    parsed.ok_or("a time of at least 10ms is wanted, such as 1s, 1h or 7d")
}

fn location(text: &str) -> Result<Location, String> {
    match text.contains(":/") {
        true => text.parse().map_err(str::to_owned),
        false => std::path::absolute(text).map(Location::Directory).map_err(|error| error.to_string()),
    }
}

/// A node ignores the blanks around the value of a config, so the restore has to.
fn pair(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).ok_or("`=` is missing")
}
