//! The reasons why a backup, a restore or a deletion ends early.

use chronik_client::ClusterError;
use chronik_operations::{ErrorKind, MayPass, OperationError};
use chronik_tier::StoreError;
use chronik_tier::backup::BackupError;

use crate::options::Part;

/// The failure of a task. Its text says what happened, and the caller adds the remedy.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Cluster(#[from] OperationError),
    #[error(transparent)]
    Repository(#[from] BackupError),
    /// The task could go on without this part.
    #[error("{1}")]
    InPart(Part, Box<Error>),
    #[error("interrupted")]
    Interrupted,
    /// A backup cannot be chosen while another one is unreadable.
    #[error(transparent)]
    UnreadableSummary(BackupError),
    /// A deletion cannot tell which chunks the backups with these IDs need.
    #[error("{cause}")]
    DamagedManifests { cause: BackupError, ids: Vec<String> },
    /// `which` is empty, or describes the wanted backup.
    #[error("{}", format!("{url} has no backup {which}").trim_end())]
    NoBackup { url: String, which: String },
    #[error("the store has backups of several clusters")]
    SeveralClusters,
    #[error("the cluster does not export or import SCRAM credentials")]
    CredentialsRefused,
    #[error("the node is a read-only follower, and may lack acknowledged records")]
    ReadOnlyFollower,
    #[error("topic `{0}` is internal")]
    InternalTopic(String),
    #[error("cannot read {partition} at offset {offset}: {reason}")]
    UnreadableBatch { partition: String, offset: i64, reason: String },
    #[error("{partition} was truncated during the backup")]
    Truncated { partition: String },
    #[error("{partition} was truncated during the backup, or its topic was deleted and created again")]
    Replaced { partition: String },
    #[error("two topics would be restored as `{0}`")]
    SameName(String),
    #[error("topic `{0}` has two new names, and a restore makes one copy")]
    TwoNames(String),
    #[error("topic `{0}` is not among the restored topics")]
    NotRestored(String),
    /// The cluster refuses a config of a topic in the backup.
    #[error(transparent)]
    ConfigRefused(OperationError),
    #[error("topic `{0}` exists")]
    TopicExists(String),
    #[error("topic `{0}` was opened or replaced during this restore, by another run or by hand")]
    OpenedMeanwhile(String),
    #[error("topic `{topic}` belongs to another unfinished restore")]
    OtherRestore { topic: String, restore: String },
    #[error(
        "the cluster has a schema registry already, in which the ids of the restored records may name other schemas"
    )]
    RegistryExists,
    /// `last_good_ms` is the time of the last point before the damage. With `is_expired`, only expired points need the object.
    #[error("the journal is broken: {cause}; {}", last_good(*last_good_ms))]
    BrokenJournal { cause: BackupError, last_good_ms: Option<i64>, is_expired: bool },
    #[error("a point that this restore needs has expired: the journal keeps only later ones")]
    PointExpired,
    /// The store does not have what the restore was asked for. `fix` has a line for each thing that it has.
    #[error("{what}")]
    NeedsChoice { what: String, fix: String },
    /// The restore would give users access that they did not have. `fix` has a line for each way on.
    #[error("{what}")]
    WiderAccess { what: String, fix: String },
    /// The journal is not in a state for the task.
    #[error("{what}")]
    Journal { what: String, fix: &'static str },
}

impl Error {
    /// Returns the text for the status of a journal, with the ways out of a full store.
    pub(crate) fn in_journal(&self) -> String {
        let text = self.to_string();
        if !self.is_full_store() {
            return text;
        }
        format!(
            "{}. Unless it is disputed or damaged, the journal deletes its expired points and bases, and more of them after \
             a restart with a lower `backup.keep`. Make room for one more base if that is not enough: enlarge the store, or \
             lower `disk_reserve` if it shares a disk with the node. Or set another `backup.url`. Delete no file of the \
             journal",
            text.trim_end_matches('.')
        )
    }

    pub(crate) fn is_expired_point(&self) -> bool {
        matches!(self, Error::PointExpired | Error::BrokenJournal { is_expired: true, .. })
    }

    pub(crate) fn is_full_store(&self) -> bool {
        match self {
            Error::Repository(BackupError::Store(error)) => error.kind == chronik_tier::ErrorKind::Full,
            Error::InPart(_, error) => error.is_full_store(),
            _ => false,
        }
    }
}

impl From<ClusterError> for Error {
    fn from(error: ClusterError) -> Error {
        Error::Cluster(error.into())
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Error {
        Error::Repository(error.into())
    }
}

impl MayPass for Error {
    fn may_pass(&self) -> bool {
        match self {
            Error::Cluster(error) => matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::NotFound),
            Error::InPart(_, error) => error.may_pass(),
            _ => false,
        }
    }
}

fn last_good(time_ms: Option<i64>) -> String {
    let named = |time_ms| format!("the last good point is {}", chronik_units::time::rfc3339(time_ms));
    time_ms.map_or_else(|| "it has no good point before that".to_owned(), named)
}
