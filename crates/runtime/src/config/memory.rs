//! The memory budget of a node, and its division among the parts (ADR 0073).

/// The smallest budget.
pub const MEMORY_BYTES_MIN: usize = 128 << 20;

/// The budget, and the settings that change its division.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryConfig {
    /// The whole budget.
    pub total_bytes: usize,
    /// The source of `total_bytes`.
    pub source: MemorySource,
    /// The share of requests, if the operator has set it.
    pub request_bytes: Option<usize>,
    /// The node writes a journal, which then has a share.
    pub has_journal: bool,
    /// The node writes tables, which then have a share.
    pub has_tables: bool,
}

/// The source of a budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemorySource {
    /// The key `memory`.
    Configured,
    /// Half of the limit of the process's cgroup.
    Cgroup,
    /// A quarter of the machine's memory.
    Machine,
    /// The system reports neither.
    Default,
}

/// The most bytes of each part. The rest of the budget is for the program, the metadata, partitions and connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryShares {
    /// Requests, from their first byte until they are served.
    pub request_bytes: usize,
    /// Responses, while they are built and until the socket has taken them.
    pub response_bytes: usize,
    /// Tails, recent records and spare chunks of all stores, and the replay at a start.
    pub log_bytes: usize,
    /// The state of idempotent and transactional producers, in all partitions.
    pub producer_bytes: usize,
    /// Running searches.
    pub search_bytes: usize,
    /// The work and the responses of the HTTP API. Pages of searches are most of it, so it overlaps with their share and the rest.
    pub http_bytes: usize,
    /// The stored and the parsed schemas, which live in the rest and in unused shares.
    pub schema_bytes: usize,
    /// Large metadata of the members of classic groups, which lives in the rest.
    pub member_bytes: usize,
    /// Groups, offsets and transactional ids, which live in the rest and in unused shares.
    pub group_bytes: usize,
    /// The same for topics and their replicas.
    pub partition_bytes: usize,
    /// The recent usage of clients, in the rest.
    pub client_bytes: usize,
    /// Entries of the metadata log, which live in the rest too.
    pub metadata_log_bytes: usize,
    /// The records in the backlogs of followers, in the rest and in unused shares.
    pub backlog_bytes: usize,
    /// The journal; 0 if it is off.
    pub journal_bytes: usize,
    /// Tables; 0 if they are off.
    pub table_bytes: usize,
}

impl MemoryConfig {
    /// Returns the default budget of a process with this cgroup limit, on a machine with this much memory.
    pub fn of_system(cgroup_bytes: Option<u64>, machine_bytes: Option<u64>) -> Self {
        // A cgroup without a limit may report a huge number.
        let cgroup_bytes = cgroup_bytes.filter(|limit| machine_bytes.is_none_or(|machine| *limit < machine));
        let (bytes, source) = match (cgroup_bytes, machine_bytes) {
            (Some(limit), _) => (limit / 2, MemorySource::Cgroup),
            (None, Some(machine)) => (machine / 4, MemorySource::Machine),
            (None, None) => return MemoryConfig::default(),
        };
        let total_bytes = usize::try_from(bytes >> 20 << 20).unwrap_or(usize::MAX).max(MEMORY_BYTES_MIN);
        MemoryConfig { total_bytes, source, ..MemoryConfig::default() }
    }

    /// Returns whether a process of this size is more than a quarter above the budget.
    pub fn is_exceeded_by(&self, resident_bytes: u64) -> bool {
        resident_bytes > self.total_bytes as u64 / 4 * 5
    }

    /// Divides the budget. A part that is switched on makes all other shares smaller.
    pub fn shares(&self) -> MemoryShares {
        let (requests, responses, log, producers, searches, rest) = (3, 2, 4, 3, 2, 2);
        let (journal, tables) = (2 * usize::from(self.has_journal), 4 * usize::from(self.has_tables));
        let others = responses + log + producers + searches + rest + journal + tables;
        let request_bytes = self.request_bytes.unwrap_or(self.total_bytes / (requests + others) * requests);
        // `request_memory` is older than the budget and may exceed it. The other parts keep at least half.
        let unit = (self.total_bytes - request_bytes.min(self.total_bytes / 2)) / others;
        MemoryShares {
            request_bytes,
            response_bytes: responses * unit,
            log_bytes: log * unit,
            producer_bytes: producers * unit,
            search_bytes: searches * unit,
            http_bytes: (searches + rest / 2) * unit,
            schema_bytes: self.total_bytes / 8 * 3,
            member_bytes: rest * unit,
            group_bytes: self.total_bytes / 4,
            partition_bytes: self.total_bytes / 4,
            client_bytes: (self.total_bytes / 64).min(32 << 20),
            metadata_log_bytes: rest * unit / 2,
            backlog_bytes: self.total_bytes / 16,
            journal_bytes: journal * unit,
            table_bytes: tables * unit,
        }
    }
}

impl Default for MemoryConfig {
    fn default() -> Self {
        MemoryConfig {
            total_bytes: 1 << 30,
            source: MemorySource::Default,
            request_bytes: None,
            has_journal: false,
            has_tables: false,
        }
    }
}

impl MemorySource {
    /// Returns the word that the status and the log use.
    pub fn as_str(self) -> &'static str {
        match self {
            MemorySource::Configured => "configured",
            MemorySource::Cgroup => "cgroup",
            MemorySource::Machine => "machine",
            MemorySource::Default => "default",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_default_is_half_of_the_cgroup_or_a_quarter_of_the_machine() {
        let budget = |cgroup, machine| {
            let config = MemoryConfig::of_system(cgroup, machine);
            (config.total_bytes as u64, config.source)
        };
        assert_eq!(budget(Some(4 * GIB), Some(64 * GIB)), (2 * GIB, MemorySource::Cgroup));
        assert_eq!(budget(None, Some(64 * GIB)), (16 * GIB, MemorySource::Machine));
        assert_eq!(budget(Some(1 << 62), Some(64 * GIB)), (16 * GIB, MemorySource::Machine));
        assert_eq!(budget(Some(GIB / 16), None), (MEMORY_BYTES_MIN as u64, MemorySource::Cgroup));
        assert_eq!(budget(None, None), (GIB, MemorySource::Default));
    }

    #[test]
    fn the_shares_leave_a_rest_whatever_is_switched_on() {
        for (has_journal, has_tables) in [(false, false), (true, false), (false, true), (true, true)] {
            for request_bytes in [None, Some(16 << 20), Some(512 << 20)] {
                let config = MemoryConfig { has_journal, has_tables, request_bytes, ..MemoryConfig::default() };
                let shares = config.shares();
                let clients = shares.request_bytes + shares.response_bytes + shares.search_bytes;
                let records = shares.log_bytes + shares.producer_bytes + shares.journal_bytes + shares.table_bytes;
                assert!(clients + records < config.total_bytes / 20 * 19, "{shares:?}");
                assert_eq!((shares.journal_bytes > 0, shares.table_bytes > 0), (has_journal, has_tables));
                assert!(request_bytes.is_none_or(|bytes| bytes == shares.request_bytes));
            }
        }
    }
}
