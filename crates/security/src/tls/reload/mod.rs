//! Decides which parts of changed TLS files a running node takes. A part that works is never replaced by one that does
//! not, and the other parts are taken all the same.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use rustls::pki_types::{CertificateDer, ServerName};

use super::files::{Contents, TlsFiles};
use super::identity::Identity;
use super::trust::{self, Purpose, Revocations, Trust, explain};
use super::unix_time;
use crate::FileError;

const FIX: &str = "correct the file. If the change is intended, restart the node";

/// The parts that a node uses.
#[derive(Clone)]
pub(super) struct InUse {
    pub(super) identity: Identity,
    pub(super) trust: Option<Arc<Trust>>,
}

/// The peers that get the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peers {
    /// Clients compare hosts, and have their own trusted files.
    Clients,
    /// Nodes trust the same authorities as this one, and need a certificate for both directions.
    Nodes,
}

/// The result of a reload.
pub(super) struct Reloaded {
    pub(super) in_use: InUse,
    /// The reasons for which previous parts stay.
    pub(super) kept: Vec<FileError>,
    /// The next time at which the same files may give another result or a warning.
    pub(super) again_unix_seconds: Option<i64>,
}

impl InUse {
    /// Takes the files at a start, where no previous part can stand in.
    pub(super) fn first(contents: &Contents) -> Result<InUse, FileError> {
        let (identity, mut trust) = (contents.identity()?, contents.trust().transpose()?);
        if let Some((trust, lists)) = trust.as_mut().zip(contents.revocations.clone()) {
            *trust = trust.revoking(Revocations::read(&lists?, trust)?);
        }
        Ok(InUse { identity, trust: trust.map(Arc::new) })
    }

    pub(super) fn reload(&self, files: &TlsFiles, contents: &Contents, peers: Peers, now: i64) -> Reloaded {
        let mut kept = Vec::new();
        let offered = contents.identity().map_err(|error| kept.push(error)).ok();
        let trust = self.trust.as_deref().zip(contents.trust()).map(|(previous, read)| {
            let identities: Vec<_> = offered.iter().chain([&self.identity]).collect();
            let checked = read.and_then(|trust| match trust_fault(previous, &trust, &identities, peers, now) {
                Some(why) => Err(FileError::new(files.ca_file.as_deref().unwrap_or(&files.cert_file), why, FIX)),
                None => Ok(trust),
            });
            let trust = checked.map_err(|error| kept.push(error)).unwrap_or_else(|()| previous.clone());
            Arc::new(trust.revoking(revocations(previous.revocations(), &trust, contents, &mut kept)))
        });
        let fault = offered.as_ref().and_then(|new| identity_fault(&self.identity, new, trust.as_deref(), peers, now));
        let begins = offered.as_ref().map(|new| new.leaf().validity().not_before.timestamp());
        let identity = offered.filter(|_| fault.is_none()).unwrap_or_else(|| self.identity.clone());
        let in_use = InUse { identity, trust };
        let begins = begins.filter(|time| fault.is_some() && *time > now);
        kept.extend(fault.map(|why| FileError::new(&files.cert_file, why, FIX)));
        Reloaded { again_unix_seconds: in_use.next_expiry(now).into_iter().chain(begins).min(), in_use, kept }
    }

    /// Returns the next time at which the certificate or a revocation list expires.
    pub(super) fn next_expiry(&self, now: i64) -> Option<i64> {
        let of_lists = self.trust.iter().flat_map(|trust| trust.revocations().expiries_unix_seconds());
        of_lists.chain([self.identity.leaf().validity().not_after.timestamp() + 1]).filter(|time| *time > now).min()
    }

    /// Describes parts that are in use although they protect less, or fail for peers.
    pub(super) fn warnings(&self, files: &TlsFiles, now: i64) -> Vec<String> {
        let (leaf, lists) = (self.identity.leaf(), self.trust.as_deref().map(Trust::revocations));
        let state = match trust::check_validity(&leaf, unix_time(now)) {
            _ if lists.is_some_and(|lists| lists.has(&leaf)) => Some("revoked".to_owned()),
            Err(_) => Some(format!("valid only from {} to {}", leaf.validity().not_before, leaf.validity().not_after)),
            Ok(()) => None,
        };
        let path = files.cert_file.display();
        let own = state.map(|state| format!("{path}: the certificate of this node is {state}. Fix: issue a new one"));
        let of_lists = lists.zip(files.crl_file.as_ref()).into_iter().flat_map(|(lists, path)| {
            lists.warnings(now).into_iter().map(|warning| format!("{}: {warning}", path.display()))
        });
        own.into_iter().chain(of_lists).collect()
    }
}

fn revocations(previous: &Revocations, trust: &Trust, contents: &Contents, kept: &mut Vec<FileError>) -> Revocations {
    let Some(store) = contents.revocations.clone() else { return Revocations::default() };
    let read = store.and_then(|store| {
        let mut lists = Revocations::read(&store, trust)?;
        for issuer in lists.keep_newer(previous, trust) {
            let why = format!("the revocation list of {issuer:?} is missing, or older than the one in use");
            kept.push(FileError::new(store.path(), why, FIX));
        }
        Ok(lists)
    });
    read.map_err(|error| kept.push(error)).unwrap_or_else(|()| previous.clone())
}

/// A listener may stop trusting any authority. A node that drops its own would lose all other nodes.
fn trust_fault(previous: &Trust, new: &Trust, own: &[&Identity], peers: Peers, now: i64) -> Option<&'static str> {
    let is_own = |der: &CertificateDer<'_>| own.iter().any(|identity| identity.chain()[0] == *der);
    let has_only_own = [previous, new].map(|trust| trust.certificates().iter().all(is_own));
    let accepts = |trust: &Trust, identity: &Identity| verify(trust, identity, peers, now).is_ok();
    if has_only_own == [false, true] {
        return Some("it has only the certificate of this node, and no authority");
    }
    let worked = peers == Peers::Nodes && own.last().is_some_and(|in_use| accepts(previous, in_use));
    (worked && !own.iter().any(|identity| accepts(new, identity)))
        .then_some("it lacks the authority of this node's certificate, so the node would refuse the other nodes")
}

/// Returns a check that `previous` passes and `new` fails.
fn identity_fault(
    previous: &Identity,
    new: &Identity,
    trust: Option<&Trust>,
    peers: Peers,
    now: i64,
) -> Option<String> {
    let (previous_leaf, leaf) = (previous.leaf(), new.leaf());
    let is_revoked = |leaf| trust.is_some_and(|trust| trust.revocations().has(leaf));
    if previous.chain() == new.chain()
        || trust::check_validity(&previous_leaf, unix_time(now)).is_err()
        || is_revoked(&previous_leaf)
    {
        return None;
    }
    if trust::check_validity(&leaf, unix_time(now)).is_err() {
        return Some(format!(
            "the certificate is valid only from {} to {}",
            leaf.validity().not_before,
            leaf.validity().not_after
        ));
    }
    let check = |identity: &Identity| match trust.filter(|trust| verify(trust, previous, peers, now).is_ok()) {
        Some(trust) => verify(trust, identity, peers, now),
        None => trust::check_purpose(&identity.leaf(), Purpose::Server),
    };
    if let (Ok(()), Err(error)) = (check(previous), check(new)) {
        return Some(format!("peers would refuse the certificate ({})", explain(&error)));
    }
    let is_intermediate = |der: &[u8]| trust::parse(der).is_some_and(|found| found.subject() != found.issuer());
    let had_intermediate = previous.chain().get(1).is_some_and(|der| is_intermediate(der));
    if had_intermediate && new.chain().len() == 1 && leaf.issuer() == previous_leaf.issuer() {
        return Some("it lacks the intermediate certificates that the previous file had".to_owned());
    }
    let hosts = trust::hosts(&previous.chain()[0]);
    let is_for_other_hosts = !hosts.is_empty() && !names_a_host_of(new, previous) && !names_a_host_of(previous, new);
    (peers == Peers::Clients && is_for_other_hosts)
        .then(|| format!("the certificate names none of the hosts of the previous one ({})", hosts.join(", ")))
}

fn verify(trust: &Trust, identity: &Identity, peers: Peers, now: i64) -> Result<(), rustls::Error> {
    let purposes: &[Purpose] = match peers {
        Peers::Clients => &[Purpose::Server],
        Peers::Nodes => &[Purpose::AcceptingNode, Purpose::ConnectingNode],
    };
    purposes.iter().try_for_each(|purpose| trust.verify(identity.chain(), *purpose, unix_time(now)))
}

fn names_a_host_of(identity: &Identity, other: &Identity) -> bool {
    let hosts = trust::hosts(&other.chain()[0]).into_iter().map(|host| host.replace('*', "any"));
    hosts
        .filter_map(|host| ServerName::try_from(host).ok())
        .any(|host| trust::check_host(&identity.chain()[0], &host).is_ok())
}
