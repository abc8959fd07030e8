//! One cluster over several sites (ADR 0052): the site of a node, and the checks that the nodes agree on the sites.

mod leaders;
mod placement;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

pub use leaders::LEADER_SITE_CONFIG;
pub(crate) use placement::{place_by_site, replicas_per_site_max};

use crate::ids::BrokerId;
use crate::metadata::members::Refusal;
use crate::metadata::record::{BrokerRecord, Record};
use crate::metadata::{Controller, Decision, Image};

/// The level of `chronik.version` from which the metadata holds sites.
pub const LEVEL: i16 = 7;
/// With fewer sites, the loss of one stops the cluster.
const SITES_MIN: usize = 3;
const NAME_BYTES_MAX: usize = 63;

/// The `[cluster.datacenters]` of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Site {
    /// The site of the node.
    pub local: String,
    /// The other sites.
    pub remotes: BTreeSet<String>,
}

impl Site {
    /// Returns whether a site can have this name.
    pub fn is_name(name: &str) -> bool {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
    }

    /// Returns all sites that the node lists.
    pub fn all(&self) -> BTreeSet<&str> {
        self.remotes.iter().chain([&self.local]).map(String::as_str).collect()
    }

    /// Two nodes must list each other's site. One may list further sites, so that a rolling restart can add or drop one.
    fn agrees_with(&self, other: &Site) -> bool {
        let (own, others) = (self.all(), other.all());
        own.contains(&*other.local)
            && others.contains(&*self.local)
            && (own.is_subset(&others) || own.is_superset(&others))
    }
}

/// Returns the names with commas between them.
pub(crate) fn names_text<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    Vec::from_iter(names).join(", ")
}

fn settings_text(site: Option<&Site>) -> String {
    site.map_or("has no [cluster.datacenters]".into(), |site| {
        format!("is in site {} and lists the sites {}", site.local, names_text(site.all()))
    })
}

/// Checks the sites of the nodes that would create a cluster. `are_all_nodes`: no further node is expected to join by itself.
///
/// # Errors
/// The founders list different sites, or a listed site has no node.
pub fn check_founders(founders: &[(BrokerId, Option<Site>)], are_all_nodes: bool) -> Result<(), Refusal> {
    let what = "the cluster cannot be created";
    let Some((first_id, first)) = founders.first() else { return Ok(()) };
    let listed = first.as_ref().map(Site::all);
    if let Some((id, other)) = founders.iter().find(|(_, other)| other.as_ref().map(Site::all) != listed) {
        let (first, other) = (settings_text(first.as_ref()), settings_text(other.as_ref()));
        let fix = "give all nodes the same sites in `local` and `remotes` together, and restart those that you change";
        return Err(Refusal::new(what, format!("node {first_id} {first}, but node {id} {other}"), fix));
    }
    let has_node = |name: &&str| founders.iter().filter_map(|(_, site)| site.as_ref()).any(|site| site.local == *name);
    match listed.into_iter().flatten().find(|name| are_all_nodes && !has_node(name)) {
        None => Ok(()),
        Some(name) => Err(Refusal::new(
            what,
            format!("[cluster.datacenters] lists the site {name}, but no node of [[peers]] has it as `local`"),
            format!("add a node of site {name} to [[peers]], or correct `local` and `remotes`"),
        )),
    }
}

impl BrokerRecord {
    /// Returns the name of its site.
    pub fn site_name(&self) -> Option<&str> {
        self.site.as_ref().map(|site| site.local.as_str())
    }
}

impl Image {
    /// Returns whether the limits per site apply: every running node has a site. During the rolling restart that adds or
    /// removes the sites, they do not.
    pub fn has_sites(&self) -> bool {
        self.brokers().any(|node| node.site.is_some()) && self.active_brokers().all(|node| node.site.is_some())
    }

    /// Returns the site of a node.
    pub fn site_of(&self, id: BrokerId) -> Option<&str> {
        self.broker(id)?.site_name()
    }

    /// Returns the site that a consumer's `client.rack` stands for: the site of that name, or the only one with such a rack.
    pub fn site_of_client(&self, rack: &str) -> Option<&str> {
        let named = self.brokers().filter_map(|node| node.site_name()).find(|name| *name == rack);
        named.or_else(|| {
            let in_rack = self.brokers().filter(|node| node.rack.as_deref() == Some(rack));
            let mut sites = in_rack.filter_map(|node| node.site_name());
            sites.next().filter(|first| sites.all(|other| other == *first))
        })
    }

    /// Returns the site of a node if only two sites would have nodes without it.
    pub(crate) fn site_that_needs(&self, id: BrokerId) -> Option<&str> {
        let others = self.brokers().filter(|node| node.id != id && node.takes_replicas());
        let remaining: BTreeSet<&str> = others.filter_map(|node| node.site_name()).collect();
        self.site_of(id).filter(|own| self.has_sites() && !remaining.contains(own) && remaining.len() == SITES_MIN - 1)
    }

    /// Checks the `[cluster.datacenters]` of a node that starts.
    ///
    /// # Errors
    /// It contradicts that of a member, a new node lacks it, or it would leave two sites.
    pub fn check_site(&self, id: BrokerId, site: Option<&Site>) -> Result<(), Refusal> {
        let is_taken = |name: &str| self.brokers().any(|other| other.id != id && other.site_name() == Some(name));
        if let Some((before, after)) = self.site_that_needs(id).zip(site).filter(|(_, after)| is_taken(&after.local)) {
            return Err(Refusal::new(
                format!("this node cannot change to site {}", after.local),
                format!("it is the last node of site {before}, and two sites cannot survive the loss of one"),
                format!(
                    "set `local` in [cluster.datacenters] to {before} again, or first add another node to that site"
                ),
            ));
        }
        let is_new = self.broker(id).is_none_or(|known| known.let_in_epoch == 0);
        let contradicts = |other: &Site| site.map_or(is_new && self.has_sites(), |site| !site.agrees_with(other));
        let mut others = self.brokers().filter(|other| other.id != id && other.raft_id().is_some());
        let Some(other) = others.find(|other| other.site.as_ref().is_some_and(contradicts)) else { return Ok(()) };
        Err(Refusal::new(
            "the sites of this node differ from those of the cluster",
            format!("it {}, but node {} {}", settings_text(site), other.id, settings_text(other.site.as_ref())),
            "list the same sites in `local` and `remotes` of [cluster.datacenters]. A new site goes into `remotes` of all \
             members before its first node starts (docs/operate/sites.md)",
        ))
    }

    /// Returns the most voters of the metadata, up to `voters_max`, of which every site has less than half; none if
    /// no number allows that. Nodes in `gone` do not count.
    pub fn voters_across_sites(&self, voters_max: usize, gone: &[BrokerId]) -> Option<usize> {
        let mut nodes: BTreeMap<&str, usize> = BTreeMap::new();
        let candidates = self.brokers().filter(|node| node.takes_replicas() && !gone.contains(&node.id));
        candidates.filter_map(|node| node.site_name()).for_each(|site| *nodes.entry(site).or_default() += 1);
        let fits =
            |voters: &usize| nodes.values().map(|count| (*count).min((voters - 1) / 2)).sum::<usize>() >= *voters;
        (3..=voters_max).rev().find(fits).filter(|_| self.has_sites())
    }
}

impl Controller {
    /// Stores the site of a registered process, as soon as the level allows it.
    pub fn set_site(&self, id: BrokerId, epoch: i64, site: Option<&Site>) -> Decision<()> {
        let changes = |node: &BrokerRecord| node.epoch == epoch && node.site.as_ref() != site;
        let node = self.image.broker(id).filter(|node| changes(node) && self.image.chronik_version() >= LEVEL);
        let record = node.map(|node| Record::Broker(BrokerRecord { site: site.cloned(), ..BrokerRecord::clone(node) }));
        Decision { records: record.into_iter().collect(), reply: () }
    }
}
