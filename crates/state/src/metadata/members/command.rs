//! The commands of an operator: their checks, and the records that start the work. Repeating a command changes nothing.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{LEVEL, NO_DIRECTORY, Plan, Refusal, RefusalKind, Sizes, plan};
use crate::health::bytes_text;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::metadata::elect::Edit;
use crate::metadata::fitness::{DamagedReplicas, LastCopies};
use crate::metadata::record::{BrokerRecord, Endpoint, RebalanceRecord, Record, Transition};
use crate::metadata::{CHRONIK_VERSION, Controller, Decision, Image, Partition};
use crate::rule::{Rule, upheld};

/// A change of the members, or of the places of their replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Reserves a number and addresses for a node with an empty directory.
    AddNode { id: BrokerId, endpoints: Vec<Endpoint>, rack: Option<String> },
    /// Moves everything off a node and unregisters it. `force`: the node is dead, and its directory is retired.
    RemoveNode { id: BrokerId, force: bool, fewer_copies: bool, accept_data_loss: bool },
    /// Moves everything off the nodes of deleted pods at once. They may be down, and keep their directories.
    RemoveNodes { ids: Vec<BrokerId>, fewer_copies: bool },
    /// Moves the replicas back to a node that is being removed.
    CancelRemoval { id: BrokerId },
    /// Retires the directory of a dead node, so that an empty one can take its number.
    ReplaceNode { id: BrokerId, accept_data_loss: bool },
    /// Evens out replicas, leaders and disk use. Partitions with fewer than `copies` replicas get more.
    Rebalance { copies: u16 },
    /// Ends a rebalance. Finished moves stay.
    CancelRebalance,
}

/// The last leader epoch and the end offset of replicas on running nodes.
pub type LogEnds = BTreeMap<(LogId, BrokerId), (LeaderEpoch, Offset)>;

type Outcome = Result<Vec<Record>, Refusal>;

impl Controller {
    /// Decides upon a command. `throttle_bytes_per_second` holds until the work ends. `heard`: the nodes whose
    /// registered directory has contacted the metadata leader lately, fenced or not.
    pub fn change_members(
        &self,
        command: &Command,
        throttle_bytes_per_second: Option<u64>,
        heard: &[BrokerId],
    ) -> Decision<Result<(), Refusal>> {
        self.change_members_by_logs(
            command,
            throttle_bytes_per_second,
            heard,
            &LogEnds::new(),
            &DamagedReplicas::new(),
            &LastCopies::new(),
        )
    }

    /// The same, for a command that may give up records: `ends` says which of the other replicas has the most.
    pub fn change_members_by_logs(
        &self,
        command: &Command,
        throttle_bytes_per_second: Option<u64>,
        heard: &[BrokerId],
        ends: &LogEnds,
        damaged: &DamagedReplicas,
        last_copies: &LastCopies,
    ) -> Decision<Result<(), Refusal>> {
        let image = &self.image;
        let mut rebalance = image.rebalance();
        rebalance.throttle_bytes_per_second = throttle_bytes_per_second.or(rebalance.throttle_bytes_per_second);
        let outcome = check_level(image).and_then(|()| match *command {
            Command::AddNode { id, ref endpoints, ref rack } => super::join::add_node(image, id, endpoints, rack),
            Command::RemoveNode { id, force, fewer_copies, accept_data_loss } => {
                let broker = member(image, id)?;
                let forced = force.then_some(Force { heard, ends, damaged, last_copies, accept_data_loss });
                remove_node(image, broker, fewer_copies, forced)
            }
            Command::RemoveNodes { ref ids, fewer_copies } => remove_nodes(image, ids, fewer_copies),
            Command::CancelRemoval { id } => cancel_removal(member(image, id)?),
            Command::ReplaceNode { id, accept_data_loss } => {
                replace_node(image, member(image, id)?, Force { heard, ends, damaged, last_copies, accept_data_loss })
            }
            Command::Rebalance { copies } => start_rebalance(image, copies, &mut rebalance),
            Command::CancelRebalance => cancel_rebalance(image, &mut rebalance, damaged, last_copies),
        });
        match outcome {
            Ok(mut records) => {
                records.extend((rebalance != image.rebalance()).then_some(Record::Rebalance(rebalance)));
                Decision { records, reply: Ok(()) }
            }
            Err(refusal) => Decision { records: Vec::new(), reply: Err(refusal) },
        }
    }

    /// Returns the moves that a command leads to. Its time grows with all partitions, so it runs beside the leader.
    ///
    /// # Errors
    /// The refusal of [`Controller::change_members`], or that the running nodes have no room for the replicas.
    pub fn preflight(&self, command: &Command, heard: &[BrokerId], sizes: &Sizes) -> Result<Plan, Refusal> {
        let decision = self.change_members(command, None, heard);
        decision.reply?;
        let mut image = self.image.clone();
        decision.records.iter().for_each(|record| image.apply(record));
        let plan = plan(&image, sizes);
        let what = match command {
            _ if plan.stranded_replicas == 0 || decision.records.is_empty() => return Ok(plan),
            // The only place may be another dead node, whose own removal would be refused for this one.
            Command::RemoveNode { force: true, fewer_copies: true, .. } => return Ok(plan),
            Command::RemoveNode { id, .. } => format!("node {id} cannot be removed"),
            Command::RemoveNodes { ids, .. } => format!("nodes {ids:?} cannot be removed"),
            Command::Rebalance { copies } => format!("the partitions cannot get {copies} copies"),
            _ => return Ok(plan),
        };
        let (replicas, bytes) = (plan.stranded_replicas, bytes_text(plan.stranded_bytes));
        if image.has_sites() {
            return Err(Refusal::new(
                what,
                format!(
                    "{replicas} replicas with {bytes} have no running node with enough free disk space, except in a site \
                     that would then have a majority of a partition's replicas"
                ),
                "first start, replace or add a node in the site that lacks one, or free disk space there",
            ));
        }
        Err(Refusal::new(
            what,
            format!("{replicas} replicas with {bytes} have no running node with enough free disk space to go to"),
            "start the nodes that are down, free disk space, or add a node: chronik-server cluster add-node",
        ))
    }
}

/// The facts that allow retiring a directory.
#[derive(Clone, Copy)]
struct Force<'a> {
    heard: &'a [BrokerId],
    ends: &'a LogEnds,
    damaged: &'a DamagedReplicas,
    last_copies: &'a LastCopies,
    accept_data_loss: bool,
}

impl Force<'_> {
    fn lives(&self, broker: &BrokerRecord) -> bool {
        broker.raft_id().is_some() && (!broker.fenced || self.heard.contains(&broker.id))
    }
}

fn check_level(image: &Image) -> Result<(), Refusal> {
    match image.chronik_version() {
        LEVEL.. => Ok(()),
        level => Err(Refusal::new(
            "the cluster cannot change its members or rebalance yet",
            format!("that needs {CHRONIK_VERSION} {LEVEL}, and the cluster has finalized level {level}"),
            "upgrade all nodes, then run: chronik-server cluster upgrade",
        )),
    }
}

fn member(image: &Image, id: BrokerId) -> Result<&BrokerRecord, Refusal> {
    image.broker(id).map(AsRef::as_ref).ok_or_else(|| {
        let ids: Vec<BrokerId> = image.brokers().map(|broker| broker.id).collect();
        let refusal = Refusal::new(
            format!("the cluster has no node {id}"),
            format!("its nodes are {ids:?}"),
            "take the number from: chronik-server cluster list-nodes",
        );
        Refusal { kind: RefusalKind::UnknownNode, ..refusal }
    })
}

fn remove_node(image: &Image, broker: &BrokerRecord, fewer_copies: bool, forced: Option<Force<'_>>) -> Outcome {
    let id = broker.id;
    let what = format!("node {id} cannot be removed");
    if forced.is_some_and(|force| force.lives(broker)) && upheld(Rule::OnlyDeadNodesAreRetired) {
        let fix = format!("remove it without --force, or stop it first: chronik-server cluster remove-node {id}");
        return Err(Refusal::new(format!("{what} by force"), "it is running, or was a few seconds ago", fix));
    }
    let fewer_copies = fewer_copies || broker.transition == Some(Transition::Leaving { fewer_copies: true });
    let leaving = Transition::Leaving { fewer_copies };
    let forced = forced.filter(|_| broker.raft_id().is_some());
    if !broker.is_leaving() {
        if forced.is_none() && broker.raft_id().is_some() {
            check_orderly_removal(image, broker, &what)?;
        }
        check_remaining_nodes(image, id, fewer_copies, &what)?;
    }
    match forced {
        Some(force) => retire(image, broker, leaving, force),
        None if broker.transition == Some(leaving) => Ok(Vec::new()),
        // The loss of its records was accepted when its directory was retired.
        None if broker.raft_id().is_none() => retire(
            image,
            broker,
            leaving,
            Force {
                heard: &[],
                ends: &LogEnds::new(),
                damaged: &DamagedReplicas::new(),
                last_copies: &LastCopies::new(),
                accept_data_loss: true,
            },
        ),
        None => Ok(Vec::from([broker.with_transition(Some(leaving))])),
    }
}

fn remove_nodes(image: &Image, ids: &[BrokerId], fewer_copies: bool) -> Outcome {
    let (mut image, mut records) = (image.clone(), Vec::new());
    for &id in ids {
        let (broker, what) = (member(&image, id)?, format!("node {id} cannot be removed"));
        if broker.is_leaving() || broker.raft_id().is_none() {
            continue;
        }
        check_site_remains(&image, id, &what)?;
        let leaving = broker.with_transition(Some(Transition::Leaving { fewer_copies }));
        image.apply(&leaving);
        records.push(leaving);
    }
    for &id in ids {
        check_remaining_nodes(&image, id, fewer_copies, &format!("nodes {ids:?} cannot be removed"))?;
    }
    Ok(records)
}

fn check_site_remains(image: &Image, id: BrokerId, what: &str) -> Result<(), Refusal> {
    let Some(site) = image.site_that_needs(id) else { return Ok(()) };
    let why = format!("it is the last node of site {site}, and two sites cannot survive the loss of one");
    Err(Refusal::new(what, why, "first add a node in the site, or in a new site"))
}

fn check_orderly_removal(image: &Image, broker: &BrokerRecord, what: &str) -> Result<(), Refusal> {
    let id = broker.id;
    if broker.fenced {
        let fix = format!("start it, or if it is gone for good: chronik-server cluster remove-node {id} --force");
        return Err(Refusal::new(what, "it is down", fix));
    }
    check_no_removal(image, what)?;
    check_site_remains(image, id, what)?;
    let others = || image.brokers().filter(|other| other.id != id && other.raft_id().is_some());
    let down: Vec<BrokerId> = others().filter(|other| other.fenced).map(|other| other.id).collect();
    let count = others().count();
    if count > 0 && 2 * down.len() >= count {
        let why = format!("nodes {down:?} are down, so the {count} remaining nodes would have no majority");
        return Err(Refusal::new(what, why, "first start these nodes, replace them, or remove them with --force"));
    }
    Ok(())
}

fn check_no_removal(image: &Image, what: &str) -> Result<(), Refusal> {
    let Some(id) = image.brokers().find(|broker| broker.is_leaving()).map(|broker| broker.id) else { return Ok(()) };
    let fix = format!("wait for it with chronik-server cluster remove-node {id}, or end it with --cancel");
    Err(Refusal::new(what, format!("the removal of node {id} is under way"), fix))
}

fn check_remaining_nodes(image: &Image, id: BrokerId, fewer_copies: bool, what: &str) -> Result<(), Refusal> {
    let remaining = || image.brokers().filter(|other| other.id != id && other.takes_replicas());
    if !remaining().any(|other| other.may_lead()) {
        let why = "it is the last voter: no other running node stays in the cluster to lead the metadata";
        return Err(Refusal::new(what, why, "first add a node and start it: chronik-server cluster add-node"));
    }
    let nodes = remaining().count();
    let held = image.partitions().filter(|(_, partition)| partition.target().any(|replica| replica == id));
    let short: Vec<usize> = held.map(|(_, held)| held.target().count()).filter(|copies| *copies > nodes).collect();
    match short.iter().max() {
        Some(copies) if !fewer_copies && upheld(Rule::RemovalKeepsCopies) => Err(Refusal::new(
            what,
            format!(
                "{} of its partitions have up to {copies} copies, and only {nodes} nodes would remain",
                short.len()
            ),
            format!("first add a node, or accept {nodes} copies with --fewer-copies"),
        )),
        _ => Ok(()),
    }
}

fn cancel_removal(broker: &BrokerRecord) -> Outcome {
    let id = broker.id;
    let what = format!("the removal of node {id} cannot be cancelled");
    match broker.transition {
        Some(Transition::Returning) => Ok(Vec::new()),
        _ if !broker.is_leaving() => {
            Err(Refusal::new(what, "the node is not being removed", "check: chronik-server cluster list-nodes"))
        }
        _ if broker.raft_id().is_none() => Err(Refusal::new(
            what,
            "it was forced, so the cluster has given up the data directory of the node",
            format!("keep the number for an empty directory: chronik-server cluster replace-node {id}"),
        )),
        _ => Ok(Vec::from([broker.with_transition(Some(Transition::Returning))])),
    }
}

fn replace_node(image: &Image, broker: &BrokerRecord, force: Force<'_>) -> Outcome {
    let is_new = matches!(broker.transition, Some(Transition::Joining | Transition::Replacing));
    if is_new && (broker.raft_id().is_none() || force.lives(broker)) {
        return Ok(Vec::new());
    }
    if force.lives(broker) && upheld(Rule::OnlyDeadNodesAreRetired) {
        return Err(Refusal::new(
            format!("node {} cannot be replaced", broker.id),
            "it is running with its registered data directory, or was a few seconds ago",
            "stop it, and run this command again",
        ));
    }
    let transition = broker.transition.filter(|_| is_new).unwrap_or(Transition::Replacing);
    retire(image, broker, transition, force)
}

/// Gives up the directory of a node. It is no voter and no eligible leader any more, and it never registers again.
fn retire(image: &Image, broker: &BrokerRecord, transition: Transition, force: Force<'_>) -> Outcome {
    let id = broker.id;
    let held = || image.partitions().filter(|(_, partition)| partition.replicas.contains(&id));
    let depends = |held: &Partition| match broker.raft_id() {
        _ if held.voters().is_some() => !held.voters_can_lose(id),
        // The crashed replicas had every committed record that this one has.
        Some(_) if !held.crashed.is_empty() && !held.in_sync.contains(&id) && !held.is_candidate(id) => false,
        Some(_) => held.in_sync.iter().chain(&*held.eligible_leaders).all(|other| *other == id),
        // It has no records, but was to start the partition empty.
        None => *held.eligible_leaders == [id],
    };
    // The complete replicas have lost their disks, or are damaged. Their records are not given up with this one.
    let has_last_copy = |log: LogId, held: &Partition| {
        let mut complete = held.replicas.iter().filter(|other| **other != id && held.relies_on(**other));
        let is_unusable = |other: &BrokerId| held.offline.contains(other) || force.damaged.contains(&(log, *other));
        broker.raft_id().is_some() && !held.offline.contains(&id) && complete.all(is_unusable)
    };
    let partitions: Vec<LogId> = image
        .partitions()
        .filter(|(log, partition)| {
            let is_needed = partition.replicas.contains(&id) && (depends(partition) || has_last_copy(*log, partition));
            // Also the old copy of a replica that has moved away.
            is_needed || force.last_copies.contains_key(&(*log, id))
        })
        .map(|(log, _)| log)
        .collect();
    if !partitions.is_empty() && !force.accept_data_loss && upheld(Rule::DataLossNeedsConsent) {
        let refusal = Refusal::new(
            format!("giving up the data directory of node {id} loses records"),
            format!("for {} partitions no other node is known to have all acknowledged records", partitions.len()),
            format!("start node {id} with its data directory, or give up these records with --accept-data-loss"),
        );
        return Err(Refusal { kind: RefusalKind::DataLoss, partitions, ..refusal });
    }
    let retired = BrokerRecord {
        // No process has this epoch, so requests and connections of the old one are refused.
        epoch: broker.epoch + 1,
        transition: Some(transition),
        site: broker.site.clone(),
        ..BrokerRecord::unregistered(id, NO_DIRECTORY, broker.endpoints.clone(), broker.rack.clone())
    };
    // These nodes start the partitions anew that have no other copy at all.
    let heirs = image.active_brokers().filter(|other| retired.is_leaving() && other.id != id && other.takes_replicas());
    let mut heirs = Vec::from_iter(heirs);
    let room = heirs.iter().map(|other| other.room).min();
    heirs.retain(|other| Some(other.room) == room);
    let heirs: Vec<BrokerId> = heirs.iter().map(|other| other.id).collect();
    let mut heirs = heirs.iter().copied().cycle();
    let may_lead = |other: BrokerId| other != id && image.is_active(other);
    let mut records = Vec::from([Record::Broker(retired)]);
    for (log, partition) in held() {
        let mut edit = Edit::of(partition);
        edit.restart(id, !upheld(Rule::RetiredDirectoryIsNotEligible), may_lead);
        if partition.removing() == [id] {
            // After an unclean election, the move has waited for the records on this directory.
            edit.recovered();
        }
        if depends(partition) {
            if image.is_level_6() {
                edit.declare_loss();
            }
            edit.accept_loss(
                id,
                heirs.next().unwrap_or(id),
                survivors(image, id, log, partition, force.ends),
                may_lead,
            );
        }
        records.extend(edit.into_record(log));
    }
    Ok(records)
}

/// Returns the replicas that may lead without the records of `lost`: the longest log that runs, else those that are down.
/// An empty replica comes last, since all others would truncate their logs to it.
fn survivors(image: &Image, lost: BrokerId, log: LogId, partition: &Partition, ends: &LogEnds) -> Vec<BrokerId> {
    let has_run = |id: &BrokerId| *id != lost && image.broker(*id).is_some_and(|other| other.let_in_epoch > 0);
    let (running, mut down): (Vec<_>, Vec<_>) =
        partition.replicas.iter().copied().filter(has_run).partition(|id| image.is_active(*id));
    let is_original = |id: &BrokerId| !partition.adding().contains(id);
    let may_have_records =
        |id: &BrokerId| ends.get(&(log, *id)).map_or(is_original(id), |(_, end_offset)| *end_offset > 0);
    if down.iter().any(is_original) {
        down.retain(is_original);
        // A replica that a move was adding may have only just begun.
        if !running.iter().any(|id| is_original(id) && may_have_records(id)) {
            return down;
        }
    }
    match running.into_iter().max_by_key(|id| (may_have_records(id), ends.get(&(log, *id)))) {
        Some(best) if may_have_records(&best) || down.is_empty() => Vec::from([best]),
        _ => down,
    }
}

fn start_rebalance(image: &Image, copies: u16, rebalance: &mut RebalanceRecord) -> Outcome {
    check_no_removal(image, "the cluster cannot rebalance now")?;
    let nodes = image.brokers().filter(|broker| broker.takes_replicas()).count();
    if usize::from(copies) > nodes {
        return Err(Refusal::new(
            format!("the partitions cannot get {copies} copies"),
            format!("only {nodes} nodes have joined the cluster"),
            "first add nodes and start them, or ask for fewer copies",
        ));
    }
    (rebalance.is_active, rebalance.copies) = (true, rebalance.copies.max(copies).max(1));
    Ok(Vec::new())
}

fn cancel_rebalance(
    image: &Image,
    rebalance: &mut RebalanceRecord,
    damaged: &DamagedReplicas,
    last_copies: &LastCopies,
) -> Outcome {
    if !rebalance.is_active {
        check_no_removal(image, "there is no rebalance to cancel")?;
        return Ok(Vec::new());
    }
    (rebalance.is_active, rebalance.copies) = (false, 0);
    let is_settled = |id: &BrokerId| image.broker(*id).is_some_and(|broker| broker.transition.is_none());
    let call_off = |(log, partition): (LogId, &Partition)| {
        let mut edit = Edit::of(partition);
        let is_optional = partition.adding().iter().chain(partition.removing()).all(is_settled);
        // A new replica stays if the in-sync set or a repair needs it.
        let is_safe = partition.original().filter(|id| partition.in_sync.contains(id)).count()
            >= partition.required_in_sync()
            && partition.may_return(log, damaged, last_copies);
        (is_optional && is_safe && edit.call_off_move()).then(|| edit.into_record(log))?
    };
    Ok(image.own_moves().filter_map(call_off).collect())
}
