//! Decides whether a node may use a directory whose disk is not mounted (ADR 0085).
//!
//! The node would write to the disk below the mount point, and those records would vanish at the next mount.

use crate::rule::{Rule, upheld};

/// The reason to expect a disk at a mount point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MountEvidence {
    /// An earlier start has used a disk there.
    EarlierStart,
    /// The system's table of file systems lists one.
    SystemTable,
}

/// A directory of the configuration below a mount point without its disk.
#[derive(Debug, Clone, Copy)]
pub struct Unmounted {
    pub evidence: MountEvidence,
    /// It has no files, or does not exist. A known store counts as empty without its label.
    pub is_empty: bool,
    /// The ledger knows the path as that of a further store.
    pub is_known_store: bool,
    /// An operator has allowed the directory as it is.
    pub is_accepted: bool,
    /// That consent names the missing disk. For a known store it may otherwise mean only that a new disk is empty.
    pub is_missing_disk_accepted: bool,
}

/// The consequence for a start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnmountedUse {
    Allowed,
    /// The node has run on this disk before, and goes on with a warning.
    Doubtful,
    Refused,
}

impl Unmounted {
    /// Judges the directory.
    pub fn judge(&self) -> UnmountedUse {
        match self.evidence {
            _ if self.is_known_store && self.is_accepted && self.is_empty && !self.is_missing_disk_accepted => {
                UnmountedUse::Refused
            }
            // The ledger keeps such a store offline, and the node runs with its other disks.
            _ if self.is_accepted || self.is_known_store => UnmountedUse::Allowed,
            MountEvidence::SystemTable if !self.is_empty => UnmountedUse::Doubtful,
            // Files below the mount point are older than those on the disk that an earlier start has used.
            MountEvidence::EarlierStart | MountEvidence::SystemTable => UnmountedUse::Refused,
        }
    }
}

/// The facts that tell the disk of `data_dir` from another one. Each is none if the system does not say.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskFacts {
    /// The ID of the file system. That of XFS follows the device name.
    pub id: Option<u64>,
    /// The time at which its root was created. A cloned volume repeats it, and the ID.
    pub created_ns: Option<u64>,
    /// The last change of `data_dir`, or of the nearest directory above it that exists. Emptying or removing it is one.
    pub changed_ns: Option<u64>,
}

/// The mounted disk of `data_dir`.
#[derive(Debug, Clone, Copy)]
pub struct DataDisk {
    pub found: DiskFacts,
    /// From the last time at which `data_dir` belonged to a cluster.
    pub noted: DiskFacts,
    /// The wall clock, read after `found`.
    pub now_ns: u64,
    /// An earlier start has found it replaced. Its own files have changed the directory since.
    pub was_replaced: bool,
    /// `data_dir` belongs to no cluster.
    pub is_empty: bool,
    /// An operator has allowed the directory as it is.
    pub is_accepted: bool,
}

impl DataDisk {
    /// Returns whether an empty directory has taken the place of the node, so that it must not found a cluster unasked.
    ///
    /// An operator's wipe keeps the file system, and is later than the note, unless the clock was set back to before that.
    pub fn is_replaced(&self) -> bool {
        let DataDisk { found, noted, .. } = self;
        let has_other_id = noted.id.is_some() && found.id != noted.id;
        let has_other_root = found.created_ns.zip(noted.created_ns).is_some_and(|(found, noted)| found != noted);
        let was_never_emptied = found
            .changed_ns
            .zip(noted.changed_ns)
            .is_some_and(|(found, noted)| found < noted && !(found..noted).contains(&self.now_ns));
        let is_other = (has_other_id || has_other_root) && upheld(Rule::OtherDisksFoundNoCluster);
        let is_blank_clone = was_never_emptied && upheld(Rule::BlankClonesFoundNoCluster);
        let was_replaced = self.was_replaced && upheld(Rule::ReplacedDisksStayReplaced);
        self.is_empty && !self.is_accepted && (was_replaced || is_other || is_blank_clone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rule::without;

    #[test]
    fn an_empty_directory_is_replaced_unless_it_was_emptied_on_the_same_disk() {
        let noted = DiskFacts { id: Some(1), created_ns: Some(10), changed_ns: Some(50) };
        let wiped =
            DataDisk { found: noted, noted, now_ns: 70, was_replaced: false, is_empty: true, is_accepted: false };
        let later = DiskFacts { changed_ns: Some(60), ..noted };
        for found in [noted, later, DiskFacts { created_ns: None, ..later }] {
            assert!(!DataDisk { found, ..wiped }.is_replaced(), "{found:?}");
        }
        let earlier = DiskFacts { changed_ns: Some(40), ..noted };
        let verdicts = [45, 5].map(|now_ns| DataDisk { found: earlier, now_ns, ..wiped }.is_replaced());
        assert_eq!(verdicts, [false, true], "a wipe after the clock was set back, and a boot without the time");
        assert!(DataDisk { was_replaced: true, ..wiped }.is_replaced());
        let (other, same_device) = (DiskFacts { id: Some(2), ..later }, DiskFacts { created_ns: Some(11), ..later });
        for (rule, disk) in [
            (Rule::OtherDisksFoundNoCluster, DataDisk { found: other, ..wiped }),
            (Rule::OtherDisksFoundNoCluster, DataDisk { found: same_device, ..wiped }),
            (Rule::BlankClonesFoundNoCluster, DataDisk { found: earlier, ..wiped }),
            (Rule::ReplacedDisksStayReplaced, DataDisk { was_replaced: true, ..wiped }),
        ] {
            assert!(disk.is_replaced() && !without(rule, || disk.is_replaced()), "{rule:?}");
        }
        for found in [other, same_device, earlier, DiskFacts::default()] {
            let replaced = DataDisk { found, ..wiped };
            let first_start = DataDisk { noted: DiskFacts::default(), ..replaced };
            let (moved, accepted) =
                (DataDisk { is_empty: false, ..replaced }, DataDisk { is_accepted: true, ..replaced });
            assert_eq!(
                [replaced, first_start, moved, accepted].map(|disk| disk.is_replaced()),
                [true, false, false, false]
            );
        }
    }

    #[test]
    fn only_an_operator_or_the_ledger_allows_a_directory_whose_disk_was_mounted_before() {
        let bare = Unmounted {
            evidence: MountEvidence::EarlierStart,
            is_empty: true,
            is_known_store: false,
            is_accepted: false,
            is_missing_disk_accepted: false,
        };
        let listed = Unmounted { evidence: MountEvidence::SystemTable, ..bare };
        for refused in [bare, listed, Unmounted { is_empty: false, ..bare }] {
            assert_eq!(refused.judge(), UnmountedUse::Refused);
            assert_eq!(Unmounted { is_accepted: true, ..refused }.judge(), UnmountedUse::Allowed);
            assert_eq!(Unmounted { is_known_store: true, ..refused }.judge(), UnmountedUse::Allowed);
        }
        assert_eq!(Unmounted { is_empty: false, ..listed }.judge(), UnmountedUse::Doubtful);
        let replaced = Unmounted { is_known_store: true, is_accepted: true, ..bare };
        assert_eq!(replaced.judge(), UnmountedUse::Refused);
        assert_eq!(Unmounted { is_missing_disk_accepted: true, ..replaced }.judge(), UnmountedUse::Allowed);
    }
}
