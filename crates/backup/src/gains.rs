//! Compares the users and ACLs of a cluster with saved ones ([`chronik_state::backup::gains`]).

use chronik_client::Cluster;
use chronik_operations::acls::{known_acl, read_stored};
use chronik_state::backup::gains::{Gain, Gains, Keys};
use chronik_tier::backup::{Contents, Credential};
use chronik_units::text::listed;

use crate::access;
use crate::error::Error;
use crate::options::Part;
use crate::protection::saved_in;

pub(super) fn keys<'a>(users: impl IntoIterator<Item = &'a Credential>) -> Keys<'a> {
    let mut keys = Keys::new();
    for Credential { user, stored_key, .. } in users {
        keys.entry(user).or_default().insert(stored_key);
    }
    keys
}

/// Returns the access that the cluster gives beyond the `saved` users and ACLs. It compares only the given `parts`.
///
/// The saved denials count as present, because their absence is a missing part of a restore.
pub(super) async fn of_cluster(cluster: &Cluster, saved: &Contents, parts: &[Part]) -> Result<Gains, Error> {
    let mut gains = Gains::default();
    if parts.contains(&Part::Users) {
        gains.add_users(&keys(&access::read_users(cluster).await?), &keys(&saved.users));
    }
    if parts.contains(&Part::Acls) {
        let (live, saved) = (read_stored(cluster).await?.0, saved_in(saved).acls);
        gains.add_acls(&saved.clone().with(live.iter().filter_map(known_acl)), &saved);
    }
    Ok(gains)
}

/// Returns the gains as the object of a sentence.
pub(super) fn describe(gains: &Gains) -> String {
    let parts = gains.iter().map(|(gain, names)| match gain {
        Gain::Login => format!("the login of {}", listed("user", &names)),
        Gain::Password => format!("another password of {}", listed("user", &names)),
        Gain::Permission => format!("permissions of {}", listed("principal", &names)),
        Gain::Denial => format!("access that is denied to {}", listed("principal", &names)),
        Gain::OpenTopic => format!("the access of every user to {}", listed("topic", &names)),
        Gain::OpenCluster => "the right of every user to change the cluster and its ACLs".to_owned(),
        Gain::WeakerMode => "the access that a stricter [acl] table has ended".to_owned(),
    });
    Vec::from_iter(parts).join(", and ")
}
