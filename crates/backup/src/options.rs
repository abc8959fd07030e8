//! The choices of a backup and of a restore.

/// The contents of a backup besides topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Groups,
    Settings,
    Users,
    Acls,
    Quotas,
    Schemas,
    Links,
    Tables,
}

/// The choices that a backup and a restore share. The default copies everything.
#[derive(Clone, Debug, Default)]
pub struct TransferOptions {
    /// Names and patterns; empty for all topics.
    pub topics: Vec<String>,
    pub skip: Vec<Part>,
    /// Plans the work, and changes nothing.
    pub dry_run: bool,
    /// The partitions that are copied at a time; by default as many as fit into 100 MiB.
    pub parallel: Option<u8>,
    /// Replaces those 100 MiB if it is less. One partition is always copied.
    pub memory_bytes: Option<usize>,
}

#[derive(Clone, Debug, Default)]
pub struct CreateOptions {
    /// Reuses no chunk of an earlier backup.
    pub full: bool,
    /// Reads each chunk before it is reused. By default only in a directory, which has no checksums and no fees.
    pub verify_reused: Option<bool>,
    /// The time of a hold. By default it grows with each attempt at an exact point.
    pub hold_ms: Option<i64>,
    /// Makes the backup a base that follows this entry of the journal.
    pub journal_number: Option<u64>,
    pub journal_id: Option<u64>,
    pub journal_running_ms: Option<i64>,
    pub transfer: TransferOptions,
}

#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// The ID of the backup; by default the journal, or else the newest that has the topics, or the first after `until_ms`.
    pub backup: Option<String>,
    /// Chooses the last point of the journal up to this time. Without a journal, each partition ends before its first later record.
    pub until_ms: Option<i64>,
    /// That time as the operator wrote it. The same text continues an interrupted restore, also if it is relative.
    pub until_text: Option<String>,
    /// How far the clock that dates the points is ahead of this machine's. The restore finds that itself.
    pub clock_offset_ms: i64,
    /// The same for the clocks of the cluster, by which retention deletes the restored records.
    pub cluster_clock_offset_ms: i64,
    /// Accepts a point that is not exact.
    pub newest: bool,
    /// The entry that a node restores at its start.
    pub automatic_number: Option<u64>,
    /// Stands before the names of topics, and of groups unless `group_prefix` is set.
    pub prefix: Option<String>,
    pub group_prefix: Option<String>,
    /// Old and new names of topics.
    pub rename: Vec<(String, String)>,
    /// Configs for all restored topics.
    pub set: Vec<(String, String)>,
    /// By default that of the backup, at most the number of nodes.
    pub replication_factor: Option<i16>,
    /// The parts to restore although topics are named or renamed.
    pub include: Vec<Part>,
    /// Goes on although users get access that they did not have.
    pub allow_wider_access: bool,
    pub transfer: TransferOptions,
}

/// The choices of a continuous backup.
#[derive(Clone, Debug)]
pub struct FollowOptions {
    pub interval_ms: i64,
    pub base_interval_ms: i64,
    pub keep_ms: i64,
    pub hold_ms: i64,
    /// The longest time between two checks of the newest point.
    pub check_interval_ms: i64,
    /// Half of it is for the parts of the journal, and half for a base.
    pub memory_bytes: usize,
    /// Settings, users, ACLs and quotas can be left out.
    pub skip: Vec<Part>,
    /// The term of the metadata leader that writes; 0 without elections.
    pub term: i32,
    /// The IDs of the writers that this node has seen in its cluster since it started.
    pub known_writers: Vec<u64>,
    /// The nodes whose replicas are read instead of the leader's, the nearest first.
    pub near: Vec<i32>,
    /// The caller has completed any restore that a seal announces.
    pub has_restored: bool,
    /// The point of such a restore may serve as a base, which version 0.14 cannot read.
    pub continues_restored: bool,
    /// The cluster has had a journal in this store.
    pub had_journal: bool,
    /// The node has run without a journal, or with another URL, since the last point that it knows.
    pub has_paused: bool,
}

impl Part {
    /// In the order in which a backup reads them.
    pub const ALL: [Part; 8] =
        [Part::Groups, Part::Settings, Part::Users, Part::Acls, Part::Quotas, Part::Schemas, Part::Links, Part::Tables];

    /// Returns the name that manifests store.
    pub fn name(self) -> &'static str {
        match self {
            Part::Groups => "groups",
            Part::Settings => "settings",
            Part::Users => "users",
            Part::Acls => "acls",
            Part::Quotas => "quotas",
            Part::Schemas => "schemas",
            Part::Links => "links",
            Part::Tables => "tables",
        }
    }
}

impl RestoreOptions {
    /// Returns the present by the clock that dates the points.
    pub(crate) fn now_ms(&self) -> i64 {
        chronik_units::time::now_ms().saturating_add(self.clock_offset_ms)
    }

    /// Returns the present by the clocks of the cluster.
    pub(crate) fn cluster_now_ms(&self) -> i64 {
        chronik_units::time::now_ms().saturating_add(self.cluster_clock_offset_ms)
    }

    /// The restore of a single topic must not bring back a deleted user or permission unasked.
    pub(super) fn restores(&self, part: Part) -> bool {
        let is_of_topics = matches!(part, Part::Groups | Part::Links);
        !self.transfer.skip.contains(&part) && (self.is_whole() || is_of_topics || self.include.contains(&part))
    }

    pub(super) fn accepts_wider_access(&self) -> bool {
        self.allow_wider_access || self.transfer.skip.contains(&Part::Acls)
    }

    /// Returns the name under which a saved topic comes back.
    pub(super) fn new_name(&self, saved: &str) -> String {
        match self.rename.iter().rfind(|(old, _)| old == saved) {
            Some((_, new)) => new.clone(),
            None => format!("{}{saved}", self.prefix.as_deref().unwrap_or_default()),
        }
    }

    /// Returns the text that stands before the names of the restored groups.
    pub(super) fn prefix_of_groups(&self) -> &str {
        self.group_prefix.as_deref().or(self.prefix.as_deref()).unwrap_or_default()
    }

    /// Returns whether all topics come back under their own names.
    pub(super) fn is_whole(&self) -> bool {
        self.transfer.topics.is_empty() && self.prefix.is_none() && self.rename.is_empty()
    }
}
