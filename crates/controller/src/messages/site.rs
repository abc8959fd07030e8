//! The `[cluster.datacenters]` of a node, as it tells them to others.

use chronik_state::metadata::sites::Site;
use prost::Message;

/// A [`Site`] on the wire. With an empty `local`, the node has none.
#[derive(Clone, PartialEq, Message)]
pub struct SiteSettings {
    #[prost(string, tag = "1")]
    local: String,
    #[prost(string, repeated, tag = "2")]
    remotes: Vec<String>,
}

impl SiteSettings {
    pub(crate) fn of(site: Option<&Site>) -> Self {
        let message =
            |site: &Site| SiteSettings { local: site.local.clone(), remotes: site.remotes.iter().cloned().collect() };
        site.map(message).unwrap_or_default()
    }

    /// Returns none for invalid names too: they would reach the metadata, and from there logs and terminals.
    pub(crate) fn parse(&self) -> Option<Site> {
        let site = Site { local: self.local.clone(), remotes: self.remotes.iter().cloned().collect() };
        let is_valid = site.all().into_iter().all(Site::is_name);
        is_valid.then_some(site)
    }
}

impl super::Introduction {
    pub(crate) fn site(&self) -> Option<Site> {
        self.sites.as_ref()?.parse()
    }
}
