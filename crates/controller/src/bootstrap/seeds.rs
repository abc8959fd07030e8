//! Reads the addresses of other nodes from `join`, DNS or a registry.

use std::time::{Duration, Instant};

use chronik_discovery::{Claim, ClaimedFounder, Registry, RegistryConfig, RegistryError};
use chronik_runtime::config::discovery::Seeds;
use chronik_runtime::config::{Dns, HostPort};
use chronik_runtime::ids::{format_id, parse_id};
use chronik_state::discovery::{Claimant, RENEWAL_INTERVAL_MS, Source};

use crate::dns;

/// The time between two calls to DNS or the registry.
pub(super) const RENEWAL_INTERVAL: Duration = Duration::from_millis(RENEWAL_INTERVAL_MS as u64);

/// The addresses to ask, and the founders among them.
#[derive(Clone)]
pub(super) struct Listing {
    /// Each with the name under which `source` has it.
    pub(super) addresses: Vec<(String, HostPort)>,
    pub(super) source: Source,
}

/// The connection of one node to its source of addresses.
pub(super) struct SeedReader<'a> {
    seeds: &'a Seeds,
    own: &'a HostPort,
    registry: Option<Registry>,
    last: Option<(Instant, Listing)>,
}

impl<'a> SeedReader<'a> {
    /// `own` is the `raft` address that this node registers.
    pub(super) fn new(seeds: &'a Seeds, own: &'a HostPort) -> Self {
        SeedReader { seeds, own, registry: None, last: None }
    }

    /// Returns a listing that is at most [`RENEWAL_INTERVAL`] old. Registers this node if the source is a registry.
    pub(super) async fn read(&mut self) -> Listing {
        if let Some((_, listing)) = self.last.as_ref().filter(|(at, _)| at.elapsed() < RENEWAL_INTERVAL) {
            return listing.clone();
        }
        let listing = match self.seeds {
            Seeds::Join(listed) => {
                let addresses: Vec<_> = listed.iter().map(|address| (address.to_string(), address.clone())).collect();
                Listing { source: Source::Listed(addresses.iter().map(|(name, _)| name.clone()).collect()), addresses }
            }
            Seeds::Dns { dns, expect } => read_dns(dns, *expect).await,
            Seeds::Registry { config, expect } => {
                self.read_registry(config, *expect).await.unwrap_or_else(|error| failed(error.to_string()))
            }
        };
        self.last = Some((Instant::now(), listing.clone()));
        listing
    }

    /// Writes the claim unless the registry has one. Returns whether this call has written it.
    pub(super) async fn claim(&mut self, claimants: &[Claimant]) -> Result<bool, RegistryError> {
        let Seeds::Registry { config, .. } = self.seeds else { return Ok(false) };
        let founder =
            |it: &Claimant| ClaimedFounder { raft: it.address.clone(), directory_id: format_id(it.directory_id) };
        let claim = Claim { founders: claimants.iter().map(founder).collect() };
        let is_written = self.registry(config)?.create_claim(&claim).await?;
        self.last = None;
        Ok(is_written)
    }

    /// Renews the registration of a member, and writes a claim if the registry has none. Returns whether it has written one.
    pub(super) async fn renew_member(&mut self) -> Result<bool, RegistryError> {
        let Seeds::Registry { config, .. } = self.seeds else { return Ok(false) };
        let own = self.own;
        let registry = self.registry(config)?;
        registry.register(&own.host, own.port).await?;
        Ok(registry.read_claim().await?.is_none() && registry.create_claim(&Claim::default()).await?)
    }

    async fn read_registry(&mut self, config: &RegistryConfig, expect: usize) -> Result<Listing, RegistryError> {
        let own = self.own;
        let registry = self.registry(config)?;
        registry.register(&own.host, own.port).await?;
        let named = |text: String| HostPort::parse(&text).map(|address| (text, address));
        let addresses: Vec<_> = registry.nodes().await?.into_iter().filter_map(named).collect();
        let source = match registry.read_claim().await? {
            Some(claim) => {
                let claimant = |it: ClaimedFounder| {
                    Some(Claimant { directory_id: parse_id(&it.directory_id)?, address: named(it.raft)?.0 })
                };
                let founders: Option<_> = claim.founders.into_iter().map(claimant).collect();
                let founders = founders.ok_or_else(|| registry.foreign_claim())?;
                Source::Claimed { founders, deletion: registry.deletion_command() }
            }
            None => Source::Unclaimed { expect, registered: addresses.iter().map(|(name, _)| name.clone()).collect() },
        };
        if !addresses.iter().any(|(_, address)| address == own) {
            // Consul filters a list by the rights of the token, and does not say so.
            let text = "waiting for the registry to list this node. If it never does, check that the agent reaches its \
                        servers, and that the token may read nodes and the service";
            return Ok(Listing { addresses, source: Source::Incomplete(text.to_owned()) });
        }
        Ok(Listing { addresses, source })
    }

    fn registry(&mut self, config: &RegistryConfig) -> Result<&mut Registry, RegistryError> {
        let registry = match self.registry.take() {
            Some(registry) => registry,
            None => Registry::new(config)?,
        };
        Ok(self.registry.insert(registry))
    }
}

async fn read_dns(dns: &Dns, expect: usize) -> Listing {
    let name = format!("_{}._tcp.{}", dns::RAFT, dns.service);
    let Some(pods) = dns::pods(dns).await else {
        return failed(format!(
            "no name server of {:?} answers the query for {name}. Fix: check the network to them, or `dns_server` in \
             [cluster.discovery]",
            dns.servers
        ));
    };
    let missing: Vec<_> = (0..expect).filter(|ordinal| !pods.contains_key(ordinal)).collect();
    let source = match missing[..] {
        [] => Source::Listed(pods.values().take(expect).map(|(name, _)| name.clone()).collect()),
        _ => Source::Incomplete(format!(
            "waiting for the SRV records of pods {missing:?} at {name}. If these pods run, name the port of the headless \
             service `raft`, and set `publishNotReadyAddresses: true`"
        )),
    };
    Listing { addresses: pods.into_values().collect(), source }
}

fn failed(text: String) -> Listing {
    Listing { addresses: Vec::new(), source: Source::Failed(text) }
}
