//! Rules that the crash simulator takes out one by one, to see that it notices their absence. A node has all of them.

/// A rule that can be taken out.
#[cfg_attr(not(feature = "mutations"), allow(unreachable_pub, dead_code))]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutation {
    /// Recovery believes entries without looking at their checksums.
    EntriesUnchecked,
    /// All files of the write-ahead log have the same salt, so that blocks of an earlier life look like those of this one.
    OneSalt,
    /// A checkpoint is written before the segments it speaks of are synced.
    CheckpointBeforeSegments,
    /// References count as durable although their segments were not synced.
    ReferenceBeforeSegments,
    /// Files of segments are closed although something written to them was not synced.
    ClosedBeforeSync,
    /// Recovery takes the batch of a reference without verifying its checksum.
    ReferencesUnchecked,
    /// Recovery does not verify the smaller batches that share the first block of a large one, or lie before it.
    TailUnchecked,
    /// Recovery takes any whole batch at the place of a reference, also one from before a cut.
    ReusedSpaceUnchecked,
    /// Recovery does not sync the batches that it has verified.
    VerifiedUnsynced,
    /// Recovery does not write down that it has ended a log at a torn reference.
    TornUnrecorded,
    /// Recovery removes the segment of a torn reference before it has written down that the log ends there.
    RemovalBeforeDiscard,
    /// A small batch is acknowledged before an earlier large one of its log is durable.
    SmallBeforeLarge,
    /// A small batch waits for segments, but not for the last reference of its log.
    OwnReferenceIgnored,
    /// The small batches behind an unsynced reference of their log do not count towards the loss of `interval`.
    TrailingUncounted,
    /// A segment takes references before its name and the segments before it are durable.
    ReferenceToNewSegment,
    /// A segment rolls although a reference has placed a batch in it.
    RollBeforeReference,
    /// A segment takes references while it is being sealed.
    ReferenceDuringRoll,
    /// Segments are removed for a log start that was raised while their files were measured, and is not durable.
    PruneBeforeDurableStart,
    /// A log is cut or deleted while its references wait for their segment.
    CutBeforeSegments,
    /// Old segments are removed while recovery would still verify batches in them.
    PruneBeforeMark,
    /// A commit counts as durable although an earlier one is still in flight.
    DurableOutOfOrder,
    /// Entries in the page cache count as written although an earlier write is still in flight.
    WrittenBehindGap,
    /// A sync counts for entries that were written after it began.
    SyncCoversLaterWrites,
    /// A durable write counts for the entries before it that are only in the page cache.
    DurableWriteAfterCached,
    /// A block is written again, with more entries, after it counts as durable.
    BlockExtendedAfterSync,
    /// The write-ahead log goes on in the next file while a write to the previous one is in flight.
    NextFileDuringWrite,
    /// A round counts its references as synced when only the first of its segments is.
    RoundBeforeAllSegments,
    /// The files of a log are not compared with its checkpoint, so that only a reader finds one missing.
    FilesUninspected,
    /// A long replay leaves out the batches before a reference that it has to verify.
    OmittedBeforeReference,
    /// A long replay leaves out the batches of a log that it has to truncate.
    OmittedBeforeCut,
    /// A start takes the producers of the last whole row, without the changes in later rows.
    ProducerChangesIgnored,
    /// The copy of a log on another disk keeps bytes that a truncation or compaction has replaced.
    CopyIgnoresRewrites,
    /// Such a copy counts although its files were not synced.
    CopyUnsynced,
    /// It counts although their names were not synced.
    CopyNamesUnsynced,
    /// It counts before the checkpoint has its row.
    CopyWithoutRow,
    /// A move of the write-ahead log writes to its target before the data directory names that target.
    MoveUnannounced,
    /// A move switches to copies that were not synced.
    SwitchBeforeCopies,
    /// A move switches to copies whose names were not synced.
    SwitchBeforeNames,
    /// A move removes the files of its source before the switch.
    RemovalBeforeSwitch,
    /// A start acts on markers whose names may not be durable.
    MarkersUnsynced,
    /// The `wal_dir` gets a new stamp before the data directory accepts it.
    StampUnannounced,
    /// A start accepts a `wal_dir` with any id.
    WalIdUnchecked,
    /// A start accepts a `wal_dir` with any stamp.
    WalStampUnchecked,
    /// The free space of the `wal_dir` is not compared with the reserve.
    WalSpaceUnchecked,
}
