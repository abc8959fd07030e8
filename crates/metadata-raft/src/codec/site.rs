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

#[cfg(test)]
mod tests {
    use chronik_state::metadata::record::{BrokerRecord, Record};

    use super::*;
    use crate::codec::{decode, encode};

    #[test]
    fn a_site_is_stored_with_its_broker_and_needs_level_7() {
        let site = Some(state::Site { local: "a".into(), remotes: ["b".into(), "c".into()].into() });
        let record = Record::Broker(BrokerRecord { site, ..BrokerRecord::unregistered(1, [2; 16], Vec::new(), None) });
        let mut bytes = Vec::new();
        encode(&record, &mut bytes);
        assert_eq!(record.level(), 7);
        assert_eq!(decode(&bytes), Ok(record));
    }
}
