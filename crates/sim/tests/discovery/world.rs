//! Empty nodes that look for each other, one message at a time, while messages are lost and nodes restart or lose their disks.
//!
//! A cluster is one [`Controller`]: the Raft group has its own simulations. Members never call empty nodes here, so no
//! result depends on that safeguard.

use std::collections::{BTreeMap, BTreeSet};

use chronik_sim::random::Random;
use chronik_state::discovery::{
    Answer, Candidate, Claimant, DirectoryId, Discoverer, Member, Round, Source, Step, UNNUMBERED,
};
use chronik_state::ids::BrokerId;
use chronik_state::metadata::members::{Applicant, Enrolment};
use chronik_state::metadata::record::{BrokerRecord, ClusterRecord, Endpoint, Record};
use chronik_state::metadata::{Controller, LevelRange};

const NODES: usize = 5;
const FOUNDERS: usize = 3;
const FAULTY_STEPS: usize = 1200;
const CALM_STEPS: usize = 1500;
const STEP_MS: i64 = 100;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Mode {
    /// `join` or DNS.
    List,
    /// The nodes have the founders in different orders.
    DifferentLists,
    Registry,
}

pub(crate) struct World {
    random: Random,
    mode: Mode,
    now_ms: i64,
    nodes: Vec<Node>,
    clusters: Vec<Controller>,
    registered: BTreeSet<usize>,
    claim: Option<Vec<Claimant>>,
    loss_percent: u64,
    wipes: u64,
    /// All founders have been empty at one moment since the last cluster was created: a list cannot tell that from a first start.
    founders_were_empty: bool,
}

struct Node {
    directory_id: DirectoryId,
    list: Vec<usize>,
    /// The chance in percent that the node acts when it is its turn.
    speed: u64,
    discoverer: Discoverer,
    stage: Stage,
    refusal: String,
}

enum Stage {
    Idle,
    Asking(Round, Vec<usize>),
    /// The node has decided, and may be slow to act.
    Decided(Step),
    Member {
        cluster: usize,
        node_id: BrokerId,
    },
}

impl World {
    /// Runs one seed. Returns the number of clusters that were created, or the promise that was broken.
    pub(crate) fn run(seed: u64, mode: Mode) -> Result<usize, String> {
        let mut world = World::new(seed, mode);
        let wipe_permille = *world.random.pick(&[0, 0, 5, 30]);
        let wipes_at_joins = world.random.chance(25);
        for _ in 0..FAULTY_STEPS {
            world.fault(wipe_permille);
            let members = world.founding_members();
            world.step()?;
            // The cluster survives in one founder at a time, which a round that asks one after the other can miss.
            if wipes_at_joins && world.founding_members().len() > members.len() {
                members.into_iter().for_each(|at| world.wipe(at));
            }
        }
        world.loss_percent = 0;
        world.nodes.iter_mut().for_each(|node| node.speed = 100);
        for _ in 0..CALM_STEPS {
            world.step()?;
            // The operator follows the fix of a node whose cluster is gone.
            for node in world.nodes.iter_mut().filter(|node| node.refusal.contains("no member answers now")) {
                node.refusal.clear();
                node.restart();
            }
        }
        world.check_numbers()?;
        world.check_progress().map(|()| world.clusters.len())
    }

    fn new(seed: u64, mode: Mode) -> World {
        let mut random = Random::new(seed);
        let node = |_| {
            let mut list: Vec<usize> = (0..FOUNDERS).collect();
            list.rotate_left(if mode == Mode::DifferentLists { random.below(2) as usize } else { 0 });
            Node::empty(&mut random, list)
        };
        let nodes = (0..NODES).map(node).collect();
        let loss_percent = *random.pick(&[0, 10, 40]);
        let (clusters, registered) = Default::default();
        World {
            random,
            mode,
            now_ms: 0,
            nodes,
            clusters,
            registered,
            claim: None,
            loss_percent,
            wipes: 0,
            founders_were_empty: true,
        }
    }

    fn fault(&mut self, wipe_permille: u64) {
        let at = self.random.below(NODES as u64) as usize;
        if self.random.below(1000) < wipe_permille {
            self.wipe(at);
        } else if self.random.chance(3) {
            self.nodes[at].speed = *self.random.pick(&[0, 10, 100, 100]);
        } else if self.random.below(300) == 0 {
            // A restart, after which the registration has expired.
            self.registered.remove(&at);
            self.nodes[at].restart();
        }
    }

    fn wipe(&mut self, at: usize) {
        self.nodes[at] = Node::empty(&mut self.random, self.nodes[at].list.clone());
        self.wipes += 1;
        self.founders_were_empty |= self.founding_members().is_empty();
    }

    /// Returns the founders that are members.
    fn founding_members(&self) -> Vec<usize> {
        (0..FOUNDERS).filter(|at| self.nodes[*at].membership().is_some()).collect()
    }

    fn step(&mut self) -> Result<(), String> {
        self.now_ms += STEP_MS;
        let at = self.random.below(NODES as u64) as usize;
        if !self.random.chance(self.nodes[at].speed) {
            return Ok(());
        }
        let is_lost = self.random.chance(self.loss_percent);
        if !is_lost {
            self.registered.insert(at);
        }
        self.nodes[at].stage = match std::mem::replace(&mut self.nodes[at].stage, Stage::Idle) {
            Stage::Idle => self.read_source(at, is_lost),
            Stage::Asking(round, unasked) if unasked.is_empty() => {
                Stage::Decided(self.nodes[at].discoverer.decide(&round, self.now_ms))
            }
            Stage::Asking(mut round, mut unasked) => {
                let other = unasked.swap_remove(self.random.below(unasked.len() as u64) as usize);
                round.answers.extend((!is_lost).then(|| (address(other), self.answer(other, at))));
                Stage::Asking(round, unasked)
            }
            Stage::Decided(step) => self.carry_out(at, step, is_lost)?,
            member @ Stage::Member { .. } => member,
        };
        Ok(())
    }

    fn read_source(&self, at: usize, is_lost: bool) -> Stage {
        let addresses = |nodes: &[usize]| nodes.iter().copied().map(address).collect();
        let (list, registered) = (&self.nodes[at].list, Vec::from_iter(self.registered.iter().copied()));
        let (source, unasked) = match (self.mode, self.claim.clone()) {
            (Mode::List | Mode::DifferentLists, _) => (Source::Listed(addresses(list)), list.clone()),
            _ if is_lost => (Source::Failed("the registry is down".into()), Vec::new()),
            (_, Some(founders)) => (Source::Claimed { founders, deletion: "delete the claim".into() }, registered),
            (_, None) => (Source::Unclaimed { expect: FOUNDERS, registered: addresses(&registered) }, registered),
        };
        Stage::Asking(Round { source, answers: BTreeMap::new(), callers: Vec::new() }, unasked)
    }

    fn answer(&self, at: usize, asker: usize) -> Answer {
        let node = &self.nodes[at];
        let Some((cluster, _)) = node.membership() else {
            let (settings, endpoints) = (format!("{:?}", node.list), vec![address(at)]);
            return Answer::Empty(Candidate {
                directory_id: node.directory_id,
                node_id: UNNUMBERED,
                settings,
                endpoints,
            });
        };
        let known_as = self.clusters[cluster].image().node_of_directory(self.nodes[asker].directory_id);
        let (settings, is_listed) = (format!("{:?}", node.list), self.mode != Mode::Registry);
        Answer::Member(Member { cluster_id: cluster.to_string(), known_as, applied_index: 1, settings, is_listed })
    }

    fn carry_out(&mut self, at: usize, step: Step, is_lost: bool) -> Result<Stage, String> {
        let directory_id = self.nodes[at].directory_id;
        match step {
            Step::Found(founders) => {
                if !std::mem::take(&mut self.founders_were_empty)
                    || self.mode == Mode::Registry && !self.clusters.is_empty()
                {
                    return Err(format!("node {at} creates a second cluster"));
                }
                let mut cluster = Controller::default();
                cluster.apply(&Record::Cluster(ClusterRecord { cluster_id: self.clusters.len().to_string() }));
                cluster.apply(&Record::of_version(LevelRange::OURS.max));
                for founder in &founders {
                    let endpoints = endpoints(index_of(&founder.address));
                    let broker = BrokerRecord::unregistered(founder.node_id, founder.directory_id, endpoints, None);
                    cluster.apply(&Record::Broker(broker));
                }
                let node_id = cluster.image().node_of_directory(directory_id).ok_or("the creator is no founder")?;
                self.clusters.push(cluster);
                return Ok(Stage::Member { cluster: self.clusters.len() - 1, node_id });
            }
            Step::Join { cluster_id, node_id } => {
                return Ok(Stage::Member { cluster: cluster_id.parse().expect("an index"), node_id });
            }
            Step::Apply { address } if !is_lost => {
                let Some((cluster, _)) = self.nodes[index_of(&address)].membership() else { return Ok(Stage::Idle) };
                let applicant =
                    Applicant { id: UNNUMBERED, directory_id, endpoints: endpoints(at), levels: LevelRange::OURS };
                let decision = self.clusters[cluster].enrol(&applicant, None, Enrolment::Open);
                decision.records.iter().for_each(|record| self.clusters[cluster].apply(record));
                self.nodes[at].refusal = decision.reply.err().map(|refusal| refusal.to_string()).unwrap_or_default();
            }
            Step::Claim(claimants) if !is_lost => _ = self.claim.get_or_insert(claimants),
            Step::Refuse(text) => self.nodes[at].refusal = text,
            _ => {}
        }
        Ok(Stage::Idle)
    }

    /// Each member has the ID that its cluster has for its directory, and no address has two IDs.
    fn check_numbers(&self) -> Result<(), String> {
        for (at, node) in self.nodes.iter().enumerate() {
            let Some((cluster, node_id)) = node.membership() else { continue };
            let mut brokers =
                self.clusters[cluster].image().brokers().filter(|broker| broker.endpoints == endpoints(at));
            let found = brokers.next().map(|broker| (broker.id, broker.directory_id));
            if found != Some((node_id, node.directory_id)) || brokers.next().is_some() {
                return Err(format!("node {at} has the ID {node_id}, and its cluster disagrees"));
            }
        }
        Ok(())
    }

    /// Without faults, every node becomes a member, or names the command that the operator has to run.
    fn check_progress(&self) -> Result<(), String> {
        let lists_differ = self.nodes[..FOUNDERS].iter().any(|node| node.list != self.nodes[0].list);
        let fixes: &[&str] = match self.wipes {
            _ if lists_differ => &["correct the file"],
            0 => &[],
            _ => &["cluster replace-node", "delete the claim", "different clusters"],
        };
        let is_stuck = |node: &Node| node.membership().is_none() && !fixes.iter().any(|fix| node.refusal.contains(fix));
        match self.nodes.iter().position(is_stuck) {
            Some(at) => Err(format!("node {at} is stuck: {:?}", self.nodes[at].refusal)),
            None if lists_differ && !self.clusters.is_empty() => Err("founders with different lists agree".into()),
            None => Ok(()),
        }
    }
}

impl Node {
    fn empty(random: &mut Random, list: Vec<usize>) -> Node {
        let directory_id = (u128::from(random.number()) << 64 | 1).to_be_bytes();
        let (speed, discoverer) = (*random.pick(&[10, 100, 100]), discoverer(directory_id, &list));
        Node { directory_id, list, speed, discoverer, stage: Stage::Idle, refusal: String::new() }
    }

    fn restart(&mut self) {
        if self.membership().is_none() {
            (self.discoverer, self.stage) = (discoverer(self.directory_id, &self.list), Stage::Idle);
        }
    }

    fn membership(&self) -> Option<(usize, BrokerId)> {
        if let Stage::Member { cluster, node_id } = self.stage { Some((cluster, node_id)) } else { None }
    }
}

fn discoverer(directory_id: DirectoryId, list: &[usize]) -> Discoverer {
    Discoverer::new(directory_id, UNNUMBERED, format!("{list:?}"))
}

fn address(at: usize) -> String {
    at.to_string()
}

fn index_of(address: &str) -> usize {
    address.parse().expect("an address is an index")
}

pub(crate) fn endpoints(at: usize) -> Vec<Endpoint> {
    let endpoint =
        |(name, port): (&str, u16)| Endpoint { name: name.into(), host: format!("n{at}"), port, security_protocol: 0 };
    [("PLAINTEXT", 9092), ("WAL", 9291), ("RAFT", 5001)].map(endpoint).into()
}
