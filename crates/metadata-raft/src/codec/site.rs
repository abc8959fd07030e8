//! The site in the record of a broker. From level 7.

use chronik_state::metadata::sites as state;
use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Site {
    #[prost(string, tag = "1")]
    local: String,
    #[prost(string, repeated, tag = "2")]
    remotes: Vec<String>,
}

impl From<&state::Site> for Site {
    fn from(site: &state::Site) -> Self {
        Site { local: site.local.clone(), remotes: site.remotes.iter().cloned().collect() }
    }
}

impl From<Site> for state::Site {
    fn from(site: Site) -> Self {
        state::Site { local: site.local, remotes: site.remotes.into_iter().collect() }
    }
}
