//! The rules of replication that keep records, by name: where each comes from, and what is lost without it.
//!
//! The machines ask [`upheld`] at the place of each rule. It is always true, except where a simulator has taken the rule
//! out to see that it would be missed (feature `mutations`): a rule whose absence nobody notices is not tested.
//!
//! Each rule is declared once, in the group that a simulation removes rule by rule. `cargo xtask tidy` fails for a rule that no
//! test removes.

/// Declares [`Rule`], and an array for each group.
macro_rules! rules {
    ($($(#[$group_doc:meta])* $group:ident { $($(#[$doc:meta])* $rule:ident,)+ })+) => {
        /// A rule without which an acknowledged record can be lost, doubled or changed, or a request waits for ever.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Rule {
            $($($(#[$doc])* $rule,)+)+
        }

        impl Rule {
            $($(#[$group_doc])* pub const $group: [Rule; [$(Rule::$rule),+].len()] = [$(Rule::$rule),+];)+
        }
    };
}

rules! {
    /// The rules of replication and membership.
    REPLICATION {
        /// The high watermark moves only while the agreed in-sync set has `min.insync.replicas` members (KIP-966). Else a
        /// leader that is alone commits what no eligible leader has.
        StrictMinimum,
        /// A replica that is proposed for the in-sync set is waited for at once (KIP-497). Else the controller may have agreed,
        /// the leader not heard of it, and the new member is elected without what was committed meanwhile.
        GrowthCountsAtOnce,
        /// A replica that is proposed to leave is waited for until that is agreed (KIP-497). Else it is elected while the
        /// proposal is on its way.
        ShrinkingCountsWhenAgreed,
        /// A member of the in-sync set that has confirmed nothing in this leadership holds back the high watermark. Else a
        /// new leader commits what only it has.
        UnknownBlocks,
        /// Only confirmations of a session of this leadership count. Else an old one speaks of a log that was cut since.
        SessionsOfThisLeadership,
        /// The leader ignores an ack that confirms unsent records, or goes back. Else records that were never sent count as replicated.
        ConfirmsWhatWasSent,
        /// Where a topic asks for the disk, the leader's own disk counts too. Else its crash takes what the others have not
        /// synced either.
        OwnDiskCounts,
        /// A proposal that was called outdated stays pending until the metadata speaks. It may have been agreed to before.
        OutdatedStaysPending,
        /// A proposal that nobody answered is asked for again and nothing else is. It may have been agreed to.
        UnansweredStaysPending,
        /// A follower joins the in-sync set only with everything that is committed.
        JoinsWithTheCommitted,
        /// A follower joins only with everything from before this leadership: until that is committed the high watermark is a
        /// lower bound, and says too little of what was committed before (KIP-497).
        JoinsFromEpochStart,
        /// A replica that is added joins only with all that was in the log by then: a leader that was alone answers for its own disk, whatever the
        /// high watermark says yet. Else what it answered so is on its disk only, and another may be elected.
        JoinsWithWhatWasThere,
        /// The leader proposes only the incarnation that confirmed, and the controller agrees only to the one that is registered
        /// (KIP-903). Else a confirmation from before a crash puts a broker into the set that has lost what it confirmed.
        JoinsAsRegistered,
        /// A follower is slow when it has not had everything for too long, however lately it said something. Else one that is always a little behind
        /// stays in sync, and holds up every acknowledgement.
        AckedIsNotCaughtUp,
        /// A follower that is in sync when a leader begins has the whole lag limit to catch up. Else each election empties the in-sync set.
        InSyncHaveTheirTime,
        /// A leader's high watermark never falls, also when acks have to confirm more from now on. Else consumers go back.
        LeadersWatermarkStays,
        /// No high watermark lies outside of its log, whatever the disk or the leader says. Behind its end a node shows what it will get only later, or
        /// never; before its beginning there is nothing to show.
        WatermarkWithinItsLog,
        /// The leader does not wait for a fenced or stopping replica as for a joining one (KAFKA-15021). That replica never joins.
        FencedAreNotWaitedFor,
        /// With too few in sync a write with acks=all does not begin (NOT_ENOUGH_REPLICAS). Else it fills the log with what nobody confirms, and the
        /// producer sends it again.
        EnoughToBegin,
        /// With too few in sync by then, a write is not answered as acknowledged (NOT_ENOUGH_REPLICAS_AFTER_APPEND).
        EnoughToAnswer,
        /// A proposal that was refused is given up. Else the leader waits for ever for one who may not join.
        RefusedIsGivenUp,
        /// A new leader does not tell the latest offset before it knows what was committed before it (KIP-207). Else a reader is told one that is
        /// lower than what it has read.
        LatestWhenKnown,
        /// A proposal is agreed to only upon the version of the record that it was made upon. Else an old one undoes what was
        /// decided since.
        UponTheVersionKnown,
        /// Only who leads proposes an in-sync set. Others do not know who has what.
        OnlyTheLeaderProposes,
        /// An in-sync set is of replicas, and its leader is one of them. Else one is elected that has no log, or a leader goes on that nobody counts.
        InSyncAreReplicas,
        /// Only a broker that is registered and not fenced may be in the in-sync set (KIP-841).
        OnlyEligibleJoin,
        /// Of a broker only its present incarnation is heard (KIP-631). Else what an ended process still had to say lets in, fences or stops the one
        /// after it.
        OnlyThePresentIsHeard,
        /// A broker is let in once it has applied its own registration (KIP-631): its disk has the metadata up to there. Else it is elected without
        /// knowing of it, and its disk looks like an older copy after a crash.
        LetInWhenItKnowsItself,
        /// One number is one process (KIP-631): while one that lives has it, another disk does not get it. Else two answer for one replica.
        OneProcessForANumber,
        /// A broker on its way out is in no in-sync set, and leads nothing that another could (KIP-841).
        WhoLeavesIsNotInSync,
        /// A broker stops once others lead what it led. Else its clients wait until it is missed.
        StopsWhenOthersLead,
        /// An elected replica was in sync, or is an eligible leader.
        OnlyCertainLead,
        /// The preferred replica leads again only if it is in sync. It may have been away.
        PreferredIsInSync,
        /// After an unclean election nobody is certain but the one who was elected: the others are cut to what it has.
        UncleanLeavesNobodyCertain,
        /// An eligible leader is one only as long as the in-sync set is below its minimum: as soon as that is large enough to
        /// commit, others commit without it (KIP-966).
        EligibleOnlyBelowMinimum,
        /// A broker whose log may have lost its end is neither in sync nor an eligible leader when it comes back (KIP-966). Else
        /// it leads without what it once confirmed, and everybody cuts their logs to its.
        LossIsRemembered,
        /// A replica whose topic no longer confirms unsynced records may lose the end of its log in a crash, until it reports
        /// a sync. Else it leads without records that it once confirmed.
        UnsyncedIsRemembered,
        /// The mark of a stop in good order speaks of the process that left it, and of none after that. Else a crash is taken for a stop, and who
        /// has lost its end is certain to have it.
        MarkNamesItsProcess,
        /// A disk that does not know of a run in which it was let in was put back from an older copy. Else it counts as having what was confirmed
        /// since.
        DiskKnowsItsRuns,
        /// A process never goes on leading in an epoch that an earlier one led: (epoch, offset) names one record for ever
        /// (KAFKA-10527).
        RestartLeadsAnew,
        /// A broker that is fenced leaves the in-sync set in the same decision.
        FencedIsNotInSync,
        /// A partition that moves has arrived once all replicas that it is to have are in sync (KIP-455), and not before. Else those who had
        /// the records delete them, and those who lead lack them.
        MovesWaitForAll,
        /// A move that adds no replica, or leaves only one, ends only after one that stays has read its log. Else it deletes the only
        /// intact copy of records whose damage no reader has found yet.
        ShrinksAreVerified,
        /// A move is called off only where somebody among those who had the partition is in sync (KIP-455). Else the records go with those who were added.
        CalledOffWithTheRecords,
        /// When another move takes the place of one that is under way, whoever was added and is in sync by now stays until the new ones have arrived.
        /// It may be the only one that has the records.
        MovesKeepWhoIsCertain,
        /// Whenever somebody is no replica any more, the leadership ends, also if the same leads on (as Kafka's `PartitionChangeBuilder` has it).
        /// Else what it confirmed counts when it is a replica again, with a log that was deleted in between.
        RemovalLeadsAnew,
        /// A follower takes an answer only to its last question, asked of this leadership. Else it cuts its log by what an
        /// earlier leader said of its own.
        AnswersOfThisLeadership,
        /// A follower takes frames only of the session it is in. A connection outlives leaderships.
        FramesOfThisSession,
        /// Logs are compared by epochs, not by their ends (KIP-101, KIP-279). Else two histories of one length are taken for
        /// one.
        HistoriesCompared,
        /// A follower cuts where its own history and the leader's part, which may be before the leader's end of that epoch.
        CutByBothHistories,
        /// The high watermark of a follower does not fall below what its readers saw, however little a new leader knows.
        FollowersWatermarkStays,
        /// A broker whose disk does not answer leads nothing that another replica can lead, and is in no in-sync set beside others. It says that it lives,
        /// and can confirm nothing. Else whoever writes to what it leads, or waits for its copy, waits for as long as the disk hangs.
        HungLeadNothing,
        /// A broker whose disk hangs keeps the partitions that no other replica can lead. Else no broker serves their readable records.
        OnlyCopyIsKept,
        /// A leader that most of the others do not hear, and they hear others, leads nothing that another in-sync replica can lead. Else all of its followers
        /// leave the in-sync set for what is its own fault, and nothing is confirmed any more.
        UnheardLeadNothing,
        /// A node that hears no other node is no witness against a leader. Else isolated nodes depose a healthy leader.
        DeafAreNotBelieved,
        /// Each write to a disk is waited for anew. Else a disk that is slow and always busy counts as one that does not answer.
        SlowDisksAnswer,
        /// A replica with damaged records is not in sync, and does not lead, while others are enough. Else readers of these records wait although other
        /// replicas have them.
        DamagedIsNotInSync,
        /// A replica with damaged records leaves only an in-sync set that is large enough without it. Else nothing is committed until it is mended, or
        /// nobody leads.
        EnoughStayInSync,
        /// A follower with damaged records is not fed, so that its leader does not take it into the in-sync set. Else it is elected before it is mended.
        MendsBeforeItFollows,
        /// The directory of a running node is not retired. Else a wrong number in a command costs a vote and a copy.
        OnlyDeadNodesAreRetired,
        /// A directory with the only complete copy of a partition is retired only if the operator accepts the loss.
        DataLossNeedsConsent,
        /// A retired directory is no eligible leader. Else its empty successor is elected, and the other replicas truncate their logs.
        RetiredDirectoryIsNotEligible,
        /// An empty directory takes only a number that has none. Else it inherits the place of a replica that has all records.
        OneDirectoryTakesANumber,
        /// Only the directory that the metadata names for a number registers. Else a removed or replaced node comes back (KAFKA-19850).
        OnlyMembersRegister,
        /// A partition loses a copy with a node only if the operator accepts that.
        RemovalKeepsCopies,
        /// A node is unregistered after its last replica has moved. Else it stops with records that no other node has.
        UnregisteredAfterItsReplicas,
        /// A node is unregistered after it has lost its vote. Else it stops while the Raft group needs it for a majority.
        UnregisteredAfterItsVote,
        /// A learner becomes a voter only when it runs and has the log. Else the majority grows, and the running voters may not reach it.
        PromotedWhenCaughtUp,
        /// A voter is demoted only if a majority of the remaining voters runs. Else the Raft group cannot commit any more.
        DemotionKeepsMajority,
        /// A planned move starts only from the replicas that it was planned for. Else it undoes a later assignment, with its further copies.
        StalePlansAreDropped,
    }

    /// The rules by which the members follow the pods of a StatefulSet.
    SCALING {
        /// The node of a pod that is scaled away runs until it is removed. Else its only copies and its vote go with it.
        NodesOutlastTheirPods,
        /// A pod is declared again if a partition or the Raft group needs its node. Else they stay without a leader.
        NeededPodsReturn,
        /// Fewer than three pods need consent. Else a mistyped number leaves a cluster that one failure stops.
        ScalingKeepsThreeNodes,
        /// A volume is emptied for a new pod only if all its replicas had moved. Else the last copy of records is deleted.
        OnlyDrainedVolumesAreEmptied,
    }

    /// Rules of replication that a scenario removes by name.
    REPLICA_SCENARIOS {
        /// A follower on probation joins at once while the in-sync set is below its minimum. Else all writes are refused meanwhile.
        ProbationEndsBelowMinimum,
        /// Of equally long logs, an election takes the one with the highest start. Else a disk that has lost its last write undoes
        /// an acknowledged deletion.
        HighestLogStartBreaksTies,
        /// A leader that has lost records which an eligible leader never got resigns. Else no follower gets past them.
        UnreplicatedDamageResigns,
        /// A leader that gets a new epoch keeps its written offset. Else it commits batches that are only in its memory.
        NewEpochKeepsWrittenOffset,
    }

    /// The rules of elections by log ends.
    ELECTIONS {
        /// A replica whose node has crashed leads only after the logs were compared. Else a disk that has lost its end
        /// leads, and intact replicas truncate acknowledged records.
        CrashedLogsAreCompared,
        /// An election by log ends takes the highest last epoch, and then the highest end offset.
        LongestLogLeads,
        /// An election waits for the report of a second replica, since the first one may have lost its end.
        OneReportIsNotEnough,
        /// A report counts only for the leader epoch and the broker epoch in which it was made. Else it describes a log
        /// that has changed since.
        ReportsAreFenced,
        /// A replica that is no candidate leads only if its log continues that of the best candidate. Else uncommitted
        /// records of a later epoch replace committed ones (figure 8 of the Raft paper).
        OnlyContinuationsWin,
        /// A longer log wins although its replica is no candidate: it may have left the in-sync set only because its node
        /// was the first to restart.
        ContinuationsWin,
        /// Where records are confirmed before a sync, an election waits for all candidates: each may have lost records.
        UnsyncedCandidatesAllReport,
        /// A follower keeps records that it knows as committed, unless their loss was declared.
        CommittedRecordsStay,
        /// An unclean election is noted in the partition's record. Else replicas with more records never follow again.
        LossIsDeclared,
    }

    /// The rules of quorum commit.
    QUORUM {
        /// A record is committed when the leader and so many voters have it that they are the minimum. Else an election can miss it.
        QuorumConfirms,
        /// After the minimum was lowered, a commit still needs one of any voters that can elect. The record's number of reports is the old one.
        CommitsOverlapElections,
        /// A leader commits nothing before voters are agreed in its epoch. Else the long log of a deposed leader wins against
        /// committed records (figure 8 of the Raft paper).
        LeadersCommitWithOwnVoters,
        /// A replica becomes a voter only after its log was compared with the leader's. Else its end says nothing of its records.
        NewVotersAreMatched,
        /// Voters change only when a quorum of the new ones has the committed records. Else the new ones elect without them.
        NewVotersHaveTheCommitted,
        /// The same for the records from before this leadership, which an earlier leader may have committed.
        NewVotersHaveTheEpochStart,
        /// While a change of the voters is unanswered, a commit satisfies the agreed record: the change may be refused.
        AgreedVotersCount,
        /// It also satisfies the proposed record: the change may have been agreed.
        ProposedVotersCount,
        /// A partition with voters gets a record without a leader, and elects by the reports that follow it. An in-sync
        /// replica may lack committed records.
        VotersElectByReports,
        /// An election hears as many voters as the record says, or the last leader. Else none of them has a committed record.
        EnoughVotersReport,
        /// The elected log is at least as long as those that the election has counted.
        VotersLeadWithTheBound,
        /// A voter's report counts when its whole log is synced. Else it leaves out records that a leader has counted as written.
        VotersReportAfterTheirSync,
        /// The report of a crashed voter does not bound the committed records at once: its disk may have lost its end.
        CrashedVotersAreCompared,
        /// A voter that may have lost confirmed records is no member any more. Else its short log counts in an election.
        LostLogsLeaveTheVoters,
        /// The number of reports stays when such a voter leaves. Else the remaining ones elect without its records.
        ReportsNeededStay,
        /// A preferred replica leads only after the leader has given up the voters. Until then it may lack committed records.
        SuccessorsWaitForAllRecords,
        /// A move ends only without voters. Else it removes the replicas that have the committed records.
        MovesEndWithoutVoters,
        /// A probe needs the echoes of voters, also outside the in-sync set: they can elect another leader.
        VotersEcho,
    }

    /// The rules of probes.
    PROBES {
        /// A deletion and a coordinator's read wait for the echoes of all in-sync replicas. Else one of them is elected with
        /// deleted records, or has been elected and has newer state.
        InSyncReplicasEcho,
        /// Only echoes of a probe that was sent after the request count. Else a paused leader answers on echoes from before its pause.
        EchoesFollowTheRequest,
        /// Below `min.insync.replicas`, replicas outside the in-sync set must echo too: they are eligible leaders (KIP-966).
        EligibleLeadersEcho,
        /// A deletion waits for live replicas that are not in sync (KIP-107). Else they still hold the records after the answer.
        LiveReplicasEchoTheLogStart,
        /// A follower joins the in-sync set only after it has echoed the log start. Else its election brings deleted records back.
        JoinsWithTheLogStart,
        /// An echo counts only during its session. Else it speaks for a disk that was replaced by an older copy since.
        EchoesEndWithTheirSession,
        /// A follower that owes an echo for too long leaves the in-sync set. Else reads of an idle partition wait for it for ever.
        OverdueEchoIsLag,
    }

    /// The rules of planned handovers.
    HANDOVERS {
        /// A planned handover waits until the next leader has the records that were acknowledged with acks=1. Else the old leader truncates them.
        HandoversWaitForAcknowledged,
        /// Meanwhile acks=1 waits for the followers. Else the records between the check and the election are lost.
        DrainingLeadersWaitForFollowers,
        /// Below the minimum, a follower joins only with the records that a drain has counted as safe. Else it can lead without them.
        JoinsWithTheDrained,
    }

    /// The rules of cumulative acks.
    ACKS {
        /// A cumulative ack skips each entry that its partition has not confirmed. Else it confirms records that were dropped,
        /// refused or truncated.
        UnconfirmedEntriesAreSkipped,
        /// An ack stands for an entry only if both end at the same offset. Else it confirms later records, which are not synced.
        AcksEndWithTheirEntry,
        /// An ack stands only for an entry of its own session. Else the leader drops it, and the producers wait for ever.
        EntriesKeepTheirSession,
        /// A follower also counts the entries of a partition that it does not have. Else its acks confirm other entries.
        EveryEntryIsCounted,
        /// An entry that is only written does not count as synced. Else a power cut loses committed records.
        WrittenIsNotDurable,
        /// An ack that reports a sync before the end of the log is sent in full. Else the leader does not learn of that sync.
        SyncsAreReported,
        /// Only a partition's first ack of a round is cumulative. Else it overtakes an earlier one, which ends the session.
        AcksKeepTheirOrder,
    }

    /// The rules of lanes and of idle leaders.
    LANES {
        /// Two nodes use the smaller of their numbers of lanes. Else partitions wait for a connection that does not exist.
        LanesAreAgreed,
        /// All messages of a partition use one lane, as Kafka gives a partition to one fetcher. Else confirmations overtake each other, and
        /// end their session.
        PartitionsKeepToOneLane,
        /// A leader gets ticks while an in-sync follower lacks records or owes an echo. Else that follower never leaves the set.
        LaggingFollowersNeedTicks,
        /// The same while it feeds a follower outside the set. Else a probation never ends, and a refused proposal is not repeated.
        JoiningFollowersNeedTicks,
    }

    /// The rule for a lane that stays cut.
    LANE_OUTAGES {
        /// A node counts as heard only if all its lanes are. Else it keeps leading the partitions of a lane that hangs, and cannot commit.
        EveryLaneIsHeard,
    }

    /// The rules for several disks in one node.
    STORES {
        /// The store of a replica is durable in the ledger before the replica opens (KIP-858). Else, after a crash, a replica
        /// on a missing disk looks new, and starts empty.
        PlacementPrecedesRecords,
        /// A replica whose store is offline stays closed (KIP-112). Else its empty log counts as in sync.
        MissingStoreIsNoEmptyLog,
        /// A replica starts empty on another store only when no election relies on it. Else it wins one without records.
        RebuildsAwaitTheRelease,
        /// The longer copy on a disk that returns replaces an unfinished rebuild. Else the node deletes a whole copy for a part.
        UnfinishedRebuildsGiveWay,
        /// An offline replica stays a candidate while no other replica leads. Else the only whole log is given up.
        LastCopiesAwaitTheirDisk,
        /// An election awaits no report from an offline replica, although its node runs. Else one disk stops the partition.
        ElectionsSkipOfflineReplicas,
        /// A store with an older stamp than the ledger is not opened. Else its short logs count as whole after a clean stop.
        OldStoresStayOffline,
        /// A store of another node is not opened. Else its logs are deleted as unassigned.
        ForeignStoresStayUntouched,
        /// A store whose last start the ledger lacks is not opened. Else a clone's logs pass for the node's, or are deleted.
        DivergedStoresStayUntouched,
        /// An empty directory in the place of a store is formatted only on request. Else the next mount hides its records.
        MountPointsStayEmpty,
    }

    /// The rules for a disk that is older than the node's, or another one. Tests remove them by name.
    LOST_DISKS {
        /// A store that an operator has accepted against the ledger is marked. Else its short logs count as complete.
        AcceptedStoresAreSetBack,
        /// Beside a store that is newer than the ledger, `data_dir` is marked too. Else its short logs count as complete.
        NewerStoresSetBackTheFirst,
        /// The metadata gets the loss of each sole replica in a marked store. Else a table goes on without its records.
        SetBackLogsAreDeclared,
        /// Without an operator, no loss is declared during a move. Else the added replica truncates the only copy of the records.
        LostEndsSpareMoves,
        /// An empty `data_dir` on another file system founds no cluster. Else an empty cluster serves in place of the real one.
        OtherDisksFoundNoCluster,
        /// Neither does one that has not changed since before the last start. Else a clone of the blank volume passes for a wipe.
        BlankClonesFoundNoCluster,
        /// A replaced disk stays so at later starts. Else the files of the first start make it pass for a wipe.
        ReplacedDisksStayReplaced,
    }

    /// The rules for a replica that moves to another disk of its node. Tests remove them by name.
    DISK_MOVES {
        /// A replica is closed from the last copy of its records until the ledger has switched. Else the copy lacks records.
        SwitchingReplicasStayClosed,
        /// A failure of its disk meanwhile is reported. Else an election takes a torn log for whole.
        ClosedReplicasStillFail,
        /// It opens again only after the metadata has its closing. Else a leader forgets its proposals within one leader epoch.
        SwitchesAwaitTheFailure,
        /// It is closed only if enough other replicas are in sync, or all. Else the partition stops until a missing one returns.
        SwitchesWaitForReplicas,
        /// The old copy stays while a later leader epoch has taken its offsets in the present one. Else its records are lost.
        OldCopiesAreCompared,
    }

    /// The rules for a replica that is closed for such a move.
    SWITCHES {
        /// It stays a voter or an eligible leader. Else the loss of one other replica leaves the partition without a leader.
        ClosedReplicasStayWhole,
    }

    /// The rules for one bad disk or link.
    OUTAGES {
        /// A replica that has found signs of lost writes is no evidence that a record is absent (Alagappan et al., "Protocol-Aware
        /// Recovery for Consensus-Based Storage", FAST 2018). Else it elects a replica that was behind, and the intact one truncates.
        TornLogsAreNoEvidence,
        /// A leader without free space gives way to a replica that has some. Else one full disk stops all writes.
        FullLeadersGiveWay,
        /// So does a leader that reaches fewer replicas than a commit needs, however many other nodes hear it.
        CutOffLeadersGiveWay,
        /// Such a leader also gives way to an eligible leader. Else it stays for ever once its followers have left the in-sync set.
        EligibleLeadersTakeOver,
        /// Of the voters with all committed records, one that can commit leads. Else leaders that cannot commit take turns.
        FitVotersLead,
        /// The metadata leader gives way to a voter that is connected to more nodes. Else it keeps healthy nodes fenced.
        BestConnectedVoterLeads,
    }

    /// The rules by which discovered nodes create one cluster. Scenarios remove them by name.
    DISCOVERY {
        /// Discovery creates a cluster only if all founders answer. Else two groups that are cut off from each other create one each.
        AllFoundersAnswer,
        /// All founders have the same settings. Else each node that is first in its own list creates a cluster.
        FoundersAgree,
        /// Only the first founder creates the cluster. Else two founders do so at once, with different directories.
        OnlyFirstFounderCreates,
        /// Two rounds in a row find the same empty founders. Else a founder joins the old cluster between two answers.
        FoundersAreEmptyTogether,
        /// The claim in a registry holds only for the directories that it names. Else wiped founders create a second cluster.
        ClaimNamesDirectories,
    }

    /// The rules of compaction.
    COMPACTION {
        /// Compaction ends at the last stable offset. Else a record that is later truncated or aborted replaces a committed one.
        CompactsOnlyStableRecords,
        /// Compaction does not index aborted records. Else a key loses its committed value.
        AbortedRecordsReplaceNothing,
        /// Tombstones and markers stay for `delete.retention.ms`. Else a consumer that has read the old value misses its deletion.
        TombstonesWaitForHorizon,
        /// Tombstones and markers stay until every replica has compacted that far. Else an offline replica keeps a deleted key.
        TombstonesWaitForReplicas,
        /// A marker stays while its transaction has records. Else the transaction never ends on a replica that copies the log.
        MarkersOutliveTheirRecords,
        /// The last batch of a producer keeps its header. Else a replica that copies the log expects the wrong sequence.
        LastBatchOfProducerStays,
        /// A filler covers offsets of one leader epoch. Else a replica that copies the log learns other epochs than its leader.
        FillersKeepEpochs,
        /// A replica that truncates compacted records copies the log again. Else it lacks the values that they had replaced.
        TruncatedCompactionIsCopiedAgain,
    }

    /// Rules of compaction and repair that a scenario removes by name.
    COMPACTION_SCENARIOS {
        /// A copy of a compacted log is dropped if the new leader lacks the records that had replaced its values. Else it lacks these keys.
        CopiesNeedTheirReplacements,
        /// A follower whose log ends before its leader's purged offset copies the log again. Else it keeps deleted keys.
        MissedTombstonesDropTheLog,
        /// A delete horizon starts anew when this replica, and when the last one, has removed the old values. Else readers miss the deletion.
        HorizonsFollowTheLastValue,
        /// A copy asks its source which tombstones and markers have expired. Else a retention that was lowered and set back hides them.
        CopiesAskForExpiries,
        /// Without expiries, a copy counts `delete.retention.ms` as 0 for a time in which it has not watched it.
        UnwatchedRetentionIsZero,
        /// A damaged segment of a compacted log is written anew. Batches of another replica do not fit in the place of its own.
        CompactedSegmentsAreCopied,
        /// A repair ends where the log leaves the leader's. Else it waits for ever for records that no other replica has.
        RepairsEndAtDivergence,
        /// A segment that lacks durable bytes is damaged, not torn by a crash. Else the log ends before acknowledged records.
        LostFilesKeepTheLogEnd,
    }

    /// The rules for transactions in a partition.
    OF_TRANSACTIONS {
        /// The last stable offset stays before an open transaction (KIP-98). Else consumers read records that are aborted later.
        OpenTransactionsAreUnstable,
        /// A transaction is unstable until its marker is below the high watermark. Else a new leader lowers the last stable offset.
        MarkersCountWhenCommitted,
        /// An aborted transaction is listed for each fetch that overlaps it, also if its marker comes later. Else consumers read its records.
        AbortsCoverTheirRange,
        /// A truncation that removes a marker reopens its transaction. Else the marker of the next leader ends nothing.
        TruncationReopensTransactions,
        /// A marker raises the epoch of its producer. Else a fenced producer opens a transaction that no coordinator ends.
        MarkersFenceProducers,
        /// A marker of an earlier coordinator is refused. Else it ends the producer's next transaction.
        OldCoordinatorsAreFenced,
        /// A marker of transaction version 2 ends only a transaction of a lower epoch (KIP-1228). Else a late copy ends the next one.
        LateMarkersAreRefused,
        /// A marker cancels the verifications that are under way (KIP-890). Else a late batch opens a transaction that no coordinator ends.
        MarkersCancelVerifications,
    }

    /// The rules of the transaction coordinator and of offsets in transactions.
    COORDINATOR {
        /// A new coordinator sends the markers of decided transactions again. Else they stay open in some partitions.
        LoadResendsMarkers,
        /// A new producer gets its epoch after the open transaction is aborted. Else its commit includes the records of its predecessor.
        InitAbortsOpenTransaction,
        /// A transaction begins after the markers of the last one are committed. Else the two share a result in some partitions.
        NextTransactionWaitsForMarkers,
        /// Each transaction of version 2 has its own epoch (KIP-890). Else a delayed request acts on the next transaction.
        EndBumpsEpoch,
        /// A repeated EndTxn succeeds only with the stored result. Else a client takes an aborted transaction for committed.
        RetryMatchesDecision,
        /// An abort by the coordinator bumps the epoch. Else the producer goes on, and commits the second half of its transaction.
        CoordinatorAbortBumpsEpoch,
        /// The coordinator refuses old epochs. Else a zombie ends the transaction of its successor.
        CoordinatorFencesOldEpochs,
        /// The group checks the member that commits offsets in a transaction (KIP-447). Else a former owner processes records twice.
        TransactionalCommitChecksMember,
        /// Of two committed offsets the one with the later record counts. Else compaction changes what a coordinator loads.
        LaterOffsetRecordWins,
        /// A new owner waits for the offsets of open transactions (KIP-447). Else it processes their input again.
        PendingOffsetsAreUnstable,
    }

    /// The rules of consumer groups.
    CONSUMER_GROUPS {
        /// A member of a consumer group gets a partition only while no other member holds it (KIP-848). Else both read it.
        GrantedOnlyWhenFree,
        /// A member holds a revoked partition until it reports that it has stopped reading. Else the next owner starts too early.
        RevocationIsConfirmed,
        /// A heartbeat with an old member epoch is refused. Else a delayed one confirms a revocation that has not happened.
        OldMemberEpochIsFenced,
        /// A commit with an old member epoch covers only partitions held since then (KIP-1251). Else it overwrites the next owner's offset.
        StaleEpochCommitsOnlyOwnPartitions,
        /// A static member replaces its previous incarnation only after that one has left. Else both read its partitions.
        InstanceIsReleasedFirst,
        /// A converted classic member holds the partitions that it joined with. Else a cooperative consumer shares them with a new member.
        UpgradeKeepsOwnedPartitions,
    }

    /// The rules of tiered storage.
    TIER {
        /// Only the leader of the current epoch changes a tiered log. Else an upload is committed that the collector has deleted.
        UploadsAreFenced,
        /// Each attempt to upload has its own names. Else a delayed request of a failed attempt changes a committed segment.
        UploadsHaveOwnNames,
        /// An upload from before tiering was switched off is refused. Else its objects are looked for in another directory.
        UploadsNameTheirGeneration,
        /// An upload begins at or after the end of the tiered log. Else deleted records come back without their objects.
        TieredOffsetsOnlyGrow,
        /// Uploads end at the last stable offset. Else the store has records that are truncated or aborted later.
        OnlyStableRecordsAreTiered,
        /// An uploader keeps its objects if their commit got no answer. It may have succeeded.
        UnansweredCommitsKeepObjects,
        /// Local retention deletes only records that the replica has just found in the store. Else it deletes their last copy.
        DeletionsCheckTheStore,
        /// Only a replica with all records of a lost segment uploads it again. Else the segment gets a gap that nobody reports.
        ReplacementsAreWhole,
        /// A replica that has diverged uploads no lost segment. Else the offsets of the segment get other records.
        ReplacementsHaveTheSameHistory,
        /// A leader that lacks tiered records restarts its log after them. Else it gives their offsets to other records.
        LeadersContinueTheTier,
        /// A follower appends tiered records only to a log with the same epochs. Else they hide that it has diverged.
        CopiesContinueOneHistory,
        /// The collector spares an upload that can still be committed.
        CollectorSparesPendingUploads,
        /// The collector spares a generation that its image does not know yet.
        CollectorSparesNewTopics,
        /// All segments are in one store. Else a node with another URL uploads records that no other node can read.
        OneStorePerCluster,
        /// A cluster deletes nothing after its successor has marked the store. Else it deletes the segments that they share.
        SupersededClustersStop,
    }

    /// The rules for the expiry of a journal during a restore.
    RESTORE_SOURCES {
        /// The source of an unfinished restore does not expire. Else the last copy of a deleted topic goes while it is restored.
        RestoresHoldTheirSources,
    }

    /// The rules for a table whose topic is deleted and restored several times.
    TABLE_ORIGINS {
        /// A table continues with the restore of an earlier topic where it has left that one. Else its records get second rows.
        TablesKnowEarlierTopics,
        /// A table stops if it has rows that the saved topic never had. Else it differs from its topic without a report.
        RowsOfOtherRestoresStopTables,
        /// The offsets that a table lacked at a deletion stay missed unless a restore has them. Else their report ends.
        RestoresKeepMissedOffsets,
        /// A table stops if a restore brings back records that it has passed. Else it lacks their rows without a report.
        PassedRecordsStopTables,
    }

    /// The rules for transactions and groups after logs have lost their ends.
    AFTER_LOSS {
        /// A rebuilt index has the aborts whose records lie before the log's start. Else a repair commits tiered records.
        RebuildsKeepEarlierAborts,
        /// A new epoch continues no open transaction. Else its commit also commits records whose abort marker is lost.
        NewEpochsJoinNoTransaction,
        /// Only a transaction after a partition's last marker decides its open records. Else an earlier commit does.
        OutcomesFollowTheLastMarker,
        /// A history with a gap proves no commit. Else a later transaction stands in for one that compaction has removed.
        OutcomesNeedWholeHistory,
    }

    /// The rules for two copies of a disk on one tiered store.
    TIER_COPIES {
        /// A beat that the node's disk lacks holds its deletions. Else a clone deletes the later uploads of its original.
        UnknownBeatsHoldCollectors,
        /// The mark holds the deletions of every node. Else the copy that has written the last beat goes on.
        MarksHoldAllCollectors,
        /// A start gives a running copy time to mark the store. Else a fresh clone passes for a restart.
        CollectorsAwaitAnAnswer,
        /// A takeover holds deletions for a day. Else the promotion of a follower that is behind deletes the later segments.
        TakeoversKeepSegments,
    }

    /// The rules of links.
    LINKS {
        /// A mirror commits the source epoch of a batch before it appends it. Else a later check asks for the wrong epoch.
        MarksPrecedeTheirBatches,
        /// A batch is described by a mark of the leader that appended it. Else a mark whose batches were lost hides a divergence.
        MarksBelongToTheirLeader,
        /// A leader appends nothing while one of its reports could still be committed.
        UnansweredReportsAreAwaited,
        /// A report counts only from the current leader, and on the state that it was made from.
        LateReportsChangeNothing,
        /// Each leader of the source is asked whether it continues the copy (KIP-320). Else the copy mixes two histories.
        NewSourceLeaderIsChecked,
        /// A source whose copied epoch ends before the copy has diverged.
        SourceReachesTheCopy,
        /// So has a source that lacks the copied epoch, however long its log is.
        SourceHasTheCopiedEpoch,
        /// A source leader from before the copied epoch is not asked. Else a sound copy is called diverged.
        OldSourceLeaderIsNotBelieved,
        /// The batches of aborted transactions become fillers. Else they are committed records of the mirror.
        AbortedBatchesAreDropped,
        /// Offsets that the source deleted before they were copied are committed as missed.
        MissedOffsetsAreReported,
        /// A mirror skips offsets only if a fetch by topic id shows that the source lacks them.
        FetchConfirmsTheStart,
        /// A mirror deletes the records that its source has deleted.
        LogStartFollowsTheSource,
        /// A compacted mirror that meets a gap after `delete.retention.ms` is stale: a deleted key may stay in it.
        LateGapsAreStale,
        /// A topic with another id is not the source of a mirror, although it has its name.
        MirrorsKeepTheirSource,
        /// A link takes nothing new from another cluster than that of its mirrors.
        OtherClusterIsRefused,
        /// A link never copies into a topic that it has not created.
        NamesAreNotMerged,
        /// A link leaves out the source's own mirrors. Else two sites copy each other without end.
        MirrorsAreNotCopied,
        /// A link removes only the ACLs that it has copied from the same cluster.
        OnlyCopiedAclsAreRemoved,
        /// A link leaves out the ACLs that the source's links have created. Else a deleted ACL returns.
        CopiedAclsAreNotCopiedBack,
        /// A copied group offset is at most the mirror's high watermark. Else the group skips records after a failover.
        GroupOffsetsStayWithinTheCopy,
        /// A promotion reads the end of a source only from leaders that refuse producers.
        PromotionWaitsForTheFence,
        /// The end of a source that cannot refuse producers has to stand still before a promotion.
        SourceEndStandsStill,
        /// A promotion waits until the mirror has committed the source's whole log.
        PromotionWaitsForTheEnd,
        /// A promotion waits until the copy was compared with the source's current leader.
        PromotionWaitsForTheCheck,
        /// A mirror that is stale or has missed offsets is promoted only after an operator has accepted that.
        PromotionNeedsAWholeCopy,
        /// A promotion copies the offsets of groups after the last record.
        PromotionCopiesOffsets,
        /// A mirror opens in a new leader epoch, which ends the appends of its link and marks the opening offset.
        OpeningLeadsAnew,
        /// A former source keeps its records only if the opened topic has copied those very records.
        ReversalChecksTheCopy,
        /// An opened topic that has deleted all copied records does not know its opening offset.
        ReversalNeedsTheOpeningOffset,
        /// A reversal counts only in the leader epochs in which the logs were compared.
        ReversalNeedsTheSameLeaders,
        /// A compacted or tiered former source with records to drop is copied again, not truncated.
        RewrittenLogsAreCopiedAgain,
        /// So is one whose truncation would leave a transaction open.
        SplitTransactionsAreCopiedAgain,
        /// Every replica of a reversed topic drops its tail before it takes a role.
        EveryReplicaCutsItsTail,
        /// That truncation spares the records that were copied after the reversal.
        CutSparesNewRecords,
    }

    /// The rules of exact points and of the journal.
    BACKUP {
        /// An entry of the journal is written after its parts. Else a crash leaves a point without its records.
        EntriesFollowTheirParts,
        /// After a refused or unanswered entry the writer reads the journal again. Else its next entry continues another one.
        FailedEntriesAreReadBack,
        /// A writer stops for a later one of the same cluster ID. Else two copies of a data directory write in turns.
        OneWriterOfTheJournal,
        /// A new writer waits until an unknown predecessor is silent. Else a copy of the disks displaces the running original.
        UnknownWritersAreWatched,
        /// A cluster that lacks records of the journal at its start leaves it alone. Else an old copy replaces the newest points.
        OlderCopiesLeaveTheJournal,
        /// A disk without the note that the last entry names is an older copy. Else restarts, deletions and compaction hide what it lacks.
        DisksShowTheirNote,
        /// A node remembers the writer whose entries it was refused. Else its next start no longer finds the reason.
        RefusalsOutlastRestarts,
        /// Without a note, a log that has grown needs its last copied batch unchanged, or a new base. Else a restore joins two copies.
        DoubtedLogsShowTheirLastBatch,
        /// Expiry counts the time for which the journal was written. Else a clock that is ahead deletes the kept history.
        ExpiryCountsRunningTime,
        /// A hold is granted when no commit is writing its markers. Else a point has a part of that transaction.
        HoldsWaitForMarkers,
        /// The commits of an earlier coordinator count as being written. Else a hold keeps back the rest of their markers.
        InheritedMarkersCount,
        /// A hold counts only if no commit began during it. Else one that has expired passes for unbroken.
        HoldsAreConfirmed,
        /// The response to a commit waits for a hold, or breaks it. Else a point has the deletion of an input without its output.
        ResponsesWaitForTheHold,
        /// A hold waits for an acknowledged commit that an earlier hold has delayed. Else the point lacks that commit.
        HoldsWaitForAcknowledgedCommits,
        /// A point has the offsets of groups from before the ends of the logs. Else a group skips records without output.
        OffsetsPrecedeTheEnds,
        /// Holds and ends count if their leader confirms the same epoch afterwards. Else a successor has written more.
        PointsNeedConfirmedLeaders,
        /// A hold ends after its time. Else a backup that dies stops all transactions.
        HoldsEndByThemselves,
        /// A failed hold is not repeated at once. Else one stuck commit delays all others in every interval.
        FailedHoldsBackOff,
        /// A restore takes the last exact point, unless the operator asks for the newest. Else it has parts of transactions.
        RestoresTakeExactPoints,
        /// A start does not choose between an exact point and a much later one. Else it gives up hours without a word.
        DistantPointsNeedAChoice,
        /// A base serves only points at or after all of its ends. Else compaction has replaced records of the point.
        BasesServeLaterPoints,
        /// A point is inexact if its copy has met compacted batches. Else it lacks keys whose values lie after it.
        OvertakenPointsAreInexact,
        /// A copy that is further behind than `delete.retention.ms` needs a new base. Else deleted keys return.
        MissedTombstonesEndTheHistory,
        /// A log that lacks the last copied batch needs a new base. Else a restore joins records of two histories.
        TruncationsEndTheHistory,
        /// A base serves only the history in which it began. Else it brings back truncated records.
        BasesKeepTheirHistory,
        /// A base that was ahead of the journal at a change of leader is made again. Else it may have records that were truncated unseen.
        BasesAheadOfANewLeaderAreDropped,
        /// Expiry keeps seals. Else the old cluster finds the number free after a long pause, and writes on.
        SealsStay,
        /// A cluster writes only a journal that names it. Else an empty cluster replaces and expires the lost one.
        JournalsNeedATakeover,
        /// A start waits for a store that does not answer (AutoMQ 3177). Else the cluster serves without its records.
        UnreachableIsNotEmpty,
        /// Expiry keeps the base of the oldest kept point, and all entries after it (Litestream 1270).
        ExpiryKeepsTheBase,
        /// A journal expires only the bases that name it. Else it deletes the last backups of a journal that was there before it.
        ExpirySparesOtherBases,
        /// Each entry names the checksum of its predecessor (Litestream 224). Else a restore skips a missing one.
        EntriesFormAChain,
        /// The lag is the age of the last stored point that is exact and has a base. Else it hides a loss.
        LagCountsRestorablePoints,
        /// After an operator's takeover, the points of the former owner give no lag. They may have other records.
        LagCountsOwnPoints,
        /// The points that continue a restored one keep its base from expiry. Else they cannot be restored.
        RestoredPointsKeepTheirBase,
        /// A running cluster whose journal a start has taken stores a claim. Else staging replaces production's backup unnoticed.
        DisplacedClustersDispute,
        /// An operator's takeover ends all earlier claims. Else the loser disputes the journal for ever.
        OperatorsSettleDisputes,
        /// A start does not restore a disputed journal. Its newest points may be those of the wrong cluster.
        DisputedJournalsNeedAChoice,
        /// Nothing expires during a dispute. The older points may be those of the right cluster.
        DisputesStopExpiry,
        /// A restored topic opens in new leader epochs. Else a mirror or a table takes new records for the lost ones that it has.
        RestoredTopicsOpenInNewEpochs,
        /// A mirror follows only the topic that was restored from its own source. Else it continues with another topic's records.
        LineagesNameTheirTopic,
        /// A mirror compares its end with that of the restored records. Its own marks name epochs of the lost cluster.
        MirrorsCheckTheRestoredEnd,
        /// A table does the same with its positions.
        TablesCheckTheRestoredEnd,
        /// A topic refuses records once its deletion has begun. Else they are acknowledged after the journal's last point.
        ClosedTopicsRefuseRecords,
        /// A leader reports a final end only after it has applied the closing. Else it appends more afterwards.
        FinalEndsAwaitTheClosing,
        /// The final end is that of the log. The records after the high watermark are about to be acknowledged.
        FinalEndsHaveUncommittedRecords,
        /// A closed topic with an open transaction needs an exact point. Else the journal lacks the marker of an acknowledged commit.
        OpenTransactionsNeedAnExactPoint,
        /// A partition whose leader has not answered counts as unsaved. Else its last records are lost without a word.
        UnknownEndsAreUnsaved,
        /// The metadata keep the ends of a topic that is removed before the journal has them. Else its loss is not counted.
        UnsavedDeletionsAreKept,
    }

    /// The rules by which `backup delete --keep` outlasts a wrong `cleanup.policy`.
    ROTATION {
        /// The last backup from before a new policy stays. Else a later cleanup removes the last copy of its records.
        NewPoliciesKeepBackups,
        /// So does one whose successor lacks records: the policy may have been changed and set back between them.
        UnseenPoliciesKeepBackups,
        /// So does the last one before the first cleanup of each partition. It has the records since the change.
        LateCleanupsKeepBackups,
        /// The backup that shows a cleanup stays. Else the next rotation may find no loss, and delete the one with the records.
        CleanupsKeepTheirProof,
        /// The last backup of a deleted topic stays while a cleanup is pending. Else the next rotation finds no change.
        DeletedTopicsKeepTheirChange,
    }

    /// The rules of tables.
    TABLES {
        /// A table's writer continues at the offsets in the table. Any other copy may lack a commit, whose rows would repeat (Iceberg 13763).
        TablesKeepTheirOffsets,
        /// After a failed commit, its files are committed again only at the same offsets. It or another one may have succeeded (Iceberg 16282).
        RetriesNeedTheSameOffsets,
        /// Also only in the same term. A sweep may have deleted them.
        RetriesNeedTheSameTerm,
        /// The metadata accept no older version of a table. Readers would lose rows.
        TableVersionsOnlyGrow,
        /// A sweep deletes files only if the metadata have accepted its commit. An old version does not refer to the newer files.
        OnlyAcceptedCommitsDelete,
        /// A sweep spares the files of its own and later terms, which may still be committed (Iceberg 15050).
        SweepsSpareTheirTerm,
        /// A sweep spares the files of every snapshot.
        ReferencedFilesStay,
        /// A rollback by another program stops a table. The writer would leave a hole.
        RollbacksStopTables,
        /// Another topic of the same name stops a table. The writer would skip its first records.
        TablesKeepTheirTopic,
        /// A truncated log stops a table, which has rows of the lost records (KIP-320).
        TruncationStopsTables,
        /// Retention and compaction keep the records that a table lacks.
        RetentionWaitsForTables,
    }

    /// The rules of upserts, merges and expiry in tables.
    TABLE_UPKEEP {
        /// After a failed commit, position deletes are computed again. Another program may have moved their rows, which would stay.
        UpsertsAreNotCommittedAgain,
        /// The places of keys are read again after a commit of another writer. Else replaced and deleted rows stay.
        KeysBelongToOneSnapshot,
        /// An upsert table that may have missed a tombstone stops. The row of its key would stay for ever.
        MissedTombstonesStopTables,
        /// A merge leaves out deleted rows. A position delete names the old file (Iceberg's specification), so they would return.
        MergesLeaveOutDeadRows,
        /// A rewrite replaces all delete files, and keeps the deletes of the data files that stay. Else their rows return.
        RewritesKeepOtherDeletes,
        /// The retention of a table keeps a file whose manifest has no timestamps. It may have new rows.
        FilesWithoutTimesStay,
        /// A snapshot ages from its replacement. Else a query that has just begun loses its files.
        SnapshotsAgeFromReplacement,
        /// The snapshot of a tag or a branch does not expire (Iceberg's specification). A sweep would delete its rows.
        ReferencedSnapshotsStay,
        /// A sweep spares the files of other programs, which may be about to commit them.
        SweepsSpareForeignFiles,
    }

    /// The rules that keep a clone of a disk from the tables of its original.
    TABLE_COPIES {
        /// A node whose disk lacks the beat in the store changes no table. Else staging deletes the tables of production.
        UnknownBeatsShowACopy,
        /// A start waits for the next beat of a living original. Else a fresh clone passes for a restart.
        StartsAwaitTheNextBeat,
    }

    /// The rules of retries and dead letters in share groups.
    QUEUE {
        /// A record that is given up is not complete before its dead letter is committed (KIP-1191). Else it is in neither place.
        DeadLettersPrecedeArchival,
        /// The stored progress says that a record awaits its dead letter. Else the next leader never writes it.
        ArchivingIsStored,
        /// A dead letter is written after the decision for it is stored. Else the next leader delivers a dead record again.
        DeadLettersFollowTheDecision,
        /// A record that was given up gets its dead letter even if retention deletes it meanwhile.
        RetentionSparesDeadLetters,
        /// After a failed delivery a record waits for its backoff. Else it uses up its deliveries at once.
        FailedRecordsWait,
        /// The stored progress has the end of each wait. Else a change of the leader ends all of them.
        DelaysAreStored,
        /// A new leader spreads the records whose wait has ended meanwhile. Else all arrive together.
        OverdueRecordsAreSpread,
        /// The window moves past a record that waits or awaits its dead letter. Else it holds up the records behind it.
        WaitingRecordsAreParked,
        /// A parked record that is complete in one of two writes is complete. Else a late write has it delivered again.
        LateWritesReviveNoRecord,
    }

    /// The rules of the rights to dead letters.
    QUEUE_RIGHTS {
        /// Records are copied only to a topic whose readers may all read their source. Else a group config grants access.
        CopiesGetNoNewReaders,
    }

    /// The rules of tables whose topic changes.
    TABLE_TOPICS {
        /// A table owes a row to each offset of a partition that was added after it began. Else deleted ones are not counted.
        AddedPartitionsBeginAtZero,
        /// The deletion of a topic counts the offsets that its table lacks.
        DeletionsCountMissedOffsets,
        /// A table that is ahead of its metadata record compares its last batches with the log. Else it skips other records.
        TablesCompareTheirLastBatch,
        /// Of two records of a key that one turn reads in different partitions, the later one counts.
        MovedKeysFollowTheirTime,
        /// A writer that has lost the times of recent records replaces no row in another partition.
        MovedKeysNeedTheirTimes,
        /// It keeps these times while an open transaction or a link holds back older records.
        MovedKeysAwaitHeldRecords,
        /// A new writer orders only the records that are later than all recent ones, whose highest times the table has.
        StoredTimesOrderKeys,
        /// It counts the row of any other record as stale, if a recent record may have deleted its key.
        LostDeletionsAreCounted,
    }

    /// The rules of the values that a change event leaves out.
    TABLE_PLACEHOLDERS {
        /// A record that is read after a later placeholder of its key still gives its value.
        OvertakenRecordsLendValues,
        /// Of several such records the latest counts, and not the one that is read last.
        PlaceholdersTakeTheLatestValue,
        /// A placeholder behind offsets that the table never read takes no value from before them.
        UnreadOffsetsDoubtPlaceholders,
        /// After missed offsets, neither does one in another partition: its key may have passed through them.
        MissedOffsetsDoubtAllPartitions,
    }

    /// The rules of tables that a single test removes.
    TABLE_REPORTS {
        /// An acknowledgement covers no wrong row of a later snapshot.
        NewFlawsAreReported,
        /// Compaction keeps the tombstones of keys that move between partitions. Else a rebuild brings these keys back.
        MovedKeysKeepTombstones,
        /// `table resume` accepts only the causes that the status has shown. Else a further loss passes unseen.
        ResumeAcceptsShownCauses,
        /// The stored words of a trouble are escaped in names and errors. Else these accept a loss, or report a damage.
        TextsImitateNoTrouble,
        /// A loss of records that a table had not read stops it. New records take their offsets, so no gap shows it.
        GivenUpRecordsStopTables,
        /// The loss of the subject that has typed the values stops a table. Else its columns get nulls.
        LostSubjectsStopTables,
        /// A table of Debezium also stops when its keys return to an earlier schema. Else rows are doubled unseen.
        ReturningKeySchemasStopTables,
        /// Another timestamp, key or value at a table's last offset shows another history. Else the table skips its records.
        OtherRecordsShowASetBack,
        /// A table goes on in a mirror that has lost records only if its last record has returned. Else it skips other records.
        RecopiedRecordsAreCompared,
        /// A table with rows is rebuilt only if its topic can be read. The rows may be the last copy.
        RebuildsNeedTheTopic,
        /// A replaced table stays while the new one has a trouble, or missing or wrong rows.
        OnlySoundTablesReplace,
        /// It also stays for the retention of snapshots, and until the new files have passed a check in that time.
        ReplacedTablesOutlastACheck,
        /// A replaced table that was written after the rebuild stays. It has the rows of another cluster.
        WrittenTablesStay,
        /// No placeholder takes its value across the last loss of its partition, also if the table is younger than that loss.
        LossesEndRuns,
        /// Nor across an earlier change of the leader epoch at which a loss may lie.
        EarlierEpochsEndRuns,
        /// Nor from another partition: the lost records may have been the first of its key in this one.
        LossesDoubtMovedKeys,
        /// The rows of lost records and of an earlier topic fill no placeholder.
        OtherHistoriesProveNoValue,
        /// A record that a copy of the node has appended is not in the table, even if it equals the table's last one.
        CopiesAppendOtherRecords,
        /// A disk that appears on another machine may be a clone, and deletes no earlier file of a table for a day.
        MovedDisksKeepEarlierFiles,
    }
}

/// Does this rule hold? Always, but see above.
#[cfg(not(any(test, feature = "mutations")))]
#[inline(always)]
pub(crate) const fn upheld(_rule: Rule) -> bool {
    true
}

#[cfg(any(test, feature = "mutations"))]
pub use mutations::without;
#[cfg(any(test, feature = "mutations"))]
pub(crate) use mutations::upheld;

#[cfg(any(test, feature = "mutations"))]
mod mutations {
    extern crate std;

    use super::Rule;
    use core::cell::Cell;

    std::thread_local! {
        static TAKEN_OUT: Cell<Option<Rule>> = const { Cell::new(None) };
    }

    pub(crate) fn upheld(rule: Rule) -> bool {
        TAKEN_OUT.get() != Some(rule)
    }

    /// Runs `simulation` on this thread as if there were no such rule.
    pub fn without<R>(rule: Rule, simulation: impl FnOnce() -> R) -> R {
        let _restored = Restored;
        TAKEN_OUT.set(Some(rule));
        simulation()
    }

    struct Restored;

    impl Drop for Restored {
        fn drop(&mut self) {
            TAKEN_OUT.set(None);
        }
    }
}
